import {
  boundaryNear,
  compareBytes,
  indivisibilityTexts,
  isInside,
  latin1Of,
  type Partition,
  prefixEnd,
  type ShardDescriptor,
  slotAt,
  slotBoundary,
  slotsOf,
} from "#proto";
import { type Engine, keyBytes } from "#storage";
import type { KeyRange } from "../store/owned-rows.ts";
import { StoredRows } from "../store/stored-sizes.ts";
import { boundaryBetween, groupPrefix, sharedGroups } from "./key-groups.ts";
import { loadBoundaries } from "./load-boundaries.ts";
import type { KeySpan } from "./load-sample.ts";
import { sizeQuantiles } from "./size-quantiles.ts";

/** Where a shard should be split, or why it cannot be. */
export type SplitSuggestion =
  | { readonly kind: "at"; readonly boundaries: readonly Uint8Array[] }
  | { readonly kind: "blocked"; readonly reason: string };

export interface SplitSpec {
  /** The number of resulting shards, at least 2. Fewer are suggested if there are too few keys. */
  readonly ways: number;
  readonly partition: Partition;
  /** The slot count of a hash keyspace. */
  readonly slots: number;
  /** A split by size ignores key history, unless the shard has too few live keys. */
  readonly isLive?: true;
}

/** How far a boundary may move, as a fraction of one part's bytes, to keep a group of keys together. */
const tolerance = 0.4;

/** Boundaries between parts of about equal bytes. */
export function splitBySize(engine: Engine, shard: ShardDescriptor, spec: SplitSpec): SplitSuggestion {
  const blocked = checkSplittable(shard, spec);
  if (blocked !== undefined) return blocked;
  const ofLive = spec.isLive && divide(new StoredRows(engine, shard, "live"), shard, spec);
  return ofLive?.kind === "at" ? ofLive : divide(new StoredRows(engine, shard, "all"), shard, spec);
}

function divide(rows: StoredRows, shard: ShardDescriptor, spec: SplitSpec): SplitSuggestion {
  if (spec.partition === "range")
    return suggestion(rangeBoundaries(rows, shard, spec.ways), shard, "the shard has too few keys to split");
  const keyAtShare = sizeQuantiles(rows, shard);
  const found = quantiles(spec.ways).flatMap((share) => keyAtShare(share) ?? []);
  return found.length === 0 ? evenSlots(shard, spec) : rounded(found, shard, spec);
}

/** The keys that divide the rows of a range shard about evenly. They may repeat, or equal its start. */
export function rangeBoundaries(rows: StoredRows, shard: KeyRange, ways: number): Uint8Array[] {
  const keyAtShare = sizeQuantiles(rows, shard);
  const slack = tolerance / ways;
  return quantiles(ways).flatMap((share) => {
    const [low, middle, high] = [share - slack, share, share + slack].map(keyAtShare);
    if (low === undefined || middle === undefined || high === undefined) return middle ?? [];
    return groupEdgeNear(rows, shard, { low, middle, high });
  });
}

/** Boundaries between parts that get about equal shares of the sampled requests, if that gains anything. */
export function splitByLoad(
  sampled: readonly KeySpan[],
  shard: ShardDescriptor,
  spec: SplitSpec,
): SplitSuggestion {
  const blocked = checkSplittable(shard, spec);
  if (blocked !== undefined) return blocked;
  const found = loadBoundaries(sampled, spec.ways, spec.partition);
  if (found.kind === "blocked") return { kind: "blocked", reason: indivisibilityTexts[found.reason] };
  return suggestion(found.boundaries.map(keyBytes), shard, "the load is outside the shard's range");
}

/**
 * Returns a boundary above `low` and at most `high` that cuts only the groups that contain both. That is the
 * nearer edge of the group of `middle`, or `middle` itself if it is in no other group.
 */
function groupEdgeNear(
  rows: StoredRows,
  shard: KeyRange,
  { low, middle, high }: Readonly<Record<"low" | "middle" | "high", Uint8Array>>,
): Uint8Array {
  const prefix = groupPrefix(latin1Of(middle), sharedGroups(latin1Of(low), latin1Of(high)));
  if (prefix === undefined) return middle;
  const start = keyBytes(prefix);
  const end = prefixEnd(start);
  const isEndNear = end !== undefined && compareBytes(end, high) <= 0;
  const next = isEndNear ? rows.edgeKey({ ...shard, start: end }, "first") : undefined;
  if (next === undefined) return start;
  const bytesBefore = rows.bytes({ ...shard, start, end: middle });
  const bytesAfter = rows.bytes({ ...shard, start: middle, end: next });
  if (compareBytes(start, low) > 0 && bytesBefore <= bytesAfter) return start;
  return keyBytes(boundaryBetween(prefix, latin1Of(next)));
}

function checkSplittable(
  shard: ShardDescriptor,
  { partition, slots }: SplitSpec,
): SplitSuggestion | undefined {
  if (partition === "range") return undefined;
  const { first, end } = slotsOf(shard, slots);
  return end - first < 2 ? { kind: "blocked", reason: "the shard has only one slot" } : undefined;
}

function suggestion(
  found: readonly Uint8Array[],
  shard: ShardDescriptor,
  blockedReason: string,
): SplitSuggestion {
  const boundaries: Uint8Array[] = [];
  for (const key of found) {
    const last = boundaries.at(-1) ?? shard.start;
    if (compareBytes(key, last) > 0 && isInside(key, shard)) boundaries.push(key);
  }
  return boundaries.length === 0 ? { kind: "blocked", reason: blockedReason } : { kind: "at", boundaries };
}

/** Rounds keys down to slot boundaries, so that a key's slot goes to the right-hand shard. */
function rounded(
  found: readonly Uint8Array[],
  shard: ShardDescriptor,
  { slots }: SplitSpec,
): SplitSuggestion {
  const boundaries = found.flatMap((key) => boundaryNear(slotAt(key), shard, slots) ?? []);
  return suggestion(boundaries, shard, "the shard has too few slots");
}

function evenSlots(shard: ShardDescriptor, { ways, slots }: SplitSpec): SplitSuggestion {
  const { first, end } = slotsOf(shard, slots);
  const boundaries = quantiles(ways).map((share) => slotBoundary(first + Math.round(share * (end - first))));
  return suggestion(boundaries, shard, "the shard has too few slots");
}

/** The inner boundaries of `ways` equal parts of the interval from 0 to 1. */
function quantiles(ways: number): number[] {
  return Array.from({ length: Math.max(0, ways - 1) }, (_, i) => (i + 1) / ways);
}
