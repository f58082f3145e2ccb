import type { Engine } from "../contract/engine.ts";
import { openFailed } from "../contract/errors.ts";
import type { JournalFiles } from "./files.ts";
import type { Recovered } from "./journal.ts";
import { type LogRows, readLogKey } from "./log-rows.ts";
import { recoverJournal, type Visit } from "./recovery.ts";
import { addRowTo, checksumAt, familyOf, isDeletion, keyBytesAt, kindAt, rowHeaderBytes } from "./rows.ts";
import type { JournalEnd } from "./watermark.ts";

const batchBytesMax = 2 ** 20;

/**
 * Replays the journal at startup. Ordinary rows that the base may lack are written to it in order, even over
 * newer values. Log entries are only indexed.
 * @throws StorageError as `recoverJournal` does, and `open_failed` if the base rejects a write
 */
export function replay(
  base: Engine,
  files: JournalFiles,
  logs: LogRows,
  synced: JournalEnd | undefined,
): Recovered {
  let batch = base.batch();
  const write = (): void => {
    if (batch.size === 0) return;
    base.write(batch, { sync: false }, (error) => {
      if (error !== undefined) throw openFailed("the journal cannot be replayed", error, base.diskSpace());
    });
    batch = base.batch();
  };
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
    addRowTo(batch, page, at);
    if (batch.bytes >= batchBytesMax) write();
  };
  const recovered = recoverJournal(files, visit, synced);
  write();
  return recovered;
}
