import { Budget } from "./budget.ts";
import { KeyedVersions } from "./keyed-versions.ts";
import type { RowSource } from "./ranges.ts";
import { storedRevision } from "./user-rows.ts";
import { VersionReader, type VersionSource } from "./version-reader.ts";

/**
 * Whether a key has a version at a commit time, and after it none but an expiry (R78).
 * @param revision - the key's revision after the change at that time, if the caller knows it
 */
export function isLatestChange(
  source: VersionSource,
  key: Uint8Array,
  micros: number,
  revision?: number,
): boolean {
  const { rows, keyspace, log } = source;
  // Only a touch keeps the revision, and its version is keyed.
  if (revision !== undefined && !log.isEmpty && storedRevision(rows, keyspace, key) === revision)
    return new KeyedVersions(rows, keyspace).first({ key, oldestMicros: micros + 1 }) === undefined;
  const reader = new VersionReader(source);
  let isFound = false;
  for (let oldestMicros = micros; ;) {
    const { versions, isCut } = reader.ofChain(
      { key, oldestMicros },
      new Budget(2, Number.POSITIVE_INFINITY),
    );
    for (const saved of versions) {
      if (saved.micros === micros) isFound = true;
      else if (saved.decode().kind !== "expire") return false;
      oldestMicros = saved.micros + 1;
    }
    if (!isCut) return isFound;
  }
}

/**
 * Whether an absent key has a version with a commit time between two times, both excluded. Its last version
 * is never logged (R142).
 */
export function hasVersionBetween(
  batch: RowSource,
  keyspace: number,
  key: Uint8Array,
  afterMicros: number,
  beforeMicros: number,
): boolean {
  if (afterMicros + 1 >= beforeMicros) return false;
  const chain = { key, oldestMicros: afterMicros + 1, newestMicros: beforeMicros - 1 };
  return new KeyedVersions(batch, keyspace).first(chain) !== undefined;
}
