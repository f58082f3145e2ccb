import {
  ByteReader,
  type Change,
  type CommitId,
  concatBytes,
  dataKey,
  decodeValueRow,
  encodedKeyOf,
  encodeValueRow,
  type GroupId,
  latin1Of,
  noBytes,
  ProtocolError,
  revisionOfRow,
  writeSorted,
} from "#proto";
import type { Range } from "#storage";

/**
 * The format of the change log. Changes are stored in the `history` family in chunks, keyed by
 * `shard | revision`. A chunk holds every change after its revision, up to the next chunk's. Chunk boundaries
 * differ between replicas, so the state hash omits them (R38).
 * @module
 */

/** What a timed log records about the transaction of a change (R79). */
export interface LoggedCommit extends CommitId {
  /** This change and all later ones in the log have a commit time above it. */
  readonly resolvedMicros: number;
}

/** A change as it is recorded during apply. */
export type LoggedChange = {
  readonly commit?: LoggedCommit | undefined;
} /** `value` is the stored row, including its revision. */ & (
  | { readonly kind: "put"; readonly row: Uint8Array; readonly value: Uint8Array }
  | { readonly kind: "delete" | "expire"; readonly row: Uint8Array; readonly revision: number }
  /** Only in a timed log. The row keeps its revision, and `revision` is the position in the log. */
  | {
      readonly kind: "touch";
      readonly row: Uint8Array;
      readonly value: Uint8Array;
      readonly revision: number;
      readonly commit: LoggedCommit;
    }
);

export interface StoredChange extends Change {
  readonly commit?: LoggedCommit;
}

const kinds = { put: 1, delete: 2, expire: 3, touch: 4 } as const;
/** Added to the kind of a change that is followed by its commit. */
const withCommit = 0x80;
/** Size of a commit, without its id. */
const commitBytes = 25;
const format = 1;
const headerBytes = 9;
/** Size of a change's header. */
const changeBytes = 7;

/** All rows of a shard's change log: its changes and its purges. */
export function historyRange(group: GroupId): Range {
  return { family: "history", start: chunkRow(group, 0), end: chunkRow(group + 1, 0) };
}

/** @param from - the chunk holds the changes after this revision */
function chunkRow(group: GroupId, from: number): Uint8Array {
  const row = Buffer.allocUnsafe(16);
  writeSorted(row, 0, group);
  writeSorted(row, 8, from);
  return row;
}

/** The keys of one sequence of chunks. */
export interface ChunkRows {
  readonly group: GroupId;
  range(): Range;
  /** @param from - the chunk holds the entries after this revision */
  rowOf(from: number): Uint8Array;
}

/** Positions start at 1, so the keys from `group | 0` to `group | 1` are free for `purgeRows`. */
export function changeRows(group: GroupId): ChunkRows {
  return {
    group,
    range: () => ({ ...historyRange(group), start: chunkRow(group, 1) }),
    rowOf: (from) => chunkRow(group, from),
  };
}

/** The chunks of the purges that hide values of the log, keyed by `shard | 0 | revision` (R120). */
export function purgeRows(group: GroupId): ChunkRows {
  return {
    group,
    range: () => ({ ...historyRange(group), end: chunkRow(group, 1) }),
    rowOf: (from) => concatBytes(chunkRow(group, 0), chunkRow(group, from).subarray(8)),
  };
}

/**
 * The row that lists the logs which `group` took over by merges. Group 0 has no log, so its keys are free.
 */
export function adoptedLogsRow(group: GroupId): Uint8Array {
  return chunkRow(0, group);
}

export function chunkStartOf(row: Uint8Array): number {
  return Number(Buffer.from(row.buffer, row.byteOffset, row.length).readBigUInt64BE(row.length - 8));
}

/** An entry that changes no key. It is stored like the put of `value`. */
export function noteAt(revision: number, value: Uint8Array): LoggedChange {
  return {
    kind: "put",
    row: dataKey(0, noBytes),
    value: encodeValueRow({ revision, contentType: "", value }),
  };
}

export function revisionOf(change: LoggedChange): number {
  return change.kind === "put" ? revisionOfRow(change.value) : change.revision;
}

/**
 * `u8 format | f64 bytes before`, then for each change
 * `u8 kind | u16 key length | u32 value length | row key`, followed by the value row for a put and
 * `f64 revision` otherwise; little-endian. In a timed log, `f64 position | f64 commit time | f64 resolved
 * time
 * | u8 id length | id` follows each change.
 * @param bytesBefore - the total of all earlier chunks, so that the log's size needs no scan
 */
export function encodeChunk(bytesBefore: number, changes: readonly LoggedChange[]): Uint8Array {
  const head = Buffer.allocUnsafe(headerBytes);
  head[0] = format;
  head.writeDoubleLE(bytesBefore, 1);
  return extendChunk(head, changes);
}

/**
 * Returns a copy of `chunk` with `changes` appended. Encoded by hand, because every write to a watched shard
 * calls it.
 */
export function extendChunk(chunk: Uint8Array, changes: readonly LoggedChange[]): Uint8Array {
  let length = chunk.length;
  for (const change of changes)
    length += changeBytes + change.row.length + valueBytesOf(change) + commitBytesOf(change);
  const extended = Buffer.allocUnsafe(length);
  extended.set(chunk, 0);
  let at = chunk.length;
  for (const change of changes) {
    const { kind, row, commit } = change;
    extended[at] = commit === undefined ? kinds[kind] : kinds[kind] + withCommit;
    extended.writeUInt16LE(row.length, at + 1);
    extended.writeUInt32LE(valueBytesOf(change), at + 3);
    at += changeBytes;
    extended.set(row, at);
    at += row.length;
    if ("value" in change) extended.set(change.value, at);
    else extended.writeDoubleLE(change.revision, at);
    at += valueBytesOf(change);
    if (commit === undefined) continue;
    extended.writeDoubleLE(revisionOf(change), at);
    extended.writeDoubleLE(commit.timeMicros, at + 8);
    extended.writeDoubleLE(commit.resolvedMicros, at + 16);
    extended[at + 24] = commit.id.length;
    extended.write(commit.id, at + commitBytes, "latin1");
    at += commitBytesOf(change);
  }
  return extended;
}

function valueBytesOf(change: LoggedChange): number {
  return "value" in change ? change.value.length : 8;
}

function commitBytesOf({ commit }: LoggedChange): number {
  return commit === undefined ? 0 : commitBytes + commit.id.length;
}

/** @throws ProtocolError */
export function bytesBeforeChunk(chunk: Uint8Array): number {
  if (chunk.length < headerBytes || chunk[0] !== format)
    throw new ProtocolError("change log chunk: unknown format");
  return readDouble(chunk, 1);
}

/**
 * Yields changes in revision order. Keys and values are views.
 * @throws ProtocolError
 */
export function* changesOfChunk(chunk: Uint8Array): Generator<StoredChange> {
  const r = new ByteReader(chunk.subarray(headerBytes), "change log chunk");
  while (r.remaining > 0) {
    const first = r.u8();
    const kind = first % withCommit;
    const rowBytes = r.u16();
    const valueBytes = r.u32();
    const key = encodedKeyOf(r.bytes(rowBytes));
    const value = r.bytes(valueBytes);
    const change: Omit<Change, "commit"> =
      kind === kinds.put || kind === kinds.touch
        ? { kind: "put", key, ...decodeValueRow(value) }
        : { kind: kind === kinds.delete ? "delete" : "expire", key, revision: readDouble(value, 0) };
    if (first < withCommit) {
      yield change;
      continue;
    }
    const times = r.bytes(commitBytes - 1);
    const id = latin1Of(r.bytes(r.u8()));
    const commit = { timeMicros: readDouble(times, 8), resolvedMicros: readDouble(times, 16), id };
    if (kind !== kinds.touch) yield { ...change, commit };
    else yield { ...change, commit, revision: readDouble(times, 0), keptRevision: change.revision };
  }
}

function readDouble(bytes: Uint8Array, at: number): number {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).readDoubleLE(at);
}
