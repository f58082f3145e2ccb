/** Deletes version rows in slices (R13). @module */
import { keyAfter } from "#proto";
import type { OverlayBatch, Range } from "#storage";
import { type KeyRange, versionsRange } from "./owned-rows.ts";
import { timeOfSaved } from "./past-rows.ts";

/** The limits of one slice. */
export const versionSlice = { rows: 256, bytes: 1_048_576 } as const;

/** Counts the rows that a command visits, so that its end does not depend on the engine's pages (R38). */
export class Budget {
  #rows: number;
  #bytes: number;

  constructor(slices: number) {
    this.#rows = slices * versionSlice.rows;
    this.#bytes = slices * versionSlice.bytes;
  }

  get isSpent(): boolean {
    return this.#rows <= 0 || this.#bytes <= 0;
  }

  /** Counts a seek as some rows. */
  spendSeek(): void {
    this.#rows -= 8;
  }

  /** Visits rows until the budget is spent. @returns the last one, or undefined if the range ended first */
  walk(
    batch: OverlayBatch,
    range: Range,
    visit: (row: Uint8Array, value: Uint8Array) => void,
    reverse = false,
  ): Uint8Array | undefined {
    for (let rest = range; ; ) {
      const { rows, finished } = batch.scan(rest, { limit: this.#rows, maxBytes: this.#bytes, reverse });
      for (let i = 0; i < rows.length; i += 2) {
        const [row, value] = [rows[i] as Uint8Array, rows[i + 1] as Uint8Array];
        visit(row, value);
        this.#rows -= 1;
        this.#bytes -= row.length + value.length;
        if (this.isSpent) return row;
      }
      const last = rows.at(-2);
      if (finished || last === undefined) return undefined;
      rest = reverse ? { ...rest, end: last } : { ...rest, start: keyAfter(last) };
    }
  }
}

/**
 * Visits some slices of a shard's versions, and deletes those that `keeps` rejects.
 * @param at.from - where the previous call ended; empty for the first
 * @returns where the next call starts; undefined after the last
 */
export function sweepVersions(
  batch: OverlayBatch,
  shard: KeyRange,
  at: { readonly from: Uint8Array; readonly slices: number },
  keeps: (commitMicros: number, bytes: number) => boolean,
): Uint8Array | undefined {
  const all = versionsRange(shard);
  const range = at.from.length === 0 ? all : { ...all, start: at.from };
  const last = new Budget(at.slices).walk(batch, range, (row, value) => {
    if (!keeps(timeOfSaved(row), row.length + value.length)) batch.delete("meta", row);
  });
  return last && keyAfter(last);
}
