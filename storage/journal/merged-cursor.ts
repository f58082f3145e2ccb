import { invariant } from "#runtime";
import type { CursorPage, Family, RangeCursor } from "../engine.ts";
import { StorageError } from "../errors.ts";
import { type Change, overlaid, type Row, rowsOf } from "../rows/merged-rows.ts";

/** Limits of one page read from the base. */
const pageRows = 256;
const pageBytes = 64 * 1024;

/** One range: a cursor over the base, and the memtable's changes when the cursor was opened. */
export interface MergedRange {
  readonly family: Family;
  readonly base: RangeCursor;
  readonly changes: readonly Change[];
}

/** Merges a snapshot of the base with the memtable's changes from the same moment (R4). */
export class MergedCursor implements RangeCursor {
  readonly #ranges: readonly MergedRange[];
  readonly #parts: { readonly family: Family; readonly rows: Iterator<Change> }[];
  readonly #mustBeOpen: () => void;
  #closed = false;

  constructor(ranges: readonly MergedRange[], mustBeOpen: () => void) {
    this.#ranges = ranges;
    this.#mustBeOpen = mustBeOpen;
    this.#parts = ranges.map(({ family, base, changes }) => ({
      family,
      rows: overlaid(allRows(base), changes, false),
    }));
  }

  next(limit: number, maxBytes: number): CursorPage | undefined {
    invariant(limit > 0, "the row limit of a cursor must be positive");
    this.#mustBeOpen();
    if (this.#closed) throw new StorageError("closed", "the cursor is closed");
    for (let part = this.#parts[0]; part !== undefined; part = this.#parts[0]) {
      const rows: Uint8Array[] = [];
      let bytes = 0;
      while (rows.length < 2 * limit && bytes < maxBytes) {
        const next = part.rows.next();
        if (next.done === true) {
          this.#parts.shift();
          break;
        }
        const { key, value } = next.value;
        if (value === undefined) continue;
        rows.push(key, value);
        bytes += key.length + value.length;
      }
      if (rows.length > 0) return { family: part.family, rows };
    }
    return undefined;
  }

  close(): void {
    this.#closed = true;
    for (const { base } of this.#ranges) base.close();
  }
}

function* allRows(cursor: RangeCursor): Generator<Row> {
  for (;;) {
    const page = cursor.next(pageRows, pageBytes);
    if (page === undefined) return;
    yield* rowsOf(page);
  }
}
