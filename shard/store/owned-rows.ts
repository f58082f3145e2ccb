import {
  concatBytes,
  dataKey,
  escapeKey,
  type GroupId,
  keyspaceRow,
  metaTags,
  noBytes,
  prefixEnd,
  type ShardDescriptor,
} from "#proto";
import type { Family, Range } from "#storage";
import { historyRange } from "./change-log.ts";
import { stateRange } from "./state-rows.ts";

/**
 * Which rows are a shard's. A new kind of row is one line here: snapshots, splits, merges, removal and the state
 * hash follow.
 * @module
 */

/** Rows that lie by the data key they belong to: a range of keys is a range of them (R23). */
interface KeyedRows {
  readonly family: Family;
  /** What all rows of a keyspace begin with. */
  readonly prefix: (keyspace: number) => Uint8Array;
  /** The encoded key as it stands behind that: escaped where more follows it. */
  readonly key: (key: Uint8Array) => Uint8Array;
}

/** Encoded keys of a keyspace: a shard's, or any others. */
export type KeyRange = Pick<ShardDescriptor, "keyspace" | "start" | "end">;

const data: KeyedRows = {
  family: "data",
  prefix: (keyspace) => dataKey(keyspace, noBytes),
  key: (key) => key,
};
/** Attempts as older versions kept them; taken over and cleared by `attempts/former-rows.ts`. */
const formerAttempts: KeyedRows = {
  family: "meta",
  prefix: (keyspace) => keyspaceRow(metaTags.shardDedup, keyspace, noBytes),
  key: escapeKey,
};

const expiries: KeyedRows = {
  family: "meta",
  prefix: (keyspace) => keyspaceRow(metaTags.shardExpiry, keyspace, noBytes),
  key: escapeKey,
};

/** What was done under users' ids. */
const requests: KeyedRows = {
  family: "meta",
  prefix: (keyspace) => keyspaceRow(metaTags.shardIdempotency, keyspace, noBytes),
  key: escapeKey,
};

const keyed: readonly KeyedRows[] = [formerAttempts, requests, expiries, data];
/** Rows under the shard's own id. */
const named: readonly ((group: GroupId) => Range)[] = [stateRange, historyRange];

/** @param shard - undefined before the first rows have come */
export function ownedRanges(group: GroupId, shard: ShardDescriptor | undefined): readonly Range[] {
  return shard === undefined ? namedRanges(group) : [...namedRanges(group), ...keyedRanges(shard)];
}

/** What ends with the shard, and is nobody's when another takes its keys over. */
export function namedRanges(group: GroupId): readonly Range[] {
  return named.map((rangeOf) => rangeOf(group));
}

/** What goes where the keys go, without being touched. */
export function keyedRanges(shard: ShardDescriptor): readonly Range[] {
  return keyed.map((rows) => rangeOf(rows, shard));
}

/** The rows of the users' keys. */
export function dataRange(keys: KeyRange): Range {
  return rangeOf(data, keys);
}

/** The rows that say which keys have a TTL. */
export function expiriesRange(shard: ShardDescriptor): Range {
  return rangeOf(expiries, shard);
}

/** What was done under users' ids. */
export function requestsRange(shard: ShardDescriptor): Range {
  return rangeOf(requests, shard);
}

export function formerAttemptsRange(shard: ShardDescriptor): Range {
  return rangeOf(formerAttempts, shard);
}

function rangeOf({ family, prefix, key }: KeyedRows, { keyspace, start, end }: KeyRange): Range {
  const before = prefix(keyspace);
  const upper = end.length === 0 ? prefixEnd(before) : concatBytes(before, key(end));
  const from = concatBytes(before, key(start));
  return upper === undefined ? { family, start: from } : { family, start: from, end: upper };
}
