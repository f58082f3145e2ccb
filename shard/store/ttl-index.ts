import { escapeKey, keyAfter, keyspaceRow, metaTags, ProtocolError, unescapeKey } from "#proto";
import type { Engine, Range } from "#storage";

/**
 * The TTL index: `tag | keyspace | escaped key` → `f64 expiry, ms since 1970`. Entries are ordered by user
 * key, so a split divides them without rewriting any (R23). A blind put leaves the key's old entry, which is
 * deleted at its time (R26).
 *
 * An optional second `f64` is a mark: the revision since which the key has not been deleted, nor its TTL
 * changed (ADR 22). Those modifications leave no new revision, so each of them deletes or overwrites the
 * entry, and the mark with it. The entry of a marked key without a TTL holds the time at which the mark ends.
 * @module
 */

const plainBytes = 8;
const markedBytes = 16;
const keyAt = 5;

export interface TtlEntry {
  readonly key: Uint8Array;
  readonly expiresMs: number;
}

export function expiryRow(keyspace: number, key: Uint8Array): Uint8Array {
  return keyspaceRow(metaTags.shardExpiry, keyspace, escapeKey(key));
}

export function expiryValue(expiresMs: number, mark?: number): Uint8Array {
  const bytes = Buffer.allocUnsafe(mark === undefined ? plainBytes : markedBytes);
  bytes.writeDoubleBE(expiresMs, 0);
  if (mark !== undefined) bytes.writeDoubleBE(mark, plainBytes);
  return bytes;
}

/** @throws ProtocolError */
export function readExpiryRow(row: Uint8Array, value: Uint8Array): TtlEntry {
  const key = unescapeKey(row.subarray(keyAt))?.key;
  if (key === undefined || (value.length !== plainBytes && value.length !== markedBytes))
    throw new ProtocolError("TTL index entry: too short");
  return { key, expiresMs: Buffer.from(value.buffer, value.byteOffset, 8).readDoubleBE(0) };
}

/**
 * The time in a key's entry, or undefined if it has no entry.
 * @throws ProtocolError
 */
export function indexedExpiryMs(
  rows: Pick<Engine, "get">,
  keyspace: number,
  key: Uint8Array,
): number | undefined {
  const row = expiryRow(keyspace, key);
  const value = rows.get("meta", row);
  return value === undefined ? undefined : readExpiryRow(row, value).expiresMs;
}

/** Like `indexedExpiryMs` for each key. */
export function indexedExpiries(
  engine: Pick<Engine, "getMany">,
  keyspace: number,
  keys: readonly Uint8Array[],
): readonly (number | undefined)[] {
  const rows = keys.map((key) => expiryRow(keyspace, key));
  return engine
    .getMany("meta", rows)
    .map((value, at) => value && readExpiryRow(rows[at] as Uint8Array, value).expiresMs);
}

/** The mark in a key's entry, if any. */
export function markOf(rows: Pick<Engine, "get">, keyspace: number, key: Uint8Array): number | undefined {
  const value = rows.get("meta", expiryRow(keyspace, key));
  if (value?.length !== markedBytes) return undefined;
  return Buffer.from(value.buffer, value.byteOffset, markedBytes).readDoubleBE(plainBytes);
}

/** Whether any key from `first` to `last`, both included, has an entry. */
export function hasEntryBetween(
  rows: Pick<Engine, "scan">,
  keyspace: number,
  first: Uint8Array,
  last: Uint8Array,
): boolean {
  const start = expiryRow(keyspace, first);
  const end = keyAfter(expiryRow(keyspace, last));
  return rows.scan({ family: "meta", start, end }, { limit: 1 }).rows.length > 0;
}

/**
 * Reads the first entries of `range`. `rest` is the unread part, if any.
 * @throws ProtocolError
 */
export function scanTtlIndex(
  engine: Pick<Engine, "scan">,
  range: Range,
  limits: { readonly limit: number; readonly maxBytes: number },
): { readonly entries: readonly TtlEntry[]; readonly rest: Range | undefined } {
  const { rows, finished } = engine.scan(range, limits);
  const entries: TtlEntry[] = [];
  for (let i = 0; i < rows.length; i += 2)
    entries.push(readExpiryRow(rows[i] as Uint8Array, rows[i + 1] as Uint8Array));
  const last = rows.at(-2);
  return { entries, rest: finished || last === undefined ? undefined : { ...range, start: keyAfter(last) } };
}
