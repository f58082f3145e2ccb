/**
 * Builds a *shadow* of a stopped node's database in another folder: links to its tables and blob files, and
 * the valid records of its logs. RocksDB opens only the shadow, so it can neither change nor delete a file of
 * the node (R118).
 * @module
 */
import { existsSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { keyAfter } from "#proto";
import { families } from "../contract/engine.ts";
import { damageOf, StorageError } from "../contract/errors.ts";
import { defaultOptions } from "../rocks/rocks-creation.ts";
import { guardFamily } from "../rocks/rocks-database.ts";
import type { SequenceFile } from "../rocks/sequence-file.ts";
import type { Report } from "./finding.ts";
import { decodeManifest, encodeDeletion, type Manifest, type Table } from "./manifest.ts";
import { readAroundErrors } from "./read-file.ts";
import { ReadOnlyRocks } from "./read-only-rocks.ts";
import { encodeLog, type Log, readLog } from "./rocks-log.ts";

interface Shadow {
  /** The node's folder `rocksdb`. */
  readonly source: string;
  /** The names of its files, in the order of their numbers. */
  readonly names: readonly string[];
  readonly path: string;
  readonly report: Report;
}

/**
 * Opens all that is readable of the database in the data directory `dir`.
 * @param path - an empty folder, which must outlive the result
 * @throws StorageError `open_failed`
 */
export function openShadow(dir: string, path: string, sequence: SequenceFile, report: Report): ReadOnlyRocks {
  const source = resolve(dir, "rocksdb");
  const names = existsSync(source) ? readdirSync(source).sort((a, b) => numberOf(a) - numberOf(b)) : [];
  const shadow = { source, names, path, report };
  const manifest = readManifest(shadow);
  for (const name of names) if (/\.(sst|blob)$/.test(name)) symlinkSync(join(source, name), join(path, name));
  writeFileSync(join(path, "CURRENT"), "MANIFEST-000001\n");
  // The library requires this file, but takes from it only how to compress new tables.
  writeFileSync(join(path, "OPTIONS-000001"), defaultOptions);
  selectTables(shadow, manifest);
  const latest = addWalFiles(shadow, manifest);
  const db = new ReadOnlyRocks(path);
  try {
    // The releases before data format 3 have no such family.
    const chain = [...manifest.columnNames.values()].includes(guardFamily) ? db.chain() : undefined;
    chain?.check();
    sequence.check({ latest, linked: chain?.sequence ?? 0 });
  } catch (error) {
    report({ effect: "lost", text: damageOf(error) ?? (error as Error).message });
  }
  return db;
}

function numberOf(name: string): number {
  return Number(/\d+/.exec(name)?.[0] ?? 0);
}

/** An edit depends on all earlier ones, so the records after an invalid one are dropped. */
function readManifest(shadow: Shadow): Manifest {
  const { source, report } = shadow;
  const name = currentManifest(shadow);
  const log = readLog(readAroundErrors(join(source, name)), true);
  for (const at of log.corrected)
    report({ effect: "none", text: `rocksdb/${name} has a flipped bit in its record at byte ${at}` });
  reportInvalid(name, log, report);
  const [end = Number.POSITIVE_INFINITY] = log.invalid;
  return decodeManifest(log.records.filter(({ at }) => at < end).map(({ bytes }) => bytes));
}

function currentManifest({ source, names, report }: Shadow): string {
  const manifests = names.filter((name) => /^MANIFEST-\d+$/.test(name));
  const current = names.includes("CURRENT") ? readAroundErrors(join(source, "CURRENT")).bytes : undefined;
  const named = manifests.find((name) => current?.toString() === `${name}\n`);
  if (named !== undefined) return named;
  const newest = manifests.at(-1);
  if (newest === undefined) throw new StorageError("open_failed", "rocksdb/ has no MANIFEST file");
  report({ effect: "none", text: `rocksdb/CURRENT is ${current === undefined ? "missing" : "damaged"}` });
  return newest;
}

function reportInvalid(name: string, { records, invalid }: Log, report: Report): void {
  const [first] = invalid;
  if (first === undefined) return;
  if (first > (records.at(-1)?.at ?? -1))
    report({ effect: "torn", text: `rocksdb/${name} is damaged or incomplete from byte ${first}` });
  else report({ effect: "lost", text: `rocksdb/${name} is damaged at byte ${invalid.join(", ")}` });
}

/** Writes a MANIFEST without the tables that RocksDB cannot open, each of which would fail all reads. */
function selectTables({ names, path, report }: Shadow, manifest: Manifest): void {
  const select = (tables: readonly Table[]): void => {
    const selected = new Set(tables);
    const deletions = manifest.tables.filter((table) => !selected.has(table)).map(encodeDeletion);
    writeFileSync(join(path, "MANIFEST-000001"), encodeLog([...manifest.records, ...deletions]));
  };
  // The library does not always say which file has failed, so this is a binary search.
  const openable = (tables: readonly Table[]): readonly Table[] => {
    select(tables);
    if (ReadOnlyRocks.canOpen(path)) return tables;
    if (tables.length <= 1) return [];
    const half = tables.length >> 1;
    return [...openable(tables.slice(0, half)), ...openable(tables.slice(half))];
  };
  select([]);
  new ReadOnlyRocks(path).close();
  const kept = openable(manifest.tables);
  select(kept);
  for (const table of manifest.tables.filter((one) => !kept.includes(one))) {
    const name = `${String(table.number).padStart(6, "0")}.sst`;
    const text = `rocksdb/${name} ${names.includes(name) ? "cannot be opened" : "is missing"}`;
    const family = families.find((one) => one === manifest.columnNames.get(table.column));
    if (family === undefined) report({ effect: "none", text });
    else
      report({
        effect: "lost",
        text,
        range: { family, start: table.firstKey, end: keyAfter(table.lastKey) },
      });
  }
}

/**
 * Adds the WAL, and checks that its batches continue the tables without a hole. A batch starts with its first
 * sequence number and its count of rows, each of which takes one number. This also finds the holes of
 * a store that has no write chain (R116), because an earlier release wrote it.
 * @returns the last sequence number of the database
 */
function addWalFiles({ source, names, path, report }: Shadow, manifest: Manifest): number {
  let last = manifest.lastSequence;
  for (const name of names.filter((one) => /^\d+\.log$/.test(one))) {
    const contents = readAroundErrors(join(source, name));
    const log = readLog(contents, false);
    reportInvalid(name, log, report);
    const batches = log.records.map(({ bytes }) => bytes);
    for (const batch of batches) {
      const first = Number(batch.readBigUInt64LE());
      if (first > last + 1)
        report({
          effect: "lost",
          text: `RocksDB's writes ${last + 1} to ${first - 1} are in no WAL or listed table`,
        });
      last = Math.max(last, first + batch.readUInt32LE(8) - 1);
    }
    const isSound = log.invalid.length === 0 && contents.unreadable.length === 0;
    if (isSound) symlinkSync(join(source, name), join(path, name));
    else writeFileSync(join(path, name), encodeLog(batches));
  }
  return last;
}
