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
import type { ScrubbedRange } from "#raft/host";
import type { Family, Range } from "#storage";
import { historyRange } from "./change-log.ts";
import { stateRange } from "./state-rows.ts";

/**
 * Defines which rows a shard owns. A new kind of row is added here; snapshots, splits, merges, removal and
 * the state hash then cover it.
 * @module
 */

/** Rows ordered by user key, so that a range of keys maps to a range of rows (R23). */
interface KeyedRows {
  readonly family: Family;
  /** The common prefix of a keyspace's rows. */
  readonly prefix: (keyspace: number) => Uint8Array;
  /** The key as it follows the prefix; escaped if more bytes follow it. */
  readonly key: (key: Uint8Array) => Uint8Array;
}

/** A range of encoded keys in a keyspace. */
export type KeyRange = Pick<ShardDescriptor, "keyspace" | "start" | "end">;

const data: KeyedRows = {
  family: "data",
  prefix: (keyspace) => dataKey(keyspace, noBytes),
  key: (key) => key,
};

/** Rows of `meta` whose keys are `tag | keyspace | escaped key`, and possibly more. */
function metaRows(tag: number): KeyedRows {
  return { family: "meta", prefix: (keyspace) => keyspaceRow(tag, keyspace, noBytes), key: escapeKey };
}

/** Records of router sessions in the legacy format; see `legacy/session-rows.ts`. */
const legacySessions = metaRows(metaTags.shardDedup);
const ttlIndex = metaRows(metaTags.shardExpiry);
const idempotencyRecords = metaRows(metaTags.shardIdempotency);
const undo = metaRows(metaTags.shardUndo);
const versions = metaRows(metaTags.shardVersions);
const usedKeys = metaRows(metaTags.shardUsedKeys);
/** The rows of a version log are ordered by the first key of their section. */
const versionBlocks = metaRows(metaTags.shardVersionBlocks);
const versionSections = metaRows(metaTags.shardVersionSections);

const keyed: readonly KeyedRows[] = [
  legacySessions,
  idempotencyRecords,
  ttlIndex,
  undo,
  versions,
  usedKeys,
  versionBlocks,
  versionSections,
  data,
];
/** @param shard - undefined before the replica is initialised */
export function ownedRanges(group: GroupId, shard: ShardDescriptor | undefined): readonly Range[] {
  return shard === undefined ? namedRanges(group) : [...namedRanges(group), ...keyedRanges(shard)];
}

/** The rows keyed by shard id. They are deleted when the shard is merged into another. */
export function namedRanges(group: GroupId): readonly Range[] {
  return [stateRange(group), historyRange(group)];
}

/** The rows ordered by user key. They change owner with the keys, in place. */
export function keyedRanges(shard: ShardDescriptor): readonly Range[] {
  return keyed.map((rows) => rangeOf(rows, shard));
}

/**
 * The rows that a scrub compares, by the names under which it reports them. Replicas may differ in the rest
 * (R106): in the change log, in state that is written once per turn, and in the records for retries, which
 * older releases could write differently.
 */
const compared: ReadonlyMap<KeyedRows, string> = new Map([
  [data, "keys"],
  [ttlIndex, "expiries"],
  [versions, "versions"],
  [versionBlocks, "blocks of versions"],
  [undo, "snapshot rows"],
]);

export function scrubbedRanges(shard: ShardDescriptor): readonly ScrubbedRange[] {
  return [
    ...namedRanges(shard.id).map((range) => ({ range })),
    ...keyed.map((rows) => ({ range: rangeOf(rows, shard), kind: compared.get(rows) })),
  ];
}

/** The user rows. */
export function dataRange(keys: KeyRange): Range {
  return rangeOf(data, keys);
}

export function ttlIndexRange(shard: ShardDescriptor): Range {
  return rangeOf(ttlIndex, shard);
}

export function undoRange(keys: KeyRange): Range {
  return rangeOf(undo, keys);
}

export function versionsRange(keys: KeyRange): Range {
  return rangeOf(versions, keys);
}

export function blocksRange(shard: KeyRange): Range {
  return rangeOf(versionBlocks, shard);
}

export function sectionsRange(shard: KeyRange): Range {
  return rangeOf(versionSections, shard);
}

export function idempotencyRange(shard: ShardDescriptor): Range {
  return rangeOf(idempotencyRecords, shard);
}

export function usedKeysRange(shard: ShardDescriptor): Range {
  return rangeOf(usedKeys, shard);
}

export function legacySessionsRange(shard: ShardDescriptor): Range {
  return rangeOf(legacySessions, shard);
}

function rangeOf({ family, prefix, key }: KeyedRows, { keyspace, start, end }: KeyRange): Range {
  const before = prefix(keyspace);
  const upper = end.length === 0 ? prefixEnd(before) : concatBytes(before, key(end));
  const from = concatBytes(before, key(start));
  return upper === undefined ? { family, start: from } : { family, start: from, end: upper };
}
