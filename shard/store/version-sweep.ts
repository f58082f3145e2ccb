/**
 * Deletes version rows in slices (R13).
 * @module
 */
import { keyAfter } from "#proto";
import type { Range } from "#storage";
import { Budget } from "./budget.ts";
import { type KeyRange, versionsRange } from "./owned-rows.ts";
import { timeOfSaved } from "./past-rows.ts";
import type { RowBatch, RowSource } from "./ranges.ts";

/** The limits of one slice. */
export const versionSlice = { rows: 256, bytes: 1_048_576 } as const;

export function budgetOf(slices: number): Budget {
  return new Budget(slices * versionSlice.rows, slices * versionSlice.bytes);
}

/** The slices of one command. `from` is where the previous one ended; empty for the first. */
interface Position {
  readonly from: Uint8Array;
  readonly slices: number;
}

function restOf(shard: KeyRange, { from }: Position): Range {
  const all = versionsRange(shard);
  return from.length === 0 ? all : { ...all, start: from };
}

/** Reads the rows that `sweepVersions` will visit (R101). */
export function prefetchSweep(rows: RowSource, shard: KeyRange, at: Position): void {
  budgetOf(at.slices).walk(rows, restOf(shard, at), () => {});
}

/**
 * Visits some slices of a shard's versions, and deletes those that `keeps` rejects.
 * @returns where the next call starts; undefined after the last
 */
export function sweepVersions(
  batch: RowBatch,
  shard: KeyRange,
  at: Position,
  keeps: (commitMicros: number, bytes: number) => boolean,
): Uint8Array | undefined {
  const last = budgetOf(at.slices).walk(batch, restOf(shard, at), (row, value) => {
    if (!keeps(timeOfSaved(row), row.length + value.length)) batch.delete("meta", row);
  });
  return last && keyAfter(last);
}
