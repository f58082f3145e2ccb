/** Which move goes first: a repair, then a decommission, then all others (R107). @module */
import type { NodeId } from "#proto";
import type { JobRow, MoveInfo, OperationRow } from "../state/records.ts";
import { type GroupModel, isCaughtUp, isExpectedBack, type Model } from "./model.ts";

export const priorities = { other: 0, decommission: 1, repair: 2 } as const;

/** The priority follows from the node that the replica leaves, regardless of what started the move. */
export function priorityOf(model: Model, { from }: Pick<MoveInfo, "from">): number {
  if (from === undefined) return priorities.other;
  const node = model.nodes.get(from);
  if (node === undefined || (node.liveness === "down" && !isExpectedBack(model, node)))
    return priorities.repair;
  return node.row.membership === "decommissioning" ? priorities.decommission : priorities.other;
}

/** Whether the operation adds replicas, and they have caught up. */
export function hasCopied(model: Model, { group, steps, at }: OperationRow): boolean {
  const step = steps[at];
  if (step?.kind !== "caughtUp") return steps.slice(0, at).some(({ kind }) => kind === "caughtUp");
  const shard = model.shards.get(group);
  return shard !== undefined && step.replicas.every((replica) => isCaughtUp(shard, replica));
}

/** The nodes that receive a copy. A higher replica count has two, of which `move` names only the first. */
export function receiversOf({ kind, move, steps }: OperationRow): NodeId[] {
  if (kind !== "replica_count") return move?.to === undefined ? [] : [move.to];
  return steps.flatMap((step) => (step.kind === "conf" ? step.added.map(({ nodeId }) => nodeId) : []));
}

/**
 * Whether placement started this rebalance by itself, for new nodes or for load. A requested one has a plan
 * id.
 */
export function isAutomatic({ kind, plan }: JobRow): boolean {
  return kind === "rebalance" && plan === undefined;
}

/** Whether no operator has requested the move. A requested single move starts with a wait for the limiter. */
export function isBackground({ state }: Model, { job, steps }: OperationRow): boolean {
  if (job === undefined) return steps[0]?.kind !== "turn";
  const row = state.jobs.get(job);
  return row !== undefined && isAutomatic(row);
}

/**
 * Returns the shard's running move if it must give way to the removal of a replica from `leaving`. A move
 * gives way only until its copy is complete, because no change of voters has been ordered until then.
 */
export function preemptibleMove(
  model: Model,
  { operation }: GroupModel,
  leaving: NodeId,
): OperationRow | undefined {
  if (operation?.kind !== "move_replica" || hasCopied(model, operation)) return undefined;
  if (priorityOf(model, operation.move ?? {}) === priorities.repair) return undefined;
  const isRepair = priorityOf(model, { from: leaving }) === priorities.repair;
  // A job can choose another target, but an operator has named that of a single move.
  const isRedirectable = operation.job !== undefined && operation.move?.to === leaving;
  return isRepair || isRedirectable || isBackground(model, operation) ? operation : undefined;
}

export function isRepairRunning({ state }: Model): boolean {
  return [...state.operations.values()].some((row) => row.kind === "repair" && row.state === "running");
}
