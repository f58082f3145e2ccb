import { escapeKey, keyspaceRow, metaTags, ProtocolError, unescapeKey } from "#proto";

/**
 * Which keys have a TTL, and when it ends: `tag | keyspace | escaped key` → `f64 ms since 1970`. They lie by the key
 * that they belong to, so a split parts them without touching any (R23). A put that knows no TTL reads nothing and
 * leaves a row behind; it goes when its time has come (R26).
 *
 * A second `f64` is a mark: the revision since which the key has not been deleted, nor its TTL changed (ADR 22). The row
 * of a marked key without a TTL holds the time at which the mark ends.
 * @module
 */
export function expiryRow(keyspace: number, key: Uint8Array): Uint8Array {
  return keyspaceRow(metaTags.shardExpiry, keyspace, escapeKey(key));
}

export function expiryValue(expiresMs: number, mark?: number): Uint8Array {
  const bytes = Buffer.allocUnsafe(mark === undefined ? plainBytes : markedBytes);
  bytes.writeDoubleBE(expiresMs, 0);
  if (mark !== undefined) bytes.writeDoubleBE(mark, plainBytes);
  return bytes;
}

/** The mark in the value of a row, if there is one. */
export function markIn(value: Uint8Array | undefined): number | undefined {
  if (value?.length !== markedBytes) return undefined;
  return Buffer.from(value.buffer, value.byteOffset, markedBytes).readDoubleBE(plainBytes);
}

const plainBytes = 8;
const markedBytes = 16;
const keyAt = 5;

/** @throws ProtocolError */
export function readExpiryRow(
  row: Uint8Array,
  value: Uint8Array,
): { readonly key: Uint8Array; readonly expiresMs: number } {
  const key = unescapeKey(row.subarray(keyAt))?.key;
  if (key === undefined || (value.length !== plainBytes && value.length !== markedBytes))
    throw new ProtocolError("a row of a TTL: too short");
  return { key, expiresMs: Buffer.from(value.buffer, value.byteOffset, 8).readDoubleBE(0) };
}
