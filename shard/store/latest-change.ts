import { Budget } from "./budget.ts";
import type { RowSource } from "./ranges.ts";
import { VersionReader } from "./version-reader.ts";

/** Whether a key has a version at a commit time, and after it none but an expiry (R78). */
export function isLatestChange(batch: RowSource, keyspace: number, key: Uint8Array, micros: number): boolean {
  const reader = new VersionReader(batch, keyspace);
  let isFound = false;
  let isChanged = false;
  for (let oldestMicros = micros; ;) {
    const last = reader.walkChain({ key, oldestMicros }, new Budget(2, Number.POSITIVE_INFINITY), (saved) => {
      if (saved.micros === micros) isFound = true;
      else isChanged ||= saved.decode().kind !== "expire";
    });
    if (isChanged || last === undefined) return isFound && !isChanged;
    oldestMicros = last.micros + 1;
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
  const chain = { key, oldestMicros: afterMicros + 1, newestMicros: beforeMicros - 1 };
  return new VersionReader(batch, keyspace).first(chain) !== undefined;
}
