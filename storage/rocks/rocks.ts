import { mkdirSync, statfsSync } from "node:fs";
import { join } from "node:path";
import binding, { type Column, type ColumnOptions, type Database } from "@nxtedition/rocksdb/binding.js";
import type { Clock, Logger } from "#runtime";
import { type DiskSpace, memtableBudgetFor } from "../disk/free-space.ts";
import type { Engine, Family } from "../engine.ts";
import { openFailed, StorageError } from "../errors.ts";
import { RocksEngine, samplesFamily } from "./rocks-engine.ts";
import { RocksWal } from "./rocks-wal.ts";
import { SequenceFile } from "./sequence-file.ts";

const mebibyte = 2 ** 20;

/**
 * Each write buffer is a quarter of its family's budget. RocksDB lets the WAL grow to 24 times their sum before it
 * flushes the oldest family; the binding cannot set that limit directly. The WAL therefore stays below about 3.5 GiB,
 * which bounds the restart time. The `raft` budget is small because log entries seldom reach RocksDB (ADR 5).
 */
function columnOptions(space: DiskSpace): Readonly<Record<Family, ColumnOptions>> {
  return {
    raft: column(16, 16),
    data: { ...column(memtableBudgetFor(space) / mebibyte, 64), blockSize: 16 * 1024 },
    history: column(16, 16),
    meta: column(16, 16),
  };
}

export interface RocksOptions {
  readonly logger: Logger;
  readonly clock: Clock;
}

/**
 * Opens RocksDB in `dir/rocksdb`, creating it if necessary. The guard against truncated recovery is `dir/sequence`
 * (R7).
 * @throws StorageError `locked` if another engine has it open, `truncated_recovery` if the node must be replaced, and
 *   `open_failed` otherwise
 */
export async function openRocks(dir: string, options: RocksOptions): Promise<Engine> {
  const { logger, clock } = options;
  const path = join(dir, "rocksdb");
  makeDirectory(path);
  const db = binding.db_init(path);
  const columns = await openDatabase(db, path);
  const sequence = new SequenceFile(dir, clock, logger);
  try {
    sequence.check(binding.db_get_latest_sequence(db));
    const wal = new RocksWal(path);
    return new RocksEngine({ db, columns, wal, sequence, clock, logger, space: () => spaceOf(path) });
  } catch (error) {
    await closeDatabase(db);
    throw error;
  }
}

function spaceOf(path: string): DiskSpace {
  const { bavail, bsize, blocks } = statfsSync(path);
  return { freeBytes: bavail * bsize, totalBytes: blocks * bsize };
}

/** Closes the iterators, syncs the WAL and releases the directory's lock. */
function closeDatabase(db: Database): Promise<void> {
  return new Promise((resolve) => binding.db_close(db, () => resolve()));
}

function makeDirectory(path: string): void {
  try {
    mkdirSync(path, { recursive: true });
  } catch (error) {
    throw new StorageError("open_failed", `cannot create ${path}`, error);
  }
}

function openDatabase(db: Database, path: string): Promise<Readonly<Record<string, Column>>> {
  const columns: Record<string, ColumnOptions> = {
    default: column(8, 1),
    [samplesFamily]: column(8, 1),
    ...columnOptions(spaceOf(path)),
  };
  return new Promise((resolve, reject) => {
    const options = { createIfMissing: true, walCompression: false, columns };
    binding.db_open(db, options, (error, opened) => {
      if (error === null || error === undefined) resolve(opened);
      else if (isLocked(error)) {
        reject(new StorageError("locked", `${path} is already open in this or another process`, error));
      } else reject(openFailed(`${path} cannot be opened: ${error.message}`, error, spaceOf(path)));
    });
  });
}

function isLocked(error: Error): boolean {
  return "code" in error && error.code === "LEVEL_LOCKED";
}

/**
 * Level compaction already compresses all but the newest files. The binding's `compression` option additionally trains
 * a dictionary for each file, which dominates CPU use from about 1 GiB of data, so it is off.
 */
function column(memtableMebibytes: number, cacheMebibytes: number): ColumnOptions {
  return {
    compaction: "level",
    memtableMemoryBudget: memtableMebibytes * mebibyte,
    cacheSize: cacheMebibytes * mebibyte,
    compression: false,
  };
}
