import { ProtocolError } from "../codec/msgpack.ts";
import { shortText } from "../codec/short-text.ts";

/** Maximum length of a content type in UTF-8. */
export const contentTypeBytesMax = 128;

/** A key's value and metadata. */
export interface StoredValue {
  readonly revision: number;
  readonly contentType: string;
  /** Wall-clock time in ms since 1970; absent without a TTL. */
  readonly expiresMs?: number;
  readonly value: Uint8Array;
}

/**
 * The layout of a row in the `data` family, which is also the wire format of a read result: `u8 format | f64 revision |
 * [f64 expiresMs] | u8 length, content type | value`, big-endian. It is encoded by hand because every put and get
 * handles one. A double represents every safe integer exactly.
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

/** Builds the row of a put. `stored` is the end of its command: content type and value, already in row layout. */
export function valueRowOf(revision: number, stored: Uint8Array): Uint8Array {
  const row = Buffer.allocUnsafe(expiresAt + stored.length);
  row[0] = formatPlain;
  row.writeDoubleBE(revision, revisionAt);
  row.set(stored, expiresAt);
  return row;
}

/**
 * Decodes the row from `start` to `end`. The value is a view.
 * @throws ProtocolError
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

/** Returns a view of the row with an empty value. */
export function rowWithoutValue(row: Uint8Array): Uint8Array {
  const typeAt = row[0] === formatExpiring ? expiresAt + 9 : expiresAt + 1;
  return row.subarray(0, typeAt + (row[typeAt - 1] ?? 0));
}

/** Reads only the revision; 0 for an absent row. @throws ProtocolError */
export function revisionOfRow(row: Uint8Array | undefined): number {
  if (row === undefined) return 0;
  if (row.length <= expiresAt) throw new ProtocolError("value row: too short");
  return readInteger(row, revisionAt);
}

/** The row's expiry in wall-clock ms since 1970; Infinity without a TTL or a row. @throws ProtocolError */
export function expiryOfRow(row: Uint8Array | undefined): number {
  return row?.[0] === formatExpiring ? readInteger(row, expiresAt) : Number.POSITIVE_INFINITY;
}

const scratch = new DataView(new ArrayBuffer(8));

/** Copies through a scratch view, because creating a `DataView` for one number is much slower. */
function readInteger(row: Uint8Array, at: number): number {
  for (let i = 0; i < 8; i++) scratch.setUint8(i, row[at + i] ?? 0);
  const value = scratch.getFloat64(0);
  if (Number.isSafeInteger(value)) return value;
  throw new ProtocolError("value row: a number is out of range");
}
