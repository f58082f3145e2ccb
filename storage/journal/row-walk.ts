import type { Batch } from "../contract/engine.ts";
import { readLogKey } from "./log-rows.ts";
import type { Memtable } from "./memtable.ts";
import { align, contentBytesAt, recordHeaderBytes } from "./records.ts";
import type { RowTable } from "./row-table.ts";
import { familyOf, isDeletion, keyBytesAt, kindAt, rowEnd, rowHeaderBytes } from "./rows.ts";
import type { Chunk, Tail } from "./tail.ts";

/** Rows that were removed from their table, as ascending offsets in one chunk. */
interface Slice {
  readonly chunk: Chunk;
  readonly rows: readonly number[];
}

/** Walks the journal in order, and removes from one memtable table the rows that have not been superseded. */
export class RowWalk {
  readonly #tail: Tail;
  readonly #memtable: Memtable;
  readonly #table: RowTable;
  #position: number;
  /** The end of the record that contains the next row. */
  #recordEnd: number;

  /** @param start - the position of a record */
  constructor(tail: Tail, memtable: Memtable, table: RowTable, start: number) {
    this.#tail = tail;
    this.#memtable = memtable;
    this.#table = table;
    this.#position = start;
    this.#recordEnd = start;
  }

  /** The position of the next row to visit. The table has no row before it. */
  get position(): number {
    return this.#position;
  }

  /** Visits the rows up to `upTo` or the end of the current chunk, whichever comes first. */
  take(upTo: number): Slice {
    const chunk = this.#tail.at(this.#position);
    const rows: number[] = [];
    while (this.#position < upTo) {
      const at = this.#position - chunk.start;
      if (this.#position < this.#recordEnd) {
        if (this.#takeOut(chunk, at)) rows.push(at);
        this.#position = chunk.start + rowEnd(chunk, at);
      } else if (this.#tail.at(this.#position) === chunk) {
        this.#position += recordHeaderBytes;
        this.#recordEnd = this.#position + contentBytesAt(chunk, at);
      } else break;
      if (this.#position === this.#recordEnd) this.#position = this.#recordEnd = align(this.#recordEnd);
    }
    return { chunk, rows };
  }

  /** Restores rows that the base rejected. Reads continue after a write error, and need them. */
  putBack({ chunk, rows }: Slice): void {
    for (const at of rows) this.#table.set(this.#table.hashOfRow(chunk, at), chunk, at, chunk.start + at);
  }

  /** Returns false for a row of another table, a log entry, or a superseded row. */
  #takeOut(chunk: Chunk, at: number): boolean {
    const kind = kindAt(chunk, at);
    const family = familyOf(kind);
    const keyAt = at + rowHeaderBytes;
    const length = keyBytesAt(chunk, at);
    if (this.#memtable.tableOf(family, chunk.bytes, keyAt, length) !== this.#table) return false;
    if (family === "raft" && !isDeletion(kind) && readLogKey(chunk.bytes, keyAt, length) !== undefined)
      return false;
    return this.#table.delete(this.#table.hashOfRow(chunk, at), chunk.start + at);
  }
}

/**
 * Adds the rows of a slice to `batch`. They are copied, in one allocation, because the base may retain them
 * and chunks are reused.
 */
export function fillBatch(batch: Batch, { chunk, rows }: Slice): Batch {
  const first = rows[0];
  const last = rows.at(-1);
  if (first === undefined || last === undefined) return batch;
  const copied = Buffer.from(chunk.bytes.subarray(first, rowEnd(chunk, last)));
  for (const at of rows) {
    const kind = kindAt(chunk, at);
    const keyAt = at - first + rowHeaderBytes;
    const valueAt = keyAt + keyBytesAt(chunk, at);
    const key = copied.subarray(keyAt, valueAt);
    if (isDeletion(kind)) batch.delete(familyOf(kind), key);
    else batch.put(familyOf(kind), key, copied.subarray(valueAt, rowEnd(chunk, at) - first));
  }
  return batch;
}
