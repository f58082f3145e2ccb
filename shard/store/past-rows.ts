/**
 * Reads user rows as they were earlier, from rows that were saved before they changed. Snapshots save undo
 * rows and key history saves versions, both as `tag | keyspace | escaped key | f64 time`.
 * @module
 */
import {
  compareBytes,
  dataKey,
  encodedKeyOf,
  encodeValueRow,
  escapeKey,
  keyAfter,
  noBytes,
  ProtocolError,
  unescapeKey,
} from "#proto";
import { type Range, type Rows, readEach, type ScanOptions } from "#storage";
import type { KeyRange } from "./owned-rows.ts";
import { metered, type RowSource } from "./ranges.ts";

/** Stands for a key that did not exist. Its TTL ended in 1970, so every read omits it as expired. */
export const absentRow: Uint8Array = encodeValueRow({
  revision: 0,
  contentType: "",
  expiresMs: 0,
  value: noBytes,
});
const keyAt = 5;
const timeBytes = 8;
/** A key with more saved rows than this costs a seek in place of the others. */
const chunkRows = 32;
/** The saved bytes that one request reads, apart from the first chunk of each scan (R13). */
const readBytesMax = 1024 * 1024;
/** The fixed cost of a chunk, in those bytes. */
const chunkCostBytes = 8 * 1024;

/** One kind of saved rows. */
export interface SavedRows {
  readonly tag: number;
  range(keys: KeyRange): Range;
  /**
   * The user row in a saved row's value, or `absentRow`.
   * @param source - has what the saved row omits
   * @throws ProtocolError
   */
  userRow(value: Uint8Array, row: Uint8Array, source: RowSource, keyspace: number): Uint8Array;
}

/**
 * The earlier user rows of one keyspace, in place of the engine, for one request. A key has its first saved
 * row at or after `firstMicros`, or else its live row. A key that was created later appears as an expired
 * row, so a scan makes progress through any number of them.
 */
export class PastRows implements RowSource {
  readonly #engine: RowSource;
  readonly #saved: SavedRows;
  readonly #keyspace: number;
  readonly #firstMicros: number;
  /** The engine, for the reads that count towards `readBytesMax`. */
  readonly #metered: RowSource;
  #readBytes = 0;

  constructor(engine: RowSource, saved: SavedRows, keyspace: number, firstMicros: number) {
    this.#engine = engine;
    this.#metered = metered(engine, chunkCostBytes, (bytes) => {
      this.#readBytes += bytes;
    });
    this.#saved = saved;
    this.#keyspace = keyspace;
    this.#firstMicros = firstMicros;
  }

  get(_family: unknown, row: Uint8Array): Uint8Array | undefined {
    const { tag, userRow } = this.#saved;
    const key = encodedKeyOf(row);
    const start = savedRow(tag, this.#keyspace, key, this.#firstMicros);
    const end = savedRow(tag, this.#keyspace, key, Number.POSITIVE_INFINITY);
    const [saved, value] = this.#engine.scan({ family: "meta", start, end }, { limit: 1 }).rows;
    if (saved === undefined || value === undefined) return this.#engine.get("data", row);
    return userRow(value, saved, this.#metered, this.#keyspace);
  }

  scan(range: Range, options: ScanOptions): Rows {
    const live = this.#engine.scan(range, options);
    // The end of a keyspace is the bare prefix of the next one, which has an empty encoded key too.
    const all = { start: encodedKeyOf(range.start), end: encodedKeyOf(range.end ?? noBytes) };
    const last = live.finished ? undefined : live.rows.at(-2);
    const keys = last === undefined ? all : upTo(all, encodedKeyOf(last), options);
    const saved = this.#changedRows(keys, options);
    return saved.rows.length === 0 ? live : mergeRows(saved, live, options);
  }

  /** The earlier rows of those keys that have changed since. */
  #changedRows(all: Bounds, options: ScanOptions): Rows {
    const keyspace = this.#keyspace;
    const isReverse = options.reverse === true;
    // A key that has changed since usually has an earlier version too.
    const chunk = { ...options, limit: Math.min(2 * options.limit, chunkRows) };
    const rows: Uint8Array[] = [];
    for (let keys = all; ;) {
      const { rows: stored, finished } = this.#metered.scan(this.#saved.range({ keyspace, ...keys }), chunk);
      const firsts = this.#firstOfEachKey(stored, isReverse);
      // The chunk may have ended among the rows of its last key, before the one that is needed.
      const last = finished ? undefined : stored.at(-2);
      const [lastFirst] = firsts.at(-1) ?? [];
      const isLastTaken = last !== undefined && lastFirst !== undefined && isSameKey(lastFirst, last);
      if (isLastTaken && isReverse) firsts.pop();
      if (!this.#addUserRows(rows, firsts)) return { rows, finished: false };
      if (last === undefined) return { rows, finished: true };
      const key = keyOfSaved(last);
      if (!isLastTaken || isReverse) {
        const row = dataKey(keyspace, key);
        const value = this.get("data", row) ?? absentRow;
        rows.push(row, value);
        this.#readBytes += value.length;
      }
      if (rows.length >= 2 * options.limit || this.#readBytes >= readBytesMax) return { rows, finished };
      keys = isReverse ? { ...keys, end: key } : { ...keys, start: keyAfter(key) };
    }
  }

  /** Of each key in a chunk, the earliest saved row from `firstMicros` on. */
  #firstOfEachKey(stored: Rows["rows"], isReverse: boolean): Saved[] {
    const firsts: Saved[] = [];
    for (let i = 0; i < stored.length; i += 2) {
      const row = stored[i] as Uint8Array;
      if (timeOfSaved(row) < this.#firstMicros) continue;
      const saved = [row, stored[i + 1] as Uint8Array] as const;
      const [taken] = firsts.at(-1) ?? [];
      if (taken === undefined || !isSameKey(taken, row)) firsts.push(saved);
      else if (isReverse) firsts[firsts.length - 1] = saved;
    }
    return firsts;
  }

  /**
   * Appends the user rows of some saved rows, at least one.
   * @returns false if it has left some out, because the bodies of renewals took too many reads (R13)
   */
  #addUserRows(rows: Uint8Array[], saved: readonly Saved[]): boolean {
    const keyspace = this.#keyspace;
    const endBytes = this.#readBytes + readBytesMax;
    const endLength = rows.length + 2 * saved.length;
    readEach(saved, ([row, value]) => {
      if (this.#readBytes >= endBytes) return;
      rows.push(dataKey(keyspace, keyOfSaved(row)), this.#saved.userRow(value, row, this.#metered, keyspace));
    });
    return rows.length === endLength;
  }
}

type Saved = readonly [row: Uint8Array, value: Uint8Array];
type Bounds = Omit<KeyRange, "keyspace">;

/** The keys that a scan passes up to and including `last`. */
function upTo(keys: Bounds, last: Uint8Array, { reverse }: ScanOptions): Bounds {
  return reverse === true ? { ...keys, start: last } : { ...keys, end: keyAfter(last) };
}

/** Merges two pages of the same range, as far as both are complete. `first` wins where both have a key. */
function mergeRows(first: Rows, second: Rows, options: ScanOptions): Rows {
  const { limit, maxBytes = Number.POSITIVE_INFINITY } = options;
  const direction = options.reverse === true ? -1 : 1;
  const rows: Uint8Array[] = [];
  let bytes = 0;
  for (let i = 0, j = 0; ;) {
    const a = first.rows[i];
    const b = second.rows[j];
    const isIncomplete = (a === undefined && !first.finished) || (b === undefined && !second.finished);
    if (isIncomplete || rows.length === 2 * limit || bytes >= maxBytes) return { rows, finished: false };
    if (a === undefined && b === undefined) return { rows, finished: true };
    const order = a === undefined ? 1 : b === undefined ? -1 : direction * compareBytes(a, b);
    for (const field of order <= 0 ? first.rows.slice(i, i + 2) : second.rows.slice(j, j + 2)) {
      rows.push(field);
      bytes += field.length;
    }
    if (order <= 0) i += 2;
    if (order >= 0) j += 2;
  }
}

/** A big-endian double that is not negative sorts like its number. */
export function savedRow(tag: number, keyspace: number, key: Uint8Array, micros: number): Uint8Array {
  // The declared type is Uint8Array, because the client ships these declarations to browsers.
  const row = escapeKey(key, keyAt, timeBytes) as Buffer;
  row[0] = tag;
  row.writeUInt32BE(keyspace, 1);
  row.writeDoubleBE(micros, row.length - timeBytes);
  return row;
}

export function timeOfSaved(row: Uint8Array): number {
  const bytes = row instanceof Buffer ? row : Buffer.from(row.buffer, row.byteOffset, row.length);
  return bytes.readDoubleBE(row.length - timeBytes);
}

/** @throws ProtocolError */
export function keyOfSaved(row: Uint8Array): Uint8Array {
  const key = unescapeKey(row.subarray(keyAt))?.key;
  if (key === undefined) throw new ProtocolError("undo row or version: malformed key");
  return key;
}

export function isSameKey(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false;
  // Neighbours differ near the end.
  for (let at = a.length - timeBytes - 1; at >= 0; at--) if (a[at] !== b[at]) return false;
  return true;
}
