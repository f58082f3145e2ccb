import { ProtocolError } from "./codec.ts";
import { shortText } from "./short-text.ts";

/** Content types are at most this long, in bytes of UTF-8. */
export const contentTypeBytesMax = 128;

/** What is stored under a key. */
export interface StoredValue {
  readonly revision: number;
  readonly contentType: string;
  /** Wall clock in ms since 1970; absent without a TTL. */
  readonly expiresMs?: number;
  readonly value: Uint8Array;
}

/**
 * A row of the `data` family, which is also how a value travels to the router that reads it. By hand, since
 * every put writes one and every get reads one:
 * `u8 format | f64 revision | [f64 expiresMs] | u8 length, content type | value`, big-endian.
 * A double holds every safe integer exactly.
 */
const formatPlain = 1;
const formatExpiring = 2;
const revisionAt = 1;
const expiresAt = 9;

export function encodeValueRow(stored: StoredValue): Uint8Array {
  const { revision, contentType, expiresMs, value } = stored;
  const typeBytes = Buffer.byteLength(contentType);
  let at = expiresMs === undefined ? expiresAt : expiresAt + 8;
  const row = Buffer.allocUnsafe(at + 1 + typeBytes + value.length);
  row[0] = expiresMs === undefined ? formatPlain : formatExpiring;
  row.writeDoubleBE(revision, revisionAt);
  if (expiresMs !== undefined) row.writeDoubleBE(expiresMs, expiresAt);
  row[at++] = typeBytes;
  row.write(contentType, at, "utf8");
  row.set(value, at + typeBytes);
  return row;
}

/** The row of a put, whose command ends as a row does: `stored` is its content type and value. */
export function valueRowOf(revision: number, stored: Uint8Array): Uint8Array {
  const row = Buffer.allocUnsafe(expiresAt + stored.length);
  row[0] = formatPlain;
  row.writeDoubleBE(revision, revisionAt);
  row.set(stored, expiresAt);
  return row;
}

/**
 * The row in `bytes` from `start` to `end`.
 * @throws ProtocolError; the value is a view
 */
export function decodeValueRow(bytes: Uint8Array, start = 0, end: number = bytes.length): StoredValue {
  const expiring = bytes[start] === formatExpiring;
  const typeAt = start + (expiring ? expiresAt + 9 : expiresAt + 1);
  const valueAt = typeAt + (bytes[typeAt - 1] ?? 0);
  if ((!expiring && bytes[start] !== formatPlain) || typeAt > end || valueAt > end)
    throw new ProtocolError("value row: unknown format or too short");
  const revision = readInteger(bytes, start + revisionAt);
  const contentType = shortText(bytes, typeAt, valueAt);
  const value = bytes.subarray(valueAt, end);
  return expiring
    ? { revision, contentType, expiresMs: readInteger(bytes, start + expiresAt), value }
    : { revision, contentType, value };
}

/** The row as it would be with an empty value, as a view. */
export function rowWithoutValue(row: Uint8Array): Uint8Array {
  const typeAt = row[0] === formatExpiring ? expiresAt + 9 : expiresAt + 1;
  return row.subarray(0, typeAt + (row[typeAt - 1] ?? 0));
}

/** The revision alone; 0 for an absent row. @throws ProtocolError */
export function revisionOfRow(row: Uint8Array | undefined): number {
  if (row === undefined) return 0;
  if (row.length <= expiresAt) throw new ProtocolError("value row: too short");
  return readInteger(row, revisionAt);
}

/** When the row's TTL ends, wall clock in ms since 1970; infinite without a TTL or a row. @throws ProtocolError */
export function expiryOfRow(row: Uint8Array | undefined): number {
  return row?.[0] === formatExpiring ? readInteger(row, expiresAt) : Number.POSITIVE_INFINITY;
}

const scratch = new DataView(new ArrayBuffer(8));

/** A view of the whole row, made for one number, would cost ten times as much. */
function readInteger(row: Uint8Array, at: number): number {
  for (let i = 0; i < 8; i++) scratch.setUint8(i, row[at + i] ?? 0);
  const value = scratch.getFloat64(0);
  if (Number.isSafeInteger(value)) return value;
  throw new ProtocolError("value row: a number is out of range");
}
