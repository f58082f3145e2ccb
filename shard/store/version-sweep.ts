/**
 * Passes over the versions of a shard in slices (R13).
 * @module
 */
import { keyAfter, metaTags } from "#proto";
import type { Range } from "#storage";
import { Budget } from "./budget.ts";
import { recordsOf } from "./log-blocks.ts";
import { blocksRange, type KeyRange, versionsRange } from "./owned-rows.ts";
import { timeOfSaved } from "./past-rows.ts";
import type { RowBatch, RowSource } from "./ranges.ts";

/** The limits of one slice. */
export const versionSlice = { rows: 256, bytes: 1_048_576 } as const;

export function budgetOf(slices: number): Budget {
  return new Budget(slices * versionSlice.rows, slices * versionSlice.bytes);
}

/** The share of one command. `from` is the row at which the previous one ended; empty for the first. */
export interface Position {
  readonly from: Uint8Array;
  readonly budget: Budget;
}

/** Whether a sweep has passed the keyed versions, and counts the blocks of the log. */
export function isInLog(from: Uint8Array): boolean {
  return from[0] === metaTags.shardVersionBlocks;
}

function restOf(shard: KeyRange, from: Uint8Array): Range {
  const all = isInLog(from) ? blocksRange(shard) : versionsRange(shard);
  return from.length === 0 ? all : { ...all, start: from };
}

/** Reads the rows that `sweepKeyed` or `countLogged` will visit (R101). */
export function prefetchSweep(rows: RowSource, shard: KeyRange, { from, budget }: Position): void {
  budget.walk(rows, restOf(shard, from), () => {});
}

/**
 * Visits some of a shard's keyed versions, and deletes those that `keeps` rejects.
 * @returns where the next call starts; undefined after the last
 */
export function sweepKeyed(
  batch: RowBatch,
  shard: KeyRange,
  { from, budget }: Position,
  keeps: (commitMicros: number, bytes: number) => boolean,
): Uint8Array | undefined {
  const last = budget.walk(batch, restOf(shard, from), (row, value) => {
    if (!keeps(timeOfSaved(row), row.length + value.length)) batch.delete("meta", row);
  });
  return last && keyAfter(last);
}

/**
 * Visits the records in some of a shard's closed blocks.
 * @returns where the next call starts; undefined after the last
 * @throws ProtocolError
 */
export function countLogged(
  rows: RowSource,
  shard: KeyRange,
  { from, budget }: Position,
  count: (commitMicros: number, bytes: number) => void,
): Uint8Array | undefined {
  const last = budget.walk(rows, restOf(shard, from), (_, block) => {
    for (const { micros, bytes } of recordsOf(block)) count(micros, bytes.length);
  });
  return last && keyAfter(last);
}
