import { compareBytes, equalBytes } from "../codec/bytes.ts";
import type { SplitChild, SplitCommand } from "../log/split.ts";
import { slotBoundary } from "./keys.ts";
import type { Epoch, ShardDescriptor } from "./shards.ts";

/**
 * How splits and merges change ranges. Shards and placement share this code, so that they compute the same
 * descriptors.
 * @module
 */

/** Encoded keys. An empty `end` is unbounded. */
export type KeyRange = Pick<ShardDescriptor, "start" | "end">;

export function isSameEpoch(a: Epoch, b: Epoch): boolean {
  return a.version === b.version && a.confVersion === b.confVersion;
}

export function isSameRange(a: KeyRange, b: KeyRange): boolean {
  return equalBytes(a.start, b.start) && equalBytes(a.end, b.end);
}

export function containsRange(whole: KeyRange, part: KeyRange): boolean {
  if (compareBytes(part.start, whole.start) < 0) return false;
  return whole.end.length === 0 || (part.end.length > 0 && compareBytes(part.end, whole.end) <= 0);
}

/** The slots [first, end) of a shard in a hash keyspace with `slots` slots. */
export function slotsOf(
  { start, end }: KeyRange,
  slots: number,
): { readonly first: number; readonly end: number } {
  return { first: slotAt(start), end: end.length === 0 ? slots : slotAt(end) };
}

/** The slot of an encoded key or a boundary in a hash keyspace. */
export function slotAt(key: Uint8Array): number {
  return ((key[0] ?? 0) << 8) | (key[1] ?? 0);
}

/**
 * The boundary inside the shard that is closest to the start of `slot`; undefined if the shard has only one
 * slot.
 */
export function boundaryNear(slot: number, shard: KeyRange, slots: number): Uint8Array | undefined {
  const { first, end } = slotsOf(shard, slots);
  return end - first < 2 ? undefined : slotBoundary(Math.min(Math.max(slot, first + 1), end - 1));
}

/**
 * The descriptors after a split: the shrunken parent, and the children in key order. All have the same new
 * epoch version.
 */
export function splitDescriptors(
  { boundaries, children }: Pick<SplitCommand, "boundaries" | "children">,
  parent: ShardDescriptor,
): { readonly parent: ShardDescriptor; readonly children: readonly ShardDescriptor[] } {
  const epoch = { ...parent.epoch, version: parent.epoch.version + 1 };
  const boundary = (at: number): Uint8Array => boundaries[at] ?? parent.end;
  return {
    parent: { ...parent, end: boundary(0), epoch },
    children: children.map((child, i) => ({
      ...parent,
      id: child.id,
      start: boundary(i),
      end: boundary(i + 1),
      epoch,
      replicas: childReplicas(child, parent),
    })),
  };
}

function childReplicas(child: SplitChild, parent: ShardDescriptor): ShardDescriptor["replicas"] {
  const ids = new Map(child.replicas.map((r) => [r.parent, r.child]));
  return parent.replicas.flatMap(({ replicaId, nodeId, role }) => {
    const id = ids.get(replicaId);
    return id === undefined ? [] : [{ replicaId: id, nodeId, role }];
  });
}

/** Whether the shards are adjacent in the same keyspace. */
export function areNeighbours(a: ShardDescriptor, b: ShardDescriptor): boolean {
  const follows = (end: Uint8Array, start: Uint8Array): boolean => end.length > 0 && equalBytes(end, start);
  return a.id !== b.id && a.keyspace === b.keyspace && (follows(a.end, b.start) || follows(b.end, a.start));
}

export function areOnSameNodes(a: ShardDescriptor, b: ShardDescriptor): boolean {
  const nodes = new Set(a.replicas.map((r) => r.nodeId));
  return nodes.size === b.replicas.length && b.replicas.every((r) => nodes.has(r.nodeId));
}

/**
 * The target's descriptor after a merge: it has both ranges, and a higher epoch version than either shard.
 */
export function mergedDescriptor(source: ShardDescriptor, target: ShardDescriptor): ShardDescriptor {
  const sourceFirst = compareBytes(source.start, target.start) < 0;
  const version = Math.max(source.epoch.version, target.epoch.version) + 1;
  return {
    ...target,
    start: sourceFirst ? source.start : target.start,
    end: sourceFirst ? target.end : source.end,
    epoch: { ...target.epoch, version },
  };
}
