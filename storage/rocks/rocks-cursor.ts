import { invariant } from "#runtime";
import type { CursorPage, Family, Range, RangeCursor, Rows } from "../engine.ts";
import { StorageError } from "../errors.ts";
import type { NativeIterator } from "./rocks-binding.ts";
import type { RocksColumn } from "./rocks-column.ts";

interface OpenRange {
  readonly family: Family;
  readonly iterator: NativeIterator;
}

/**
 * Holds one native iterator per range. The constructor opens them all, and writes run on the same thread, so
 * together they form one snapshot (R4). An open iterator pins old files and write buffers, so close the
 * cursor promptly.
 */
export class RocksCursor implements RangeCursor {
  readonly #columns: Readonly<Record<Family, RocksColumn>>;
  readonly #ranges: OpenRange[] = [];
  readonly #onClose: (cursor: RocksCursor) => void;
  #closed = false;

  constructor(
    columns: Readonly<Record<Family, RocksColumn>>,
    ranges: readonly Range[],
    onClose: (cursor: RocksCursor) => void,
  ) {
    this.#columns = columns;
    this.#onClose = onClose;
    for (const range of ranges) {
      const iterator = columns[range.family].iterate(range, { reverse: false, fillCache: false });
      if (iterator !== undefined) this.#ranges.push({ family: range.family, iterator });
    }
  }

  next(limit: number, maxBytes: number): CursorPage | undefined {
    invariant(limit > 0, "the row limit of a cursor must be positive");
    if (this.#closed) throw new StorageError("closed", "the cursor or its engine is closed");
    for (let range = this.#ranges[0]; range !== undefined; range = this.#ranges[0]) {
      const { family, iterator } = range;
      const { rows, finished } = this.#read(range, limit, maxBytes);
      if (finished) {
        iterator.return();
        this.#ranges.shift();
      }
      if (rows.length > 0) return { family, rows };
    }
    return undefined;
  }

  close(): void {
    this.#closed = true;
    for (const { iterator } of this.#ranges.splice(0)) iterator.return();
    this.#onClose(this);
  }

  /** A failed read closes the cursor, because a later one would skip the rows of the lost page. */
  #read({ family, iterator }: OpenRange, limit: number, maxBytes: number): Rows {
    try {
      return this.#columns[family].read(iterator, limit, maxBytes);
    } catch (error) {
      this.close();
      throw error;
    }
  }
}
