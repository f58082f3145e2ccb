import { checkJobs } from "../checkers/jobs.ts";
import { checkDefaultKeyspace, recordCreatedShards } from "../checkers/keyspaces.ts";
import { checkJoint, checkLearners, checkPlacementVoters } from "../checkers/membership.ts";
import { checkMerges } from "../checkers/merges.ts";
import { checkRepair } from "../checkers/repair.ts";
import { checkReplicaCount } from "../checkers/replica-count.ts";
import { raiseClusterVersion, recordEpochs, recordNodes } from "../checkers/reports.ts";
import { recordFullKeyspaces } from "../checkers/size-limits.ts";
import { checkSplits, recordSplits } from "../checkers/splits.ts";
import { checkTemperatures } from "../checkers/temperatures.ts";
import type { Checker, Model } from "../model/model.ts";
import { recordMerges } from "../operators/merge.ts";
import { checkOperations } from "../operators/progress.ts";
import { balanceLeaders } from "../schedulers/balance-leaders.ts";
import { balanceReplicas, evacuateFullDisks, separateReplicas } from "../schedulers/balance-replicas.ts";
import { balanceHotShards } from "../schedulers/hot-shards.ts";
import { moveToTiers } from "../schedulers/tiers.ts";
import type { Command } from "../state/commands.ts";

/** These record reported facts in the log. All of them run in every pass. */
const recorders: readonly Checker[] = [
  recordNodes,
  raiseClusterVersion,
  recordEpochs,
  recordSplits,
  recordMerges,
  recordCreatedShards,
  recordFullKeyspaces,
];

/**
 * The checkers and schedulers by priority: cleanup, then safety, then user jobs, then shard sizes, then tiers
 * and balance. The first one that returns commands ends the pass.
 */
const checkers: readonly Checker[] = [
  checkJoint,
  checkLearners,
  checkPlacementVoters,
  checkDefaultKeyspace,
  checkRepair,
  checkReplicaCount,
  checkJobs,
  checkSplits,
  checkTemperatures,
  checkMerges,
  evacuateFullDisks,
  separateReplicas,
  moveToTiers,
  balanceReplicas,
  balanceHotShards,
  balanceLeaders,
];

/**
 * Runs one scheduling pass and returns the commands to propose. If there is a fact to record or an operation
 * to advance, new work waits for the next pass, so that it is planned from current state.
 * It yields before each checker, because most of them visit every shard (R13).
 */
export function* plan(model: Model): Generator<undefined, readonly Command[]> {
  const updates: Command[] = [];
  for (const check of [...recorders, checkOperations]) {
    yield;
    for (const command of check(model)) updates.push(command);
  }
  if (updates.length > 0 || !model.warm) return updates;
  for (const check of checkers) {
    yield;
    const commands = check(model);
    if (commands.length > 0) return commands;
  }
  return [];
}
