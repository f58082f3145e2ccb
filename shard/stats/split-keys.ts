import {
  boundaryNear,
  compareBytes,
  type Partition,
  type ShardDescriptor,
  slotAt,
  slotBoundary,
  slotsOf,
} from "#proto";
import type { Engine } from "#storage";
import { edgeKey, estimateBytes, type KeySize, keySizes } from "../store/stored-sizes.ts";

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
}

/** Up to these limits rows are measured exactly. For larger shards the engine's estimates are good enough. */
const exactRows = 2048;
const exactBytes = 4 * 1024 * 1024;
/** The binary search resolves this many key bytes after the common prefix of its bounds. */
const searchedBytes = 6;

/** Boundaries between parts of about equal bytes. */
export function splitBySize(engine: Engine, shard: ShardDescriptor, spec: SplitSpec): SplitSuggestion {
  const blocked = checkSplittable(shard, spec);
  if (blocked !== undefined) return blocked;
  const found = sizeQuantiles(engine, shard, spec.ways);
  if (spec.partition === "hash")
    return found.length === 0 ? evenSlots(shard, spec) : rounded(found, shard, spec);
  return suggestion(found, shard, "the shard has too few keys to split");
}

/** Boundaries between parts that get about equal shares of the sampled requests. */
export function splitByLoad(
  sampled: readonly Uint8Array[],
  shard: ShardDescriptor,
  spec: SplitSpec,
): SplitSuggestion {
  const blocked = checkSplittable(shard, spec);
  if (blocked !== undefined) return blocked;
  const keys = sampled.filter((key) => isInside(key, shard)).sort(compareBytes);
  const found = quantiles(spec.ways).flatMap((share) => keys[Math.floor(share * keys.length)] ?? []);
  return spec.partition === "hash"
    ? rounded(found, shard, spec)
    : suggestion(found, shard, "the shard has no load, or all of it is on one key");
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
  return suggestion(boundaries, shard, "the shard has no load, or all of it is in one slot");
}

function evenSlots(shard: ShardDescriptor, { ways, slots }: SplitSpec): SplitSuggestion {
  const { first, end } = slotsOf(shard, slots);
  const boundaries = quantiles(ways).map((share) => slotBoundary(first + Math.round(share * (end - first))));
  return suggestion(boundaries, shard, "the shard has too few slots");
}

function isInside(key: Uint8Array, { start, end }: ShardDescriptor): boolean {
  return compareBytes(key, start) > 0 && (end.length === 0 || compareBytes(key, end) < 0);
}

/** The inner boundaries of `ways` equal parts of the interval from 0 to 1. */
function quantiles(ways: number): number[] {
  return Array.from({ length: Math.max(0, ways - 1) }, (_, i) => (i + 1) / ways);
}

function sizeQuantiles(engine: Engine, shard: ShardDescriptor, ways: number): Uint8Array[] {
  const sizes = keySizes(engine, shard, { limit: exactRows, maxBytes: exactBytes });
  if (sizes !== undefined) return exactQuantiles(sizes, ways);
  const bytes = estimateBytes(engine, shard);
  return quantiles(ways).flatMap((share) => keyAt(engine, shard, share * bytes) ?? []);
}

function exactQuantiles(sizes: readonly KeySize[], ways: number): Uint8Array[] {
  const total = sizes.reduce((sum, { bytes }) => sum + bytes, 0);
  const found: Uint8Array[] = [];
  let before = 0;
  for (const { key, bytes } of sizes) {
    if (found.length < ways - 1 && before >= ((found.length + 1) / ways) * total) found.push(key.slice());
    before += bytes;
  }
  // The last key holds most of the bytes, usually in its versions.
  const last = found.length === 0 && sizes.length > 1 ? sizes.at(-1) : undefined;
  return last === undefined ? found : [last.key.slice()];
}

/** Finds by binary search the key that about `bytes` of the shard precede. */
function keyAt(engine: Engine, shard: ShardDescriptor, bytes: number): Uint8Array | undefined {
  const first = edgeKey(engine, shard, "first");
  const last = edgeKey(engine, shard, "last");
  if (first === undefined || last === undefined) return undefined;
  let shared = 0;
  while (shared < first.length && first[shared] === last[shared]) shared += 1;
  let low = numberAt(first, shared);
  let high = numberAt(last, shared);
  while (high - low > 1) {
    const middle = Math.floor((low + high) / 2);
    const end = keyOf(first, shared, middle);
    if (estimateBytes(engine, { ...shard, end }) < bytes) low = middle;
    else high = middle;
  }
  const found = edgeKey(engine, { ...shard, start: keyOf(first, shared, high) }, "first");
  // Without one, the last key holds most of the bytes, usually in its versions.
  return found ?? (compareBytes(first, last) < 0 ? last : undefined);
}

/** The bytes of `key` from offset `at`, as a number with the same order. */
function numberAt(key: Uint8Array, at: number): number {
  let value = 0;
  for (let i = 0; i < searchedBytes; i++) value = value * 256 + (key[at + i] ?? 0);
  return value;
}

function keyOf(first: Uint8Array, shared: number, value: number): Uint8Array {
  const key = Buffer.alloc(shared + searchedBytes);
  key.set(first.subarray(0, shared), 0);
  key.writeUIntBE(value, shared, searchedBytes);
  return key;
}
