import { checkJobs } from "../checkers/jobs.ts";
import { checkDefaultKeyspace, recordCreatedShards } from "../checkers/keyspaces.ts";
import { checkJoint, checkLearners, checkPlacementVoters } from "../checkers/membership.ts";
import { checkMerges } from "../checkers/merges.ts";
import { checkRepair } from "../checkers/repair.ts";
import { checkReplicaCount } from "../checkers/replica-count.ts";
import { raiseClusterVersion, recordEpochs, recordNodes } from "../checkers/reports.ts";
import { checkSplits, recordSplits } from "../checkers/splits.ts";
import type { Checker, Model } from "../model/model.ts";
import { recordMerges } from "../operators/merge.ts";
import { checkOperations } from "../operators/progress.ts";
import { balanceLeaders } from "../schedulers/balance-leaders.ts";
import { balanceReplicas, evacuateFullDisks, separateReplicas } from "../schedulers/balance-replicas.ts";
import { balanceHotShards } from "../schedulers/hot-shards.ts";
import type { Command } from "../state/commands.ts";

/** What is written down as it happens, whatever else is going on. */
const recorders: readonly Checker[] = [
  recordNodes,
  raiseClusterVersion,
  recordEpochs,
  recordSplits,
  recordMerges,
  recordCreatedShards,
];

/** In order: what is begun is finished before anything new, safety comes before evenness. */
const checkers: readonly Checker[] = [
  checkDefaultKeyspace,
  checkJoint,
  checkLearners,
  checkPlacementVoters,
  checkRepair,
  checkReplicaCount,
  checkJobs,
  checkSplits,
  checkMerges,
  evacuateFullDisks,
  separateReplicas,
  balanceReplicas,
  balanceHotShards,
  balanceLeaders,
];

/**
 * One pass: what to write into placement's log now. While something is recorded or moved on, the plan waits
 * for the pass after it, so that it is made from what is true.
 */
export function plan(model: Model): readonly Command[] {
  const updates = [...recorders, checkOperations].flatMap((check) => [...check(model)]);
  if (updates.length > 0 || !model.warm) return updates;
  for (const check of checkers) {
    const commands = check(model);
    if (commands.length > 0) return commands;
  }
  return [];
}
