import type { Batch } from "../engine.ts";
import { readLogKey } from "./log-rows.ts";
import type { Memtable } from "./memtable.ts";
import { align, contentBytesAt, headBytes } from "./records.ts";
import type { RowTable } from "./row-table.ts";
import { familyOf, isDeletion, keyBytesAt, kindAt, rowEnd, rowHeaderBytes } from "./rows.ts";
import type { Chunk, Tail } from "./tail.ts";

/** Rows that were taken out of their table: where they stand in one chunk, ascending. */
export interface Slice {
  readonly chunk: Chunk;
  readonly rows: readonly number[];
}

/** Follows the journal, and takes out of one table of the memtable the rows that nothing has replaced. */
export class RowWalk {
  readonly #tail: Tail;
  readonly #memtable: Memtable;
  readonly #table: RowTable;
  #position: number;
  /** Where the record of the next row ends. */
  #recordEnd: number;

  /** @param start - where a record begins */
  constructor(tail: Tail, memtable: Memtable, table: RowTable, start: number) {
    this.#tail = tail;
    this.#memtable = memtable;
    this.#table = table;
    this.#position = start;
    this.#recordEnd = start;
  }

  /** Of the next row to look at: the table has none before it. */
  get position(): number {
    return this.#position;
  }

  /** Looks through rows up to `upTo`, or the end of their chunk. */
  take(upTo: number): Slice {
    const chunk = this.#tail.at(this.#position);
    const rows: number[] = [];
    while (this.#position < upTo) {
      const at = this.#position - chunk.start;
      if (this.#position < this.#recordEnd) {
        if (this.#takeOut(chunk, at)) rows.push(at);
        this.#position = chunk.start + rowEnd(chunk, at);
      } else if (this.#tail.at(this.#position) === chunk) {
        this.#position += headBytes;
        this.#recordEnd = this.#position + contentBytesAt(chunk, at);
      } else break;
      if (this.#position === this.#recordEnd) this.#position = this.#recordEnd = align(this.#recordEnd);
    }
    return { chunk, rows };
  }

  /** The base did not take them: reads go on, and have no other place to find them. */
  putBack({ chunk, rows }: Slice): void {
    for (const at of rows) this.#table.set(this.#hashOf(chunk, at), chunk, at, chunk.start + at);
  }

  /** False for a row of another table, for an entry of a log, and where there is a newer change. */
  #takeOut(chunk: Chunk, at: number): boolean {
    const kind = kindAt(chunk, at);
    const family = familyOf(kind);
    const keyAt = at + rowHeaderBytes;
    const length = keyBytesAt(chunk, at);
    if (this.#memtable.tableOf(family, chunk.bytes, keyAt, length) !== this.#table) return false;
    if (family === "raft" && !isDeletion(kind) && readLogKey(chunk.bytes, keyAt, length) !== undefined)
      return false;
    return this.#table.delete(this.#hashOf(chunk, at), chunk.start + at);
  }

  #hashOf(chunk: Chunk, at: number): number {
    return this.#table.hash(kindAt(chunk, at), chunk.bytes, at + rowHeaderBytes, keyBytesAt(chunk, at));
  }
}

/** The base may keep what it is given, and chunks are used again: so it gets a copy, one for all rows. */
export function filled(batch: Batch, { chunk, rows }: Slice): Batch {
  const first = rows[0] ?? 0;
  const copied = Buffer.from(chunk.bytes.subarray(first, rowEnd(chunk, rows.at(-1) ?? first)));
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
