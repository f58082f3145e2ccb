import { crc32 } from "node:zlib";
import {
  ByteReader,
  ByteWriter,
  commandId,
  commandKey,
  commandKeyspace,
  escapeKey,
  keyspaceRow,
  latin1Of,
  metaTags,
  ProtocolError,
  unescapeKey,
} from "#proto";

/**
 * What was done under a user's id: `tag | keyspace | escaped key | id` → `u8 format | u64 when, µs of the shard's
 * clock | u32 length and u32 checksum of the request | its answer`. They lie by the key that they belong to, so splits,
 * merges and snapshots take them along without touching any (docs/adr/0009).
 * @module
 */
export interface RequestRecord {
  readonly atMicros: number;
  /** Tells another request under the same id. Of its program's bytes, so these must not change between builds. */
  readonly print: Fingerprint;
  /** As `encodeProgramAnswer` wrote it. */
  readonly answer: Uint8Array;
}

export interface Fingerprint {
  readonly length: number;
  readonly checksum: number;
}

const format = 1;
const keyAt = 5;
const writer = new ByteWriter();

/** The row of what a command's id stands for. */
export function requestRowOf(command: Uint8Array): Uint8Array {
  const key = escapeKey(commandKey(command));
  return Buffer.concat([
    keyspaceRow(metaTags.shardIdempotency, commandKeyspace(command), key),
    commandId(command),
  ]);
}

/** The id that a row is of. @throws ProtocolError */
export function idOfRow(row: Uint8Array): Uint8Array {
  const key = unescapeKey(row.subarray(keyAt));
  if (key === undefined) throw new ProtocolError("idempotency record: unterminated key");
  return row.subarray(keyAt + key.length);
}

export function fingerprintOf(program: Uint8Array): Fingerprint {
  return { length: program.length, checksum: crc32(program) };
}

export function encodeRecord({ atMicros, print, answer }: RequestRecord): Uint8Array {
  writer.u8(format);
  writer.u64(atMicros);
  writer.u32(print.length);
  writer.u32(print.checksum);
  writer.bytes(answer);
  return writer.takeOwn();
}

/** @throws ProtocolError; the answer is a view */
export function decodeRecord(value: Uint8Array): RequestRecord {
  const r = new ByteReader(value, "idempotency record");
  if (r.u8() !== format) throw new ProtocolError("idempotency record: unknown format");
  const atMicros = r.u64();
  const print = { length: r.u32(), checksum: r.u32() };
  return { atMicros, print, answer: r.bytes(r.left) };
}

/** When a UUIDv7, or one with a batch's index behind it, was made, ms since 1970; undefined: it is none. */
export function timeOfId(id: Uint8Array): number | undefined {
  const parts = /^([\da-f]{8})-([\da-f]{4})-7[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}(?: \d+)?$/i.exec(
    latin1Of(id),
  );
  return parts === null ? undefined : Number.parseInt(`${parts[1]}${parts[2]}`, 16);
}
