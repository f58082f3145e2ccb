import { invariant } from "#runtime";
import type { CursorDone, Range, RangeCursor, Rows } from "../contract/engine.ts";
import { StorageError } from "../contract/errors.ts";
import { PackedRows } from "../rows/packed-rows.ts";
import { spanOf } from "../rows/spans.ts";
import type { ReaderThread } from "./reader-thread.ts";
import type { RocksReader } from "./rocks-reader.ts";

interface OpenRange {
  readonly thread: ReaderThread;
  readonly cursor: number;
}

/**
 * Holds one native iterator per range, in a reader thread. An open iterator pins old files and write buffers,
 * so close the cursor promptly.
 */
export class RocksCursor implements RangeCursor {
  readonly #ranges: OpenRange[] = [];
  readonly #onClose: (cursor: RocksCursor) => void;
  /** Every later read fails too, because it would skip the rows of the lost page. */
  #failure: StorageError | undefined;
  #closed = false;

  /** @param opened - runs after all iterators have their snapshots */
  constructor(
    reader: RocksReader,
    ranges: readonly Range[],
    opened: (() => void) | undefined,
    onClose: (cursor: RocksCursor) => void,
  ) {
    this.#onClose = onClose;
    let opening = 0;
    for (const range of ranges) {
      const { family } = range;
      const { start, end } = spanOf(range);
      if (start >= end) continue;
      const { thread, cursor } = reader.placeCursor();
      this.#ranges.push({ thread, cursor });
      opening += 1;
      thread.send({ kind: "open", cursor, range: { family, start, end } }, (results) => {
        if (results instanceof Error) this.#failure ??= results;
        opening -= 1;
        if (opening === 0) opened?.();
      });
    }
    if (opening === 0) opened?.();
  }

  next(limit: number, maxBytes: number, done: CursorDone): void {
    invariant(limit > 0, "the row limit of a cursor must be positive");
    if (this.#closed) throw new StorageError("closed", "the cursor or its engine is closed");
    const [range] = this.#ranges;
    if (range === undefined) return done("end");
    const { thread, cursor } = range;
    thread.send({ kind: "next", cursor, limits: { limit, maxBytes, aheadBytes: 0 } }, (results) => {
      if (this.#closed) return;
      if (results instanceof Error) this.#failure ??= results;
      if (this.#failure !== undefined) return done(this.#failure);
      const [{ rows, finished }] = results as readonly [Rows];
      if (finished) closeRange(this.#ranges.shift() as OpenRange);
      const page = PackedRows.ofBlock(rows[0] as Uint8Array);
      if (page.size > 0) done(page);
      else this.next(limit, maxBytes, done);
    });
  }

  close(): void {
    this.#closed = true;
    for (const range of this.#ranges.splice(0)) closeRange(range);
    this.#onClose(this);
  }
}

function closeRange({ thread, cursor }: OpenRange): void {
  thread.send({ kind: "close", cursor }, () => {});
}
