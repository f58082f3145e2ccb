/**
 * Chooses the versions that one node gives up to meet a budget (R119).
 * @module
 */
import type { GroupId, HistoryReport } from "#proto";
import { invariant } from "#runtime";
import { keptBytes } from "../model/report-changes.ts";

/** History is shortened from this fraction of a budget, because a report may be a tenth behind. */
export const triggerShare = 0.9;
/** It is shortened to this fraction. A sweep reads all versions of a shard, so it should delete many. */
export const targetShare = 0.7;
/** A shard with less than this fraction of the mean of its keyspace keeps its window. */
const quietShare = 1 / 16;

export interface ShardHistory {
  readonly id: GroupId;
  readonly keyspace: number;
  readonly history: HistoryReport;
}

/** The new start of the window of each shard that loses versions. */
export type Cutoffs = ReadonlyMap<GroupId, number>;

/**
 * The keyspaces with the most history are shortened to one common size. Each loses its oldest versions.
 * @param exemptShares - by keyspace, the fraction of its history that does not count
 */
export function cutoffsFor(
  shards: readonly ShardHistory[],
  budgetBytes: number,
  nowMicros: number,
  exemptShares: ReadonlyMap<number, number> = new Map(),
): Cutoffs {
  const byKeyspace = new Map<number, { readonly shards: ShardHistory[]; bytes: number }>();
  for (const shard of shards) {
    const keyspace = byKeyspace.getOrInsertComputed(shard.keyspace, () => ({ shards: [], bytes: 0 }));
    keyspace.shards.push(shard);
    keyspace.bytes += keptBytes(shard.history) * (1 - (exemptShares.get(shard.keyspace) ?? 0));
  }
  const keyspaces = [...byKeyspace.values()];
  const sizes = keyspaces.map(({ bytes }) => bytes);
  if (sumOf(sizes) <= triggerShare * budgetBytes) return new Map();
  const bytesMax = fairShare(sizes, targetShare * budgetBytes);
  invariant(bytesMax >= 0, "a keyspace loses no more than it has (R119)");
  const largest = keyspaces.filter(({ bytes }) => bytes > bytesMax);
  return new Map(
    largest.flatMap((keyspace) => oldestOf(keyspace.shards, keyspace.bytes - bytesMax, nowMicros)),
  );
}

/** The max-min fair share: the limit of each size with which they add up to `totalBytes`. */
export function fairShare(sizes: readonly number[], totalBytes: number): number {
  let leftBytes = totalBytes;
  for (const [at, bytes] of [...sizes].sort((a, b) => a - b).entries()) {
    const evenBytes = leftBytes / (sizes.length - at);
    if (bytes > evenBytes) return evenBytes;
    leftBytes -= bytes;
  }
  return Number.POSITIVE_INFINITY;
}

/** @returns the oldest buckets of one keyspace that hold `excessBytes`, oldest first */
function oldestOf(
  shards: readonly ShardHistory[],
  excessBytes: number,
  nowMicros: number,
): [GroupId, number][] {
  const meanBytes = sumOf(shards.map(({ history }) => keptBytes(history))) / shards.length;
  const busy = shards.filter(({ history }) => keptBytes(history) >= quietShare * meanBytes);
  const firstMicros = busy.reduce(
    (min, { history }) => Math.min(min, history.buckets[0]?.untilMicros ?? min),
    nowMicros,
  );
  const buckets = busy.flatMap((shard) => datedBuckets(shard, firstMicros, nowMicros));
  const oldest: [GroupId, number][] = [];
  let freedBytes = 0;
  for (const { id, untilMicros, bytes } of buckets.sort((a, b) => a.dateMicros - b.dateMicros)) {
    if (freedBytes >= excessBytes) break;
    oldest.push([id, untilMicros]);
    freedBytes += bytes;
  }
  return oldest;
}

interface DatedBucket {
  readonly id: GroupId;
  readonly untilMicros: number;
  readonly bytes: number;
  readonly dateMicros: number;
}

/**
 * A shard's clock stays ahead after a wrong clock was corrected (R113). Its buckets from the future count as
 * evenly spread up to now, or all other shards would lose their whole history first.
 */
function datedBuckets({ id, history }: ShardHistory, firstMicros: number, nowMicros: number): DatedBucket[] {
  let dateMicros = firstMicros;
  return history.buckets.map((bucket, at) => {
    const stepMicros = (nowMicros - dateMicros) / (history.buckets.length - at);
    dateMicros = bucket.untilMicros <= nowMicros ? bucket.untilMicros : dateMicros + stepMicros;
    return { ...bucket, id, dateMicros };
  });
}

function sumOf(sizes: readonly number[]): number {
  return sizes.reduce((sum, bytes) => sum + bytes, 0);
}
