import { equalBytes, keyAfter } from "#proto";
import type { RowSource } from "./ranges.ts";
import { decodeVersion, versionRow } from "./versions.ts";

/** Whether a key has a version at a commit time, and after it none but an expiry (R78). */
export function isLatestChange(batch: RowSource, keyspace: number, key: Uint8Array, micros: number): boolean {
  const first = versionRow(keyspace, key, micros);
  const end = versionRow(keyspace, key, Number.POSITIVE_INFINITY);
  let isFound = false;
  for (let start = first; ; ) {
    const { rows, finished } = batch.scan({ family: "meta", start, end }, { limit: 2 });
    for (let i = 0; i < rows.length; i += 2) {
      if (equalBytes(rows[i] as Uint8Array, first)) isFound = true;
      else if (decodeVersion(rows[i + 1] as Uint8Array).kind !== "expire") return false;
    }
    const last = rows.at(-2);
    if (finished || last === undefined) return isFound;
    start = keyAfter(last);
  }
}

/** Whether a key has a version with a commit time between two times, both excluded. */
export function hasVersionBetween(
  batch: RowSource,
  keyspace: number,
  key: Uint8Array,
  afterMicros: number,
  beforeMicros: number,
): boolean {
  if (afterMicros + 1 >= beforeMicros) return false;
  const start = versionRow(keyspace, key, afterMicros + 1);
  const end = versionRow(keyspace, key, beforeMicros);
  return batch.scan({ family: "meta", start, end }, { limit: 1 }).rows.length > 0;
}
