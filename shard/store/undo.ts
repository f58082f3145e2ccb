import {
  compareBytes,
  concatBytes,
  dataKey,
  encodedKeyOf,
  encodeValueRow,
  equalBytes,
  escapeKey,
  keyAfter,
  keyspaceRow,
  metaTags,
  noBytes,
  ProtocolError,
  revisionOfRow,
  unescapeKey,
} from "#proto";
import type { OverlayBatch, Range, Rows, ScanOptions } from "#storage";
import { type KeyRange, undoRange } from "./owned-rows.ts";
import type { RowSource } from "./ranges.ts";

/**
 * Undo rows: `tag | keyspace | escaped key | f64 cut` → the user row that the key's first change after that
 * cut replaced (R55). They are ordered by user key, so a split divides them without rewriting any. At a cut,
 * a key has the content of its first undo row at or after the cut, or else of its live row.
 * @module
 */

/** Stands for a key that did not exist. Its TTL ended in 1970, so every read omits it as expired. */
const absentRow = encodeValueRow({ revision: 0, contentType: "", expiresMs: 0, value: noBytes });
const keyAt = 5;
const cutBytes = 8;
/** Limits of one slice of a sweep (R13). */
const slice = { limit: 512, maxBytes: 2 ** 20 };

/** A row that was saved, and the lowest cut that can need it. */
export interface SavedRow {
  readonly bytes: number;
  readonly sinceMicros: number;
}

/**
 * Saves a key's row ahead of a change, unless every open cut already has the key's row.
 * @param cuts.newestOpen - the newest cut that is open
 * @param cuts.newest - the newest cut, open or not, under which the row is saved
 */
export function saveUndoRow(
  batch: OverlayBatch,
  keyspace: number,
  key: Uint8Array,
  cuts: { readonly newestOpen: number; readonly newest: number },
): SavedRow | undefined {
  const previous = batch.get("data", dataKey(keyspace, key)) ?? absentRow;
  const sinceMicros = revisionOfRow(previous);
  // The write that drew this revision saved the row that the open cuts need.
  if (sinceMicros > cuts.newestOpen) return undefined;
  const row = undoRow(keyspace, key, cuts.newest);
  if (batch.get("meta", row) !== undefined) return undefined;
  batch.put("meta", row, previous);
  return { bytes: row.length + previous.length, sinceMicros };
}

/**
 * Deletes the rows that no open cut reads, in one slice of a shard's undo rows.
 * @param from - where the previous slice ended; empty for the first
 * @returns where the next slice starts; undefined after the last
 */
export function sweepUndoRows(
  batch: OverlayBatch,
  shard: KeyRange,
  from: Uint8Array,
  openCuts: readonly number[],
): Uint8Array | undefined {
  const range = undoRange(shard);
  const { rows, finished } = batch.scan(from.length === 0 ? range : { ...range, start: from }, slice);
  let previous: Uint8Array | undefined;
  for (let i = 0; i < rows.length; i += 2) {
    const row = rows[i] as Uint8Array;
    const coveredMicros = previous !== undefined && isSameKey(previous, row) ? cutOf(previous) : 0;
    const micros = cutOf(row);
    if (!openCuts.some((cut) => cut > coveredMicros && cut <= micros)) batch.delete("meta", row);
    previous = row;
  }
  return finished || previous === undefined ? undefined : keyAfter(previous);
}

/**
 * The user rows of one keyspace as they were at a cut, in place of the engine. A key that was created later
 * appears as an expired row, so a scan makes progress through any number of them.
 */
export class RowsAtCut implements RowSource {
  readonly #engine: RowSource;
  readonly #keyspace: number;
  readonly #micros: number;

  constructor(engine: RowSource, keyspace: number, micros: number) {
    this.#engine = engine;
    this.#keyspace = keyspace;
    this.#micros = micros;
  }

  get(_family: unknown, row: Uint8Array): Uint8Array | undefined {
    const key = encodedKeyOf(row);
    const start = undoRow(this.#keyspace, key, this.#micros);
    const end = undoRow(this.#keyspace, key, Number.POSITIVE_INFINITY);
    const [, saved] = this.#engine.scan({ family: "meta", start, end }, { limit: 1 }).rows;
    return saved ?? this.#engine.get("data", row);
  }

  scan(range: Range, options: ScanOptions): Rows {
    const live = this.#engine.scan(range, options);
    const saved = this.#savedRows(range, options);
    if (saved.rows.length === 0) return live;
    return mergeRows(saved, live, options);
  }

  /** The rows at the cut of those keys in `range` that have changed since. */
  #savedRows({ start, end = noBytes }: Range, options: ScanOptions): Rows {
    const keyspace = this.#keyspace;
    // The end of a keyspace is the bare prefix of the next one, which has an empty encoded key too.
    const keys = { keyspace, start: encodedKeyOf(start), end: encodedKeyOf(end) };
    const { rows: stored, finished } = this.#engine.scan(undoRange(keys), options);
    const rows: Uint8Array[] = [];
    let taken: Uint8Array | undefined;
    for (let i = 0; i < stored.length; i += 2) {
      const [row, value] = [stored[i] as Uint8Array, stored[i + 1] as Uint8Array];
      if (cutOf(row) < this.#micros) continue;
      if (taken === undefined || !isSameKey(taken, row)) rows.push(dataKey(keyspace, keyOf(row)), value);
      else if (options.reverse === true) rows[rows.length - 1] = value;
      taken = row;
    }
    const last = stored.at(-2);
    if (finished || last === undefined) return { rows, finished: true };
    // The page may have ended among the rows of its last key.
    if (taken !== undefined && isSameKey(taken, last)) rows.length -= 2;
    const row = dataKey(keyspace, keyOf(last));
    rows.push(row, this.get("data", row) ?? absentRow);
    return { rows, finished };
  }
}

/** Merges two pages of the same range, as far as both are complete. `first` wins where both have a key. */
function mergeRows(first: Rows, second: Rows, options: ScanOptions): Rows {
  const { limit, maxBytes = Number.POSITIVE_INFINITY } = options;
  const direction = options.reverse === true ? -1 : 1;
  const rows: Uint8Array[] = [];
  let bytes = 0;
  for (let i = 0, j = 0; ; ) {
    const [a, b] = [first.rows[i], second.rows[j]];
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
function undoRow(keyspace: number, key: Uint8Array, cutMicros: number): Uint8Array {
  const cut = Buffer.allocUnsafe(cutBytes);
  cut.writeDoubleBE(cutMicros, 0);
  return keyspaceRow(metaTags.shardUndo, keyspace, concatBytes(escapeKey(key), cut));
}

function cutOf(row: Uint8Array): number {
  return Buffer.from(row.buffer, row.byteOffset, row.length).readDoubleBE(row.length - cutBytes);
}

/** @throws ProtocolError */
function keyOf(row: Uint8Array): Uint8Array {
  const key = unescapeKey(row.subarray(keyAt))?.key;
  if (key === undefined) throw new ProtocolError("undo row: malformed key");
  return key;
}

function isSameKey(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && equalBytes(a.subarray(0, -cutBytes), b.subarray(0, -cutBytes));
}
