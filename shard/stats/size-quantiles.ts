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
/** One round of the search resolves this many key bytes after the common prefix of its bounds. */
const searchedBytes = 6;
/** Keys with many levels of long prefixes need a round for each. */
const roundsMax = 8;

/** Returns the key that about this share of a shard's bytes precedes; undefined if there are too few keys. */
type KeyAtShare = (share: number) => Uint8Array | undefined;

export function sizeQuantiles(rows: StoredRows, shard: KeyRange): KeyAtShare {
  const sizes = rows.keySizes(shard, { limit: exactRows, maxBytes: exactBytes });
  if (sizes !== undefined) return (share) => exactKeyAt(sizes, share);
  const bytes = rows.bytes(shard);
  return (share) => keyAt(rows, shard, share * bytes, bytes);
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

/** Finds by binary search the key that about `bytes` of the shard precede. */
function keyAt(rows: StoredRows, shard: KeyRange, bytes: number, totalBytes: number): Uint8Array | undefined {
  // The key is in `range`, and these many bytes precede the range's start and its end.
  let range = shard;
  let startBytes = 0;
  let endBytes = totalBytes;
  const isNarrow = (): boolean => endBytes - startBytes <= precision * totalBytes;
  for (let round = 0; round < roundsMax && !isNarrow(); round++) {
    const first = rows.edgeKey(range, "first");
    const last = rows.edgeKey(range, "last");
    if (first === undefined || last === undefined || compareBytes(first, last) === 0) break;
    let shared = 0;
    while (shared < first.length && first[shared] === last[shared]) shared += 1;
    let low = uintAt(first, shared, searchedBytes);
    let high = uintAt(last, shared, searchedBytes) + 1;
    while (high - low > 1 && !isNarrow()) {
      const middle = Math.floor((low + high) / 2);
      const key = keyOf(first, shared, middle);
      const keyBytes = rows.bytes({ ...shard, end: key });
      if (keyBytes < bytes) {
        low = middle;
        startBytes = keyBytes;
        range = { ...range, start: key };
      } else {
        high = middle;
        endBytes = keyBytes;
        range = { ...range, end: key };
      }
    }
  }
  const next = range.end === shard.end ? undefined : rows.edgeKey({ ...shard, start: range.end }, "first");
  // Without one, the last key holds most of the bytes, usually in its versions.
  return next ?? lastOfSeveral(rows, shard);
}

function lastOfSeveral(rows: StoredRows, shard: KeyRange): Uint8Array | undefined {
  const first = rows.edgeKey(shard, "first");
  const last = rows.edgeKey(shard, "last");
  return first !== undefined && last !== undefined && compareBytes(first, last) < 0 ? last : undefined;
}

/** The lowest key that has the first `shared` bytes of `first`, and then the bytes of `value`. */
function keyOf(first: Uint8Array, shared: number, value: number): Uint8Array {
  const key = Buffer.alloc(shared + searchedBytes);
  key.set(first.subarray(0, shared), 0);
  key.writeUIntBE(value, shared, searchedBytes);
  return key.subarray(0, key.findLastIndex((byte) => byte !== 0) + 1);
}
