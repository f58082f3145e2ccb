/**
 * Finds and changes positions in the files of a stopped node.
 * @module
 */
import { createHash } from "node:crypto";
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { align, pageOf, readFileName, readRecordHeader, recordHeaderBytes } from "../journal/records.ts";
import { readLog } from "../offline/rocks-log.ts";

export interface Position {
  readonly path: string;
  readonly offset: number;
}

/** The hash and the time of the last change of every file and folder, by its path. */
export function fingerprintOf(dir: string): Readonly<Record<string, string>> {
  const entries = [".", ...readdirSync(dir, { recursive: true, encoding: "utf8" })].map((name) => {
    const stats = statSync(join(dir, name));
    const bytes = stats.isFile() ? readFileSync(join(dir, name)) : "";
    return [name, `${createHash("sha1").update(bytes).digest("hex")} ${stats.ctimeMs}`];
  });
  return Object.fromEntries(entries);
}

/** The paths of RocksDB's files whose names contain `part`, oldest first. */
export function rocksFiles(dir: string, part: string): readonly string[] {
  const names = readdirSync(join(dir, "rocksdb")).filter((name) => name.includes(part));
  return names.sort().map((name) => join(dir, "rocksdb", name));
}

/** The records of the newest MANIFEST or WAL. */
export function logRecords(dir: string, part: "MANIFEST" | ".log"): readonly Position[] {
  const path = rocksFiles(dir, part).at(-1) ?? "";
  const { records } = readLog({ bytes: readFileSync(path), unreadable: [] }, false);
  return records.map(({ at }) => ({ path, offset: at }));
}

/** The journal's records that have rows, oldest first. */
export function journalRecords(dir: string): readonly Position[] {
  const found: Position[] = [];
  for (const name of readdirSync(join(dir, "journal")).sort()) {
    const id = readFileName(name);
    if (id === undefined) continue;
    const path = join(dir, "journal", name);
    const page = pageOf(readFileSync(path));
    let offset = 0;
    for (let head = readRecordHeader(page, 0, id); head; head = readRecordHeader(page, offset, id)) {
      if (head.contentBytes > 0) found.push({ path, offset });
      offset = align(offset + recordHeaderBytes + head.contentBytes);
    }
  }
  return found;
}

/** Flips one bit of the byte that is `after` bytes past the position. A second call restores it. */
export function flipAt(position: Position | undefined, after: number, bit = 6): void {
  if (position === undefined) throw new Error("the store has no such position");
  const bytes = readFileSync(position.path);
  const at = position.offset + after;
  bytes.writeUInt8(bytes.readUInt8(at) ^ (1 << bit), at);
  writeFileSync(position.path, bytes, { flag: "r+" });
}
