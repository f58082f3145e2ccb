/** Reads the record of recent moves, so that no scheduler undoes a move or repeats a failed one. @module */
import type { GroupId, NodeId } from "#proto";
import { invariant } from "#runtime";
import { keptMs, type Subject, subjectOf } from "../state/recent-moves.ts";
import type { JobRow, OperationRow } from "../state/records.ts";
import type { Model } from "./model.ts";

/** Background work leaves a shard and a target alone for this long after a failed move or transfer. */
export const failureCooldownMs = 60_000;
/** For this long, balancing avoids returning a shard to the node that it has left. */
export const returnCooldownMs = 600_000;

export interface RecentOperation {
  readonly row: OperationRow;
  /** The time since its end; 0 while it runs. */
  readonly ageMs: number;
}

/** The operations on a subject that have ended within this time, and then those that are running. */
export function recentOperations(
  { state, recent, nowMs }: Model,
  subject: Subject,
  withinMs: number = keptMs[subject],
): RecentOperation[] {
  invariant(withinMs <= keptMs[subject], "the record of recent moves outlasts every cooldown");
  const ended = recent.operationsAfter(subject, nowMs - withinMs);
  const operations = ended.map(({ row, endedMs }) => ({ row, ageMs: nowMs - endedMs }));
  for (const row of state.operations.values())
    if (row.state === "running" && subjectOf(row) === subject) operations.push({ row, ageMs: 0 });
  return operations;
}

/** The operations on a subject that have failed within this time. */
export function recentFailures(model: Model, subject: Subject, withinMs: number): OperationRow[] {
  return recentOperations(model, subject, withinMs).flatMap(({ row }) => (row.state === "failed" ? row : []));
}

/** The rebalances that have ended within this time, and then those that are running. */
export function recentRebalances({ state, recent, nowMs }: Model, withinMs: number): JobRow[] {
  invariant(withinMs <= keptMs.rebalances, "the record of recent moves outlasts every cooldown");
  const running = [...state.jobs.values()].filter(
    (job) => job.kind === "rebalance" && job.state === "running",
  );
  return [...recent.rebalancesAfter(nowMs - withinMs).map(({ row }) => row), ...running];
}

/** Records the nodes from which balancing is taking a leadership. */
export function recordDepartures({ nowMs, state, shards, recent }: Model): void {
  for (const row of state.operations.values()) {
    if (row.state !== "running" || row.background !== true) continue;
    const [step] = row.steps;
    const leader = shards.get(row.group)?.leader;
    if (step?.kind === "transfer" && leader !== undefined && leader.replicaId !== step.to)
      recent.addDeparture(row.group, leader.nodeId, nowMs);
  }
}

/** Whether balancing has just taken the shard's leadership from the node, and the node has run since. */
export function hasJustLeft({ recent, nodes, nowMs }: Model, shard: GroupId, node: NodeId): boolean {
  const leftMs = recent.departureMs(shard, node);
  if (leftMs === undefined || nowMs - leftMs > keptMs.leaders) return false;
  return leftMs > (nodes.get(node)?.reported?.sinceMs ?? 0);
}
