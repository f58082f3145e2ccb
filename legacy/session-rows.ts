/**
 * The records of router sessions of cluster version 1, with one row per write:
 * `tag | keyspace | escaped key | session | sequence` → `u8 kind | f64 deadline | f64 revision`. A replica
 * that lags needs them to recognize a duplicate in its log (R22).
 * @module
 */
import { ProtocolError, unescapeKey } from "#proto";

const keyspaceAt = 1;
const keyAt = 5;
const sessionBytes = 8;
const sequenceBytes = 6;
const valueBytes = 17;

export interface LegacySessionRow {
  readonly keyspace: number;
  readonly key: Uint8Array;
  readonly session: string;
  readonly sequence: number;
  /** The kind of the write's effect, numbered as in the current format. */
  readonly kind: number;
  readonly deadlineMicros: number;
  readonly revision: number;
}

/** @throws ProtocolError */
export function decodeLegacySessionRow(row: Uint8Array, value: Uint8Array): LegacySessionRow {
  const name = Buffer.from(row.buffer, row.byteOffset, row.length);
  const unescaped = unescapeKey(name.subarray(keyAt));
  const sessionAt = keyAt + (unescaped?.length ?? 0);
  const sequenceAt = sessionAt + sessionBytes;
  if (unescaped === undefined || name.length !== sequenceAt + sequenceBytes || value.length < valueBytes)
    throw new ProtocolError("legacy session record: too short");
  const fields = Buffer.from(value.buffer, value.byteOffset, value.length);
  return {
    keyspace: name.readUInt32BE(keyspaceAt),
    key: unescaped.key,
    session: name.toString("hex", sessionAt, sequenceAt),
    sequence: name.readUIntBE(sequenceAt, sequenceBytes),
    kind: fields.readUInt8(0),
    deadlineMicros: fields.readDoubleBE(1),
    revision: fields.readDoubleBE(9),
  };
}
