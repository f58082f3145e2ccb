import type { Batch, Engine } from "../contract/engine.ts";
import { openFailed } from "../contract/errors.ts";
import type { JournalFiles } from "./files.ts";
import type { Recovered } from "./journal.ts";
import { type LogRows, readLogKey } from "./log-rows.ts";
import type { Page } from "./records.ts";
import { recoverJournal, type Visit } from "./recovery.ts";
import {
  addRowTo,
  checksumAt,
  familyKeyTextAt,
  familyOf,
  isDeletion,
  keyBytesAt,
  kindAt,
  rowHeaderBytes,
} from "./rows.ts";
import type { JournalEnd } from "./watermark.ts";

const batchBytesMax = 2 ** 20;
/** Bounds the heap that the keys of a file of small rows take. */
const collectedRowsMax = 65_536;

/**
 * Replays the journal at startup. Ordinary rows that the base may lack are written to it, even over newer
 * values, and each key ends with its newest row. Log entries are only indexed.
 * @throws StorageError as `recoverJournal` does, and `open_failed` if the base rejects a write
 */
export function replay(
  base: Engine,
  files: JournalFiles,
  logs: LogRows,
  synced: JournalEnd | undefined,
): Recovered {
  const rows = new NewestRows(base);
  const visit: Visit = (page, at, position, inBase) => {
    const kind = kindAt(page, at);
    const family = familyOf(kind);
    const keyAt = at + rowHeaderBytes;
    const keyBytes = keyBytesAt(page, at);
    const log = family === "raft" ? readLogKey(page.bytes, keyAt, keyBytes) : undefined;
    if (log !== undefined) {
      if (!isDeletion(kind)) return logs.put(log, position, checksumAt(page, at));
      // The base may hold a later version of this entry. Deleting it is safe, because the journal still has
      // that one.
      if (!logs.delete(log)) return;
    } else if (inBase) return;
    rows.add(page, at);
  };
  const recovered = recoverJournal(files, visit, synced);
  rows.write();
  return recovered;
}

/** Collects the newest row of each key in a file. The base stores them faster in key order. */
class NewestRows {
  readonly #base: Engine;
  #page: Page | undefined;
  /** The offset of each row in the page, by its family and key. */
  readonly #offsets: Map<string, number> = new Map();

  constructor(base: Engine) {
    this.#base = base;
  }

  add(page: Page, at: number): void {
    if (page !== this.#page || this.#offsets.size >= collectedRowsMax) this.write();
    this.#page = page;
    this.#offsets.set(familyKeyTextAt(page, at), at);
  }

  write(): void {
    let batch = this.#base.batch();
    for (const text of [...this.#offsets.keys()].sort()) {
      addRowTo(batch, this.#page as Page, this.#offsets.get(text) as number);
      if (batch.bytes < batchBytesMax) continue;
      this.#writeBatch(batch);
      batch = this.#base.batch();
    }
    if (batch.size > 0) this.#writeBatch(batch);
    this.#offsets.clear();
  }

  #writeBatch(batch: Batch): void {
    this.#base.write(batch, { sync: false }, (error) => {
      if (error !== undefined)
        throw openFailed("the journal cannot be replayed", error, this.#base.diskSpace());
    });
  }
}
