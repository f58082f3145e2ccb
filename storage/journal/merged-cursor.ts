import { invariant } from "#runtime";
import type { CursorDone, Family, RangeCursor } from "../contract/engine.ts";
import { StorageError } from "../contract/errors.ts";
import { keyText } from "../rows/key-text.ts";
import { type Change, overlaid, rowsOf } from "../rows/merged-rows.ts";
import { lastKeyOf } from "../rows/packed-rows.ts";

/** One range: a cursor over the base, and the memtable's changes when the cursor was opened. */
export interface MergedRange {
  readonly family: Family;
  readonly base: RangeCursor;
  /** The changes in key order. The cursor removes those that it has merged. */
  readonly changes: Change[];
}

/**
 * Merges a snapshot of the base with the memtable's changes from the same moment (R4). A page of the base
 * that no change precedes or overlaps passes unchanged, so a packed one stays packed.
 */
export class MergedCursor implements RangeCursor {
  /** The ranges that are not finished. */
  readonly #ranges: MergedRange[];
  readonly #mustBeOpen: () => void;
  /** Merged rows of the first range that were not returned yet. */
  #rows: Uint8Array[] = [];
  #hasBaseEnded = false;
  #closed = false;

  constructor(ranges: MergedRange[], mustBeOpen: () => void) {
    this.#ranges = ranges;
    this.#mustBeOpen = mustBeOpen;
  }

  next(limit: number, maxBytes: number, done: CursorDone): void {
    invariant(limit > 0, "the row limit of a cursor must be positive");
    this.#mustBeOpen();
    if (this.#closed) throw new StorageError("closed", "the cursor is closed");
    this.#continue(limit, maxBytes, done);
  }

  close(): void {
    this.#closed = true;
    for (const { base } of this.#ranges.splice(0)) base.close();
  }

  #continue(limit: number, maxBytes: number, done: CursorDone): void {
    if (this.#hasBaseEnded && this.#rows.length === 0) {
      this.#ranges.shift()?.base.close();
      this.#hasBaseEnded = false;
    }
    const [range] = this.#ranges;
    if (range === undefined) return done("end");
    if (this.#rows.length > 0) return done({ family: range.family, rows: this.#takePage(limit, maxBytes) });
    range.base.next(limit, maxBytes, (page) => {
      if (page instanceof Error) return done(page);
      this.#hasBaseEnded = page === "end";
      const covered = takeUpTo(range.changes, page === "end" ? undefined : lastKeyOf(page));
      if (page !== "end" && covered.length === 0) return done(page);
      for (const { key, value } of overlaid(page === "end" ? [] : rowsOf(page), covered, false))
        if (value !== undefined) this.#rows.push(key, value);
      this.#continue(limit, maxBytes, done);
    });
  }

  #takePage(limit: number, maxBytes: number): Uint8Array[] {
    const rows = this.#rows;
    let fields = 0;
    for (let bytes = 0; fields < Math.min(rows.length, 2 * limit);) {
      bytes += (rows[fields] as Uint8Array).length + (rows[fields + 1] as Uint8Array).length;
      fields += 2;
      if (bytes >= maxBytes) break;
    }
    return rows.splice(0, fields);
  }
}

/** Removes and returns the changes up to and including `lastKey`, or all of them without it. */
function takeUpTo(changes: Change[], lastKey: Uint8Array | undefined): Change[] {
  const lastText = lastKey && keyText(lastKey);
  const later = changes.findIndex(({ text }) => lastText !== undefined && text > lastText);
  return changes.splice(0, later < 0 ? changes.length : later);
}
