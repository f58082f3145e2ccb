import type { Family, Range } from "../contract/engine.ts";
import { keyBytes, keyText } from "../rows/key-text.ts";
import { type Change, inOrder, overlaid } from "../rows/merged-rows.ts";
import { DeletionRuns } from "./deletion-runs.ts";
import type { Journal } from "./journal.ts";
import { type LogRows, readLogKey, writeLogKey } from "./log-rows.ts";
import type { Page } from "./records.ts";
import { copyValue, RowReader } from "./row-reader.ts";
import { RowTable } from "./row-table.ts";
import {
  checksumAt,
  familyCode,
  familyOf,
  isDeletion,
  keyBytesAt,
  keyTextAt,
  kindAt,
  rowEnd,
  rowHeaderBytes,
} from "./rows.ts";
import { SortedRowIndex } from "./sorted-rows.ts";
import { isStateKey, mayHaveStates } from "./state-keys.ts";

/**
 * Indexes everything that is newer than the base: ordinary rows that still have to be written there, and log
 * entries, which stay in the journal. It stores only positions; the bytes are in the journal.
 */
export class Memtable {
  readonly logs: LogRows;
  /** Ordinary rows, except user rows and group state rows. */
  readonly rows: RowTable;
  readonly deletions: DeletionRuns = new DeletionRuns();
  /** The family `data`, whose rows stay longer while they are often overwritten. */
  readonly userRows: RowTable;
  readonly userDeletions: DeletionRuns = new DeletionRuns();
  /** Group state rows stay longer, so they have their own table, which scans of other rows skip. */
  readonly states: RowTable;
  readonly reader: RowReader;
  readonly #sortedRows: SortedRowIndex;
  readonly #sortedUserRows: SortedRowIndex;
  readonly #sortedStates: SortedRowIndex;

  constructor(journal: Journal, logs: LogRows, hashBasis: number, onDamage?: (reason: string) => void) {
    this.logs = logs;
    this.rows = new RowTable(journal.tail, hashBasis);
    this.userRows = new RowTable(journal.tail, hashBasis);
    this.states = new RowTable(journal.tail, hashBasis);
    this.#sortedRows = new SortedRowIndex(this.rows, journal.tail);
    this.#sortedUserRows = new SortedRowIndex(this.userRows, journal.tail);
    this.#sortedStates = new SortedRowIndex(this.states, journal.tail);
    this.reader = new RowReader(journal, onDamage);
  }

  /** Returns the table for the ordinary row whose key is the `length` bytes at `at`. */
  tableOf(family: Family, bytes: Uint8Array, at: number, length: number): RowTable {
    if (family === "data") return this.userRows;
    return isStateKey(family, bytes, at, length) ? this.states : this.rows;
  }

  /** Indexes the row at `position` in the journal, whose bytes are at `at` in `page`. */
  add(page: Page, at: number, position: number): void {
    const kind = kindAt(page, at);
    const length = keyBytesAt(page, at);
    const family = familyOf(kind);
    const deletes = isDeletion(kind);
    if (family === "raft") {
      const log = readLogKey(page.bytes, at + rowHeaderBytes, length);
      if (log !== undefined) {
        if (!deletes) return this.logs.put(log, position, checksumAt(page, at));
        // The delete must reach the base only if the base may have the entry.
        if (!this.logs.delete(log)) return;
      }
    }
    const table = this.tableOf(family, page.bytes, at + rowHeaderBytes, length);
    table.set(table.hash(kind, page.bytes, at + rowHeaderBytes, length), page, at, position);
    if (deletes && table === this.userRows) this.userDeletions.add(position);
    else if (deletes && table === this.rows) this.deletions.add(position);
  }

  /** The value, null if the key is known to be absent, or undefined if the caller must read the base. */
  get(family: Family, key: Uint8Array): Uint8Array | null | undefined {
    const log = family === "raft" ? readLogKey(key, 0, key.length) : undefined;
    if (log !== undefined) {
      const row = this.logs.find(log);
      if (row !== undefined) return copyValue(this.reader.findEntry(row));
      if (!this.logs.mayBeInBase(log)) return null;
    }
    const table = this.tableOf(family, key, 0, key.length);
    const position = table.find(table.hash(familyCode(family), key, 0, key.length), key, 0, key.length);
    return position === 0 ? undefined : (this.#value(position) ?? null);
  }

  /**
   * Returns the changes that overlay the base in a range, in scan order, or undefined if there are none.
   * Valid until the next write.
   */
  changes(range: Range, reverse: boolean): Iterable<Change> | undefined {
    const ordinary = this.positions(range).map((position) => this.changeAt(position));
    const ordered = inOrder(ordinary, reverse);
    const none = ordinary.length === 0;
    if (range.family !== "raft") return none ? undefined : ordered;
    const entries = this.#entries(range, reverse);
    const first = entries.next();
    if (first.done === true) return none ? undefined : ordered;
    return overlaid(ordered, resumed(first.value, entries), reverse);
  }

  /** Returns the positions of ordinary rows and of the deletes of log entries in the base, unordered. */
  positions(range: Range): number[] {
    if (range.family === "data") return this.#sortedUserRows.positions(range);
    const rows = this.#sortedRows.positions(range);
    return mayHaveStates(range) ? rows.concat(this.#sortedStates.positions(range)) : rows;
  }

  /** @param position - a result of `positions` */
  changeAt(position: number): SizedChange {
    const { page, at } = this.reader.find(position);
    const bytes = isDeletion(kindAt(page, at)) ? undefined : rowEnd(page, at) - at - rowHeaderBytes;
    return new SizedChange(keyTextAt(page, at), () => this.#value(position), bytes);
  }

  *#entries(range: Range, reverse: boolean): Generator<Change> {
    for (const row of this.logs.rows(range, reverse)) {
      yield new StoredChange(keyText(writeLogKey(row)), () => copyValue(this.reader.findEntry(row)));
    }
  }

  #value(position: number): Uint8Array | undefined {
    const { page, at } = this.reader.find(position);
    return isDeletion(kindAt(page, at)) ? undefined : copyValue({ page, at });
  }
}

function* resumed<T>(first: T, rest: Iterable<T>): Generator<T> {
  yield first;
  yield* rest;
}

/** A change whose key and value are read on demand. */
class StoredChange implements Change {
  readonly text: string;
  readonly #read: () => Uint8Array | undefined;

  constructor(text: string, read: () => Uint8Array | undefined) {
    this.text = text;
    this.#read = read;
  }

  get key(): Uint8Array {
    return keyBytes(this.text);
  }

  get value(): Uint8Array | undefined {
    return this.#read();
  }
}

/** A change whose size is known without a copy of its value. */
class SizedChange extends StoredChange {
  /** Of the key and the value; undefined for a delete. */
  readonly bytes: number | undefined;

  constructor(text: string, read: () => Uint8Array | undefined, bytes: number | undefined) {
    super(text, read);
    this.bytes = bytes;
  }
}
