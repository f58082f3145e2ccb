import { existsSync } from "node:fs";
import { readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { cryptoRandom, type Logger } from "#runtime";
import { rowCacheSize } from "../cache/cached-engine.ts";
import type { Batch, Engine } from "../contract/engine.ts";
import { damageOf, openFailed, StorageError, truncatedRecovery } from "../contract/errors.ts";
import { releaseBallast } from "../disk/ballast.ts";
import { clearDamage, readDamage, recordDamage } from "../disk/damage-record.ts";
import { emptyDirectory, makeDirectory, replaceFile, spaceOf, syncPath } from "../disk/file-system.ts";
import { WatermarkFile } from "../disk/watermark-file.ts";
import type { JournalFiles } from "../journal/files.ts";
import { openJournalFiles } from "../journal/node-files.ts";
import { fileName } from "../journal/records.ts";
import type { JournalWatermark } from "../journal/watermark.ts";
import { planMemory } from "../limits/memory-plan.ts";
import { reclaimLimits } from "../limits/reclaim.ts";
import { lockDirectory, lockPathOf } from "../rocks/directory-lock.ts";
import { openRocks, type RocksOptions } from "../rocks/rocks.ts";
import { loadBinding } from "../rocks/rocks-binding.ts";
import { deleteDatabase } from "../rocks/rocks-database.ts";
import { openStack } from "./stack.ts";

/** The journal's watermark. Once the file exists, the journal folder must never be empty. */
const markerName = "journaled";

const formatName = "format";
/**
 * The newest layout of a data directory that this build reads: 1 is RocksDB alone, 2 has the journal (ADR
 * 18), 3 has the table and blob files of RocksDB 11, and 4 has thinned size samples (ADR 84).
 */
const supportedFormat = 4;

/**
 * Locks a data directory for a starting node, and deletes its ballast if the disk is full (R36). The lock is
 * taken first, because a running node needs its ballast for its own next start.
 * @returns a function that releases the lock
 * @throws StorageError as `lockDirectory` does
 */
export async function claimDataDirectory(dir: string, logger: Logger): Promise<() => void> {
  // A full disk may have no room for a new lock file, and no process holds a lock that has no file.
  if (!existsSync(lockPathOf(dir))) {
    await releaseBallast(dir, { logger });
    return lockDirectory(dir);
  }
  const unlock = lockDirectory(dir);
  try {
    await releaseBallast(dir, { logger });
    return unlock;
  } catch (error) {
    unlock();
    throw error;
  }
}

/**
 * Opens a node's data directory, creating it if necessary, and returns the stack over RocksDB. After it
 * resolves, older builds reject the directory.
 * @throws StorageError `locked` if another engine has it open, `truncated_recovery` if synced data is
 *   missing, `unknown_format` as `checkFormat` does, `damaged` if damage is recorded, and `open_failed`
 *   otherwise. Damage that it finds, including missing data, is recorded first.
 */
export async function openDataDirectory(dir: string, options: RocksOptions): Promise<Engine> {
  const reason = readDamage(dir);
  if (reason !== undefined) throw new StorageError("damaged", `the store in ${dir} is damaged: ${reason}`);
  let isDamaged = false;
  const onDamage = (found: string): void => {
    if (isDamaged) return;
    isDamaged = true;
    recordDamage(dir, found, options.logger);
    options.onDamage?.(found);
  };
  try {
    return await openStore(dir, { ...options, onDamage });
  } catch (error) {
    const found = damageOf(error);
    if (found !== undefined) onDamage(found);
    throw error;
  }
}

/**
 * Replaces a damaged store by one that has only the rows of `fill`. The record of the damage is deleted last,
 * so no crash leaves a directory that opens with a part of the old store, or without those rows (R105).
 * The caller must hold the lock of `claimDataDirectory`.
 * @throws StorageError `open_failed` if no damage is recorded, and otherwise as `openDataDirectory` does
 */
export async function resetDataDirectory(
  dir: string,
  options: RocksOptions,
  fill: (batch: Batch) => void,
): Promise<void> {
  await checkFormat(dir);
  if (readDamage(dir) === undefined)
    throw new StorageError("open_failed", `the store in ${dir} is kept, because it has no record of damage`);
  await deleteDatabase(join(dir, "rocksdb"));
  await emptyDirectory(join(dir, "journal"));
  for (const name of [markerName, "sequence"]) await rm(join(dir, name), { force: true });
  const engine = await openStore(dir, options);
  try {
    const batch = engine.batch();
    fill(batch);
    await sync(engine, batch);
  } finally {
    await engine.close();
  }
  await clearDamage(dir);
}

async function openStore(dir: string, options: RocksOptions): Promise<Engine> {
  // A build that cannot run here must not lock out the one that can.
  loadBinding();
  // RocksDB writes tables in its new format while it opens.
  await recordFormat(dir);
  const base = openRocks(dir, options);
  let engine: Engine = base;
  try {
    // A newer build may have held the lock after the first check.
    await checkFormat(dir);
    // The first sync creates the sequence file (R7).
    await sync(engine);
    const files = await openJournalFiles(join(dir, "journal"));
    await ensureJournal(dir, files);
    const { cacheBytes, journal } = planMemory(options.memoryBytes);
    const limits = { journal, cache: rowCacheSize(cacheBytes / 2), reclaim: reclaimLimits };
    engine = openStack({
      ...options,
      base,
      reader: base.reader,
      blockCache: base.blockCache,
      files,
      watermark: openWatermark(dir, options),
      limits,
      random: cryptoRandom(),
    });
    // A disk without space for a journal file fails here, with advice, and not at the node's first write.
    await sync(engine);
    return engine;
  } catch (error) {
    const space = engine.diskSpace();
    // A damaged store may also fail to close, which must not hide the first error.
    await engine.close().catch((closeError: unknown) => {
      if (damageOf(error) === undefined) throw closeError;
    });
    if (StorageError.is(error) && error.code !== "write_failed") throw error;
    throw openFailed(`the journal in ${dir} cannot be opened`, error, space);
  }
}

/**
 * Checks that this build can read the data directory, without changing it (R11).
 * @returns the recorded format, or undefined if the directory is new or an earlier build wrote it
 * @throws StorageError `unknown_format` if the format is newer or unrecognized, `open_failed` if it cannot be
 *   read
 */
export async function checkFormat(dir: string): Promise<number | undefined> {
  const path = join(dir, formatName);
  if (!existsSync(path)) return undefined;
  const text = await readFile(path, "latin1").catch((error: Error) => {
    throw new StorageError("open_failed", `${path} cannot be read: ${error.message}`, error);
  });
  const format = /^[1-9]\d{0,8}\n?$/.test(text) ? Number(text) : undefined;
  if (format !== undefined && format <= supportedFormat) return format;
  const found = format === undefined ? `${path} names no known format` : `${dir} has data format ${format}`;
  throw new StorageError(
    "unknown_format",
    `${found}, and this build reads formats up to ${supportedFormat}: start a newer build`,
  );
}

async function recordFormat(dir: string): Promise<void> {
  if ((await checkFormat(dir)) === supportedFormat) return;
  makeDirectory(dir);
  const path = join(dir, formatName);
  await replaceFile(path, `${supportedFormat}\n`).catch((error: Error) => {
    throw openFailed(`${path}.new cannot be written: ${error.message}`, error, spaceOf(dir));
  });
}

function sync(engine: Engine, batch: Batch = engine.batch()): Promise<void> {
  return promisify(engine.write.bind(engine))(batch, { sync: true });
}

/** Releases up to 0.8.0 leave the file empty or unchanged. The journal only grows, so it stays valid. */
export function openWatermark(dir: string, { clock, logger }: RocksOptions): JournalWatermark {
  const file = new WatermarkFile(join(dir, markerName), clock, logger);
  const [number, offset] = file.read()?.map(Number) ?? [];
  return {
    recorded: number === undefined || offset === undefined ? undefined : { number, offset },
    record: (end) => file.record([end.number, end.offset]),
    close: () => file.close(),
  };
}

/** Tells a deleted journal, which is data loss, from one that must still be created (R7). */
async function ensureJournal(dir: string, files: JournalFiles): Promise<void> {
  const marker = join(dir, markerName);
  if (existsSync(marker)) {
    if (files.list().length === 0) throw truncatedRecovery(`the journal in ${dir} is missing`);
    return;
  }
  await new Promise<void>((resolve, reject) => {
    const first = fileName({ number: 0, salt: 0 });
    files.create(first, 0, (_, error) => (error === undefined ? resolve() : reject(error)));
  });
  await writeFile(marker, "");
  await syncPath(dir);
}
