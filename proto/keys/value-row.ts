import { ProtocolError } from "../codec/msgpack.ts";
import { shortText } from "../codec/short-text.ts";
import { bytesOfLeaseId, type LeaseId, leaseIdBytes, leaseIdOfBytes } from "../leases/ids.ts";

/** Maximum length of a content type in UTF-8. */
export const contentTypeBytesMax = 128;

/** A key's value and metadata. */
export interface StoredValue {
  readonly revision: number;
  readonly contentType: string;
  /** Wall-clock time in ms since 1970; absent without a TTL. */
  readonly expiresMs?: number;
  /** The lease that the key is attached to. A key has a TTL or a lease, never both. */
  readonly lease?: LeaseId;
  /** The end of the lease detaches the key instead of deleting it, as a Consul session releases its locks. */
  readonly outlivesLease?: true;
  readonly value: Uint8Array;
}

/**
 * The layout of a row in the `data` family, which is also the wire format of a read result:
 * `u8 format | f64 revision | [f64 expiresMs, or 16 bytes of lease id] | u8 length, content type | value`,
 * big-endian. It is encoded by hand because every put and get handles one. A double represents every safe
 * integer exactly.
 */
const formatPlain = 1;
const formatExpiring = 2;
const formatLeased = 3;
const formatOutlivingLease = 4;
const revisionAt = 1;
const expiresAt = 9;
const leaseAt = 9;

/** The offset of the content type's length. */
function headBytes(format: number | undefined): number {
  if (format === formatPlain) return expiresAt;
  return format === formatExpiring ? expiresAt + 8 : leaseAt + leaseIdBytes;
}

function formatOf({ expiresMs, lease, outlivesLease }: StoredValue): number {
  if (expiresMs !== undefined) return formatExpiring;
  if (lease === undefined) return formatPlain;
  return outlivesLease === true ? formatOutlivingLease : formatLeased;
}

export function encodeValueRow(stored: StoredValue): Uint8Array {
  const { revision, contentType, expiresMs, lease, value } = stored;
  const typeBytes = Buffer.byteLength(contentType);
  const format = formatOf(stored);
  let at = headBytes(format);
  const row = Buffer.allocUnsafe(at + 1 + typeBytes + value.length);
  row[0] = format;
  row.writeDoubleBE(revision, revisionAt);
  if (expiresMs !== undefined) row.writeDoubleBE(expiresMs, expiresAt);
  else if (lease !== undefined) row.set(bytesOfLeaseId(lease), leaseAt);
  row[at++] = typeBytes;
  row.write(contentType, at, "utf8");
  row.set(value, at + typeBytes);
  return row;
}

/** Builds the row of a put. `stored` is the end of its command: content type and value, in row layout. */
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
  const format = bytes[start] ?? 0;
  const typeAt = start + headBytes(format) + 1;
  const valueAt = typeAt + (bytes[typeAt - 1] ?? 0);
  if (format < formatPlain || format > formatOutlivingLease || typeAt > end || valueAt > end)
    throw new ProtocolError("value row: unknown format or too short");
  const revision = readSafeInteger(bytes, start + revisionAt);
  const contentType = shortText(bytes, typeAt, valueAt);
  const value = bytes.subarray(valueAt, end);
  if (format === formatPlain) return { revision, contentType, value };
  if (format === formatExpiring)
    return { revision, contentType, expiresMs: readSafeInteger(bytes, start + expiresAt), value };
  const lease = leaseIdOfBytes(bytes.subarray(start + leaseAt, typeAt - 1));
  return { revision, contentType, lease, ...(format === formatLeased ? {} : { outlivesLease: true }), value };
}

/** Returns a view of the row with an empty value. */
export function rowWithoutValue(row: Uint8Array): Uint8Array {
  const typeAt = headBytes(row[0]) + 1;
  return row.subarray(0, typeAt + (row[typeAt - 1] ?? 0));
}

/** Returns a view of the row's content type and value, without its revision and lifetime. */
export function bodyOfRow(row: Uint8Array): Uint8Array {
  return row.subarray(headBytes(row[0]));
}

/** The length of the row's value. */
export function valueBytesOfRow(row: Uint8Array): number {
  const typeAt = headBytes(row[0]) + 1;
  return Math.max(0, row.length - typeAt - (row[typeAt - 1] ?? 0));
}

/**
 * Reads only the revision, so the row may lack its body; 0 for an absent row.
 * @throws ProtocolError
 */
export function revisionOfRow(row: Uint8Array | undefined): number {
  if (row === undefined) return 0;
  if (row.length < expiresAt) throw new ProtocolError("value row: too short");
  return readSafeInteger(row, revisionAt);
}

/**
 * The row's expiry in wall-clock ms since 1970; Infinity without a TTL or a row.
 * @throws ProtocolError
 */
export function expiryOfRow(row: Uint8Array | undefined): number {
  return row?.[0] === formatExpiring ? readSafeInteger(row, expiresAt) : Number.POSITIVE_INFINITY;
}

const scratch = new DataView(new ArrayBuffer(8));

/**
 * Reads a big-endian double through a scratch view, because a `DataView` for one number is much slower.
 * @throws ProtocolError
 */
export function readSafeInteger(row: Uint8Array, at: number): number {
  for (let i = 0; i < 8; i++) scratch.setUint8(i, row[at + i] ?? 0);
  const value = scratch.getFloat64(0);
  if (Number.isSafeInteger(value)) return value;
  throw new ProtocolError("value row: a number is out of range");
}
