import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import type { Clock, Logger } from "#runtime";
import type { Family } from "../contract/engine.ts";
import { openFailed, StorageError } from "../contract/errors.ts";
import { makeDirectory, spaceOf } from "../disk/file-system.ts";
import { type MarginLimits, memtableBudgetBytes } from "../limits/free-space.ts";
import { busyMemoryBytesMin, planMemory } from "../limits/memory-plan.ts";
import { RocksBlockCache } from "./rocks-block-cache.ts";
import { checkCurrent, completeCreation } from "./rocks-creation.ts";
import { RocksDatabase } from "./rocks-database.ts";
import { RocksEngine } from "./rocks-engine.ts";
import { checkRecordTypes } from "./rocks-log-types.ts";
import { Originals } from "./rocks-originals.ts";
import { RocksReader } from "./rocks-reader.ts";
import { spaceReporter } from "./rocks-space.ts";
import { SequenceFile } from "./sequence-file.ts";
import { StoredSamples } from "./stored-samples.ts";

export interface RocksOptions {
  readonly logger: Logger;
  readonly clock: Clock;
  /** The memory budget of the process. The default suits tools that open a directory briefly. */
  readonly memoryBytes?: number;
  /** Counts the node's replicas, whose memory the caches and write buffers must leave free. */
  readonly countReplicas?: () => number;
  /** The limits of `DiskSpace.marginBytes`. */
  readonly marginLimits?: MarginLimits;
  /** Called before a call that has met damage returns or throws (R104). A data directory calls it once. */
  readonly onDamage?: (reason: string) => void;
}

/**
 * Opens RocksDB in `dir/rocksdb`, creating it if necessary. `dir/sequence` guards against a lost end of its
 * writes (R7), and the write chain against a hole (R116).
 * @throws StorageError `locked` if another engine has it open, `truncated_recovery` if the node must be
 *   replaced, and `open_failed` otherwise
 */
export function openRocks(
  dir: string,
  { logger, clock, memoryBytes, countReplicas = () => 0, marginLimits, onDamage }: RocksOptions,
): RocksEngine {
  const path = join(dir, "rocksdb");
  makeDirectory(path);
  if (memoryBytes !== undefined && memoryBytes < busyMemoryBytesMin)
    logger.warn({ memoryBytes }, "sustained writes can exceed a memory budget below 384 MiB; allow 512 MiB");
  const { readerThreads, writeBufferBytes } = planMemory(memoryBytes);
  // On a small disk, the WAL and a flush must leave most of the free space unused.
  const diskLimit = Math.max(memtableBudgetBytes.small, Math.floor(spaceOf(path).freeBytes / 16));
  const sequence = new SequenceFile(dir, clock, logger);
  const db = openChecked(path, sequence, logger, () =>
    openDatabase(path, Math.min(writeBufferBytes, diskLimit), logger, onDamage),
  );
  try {
    const stored = new StoredSamples(db);
    const blockCache = new RocksBlockCache(db, stored.samples, { memoryBytes, countReplicas, logger });
    const reader = new RocksReader(db, clock, readerThreads);
    const liveBytes = (family: Family): number =>
      stored.samples.estimate(family, new Uint8Array(0), undefined).bytes;
    const space = spaceReporter(db, { path, writeBufferBytes, marginLimits, liveBytes, logger });
    return new RocksEngine({ db, reader, blockCache, stored, sequence, clock, logger, space });
  } catch (error) {
    void sequence.close();
    db.close();
    throw error;
  }
}

/** Rejects a database that has lost writes, and leaves its files as they were. */
function openChecked(
  path: string,
  sequence: SequenceFile,
  logger: Logger,
  open: () => RocksDatabase,
): RocksDatabase {
  const originals = new Originals(path, logger);
  const replaysWal = hasWal(path);
  let db: RocksDatabase | undefined;
  try {
    db = open();
    db.chain.check();
    sequence.check({ latest: db.latestSequence(), linked: db.chain.sequence });
    if (replaysWal) linkRecovery(db, path, sequence);
    originals.discard();
    return db;
  } catch (error) {
    try {
      db?.close();
      // An opening that has failed may not have had the lock.
      if (db !== undefined) originals.restore();
      originals.discard();
    } catch (cleanupError) {
      logger.warn({ path, error: cleanupError }, "the original files of the database cannot be put back");
    }
    throw error;
  }
}

function hasWal(path: string): boolean {
  const sizeOf = (name: string): number => statSync(join(path, name), { throwIfNoEntry: false })?.size ?? 0;
  return readdirSync(path).some((name) => name.endsWith(".log") && sizeOf(name) > 0);
}

function linkRecovery(db: RocksDatabase, path: string, sequence: SequenceFile): void {
  try {
    db.linkRecovery();
  } catch (error) {
    throw openFailed(`${path} cannot be written: ${(error as Error).message}`, error, spaceOf(path));
  }
  sequence.synced(db.chain.sequence);
}

function openDatabase(
  path: string,
  writeBufferBytes: number,
  logger: Logger,
  onDamage: RocksOptions["onDamage"],
): RocksDatabase {
  try {
    checkCurrent(path);
    checkRecordTypes(path);
    if (completeCreation(path)) logger.info({ path }, "completing a database whose creation was interrupted");
    return new RocksDatabase(path, writeBufferBytes, onDamage);
  } catch (error) {
    if (StorageError.is(error)) throw error;
    throw openFailed(`${path} cannot be opened: ${(error as Error).message}`, error, spaceOf(path));
  }
}
