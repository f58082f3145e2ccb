/**
 * Deletes version rows in slices (R13).
 * @module
 */
import { keyAfter } from "#proto";
import { Budget } from "./budget.ts";
import { type KeyRange, versionsRange } from "./owned-rows.ts";
import { timeOfSaved } from "./past-rows.ts";
import type { RowBatch } from "./ranges.ts";

/** The limits of one slice. */
export const versionSlice = { rows: 256, bytes: 1_048_576 } as const;

export function budgetOf(slices: number): Budget {
  return new Budget(slices * versionSlice.rows, slices * versionSlice.bytes);
}

/**
 * Visits some slices of a shard's versions, and deletes those that `keeps` rejects.
 * @param at.from - where the previous call ended; empty for the first
 * @returns where the next call starts; undefined after the last
 */
export function sweepVersions(
  batch: RowBatch,
  shard: KeyRange,
  at: { readonly from: Uint8Array; readonly slices: number },
  keeps: (commitMicros: number, bytes: number) => boolean,
): Uint8Array | undefined {
  const all = versionsRange(shard);
  const range = at.from.length === 0 ? all : { ...all, start: at.from };
  const last = budgetOf(at.slices).walk(batch, range, (row, value) => {
    if (!keeps(timeOfSaved(row), row.length + value.length)) batch.delete("meta", row);
  });
  return last && keyAfter(last);
}
