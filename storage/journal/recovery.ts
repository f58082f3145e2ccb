import { truncatedRecovery } from "../contract/errors.ts";
import type { FreeFile } from "./file-supply.ts";
import type { JournalFile, JournalFiles } from "./files.ts";
import type { LiveFile, Recovered } from "./journal.ts";
import {
  align,
  contentBytesAt,
  type FileId,
  type Page,
  pageOf,
  type RecordHeader,
  readFileName,
  readRecordHeader,
  recordHeaderBytes,
} from "./records.ts";
import { rowEnd } from "./rows.ts";
import type { JournalEnd } from "./watermark.ts";

interface FoundFile extends FreeFile {
  readonly id: FileId;
  /** The header of the first record. Undefined if the file was never used or its first record is torn. */
  readonly first: RecordHeader | undefined;
}

interface Contents {
  readonly page: Page;
  /** The offset of each record. */
  readonly records: readonly number[];
  readonly last: RecordHeader;
  /** The aligned offset after the last record. */
  readonly end: number;
}

/** Receives a row, which is at `at` in `page` and at `position` in the journal. */
export type Visit = (page: Page, at: number, position: number, inBase: boolean) => void;

/**
 * Reads the journal and visits each row in write order. Records that were in flight at a crash may be torn,
 * so everything from the first invalid record on is dropped, unless a later record or the watermark shows
 * that it had been synced.
 * @param synced - the journal's watermark, if it is known
 * @throws StorageError `truncated_recovery` if synced data is missing (R7)
 */
export function recoverJournal(files: JournalFiles, visit: Visit, synced?: JournalEnd): Recovered {
  const found = files.list().flatMap((name) => find(files, name));
  const free: FreeFile[] = found.filter(({ first }) => first === undefined);
  const used = found.filter(({ first }) => first !== undefined).sort((a, b) => a.id.number - b.id.number);
  const newest = used.at(-1);
  if (newest === undefined) {
    assertReaches({ number: 0, offset: 0 }, synced);
    return { live: [], free, settled: 0 };
  }
  const newestContents = readContents(newest, undefined);
  assertReaches({ number: newest.id.number, offset: newestContents.end }, synced);
  const { oldest, settled } = newestContents.last;
  const live: LiveFile[] = [];
  for (const [i, { id, name, file }] of used.entries()) {
    if (id.number < oldest) {
      free.push({ name, file });
      continue;
    }
    if (id.number !== oldest + live.length)
      throw truncatedRecovery(`a journal file before ${name} is missing`);
    const next = used[i + 1];
    const contents =
      next === undefined ? newestContents : readContents({ id, name, file }, next.first?.syncedOffset);
    const start = live.at(-1)?.end ?? 0;
    live.push({ id, file, start, end: start + contents.end });
    visitRows(contents, (page, at) => visit(page, at, start + at, id.number < settled));
  }
  return { live, free, settled };
}

function assertReaches({ number, offset }: JournalEnd, synced: JournalEnd | undefined): void {
  if (synced === undefined || number > synced.number) return;
  if (number === synced.number && offset >= synced.offset) return;
  throw truncatedRecovery(
    `the journal ends at ${offset} in file ${number}, but was synced up to ${synced.offset} in file ${synced.number}`,
  );
}

function find(files: JournalFiles, name: string): FoundFile[] {
  const id = readFileName(name);
  if (id === undefined) return [];
  const file = files.open(name);
  const first = readFirst(file, id);
  if (first === undefined) assertUnsynced(pageOf(file.read(0, file.bytes)), 0, id, name);
  return [{ id, name, file, first }];
}

function readFirst(file: JournalFile, id: FileId): RecordHeader | undefined {
  const head = pageOf(file.read(0, recordHeaderBytes));
  if (head.bytes.length < recordHeaderBytes) return undefined;
  // In a reused file, this length may be garbage.
  const bytes = recordHeaderBytes + contentBytesAt(head, 0);
  return bytes > file.bytes ? undefined : readRecordHeader(pageOf(file.read(0, bytes)), 0, id);
}

/** @param end - where the records end, according to the next file; undefined for the newest file */
function readContents(found: Omit<FoundFile, "first">, end: number | undefined): Contents {
  const { id, name, file } = found;
  const page = pageOf(file.read(0, end ?? file.bytes));
  const records: number[] = [];
  let last: RecordHeader | undefined;
  let at = 0;
  for (let head = readRecordHeader(page, 0, id); head !== undefined; head = readRecordHeader(page, at, id)) {
    records.push(at);
    last = head;
    at = align(at + recordHeaderBytes + head.contentBytes);
  }
  if (end === undefined) assertUnsynced(page, at, id, name);
  else if (at !== end) throw truncatedRecovery(`${name} is damaged at ${at}, before its end at ${end}`);
  if (last === undefined) throw truncatedRecovery(`${name} has no records`);
  return { page, records, last, end: at };
}

/**
 * Throws if a record at or after `from` shows that the file was synced beyond `from`. Otherwise the rest may
 * be dropped.
 */
function assertUnsynced(page: Page, from: number, id: FileId, name: string): void {
  for (let at = from; at + recordHeaderBytes <= page.bytes.length; at += 8) {
    const head = readRecordHeader(page, at, id);
    if (head !== undefined && head.syncedOffset > from) {
      throw truncatedRecovery(`${name} is damaged at ${from}, but was synced up to ${head.syncedOffset}`);
    }
  }
}

function visitRows({ page, records }: Contents, visit: (page: Page, at: number) => void): void {
  for (const record of records) {
    const end = record + recordHeaderBytes + contentBytesAt(page, record);
    for (let at = record + recordHeaderBytes; at < end; at = rowEnd(page, at)) visit(page, at);
  }
}
