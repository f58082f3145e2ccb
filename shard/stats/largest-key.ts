import { keyAfter } from "#proto";
import type { Engine } from "#storage";
import type { KeyRange } from "../store/owned-rows.ts";
import { StoredRows } from "../store/stored-sizes.ts";
import { sizeQuantiles } from "./size-quantiles.ts";

/** A key with this share of the bytes adjoins a quartile, so the search need not read every key. */
const shareMin = 1 / 4;

/** The encoded key with the most bytes of key history; undefined if none has a quarter of them. */
export function largestHistoryKey(engine: Engine, shard: KeyRange): Uint8Array | undefined {
  const rows = new StoredRows(engine, shard, "versions");
  const keyAtShare = sizeQuantiles(rows, shard);
  const quartiles = [1, 2, 3].flatMap((quartile) => keyAtShare(quartile * shareMin) ?? []);
  const before = quartiles.map((end) => rows.edgeKey({ ...shard, end }, "last"));
  let largest: Uint8Array | undefined;
  let largestBytes = shareMin * rows.bytes(shard);
  for (const key of [rows.edgeKey(shard, "first"), ...quartiles, ...before]) {
    const bytes = key === undefined ? 0 : rows.bytes({ ...shard, start: key, end: keyAfter(key) });
    if (bytes < largestBytes) continue;
    largest = key;
    largestBytes = bytes;
  }
  return largest;
}
