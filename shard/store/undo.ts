import { dataKey, keyAfter, metaTags, revisionOfRow } from "#proto";
import { type KeyRange, undoRange } from "./owned-rows.ts";
import { absentRow, isSameKey, type SavedRows, savedRow, timeOfSaved } from "./past-rows.ts";
import type { RowBatch } from "./ranges.ts";

/**
 * Undo rows: `tag | keyspace | escaped key | f64 cut` → the user row that the key's first change after that
 * cut replaced (R55). They are ordered by user key, so a split divides them without rewriting any. At a cut,
 * a key has the content of its first undo row at or after the cut, or else of its live row.
 * @module
 */

export const undoRows: SavedRows = { tag: metaTags.shardUndo, range: undoRange, userRow: (value) => value };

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
  batch: RowBatch,
  keyspace: number,
  key: Uint8Array,
  cuts: { readonly newestOpen: number; readonly newest: number },
): SavedRow | undefined {
  const previous = batch.get("data", dataKey(keyspace, key)) ?? absentRow;
  const sinceMicros = revisionOfRow(previous);
  // The write that drew this revision saved the row that the open cuts need.
  if (sinceMicros > cuts.newestOpen) return undefined;
  const row = savedRow(undoRows.tag, keyspace, key, cuts.newest);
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
  batch: RowBatch,
  shard: KeyRange,
  from: Uint8Array,
  openCuts: readonly number[],
): Uint8Array | undefined {
  const range = undoRange(shard);
  const { rows, finished } = batch.scan(from.length === 0 ? range : { ...range, start: from }, slice);
  let previous: Uint8Array | undefined;
  for (let i = 0; i < rows.length; i += 2) {
    const row = rows[i] as Uint8Array;
    const coveredMicros = previous !== undefined && isSameKey(previous, row) ? timeOfSaved(previous) : 0;
    const micros = timeOfSaved(row);
    if (!openCuts.some((cut) => cut > coveredMicros && cut <= micros)) batch.delete("meta", row);
    previous = row;
  }
  return finished || previous === undefined ? undefined : keyAfter(previous);
}
