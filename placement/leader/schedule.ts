import { type GroupId, isSameEpoch } from "#proto";
import { checkDamage } from "../checkers/damage.ts";
import { checkJobs } from "../checkers/jobs.ts";
import { checkDefaultKeyspace, recordCreatedShards } from "../checkers/keyspaces.ts";
import { checkJoint, checkLearners, checkPlacementVoters } from "../checkers/membership.ts";
import { checkMerges } from "../checkers/merges.ts";
import { checkRepair } from "../checkers/repair.ts";
import { checkReplicaCount } from "../checkers/replica-count.ts";
import { raiseClusterVersion, recordEpochs, recordFailures, recordNodes } from "../checkers/reports.ts";
import { recordFullKeyspaces } from "../checkers/size-limits.ts";
import { checkSplits, recordSplits } from "../checkers/splits.ts";
import { checkTemperatures } from "../checkers/temperatures.ts";
import { recordLiveSizes } from "../history/deletions.ts";
import type { Checker, Model } from "../model/model.ts";
import type { Steps } from "../model/steps.ts";
import { recordMerges } from "../operators/merge.ts";
import { checkOperations } from "../operators/progress.ts";
import { balanceLeaders } from "../schedulers/balance-leaders.ts";
import { balanceLoad } from "../schedulers/balance-load.ts";
import { balanceReplicas, evacuateFullDisks, separateReplicas } from "../schedulers/balance-replicas.ts";
import { moveToTiers } from "../schedulers/tiers.ts";
import type { Command } from "../state/commands.ts";

/** A checker whose work is too long for one slice. */
type SlicedChecker = (model: Model) => Steps<readonly Command[]>;

/** These record reported facts in the log. All of them run in every pass. */
const recorders: readonly Checker[] = [
  recordNodes,
  recordFailures,
  raiseClusterVersion,
  recordEpochs,
  recordSplits,
  recordMerges,
  recordCreatedShards,
  recordFullKeyspaces,
  recordLiveSizes,
];

/** The checkers by priority: cleanup, then safety, then user jobs, then shard sizes. */
const urgentCheckers: readonly (Checker | SlicedChecker)[] = [
  checkJoint,
  checkLearners,
  checkDamage,
  checkPlacementVoters,
  checkDefaultKeyspace,
  checkRepair,
  checkReplicaCount,
  checkJobs,
  checkSplits,
];

/** These follow, but only in a pass without updates, because their choices depend on all shards. */
const backgroundCheckers: readonly (Checker | SlicedChecker)[] = [
  checkTemperatures,
  checkMerges,
  evacuateFullDisks,
  separateReplicas,
  moveToTiers,
  balanceLoad,
  balanceReplicas,
  balanceLeaders,
];

/**
 * Runs one scheduling pass and returns the commands to propose. These are the updates, which record facts and
 * advance operations, and the commands of the first checker that has any.
 * It yields before each checker, because some of them visit every shard (R13).
 */
export function* plan(
  model: Model,
  isBackgroundPaused = (): boolean => false,
): Generator<undefined, readonly Command[]> {
  const updates = yield* planUpdates(model);
  if (!model.warm || updates.some((update) => affectsOtherGroups(model, update))) return updates;
  const isCurrent = updates.length === 0;
  const advancing = new Set(updates.map((update) => groupOfCommand(model, update)));
  for (const check of isCurrent ? [...urgentCheckers, ...backgroundCheckers] : urgentCheckers) {
    yield;
    if (backgroundCheckers.includes(check) && isBackgroundPaused()) break;
    const result = check(model);
    const planned = "next" in result ? yield* result : result;
    const commands = planned.filter((command) => {
      if (isCurrent) return true;
      // A group is planned from its current state, but does not wait for the updates of others (R107).
      const group = groupOfCommand(model, command);
      return group !== undefined && !advancing.has(group) && isRecorded(model, group);
    });
    if (commands.length > 0) return [...updates, ...commands];
  }
  return updates;
}

/** Returns only the updates, which need no visit of the steady shards. */
export function* planUpdates(model: Model): Generator<undefined, readonly Command[]> {
  const updates: Command[] = [];
  for (const check of [...recorders, checkOperations]) {
    yield;
    for (const command of check(model)) updates.push(command);
  }
  return updates;
}

/** Plans only what leads to the raise of the cluster version, for a cluster behind the barrier (R141). */
export function planRaise(model: Model): readonly Command[] {
  return [...recordNodes(model), ...raiseClusterVersion(model)];
}

/** Whether the update changes the labels of a node, or admits a move that the limiter does not count yet. */
function affectsOtherGroups({ state }: Model, update: Command): boolean {
  if (update.name !== "operation.advance") return update.name === "node.refresh";
  return state.operations.get(update.id)?.steps[update.at - 1]?.kind === "turn";
}

/** Returns the group whose operation the command begins, advances or ends. */
function groupOfCommand({ state }: Model, command: Command): GroupId | undefined {
  if (command.name === "operation.begin") return command.group;
  if (command.name !== "operation.advance" && command.name !== "operation.end") return undefined;
  return state.operations.get(command.id)?.group;
}

/** Whether the state has the epoch that the group's leader reports. Group 0 applies its own. */
function isRecorded({ shards }: Model, group: GroupId): boolean {
  const shard = shards.get(group);
  return shard?.lead === undefined || isSameEpoch(shard.lead.descriptor.epoch, shard.descriptor.epoch);
}
