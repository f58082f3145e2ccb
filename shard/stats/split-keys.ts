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
import { type KeyAtShare, sizeQuantiles } from "./size-quantiles.ts";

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

/**
 * Finds the boundaries between parts of about equal bytes. Each step finds one, so a step of a split into
 * many shards costs no more than a split into two (R13).
 */
export class SplitBySize {
  readonly shard: ShardDescriptor;
  readonly #engine: Engine;
  readonly #spec: SplitSpec;
  #search: BoundarySearch;

  constructor(engine: Engine, shard: ShardDescriptor, spec: SplitSpec) {
    this.shard = shard;
    this.#engine = engine;
    this.#spec = spec;
    this.#search = this.#searchOf(spec.isLive ? "live" : "all");
  }

  /**
   * A step that misses rows may be repeated (R101).
   * @returns undefined if another step must follow
   */
  step(): SplitSuggestion | undefined {
    const { shard } = this;
    const { ways, partition } = this.#spec;
    const blocked = checkSplittable(shard, this.#spec);
    if (blocked !== undefined) return blocked;
    const search = this.#search;
    const { rows, found } = search;
    search.keyAtShare ??= sizeQuantiles(rows, shard);
    const share = (found.length + 1) / ways;
    found.push(
      partition === "range"
        ? rangeBoundary(rows, shard, search.keyAtShare, share, ways)
        : search.keyAtShare(share),
    );
    if (found.length < ways - 1) return undefined;
    const suggested = this.#suggestionOf(found.filter((key) => key !== undefined));
    if (suggested.kind === "at" || search.selection === "all") return suggested;
    this.#search = this.#searchOf("all");
    return undefined;
  }

  #searchOf(selection: BoundarySearch["selection"]): BoundarySearch {
    return { selection, rows: new StoredRows(this.#engine, this.shard, selection), found: [] };
  }

  #suggestionOf(keys: readonly Uint8Array[]): SplitSuggestion {
    const spec = this.#spec;
    if (spec.partition === "range")
      return suggestion(keys, this.shard, "the shard has too few keys to split");
    return keys.length === 0 ? evenSlots(this.shard, spec) : rounded(keys, this.shard, spec);
  }
}

interface BoundarySearch {
  readonly selection: "live" | "all";
  readonly rows: StoredRows;
  /** The result of each step so far. */
  readonly found: (Uint8Array | undefined)[];
  keyAtShare?: KeyAtShare;
}

/** The key that about `share` of a range shard's bytes precede. It may equal the shard's start. */
export function rangeBoundary(
  rows: StoredRows,
  shard: KeyRange,
  keyAtShare: KeyAtShare,
  share: number,
  ways: number,
): Uint8Array | undefined {
  const slack = tolerance / ways;
  const [low, middle, high] = [share - slack, share, share + slack].map(keyAtShare);
  if (low === undefined || middle === undefined || high === undefined) return middle;
  return groupEdgeNear(rows, shard, { low, middle, high });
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
  const shares = Array.from({ length: ways - 1 }, (_, i) => (i + 1) / ways);
  const boundaries = shares.map((share) => slotBoundary(first + Math.round(share * (end - first))));
  return suggestion(boundaries, shard, "the shard has too few slots");
}
