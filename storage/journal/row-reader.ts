import { damageOf, journalDamage, StorageError } from "../contract/errors.ts";
import type { Journal } from "./journal.ts";
import type { LogRow } from "./log-rows.ts";
import { type Page, pageOf } from "./records.ts";
import { checksumAt, keyBytesAt, rowEnd, rowHeaderBytes } from "./rows.ts";

/** Read-ahead size. Entries of one log tend to be close to each other. */
const windowBytes = 16 * 1024;

/** A row within a page. */
interface Found {
  readonly page: Page;
  readonly at: number;
}

/** Reads rows by journal position, from the tail or from the files. */
export class RowReader {
  readonly #journal: Journal;
  readonly #onDamage: ((reason: string) => void) | undefined;
  /** The bytes of the last file read, which begin at position `#start`. */
  #window: Page = pageOf(new Uint8Array(0));
  #start = 0;

  constructor(journal: Journal, onDamage?: (reason: string) => void) {
    this.#journal = journal;
    this.#onDamage = onDamage;
  }

  /** Returns an ordinary row of the memtable, which is always in the tail. */
  find(position: number): Found {
    const chunk = this.#journal.tail.at(position);
    return { page: chunk, at: position - chunk.start };
  }

  /**
   * Returns a log entry. Its page is valid until the next call or write. An entry from a file is verified,
   * because a follower or the base would store its damage under a new checksum (R104).
   * @throws the I/O error, or StorageError `read_failed`
   */
  findEntry({ position, checksum }: LogRow): Found {
    if (this.#journal.tail.find(position) !== undefined) return this.find(position);
    if (!this.#holds(position)) this.#load(position, windowBytes);
    const hasHeader = this.#window.bytes.length >= rowHeaderBytes;
    if (!this.#holds(position) && hasHeader) this.#load(position, rowEnd(this.#window, 0));
    const at = position - this.#start;
    if (this.#holds(position) && checksumAt(this.#window, at) === checksum) return { page: this.#window, at };
    this.#onDamage?.(journalDamage);
    throw new StorageError("read_failed", journalDamage);
  }

  #holds(position: number): boolean {
    const at = position - this.#start;
    const { length } = this.#window.bytes;
    return at >= 0 && at + rowHeaderBytes <= length && rowEnd(this.#window, at) <= length;
  }

  #load(position: number, bytes: number): void {
    try {
      this.#window = pageOf(this.#journal.read(position, bytes));
    } catch (error) {
      const reason = damageOf(error);
      if (reason !== undefined) this.#onDamage?.(reason);
      throw error;
    }
    this.#start = position;
  }
}

/** Copies a row's value out of its page, which may be reused. */
export function copyValue({ page, at }: Found): Uint8Array {
  const from = at + rowHeaderBytes + keyBytesAt(page, at);
  const to = rowEnd(page, at);
  const copied = Buffer.allocUnsafe(to - from);
  copied.set(page.bytes.subarray(from, to));
  return copied;
}
