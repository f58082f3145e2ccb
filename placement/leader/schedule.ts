import { checkJobs } from "../checkers/jobs.ts";
import { checkBirths, checkDefaultKeyspace } from "../checkers/keyspaces.ts";
import { checkJoint, checkLearners, checkPlacementVoters } from "../checkers/membership.ts";
import { checkMerges } from "../checkers/merges.ts";
import { checkRepair } from "../checkers/repair.ts";
import { checkCount } from "../checkers/replica-count.ts";
import { checkEpochs, checkNodes, checkVersion } from "../checkers/reports.ts";
import { checkSplits, recordSplits } from "../checkers/splits.ts";
import type { Checker, Model } from "../model/model.ts";
import { recordMerges } from "../operators/merge.ts";
import { checkOperations } from "../operators/progress.ts";
import { balanceLeaders } from "../schedulers/balance-leaders.ts";
import { balanceReplicas, checkParting, relieveDisks } from "../schedulers/balance-replicas.ts";
import { coolHotShards } from "../schedulers/hot-shards.ts";
import type { Command } from "../state/commands.ts";

/** What is written down as it happens, whatever else is going on. */
const recorders: readonly Checker[] = [
  checkNodes,
  checkVersion,
  checkEpochs,
  recordSplits,
  recordMerges,
  checkBirths,
];

/** In order: what is begun is finished before anything new, safety comes before evenness. */
const schedulers: readonly Checker[] = [
  checkDefaultKeyspace,
  checkJoint,
  checkLearners,
  checkPlacementVoters,
  checkRepair,
  checkCount,
  checkJobs,
  checkSplits,
  checkMerges,
  relieveDisks,
  checkParting,
  balanceReplicas,
  coolHotShards,
  balanceLeaders,
];

/**
 * One pass: what to write into placement's log now. While something is recorded or moved on, the plan waits
 * for the pass after it, so that it is made from what is true.
 */
export function plan(model: Model): readonly Command[] {
  const facts = [...recorders, checkOperations].flatMap((check) => [...check(model)]);
  if (facts.length > 0 || !model.warm) return facts;
  for (const check of schedulers) {
    const commands = check(model);
    if (commands.length > 0) return commands;
  }
  return [];
}
