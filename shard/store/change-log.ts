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
 * Changes of a shard's keys lie in the family `history` under `shard | revision`, many in one row, a **chunk**. The
 * revision is where the chunk before it ended, or where history begins: all changes behind it, up to the next chunk's, are
 * in this one. Where chunks end differs from replica to replica (R38).
 * @module
 */

/** A change as it is noted while entries are applied. */
export type Noted =
  /** `value`: the row that was written, revision included. */
  | { readonly kind: "put"; readonly row: Uint8Array; readonly value: Uint8Array }
  | { readonly kind: "delete" | "expire"; readonly row: Uint8Array; readonly revision: number };

const kinds = { put: 1, delete: 2, expire: 3 } as const;
const format = 1;
const headBytes = 9;
/** Of a change, before its key and value. */
const changeBytes = 7;

export function historyRange(group: GroupId): Range {
  return { family: "history", start: chunkRow(group, 0), end: chunkRow(group + 1, 0) };
}

/** @param from - the revision behind which its changes are */
export function chunkRow(group: GroupId, from: number): Uint8Array {
  const row = Buffer.allocUnsafe(16);
  writeSorted(row, 0, group);
  writeSorted(row, 8, from);
  return row;
}

export function fromOfChunk(row: Uint8Array): number {
  return Number(Buffer.from(row.buffer, row.byteOffset, row.length).readBigUInt64BE(8));
}

export function revisionOf(noted: Noted): number {
  return noted.kind === "put" ? revisionOfRow(noted.value) : noted.revision;
}

/**
 * `u8 format | f64 bytes before`, then for each change `u8 kind | u16, u32 lengths | its key's row in data`, and of a put the
 * value's row, of others `f64 revision`; little-endian.
 * @param bytesBefore - of all chunks before it since the first one ever, so that nobody has to add up what there is
 */
export function encodeChunk(bytesBefore: number, changes: readonly Noted[]): Uint8Array {
  const head = Buffer.allocUnsafe(headBytes);
  head[0] = format;
  head.writeDoubleLE(bytesBefore, 1);
  return extendChunk(head, changes);
}

/** A chunk with more behind what is in it. By hand, into memory of its own: for each write to a shard that is followed. */
export function extendChunk(chunk: Uint8Array, changes: readonly Noted[]): Uint8Array {
  let length = chunk.length;
  for (const noted of changes) length += changeBytes + noted.row.length + valueBytesOf(noted);
  const extended = Buffer.allocUnsafe(length);
  extended.set(chunk, 0);
  let at = chunk.length;
  for (const noted of changes) {
    const { kind, row } = noted;
    extended[at] = kinds[kind];
    extended.writeUInt16LE(row.length, at + 1);
    extended.writeUInt32LE(valueBytesOf(noted), at + 3);
    at += changeBytes;
    extended.set(row, at);
    at += row.length;
    if (noted.kind === "put") extended.set(noted.value, at);
    else extended.writeDoubleLE(noted.revision, at);
    at += valueBytesOf(noted);
  }
  return extended;
}

function valueBytesOf(noted: Noted): number {
  return noted.kind === "put" ? noted.value.length : 8;
}

/** @throws ProtocolError */
export function bytesBeforeChunk(chunk: Uint8Array): number {
  if (chunk.length < headBytes || chunk[0] !== format)
    throw new ProtocolError("change log chunk: unknown format");
  return readDouble(chunk, 1);
}

/** By revision. @throws ProtocolError; keys and values are views */
export function* changesOfChunk(chunk: Uint8Array): Generator<Change> {
  const r = new ByteReader(chunk.subarray(headBytes), "change log chunk");
  while (r.left > 0) {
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
