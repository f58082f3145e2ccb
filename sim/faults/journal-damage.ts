import { align, pageOf, readFileName, readRecordHeader, recordHeaderBytes } from "#storage";
import type { MemoryDisk } from "#storage/testing";

/**
 * Simulates a lost sector: corrupts the last journal record that a later synced offset covers. A node must
 * refuse to start from such a journal (R7).
 * @returns false if there is no such record
 */
export function damageJournal({ folder }: MemoryDisk): boolean {
  for (const name of [...folder.files.keys()].sort().reverse()) {
    const id = readFileName(name);
    const file = folder.files.get(name);
    if (id === undefined || file === undefined) continue;
    const page = pageOf(file.content);
    const records: number[] = [];
    let synced = 0;
    for (
      let at = 0, head = readRecordHeader(page, 0, id);
      head !== undefined;
      head = readRecordHeader(page, at, id)
    ) {
      // The synced offset in a file's first record refers to the previous file.
      if (at > 0) synced = head.syncedOffset;
      records.push(at);
      at = align(at + recordHeaderBytes + head.contentBytes);
    }
    if (records.length === 0) continue;
    const lost = records.findLast((at) => at < synced);
    if (lost === undefined) return false;
    file.write(lost, new Uint8Array(recordHeaderBytes));
    file.sync(file.writes);
    return true;
  }
  return false;
}
