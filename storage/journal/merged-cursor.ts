import { invariant } from "#runtime";
import type { CursorDone, CursorPage, Family, RangeCursor } from "../contract/engine.ts";
import { StorageError } from "../contract/errors.ts";
import { keyText } from "../rows/key-text.ts";
import { type Change, overlaid, rowsOf } from "../rows/merged-rows.ts";

/** One range: a cursor over the base, and the memtable's changes when the cursor was opened. */
export interface MergedRange {
  readonly family: Family;
  readonly base: RangeCursor;
  /** The changes in key order. The cursor removes those that it has merged. */
  readonly changes: Change[];
}

/** Merges a snapshot of the base with the memtable's changes from the same moment (R4). */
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
    const rows = this.#takePage(limit, maxBytes);
    if (rows !== undefined) return done({ family: range.family, rows });
    range.base.next(limit, maxBytes, (page) => {
      if (page instanceof Error) return done(page);
      this.#merge(page, range.changes);
      this.#continue(limit, maxBytes, done);
    });
  }

  /** @returns undefined if the page needs further rows of the base */
  #takePage(limit: number, maxBytes: number): Uint8Array[] | undefined {
    const rows = this.#rows;
    let bytes = 0;
    for (let at = 0; at < rows.length; at += 2) {
      bytes += (rows[at] as Uint8Array).length + (rows[at + 1] as Uint8Array).length;
      if (at + 2 >= 2 * limit || bytes >= maxBytes) return rows.splice(0, at + 2);
    }
    return this.#hasBaseEnded ? rows.splice(0) : undefined;
  }

  #merge(page: CursorPage | "end", changes: Change[]): void {
    this.#hasBaseEnded = page === "end";
    const rows = page === "end" ? [] : page.rows;
    const last = rows.at(-2);
    const lastText = last && keyText(last);
    const later = changes.findIndex(({ text }) => lastText !== undefined && text > lastText);
    const covered = changes.splice(0, later < 0 ? changes.length : later);
    if (covered.length === 0) this.#rows = this.#rows.concat(rows);
    else
      for (const { key, value } of overlaid(rowsOf({ rows }), covered, false))
        if (value !== undefined) this.#rows.push(key, value);
  }
}
