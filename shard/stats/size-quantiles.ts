/**
 * Finds the keys that divide a shard's bytes in given proportions.
 * @module
 */
import { compareBytes, uintAt } from "#proto";
import type { KeySize } from "../store/log-sample.ts";
import type { KeyRange } from "../store/owned-rows.ts";
import type { StoredRows } from "../store/stored-sizes.ts";

/** Up to these limits rows are measured exactly. For larger shards the engine's estimates are good enough. */
const exactRows = 2048;
const exactBytes = 4 * 1024 * 1024;
/** The search ends once it is this close, as a share of the shard's bytes. */
const precision = 0.01;
/** The middle of two keys is computed from this many bytes after their common prefix. */
const searchedBytes = 6;
/** Limits the search among keys that each extend the one before, where a bisection removes only one. */
const depthMax = 128;

/** Returns the key that about this share of a shard's bytes precedes; undefined if there are too few keys. */
export type KeyAtShare = (share: number) => Uint8Array | undefined;

export function sizeQuantiles(rows: StoredRows, shard: KeyRange): KeyAtShare {
  const sizes = rows.keySizes(shard, { limit: exactRows, maxBytes: exactBytes });
  if (sizes !== undefined) return (share) => exactKeyAt(sizes, share);
  const whole = { keys: shard, startBytes: 0, endBytes: rows.bytes(shard) };
  return (share) => keyAt(rows, whole, share * whole.endBytes);
}

function exactKeyAt(sizes: readonly KeySize[], share: number): Uint8Array | undefined {
  const total = sizes.reduce((sum, { bytes }) => sum + bytes, 0);
  let before = 0;
  for (const { key, bytes } of sizes) {
    if (before >= share * total) return key.slice();
    before += bytes;
  }
  // The last key holds most of the bytes, usually in its versions.
  return sizes.length > 1 ? sizes.at(-1)?.key.slice() : undefined;
}

/** A range of a shard's keys, with the bytes that precede its start and its end. */
interface Interval {
  readonly keys: KeyRange;
  readonly startBytes: number;
  readonly endBytes: number;
  /** All searches in a shard bisect the same intervals, so each is measured once. Empty for a single key. */
  halves?: readonly [Interval, Interval] | readonly [];
}

/** Finds by binary search the key that about `bytes` of the shard precede. */
function keyAt(rows: StoredRows, whole: Interval, bytes: number): Uint8Array | undefined {
  const shard = whole.keys;
  let interval = whole;
  for (let depth = 0; depth < depthMax; depth++) {
    if (interval.endBytes - interval.startBytes <= precision * whole.endBytes) break;
    interval.halves ??= bisect(rows, shard, interval);
    const [lower, upper] = interval.halves;
    if (lower === undefined || upper === undefined) break;
    interval = lower.endBytes < bytes ? upper : lower;
  }
  const { end } = interval.keys;
  const next = end === shard.end ? undefined : rows.edgeKey({ ...shard, start: end }, "first");
  // Without one, the last key holds most of the bytes, usually in its versions.
  return next ?? lastOfSeveral(rows, shard);
}

/** Divides an interval midway between its first and its last key, so that both halves have a key. */
function bisect(
  rows: StoredRows,
  shard: KeyRange,
  { keys, startBytes, endBytes }: Interval,
): NonNullable<Interval["halves"]> {
  const first = rows.edgeKey(keys, "first");
  const last = rows.edgeKey(keys, "last");
  if (first === undefined || last === undefined || compareBytes(first, last) === 0) return [];
  const middle = middleOf(first, last);
  const middleBytes = rows.bytes({ ...shard, end: middle });
  return [
    { keys: { ...keys, end: middle }, startBytes, endBytes: middleBytes },
    { keys: { ...keys, start: middle }, startBytes: middleBytes, endBytes },
  ];
}

function lastOfSeveral(rows: StoredRows, shard: KeyRange): Uint8Array | undefined {
  const first = rows.edgeKey(shard, "first");
  const last = rows.edgeKey(shard, "last");
  return first !== undefined && last !== undefined && compareBytes(first, last) < 0 ? last : undefined;
}

/** A key above `first`, and at most `last`. */
function middleOf(first: Uint8Array, last: Uint8Array): Uint8Array {
  let shared = 0;
  while (shared < first.length && first[shared] === last[shared]) shared += 1;
  const low = uintAt(first, shared, searchedBytes);
  const high = uintAt(last, shared, searchedBytes);
  if (low === high) return last;
  const key = Buffer.alloc(shared + searchedBytes);
  key.set(first.subarray(0, shared), 0);
  key.writeUIntBE(Math.ceil((low + high) / 2), shared, searchedBytes);
  return key.subarray(0, key.findLastIndex((byte) => byte !== 0) + 1);
}
