import {
  ByteReader,
  type Change,
  decodeValueRow,
  encodedKeyOf,
  type GroupId,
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

/** A change as it is recorded during apply. */
export type LoggedChange =
  /** `value` is the stored row, including its revision. */
  | { readonly kind: "put"; readonly row: Uint8Array; readonly value: Uint8Array }
  | { readonly kind: "delete" | "expire"; readonly row: Uint8Array; readonly revision: number };

const kinds = { put: 1, delete: 2, expire: 3 } as const;
const format = 1;
const headerBytes = 9;
/** Size of a change's header. */
const changeBytes = 7;

export function historyRange(group: GroupId): Range {
  return { family: "history", start: chunkRow(group, 0), end: chunkRow(group + 1, 0) };
}

/** @param from - the chunk holds the changes after this revision */
export function chunkRow(group: GroupId, from: number): Uint8Array {
  const row = Buffer.allocUnsafe(16);
  writeSorted(row, 0, group);
  writeSorted(row, 8, from);
  return row;
}

/**
 * The row that lists the logs which `group` took over by merges. Group 0 has no log, so its keys are free.
 */
export function adoptedLogsRow(group: GroupId): Uint8Array {
  return chunkRow(0, group);
}

export function chunkStartOf(row: Uint8Array): number {
  return Number(Buffer.from(row.buffer, row.byteOffset, row.length).readBigUInt64BE(8));
}

export function revisionOf(change: LoggedChange): number {
  return change.kind === "put" ? revisionOfRow(change.value) : change.revision;
}

/**
 * `u8 format | f64 bytes before`, then for each change
 * `u8 kind | u16 key length | u32 value length | row key`, followed by the value row for a put and
 * `f64 revision` otherwise; little-endian.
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
  for (const change of changes) length += changeBytes + change.row.length + valueBytesOf(change);
  const extended = Buffer.allocUnsafe(length);
  extended.set(chunk, 0);
  let at = chunk.length;
  for (const change of changes) {
    const { kind, row } = change;
    extended[at] = kinds[kind];
    extended.writeUInt16LE(row.length, at + 1);
    extended.writeUInt32LE(valueBytesOf(change), at + 3);
    at += changeBytes;
    extended.set(row, at);
    at += row.length;
    if (change.kind === "put") extended.set(change.value, at);
    else extended.writeDoubleLE(change.revision, at);
    at += valueBytesOf(change);
  }
  return extended;
}

function valueBytesOf(change: LoggedChange): number {
  return change.kind === "put" ? change.value.length : 8;
}

/** @throws ProtocolError */
export function bytesBeforeChunk(chunk: Uint8Array): number {
  if (chunk.length < headerBytes || chunk[0] !== format)
    throw new ProtocolError("change log chunk: unknown format");
  return readDouble(chunk, 1);
}

/** Yields changes in revision order. Keys and values are views. @throws ProtocolError */
export function* changesOfChunk(chunk: Uint8Array): Generator<Change> {
  const r = new ByteReader(chunk.subarray(headerBytes), "change log chunk");
  while (r.remaining > 0) {
    const kind = r.u8();
    const [rowBytes, valueBytes] = [r.u16(), r.u32()];
    const key = encodedKeyOf(r.bytes(rowBytes));
    const value = r.bytes(valueBytes);
    if (kind === kinds.put) {
      yield { kind: "put", key, ...decodeValueRow(value) };
    } else yield { kind: kind === kinds.delete ? "delete" : "expire", key, revision: readDouble(value, 0) };
  }
}

function readDouble(bytes: Uint8Array, at: number): number {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).readDoubleLE(at);
}
