/**
 * Reads the records of scrubs (R106).
 * @module
 */
import { type GroupId, type NodeId, placementGroup, type ShardDescriptor } from "#proto";
import type { Comparison, ScrubRow, ScrubRun } from "./records.ts";
import type { PlacementState } from "./state.ts";

/**
 * The result of the command `scrub.record`. A full check has read every present voter, over the present
 * range.
 */
export const checkCoverage = { partial: 0, full: 1 } as const;

export function descriptorOf(state: PlacementState, group: GroupId): ShardDescriptor | undefined {
  return group === placementGroup ? state.own : state.shards.get(group)?.descriptor;
}

export function neverScrubbed(id: GroupId, sinceMicros: number): ScrubRow {
  return { id, state: "unchecked", sinceMicros, wasChecked: false, run: 0 };
}

export function scrubRowOf({ scrubs, cluster }: PlacementState, group: GroupId): ScrubRow {
  return scrubs.get(group) ?? neverScrubbed(group, cluster?.createdMicros ?? 0);
}

/** The replicas of such a shard are evidence, which a move would replace with the leader's copy. */
export function isMismatched({ scrubs }: PlacementState, group: GroupId): boolean {
  return scrubs.get(group)?.state === "mismatch";
}

/** The nodes whose copies were compared in the row's mismatch, unless that is resolved. */
export function evidenceNodesOf({ state, mismatch }: ScrubRow): NodeId[] {
  return state === "mismatch" ? (mismatch?.replicas.map(({ nodeId }) => nodeId) ?? []) : [];
}

export function withUnreadable({ unreadable: _, ...row }: ScrubRow, nodes: readonly NodeId[]): ScrubRow {
  return nodes.length === 0 ? row : { ...row, unreadable: [...new Set(nodes)] };
}

/** The rows of all groups, or the row of `only`. */
export function scrubRowsOf(state: PlacementState, only?: GroupId): ScrubRow[] {
  if (only !== undefined) return descriptorOf(state, only) === undefined ? [] : [scrubRowOf(state, only)];
  // Usually every group has a row, and none needs a lookup.
  if (state.scrubs.size === 1 + state.shards.size) return [...state.scrubs.values()];
  return [placementGroup, ...state.shards.keys()].map((id) => scrubRowOf(state, id));
}

/** A time in the future comes from a wrong clock, and must not postpone the next check until then. */
export function scrubAgeMs({ sinceMicros }: ScrubRow, wallMicros: number): number {
  return Math.round(Math.abs(wallMicros - sinceMicros) / 1_000);
}

export function progressOf(state: PlacementState, run: ScrubRun): Pick<ScrubRun, "total" | "checked"> {
  const rows = scrubRowsOf(state, run.shard);
  return { total: Math.max(1, rows.length), checked: rows.filter((row) => row.run === run.id).length };
}

/** The kinds of rows with more than one hash. A kind that only some builds hash is compared among those. */
export function differingKinds({ replicas }: Pick<Comparison, "replicas">): string[] {
  const all = replicas.flatMap(({ digests }) => digests);
  const differing = all.filter((a) => all.some((b) => a.kind === b.kind && a.hash !== b.hash));
  return [...new Set(differing.map(({ kind }) => kind))];
}

/** Whether every voter of `descriptor` is one of `replicas`. */
export function coversVoters(
  replicas: readonly { readonly replicaId: number }[],
  descriptor: ShardDescriptor,
): boolean {
  return descriptor.replicas.every(
    ({ role, replicaId }) => role === "learner" || replicas.some((one) => one.replicaId === replicaId),
  );
}
