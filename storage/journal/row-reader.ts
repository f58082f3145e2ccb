import { invariant } from "#runtime";
import type { Journal } from "./journal.ts";
import { type Page, pageOf } from "./records.ts";
import { keyBytesAt, rowEnd, rowHeaderBytes } from "./rows.ts";

/** Read of a file at once: the entries of one log stand near each other. */
const windowBytes = 16 * 1024;

/** A row within a page. */
export interface Found {
  readonly page: Page;
  readonly at: number;
}

/** Finds rows of the journal by position, in memory or in its files. */
export class RowReader {
  readonly #journal: Journal;
  /** What was read last, from `#start` on. */
  #window: Page = pageOf(new Uint8Array(0));
  #start = 0;

  constructor(journal: Journal) {
    this.#journal = journal;
  }

  /** The row at `position`. Its page may change with the next call or write. @throws the disk's error */
  find(position: number): Found {
    const chunk = this.#journal.tail.find(position);
    if (chunk !== undefined) return { page: chunk, at: position - chunk.start };
    if (!this.#holds(position)) this.#load(position, windowBytes);
    if (!this.#holds(position)) this.#load(position, rowEnd(this.#window, 0));
    invariant(this.#holds(position), "a journal file lacks a row that was written to it");
    return { page: this.#window, at: position - this.#start };
  }

  /** A copy of the value of the row at `position`. */
  value(position: number): Uint8Array {
    const { page, at } = this.find(position);
    return copy(page.bytes, at + rowHeaderBytes + keyBytesAt(page, at), rowEnd(page, at));
  }

  #holds(position: number): boolean {
    const at = position - this.#start;
    const { length } = this.#window.bytes;
    return at >= 0 && at + rowHeaderBytes <= length && rowEnd(this.#window, at) <= length;
  }

  #load(position: number, bytes: number): void {
    this.#window = pageOf(this.#journal.read(position, bytes));
    this.#start = position;
  }
}

/** Bytes that stay as they are, whatever becomes of where they were read. */
export function copy(bytes: Uint8Array, from: number, to: number): Uint8Array {
  const copied = Buffer.allocUnsafe(to - from);
  copied.set(bytes.subarray(from, to));
  return copied;
}
