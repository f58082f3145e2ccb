/**
 * Reads the journal of a stopped node. Unlike a recovery, it continues after damage and changes no file.
 * @module
 */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import type { Batch } from "../contract/engine.ts";
import {
  align,
  type FileId,
  type Page,
  pageOf,
  type RecordHeader,
  readFileName,
  readRecordHeader,
  recordHeaderBytes,
} from "../journal/records.ts";
import { addRowTo, familyOf, kindAt, rowEnd } from "../journal/rows.ts";
import type { JournalEnd } from "../journal/watermark.ts";
import type { Finding, Report } from "./finding.ts";
import { readAroundErrors, sectorBytes } from "./read-file.ts";

/** The offset of the file's number in the header of a record. */
const numberAt = 8;

interface FoundRecord extends RecordHeader {
  readonly at: number;
  /** The aligned offset after the record. */
  readonly end: number;
}

interface FoundFile {
  readonly id: FileId;
  readonly name: string;
  readonly page: Page;
  readonly unreadable: readonly number[];
  readonly records: readonly FoundRecord[];
}

interface CheckedFile {
  readonly file: FoundFile;
  readonly records: readonly FoundRecord[];
  readonly findings: readonly Finding[];
}

interface JournalReading {
  /** What happens to valid records after a torn one. A starting node drops them. */
  readonly tail: "keep" | "drop";
  /** The journal's watermark, if it is known. */
  readonly synced: JournalEnd | undefined;
  readonly report: Report;
}

/** Adds the rows that RocksDB may lack to `batch`, in write order. */
export function readJournalRows(dir: string, batch: Batch, reading: JournalReading): void {
  const { synced, report } = reading;
  const found = findFiles(join(dir, "journal"));
  if (found.length === 0 && existsSync(join(dir, "journaled")))
    return report({ effect: "lost", text: "journal/ is missing or empty" });
  const checked = found.map((file) => checkFile(file, endOf(file, found), reading));
  const used = checked.filter(({ records }) => records.length > 0);
  const { oldest = 1, settled = 0 } = used.at(-1)?.records.at(-1) ?? {};
  const newest = Math.max(used.at(-1)?.file.id.number ?? 0, synced?.number ?? 0);
  for (let number = oldest; number <= newest; number++) {
    // RocksDB has all rows of a settled file, except its log entries.
    const isSettled = number < settled;
    const numbered = used.filter(({ file }) => file.id.number === number);
    // A file whose first record was torn can share its number with the one that has replaced it.
    const live = numbered.find(({ records }) => records[0]?.at === 0) ?? numbered[0];
    const missing: Finding = { effect: "lost", text: `journal/ has no record of its file number ${number}` };
    // A loss in a settled file counts too, because it may have held an entry that was never applied.
    (live?.findings ?? [missing]).forEach(report);
    if (live !== undefined) addRows(batch, live, isSettled);
  }
  for (const { file, findings } of checked) if (file.id.number > newest) findings.forEach(report);
}

function findFiles(folder: string): readonly FoundFile[] {
  const files = (existsSync(folder) ? readdirSync(folder) : []).flatMap((name) => {
    const id = readFileName(name);
    if (id === undefined) return [];
    const { bytes, unreadable } = readAroundErrors(join(folder, name));
    const page = pageOf(bytes);
    return { id, name, page, unreadable, records: findRecords(page, id) };
  });
  return files.sort((a, b) => a.id.number - b.id.number);
}

/** The checksum has the file's salt, so neither a stale record nor a user's value passes for a record. */
function findRecords(page: Page, id: FileId): readonly FoundRecord[] {
  const records: FoundRecord[] = [];
  for (let at = 0; at < page.bytes.length;) {
    const header = readRecordHeader(page, at, id);
    const end = header === undefined ? at + 8 : align(at + recordHeaderBytes + header.contentBytes);
    if (header !== undefined) records.push({ ...header, at, end });
    at = end;
  }
  return records;
}

/** Where the file's records end, according to the first record of the next file. */
function endOf({ id }: FoundFile, files: readonly FoundFile[]): number | undefined {
  const next = files.find((file) => file.id.number === id.number + 1 && file.records[0]?.at === 0);
  return next?.records[0]?.syncedOffset;
}

function checkFile(file: FoundFile, end: number | undefined, { tail, synced }: JournalReading): CheckedFile {
  const valid = file.records.filter(({ at }) => end === undefined || at < end);
  const byRecord = valid.findLast(({ at }) => at > 0)?.syncedOffset ?? 0;
  const byWatermark = synced?.number === file.id.number ? synced.offset : 0;
  const syncedTo = end ?? Math.max(byRecord, byWatermark);
  const records: FoundRecord[] = [];
  const findings: Finding[] = [];
  const lose = (from: number, to: number): void => {
    findings.push({ effect: "lost", text: `journal/${file.name} is damaged from byte ${from} to ${to}` });
  };
  const tear = (at: number): void => {
    findings.push({ effect: "torn", text: `journal/${file.name} is damaged or incomplete at byte ${at}` });
  };
  let at = 0;
  for (const record of valid) {
    if (record.at > at && at < syncedTo) lose(at, record.at);
    else if (record.at > at) {
      tear(at);
      if (tail === "drop") return { file, records, findings };
    }
    records.push(record);
    at = record.end;
  }
  if (at < syncedTo) lose(at, syncedTo);
  else if (end === undefined && mayHaveRecordAt(file, at)) tear(at);
  return { file, records, findings };
}

/** Tells an invalid record from the zeros or stale bytes that follow the last one. */
function mayHaveRecordAt({ id, page, unreadable }: FoundFile, at: number): boolean {
  const { bytes } = page;
  if (at + recordHeaderBytes > bytes.length) return false;
  if (unreadable.some((sector) => sector < at + recordHeaderBytes && at < sector + sectorBytes)) return true;
  if (bytes.readUInt32LE(at + numberAt) === id.number) return true;
  const renumbered = Buffer.from(bytes.subarray(at, at + recordHeaderBytes + bytes.readUInt32LE(at)));
  renumbered.writeUInt32LE(id.number, numberAt);
  return readRecordHeader(pageOf(renumbered), 0, id) !== undefined;
}

function addRows(batch: Batch, { file: { page }, records }: CheckedFile, isSettled: boolean): void {
  for (const record of records) {
    const start = record.at + recordHeaderBytes;
    for (let at = start; at < start + record.contentBytes; at = rowEnd(page, at))
      if (!isSettled || familyOf(kindAt(page, at)) === "raft") addRowTo(batch, page, at);
  }
}
