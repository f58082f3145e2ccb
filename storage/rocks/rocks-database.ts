import { existsSync, realpathSync } from "node:fs";
import { setImmediate as nextIteration } from "node:timers/promises";
import { byFamily, type Family } from "../contract/engine.ts";
import { damageOf, StorageError } from "../contract/errors.ts";
import { emptyDirectory } from "../disk/file-system.ts";
import { openFilesLimit, tableFilesMax } from "../disk/open-files.ts";
import { writeBufferBytesFor } from "../limits/memory-plan.ts";
import { writeBufferNumberMax } from "../limits/write-pressure.ts";
import {
  type Binding,
  libraryPath,
  loadBinding,
  type NativeColumn,
  type NativeOptions,
} from "./rocks-binding.ts";
import { RocksColumn } from "./rocks-column.ts";
import { classifyError } from "./rocks-errors.ts";
import type { Sharing } from "./shared-database.ts";
import { WriteChain } from "./write-chain.ts";

/**
 * The name of the column family of the write chain. RocksDB opens a database only if the caller lists all its
 * families, so a build that does not read the `format` file fails with this text before it replays or writes
 * anything (R11, ADR 33).
 */
export const guardFamily = "data format 3 or later (start a newer build)";

/**
 * The families of `Engine`, and `samples`, which has the size of every sampled row, keyed by family and key.
 * A sample is written in the same batch as its row, so opening the store restores the size estimates without
 * reading all rows. `chain` has the rows of `WriteChain`.
 */
export type ColumnName = Family | "samples" | "chain";

export const commitAttemptsMax = 8;

/** The library shares a database within a process, so its lock excludes only other processes. */
const openPaths: Set<string> = new Set();

/** The library keeps a database whose last flush has failed, and does not open its path again. */
const unclosed: Map<string, NativeColumn> = new Map();

/**
 * Deletes a database, even one that has failed to close.
 * @throws StorageError `locked` if this process has it open
 */
export async function deleteDatabase(path: string): Promise<void> {
  if (!existsSync(path)) return;
  const realPath = realpathSync(path);
  if (openPaths.has(realPath)) throw new StorageError("locked", `${path} is still open`);
  unclosed.get(realPath)?.destroy();
  unclosed.delete(realPath);
  await emptyDirectory(realPath);
}

/** An open RocksDB database: the calls that concern all its column families. */
export class RocksDatabase {
  readonly columns: Readonly<Record<ColumnName, RocksColumn>>;
  readonly chain: WriteChain;
  readonly #binding: Binding = loadBinding();
  readonly #path: string;
  readonly #writeBufferBytesMax: number;
  #writeBufferBytesPlanned: number = Number.POSITIVE_INFINITY;
  #writeBufferBytes = 0;
  readonly #handles: NativeColumn[] = [];
  /** Any handle serves for calls on the whole database. */
  readonly #any: NativeColumn;
  /** The first error of a flush or compaction that stopped writes. The library keeps only the latest. */
  #failure: Error | undefined;
  readonly #onDamage: ((reason: string) => void) | undefined;

  /**
   * @param path - an existing directory
   * @param writeBufferBytesMax - the limit for the write buffer, which grows with the data
   * @throws StorageError `locked`, or the library's error
   */
  constructor(path: string, writeBufferBytesMax: number, onDamage?: (reason: string) => void) {
    this.#onDamage = onDamage;
    this.#writeBufferBytesMax = writeBufferBytesMax;
    this.#path = realpathSync(path);
    const locked = (cause?: unknown): StorageError =>
      new StorageError("locked", `${path} is already open in this or another process`, cause);
    if (openPaths.has(this.#path)) throw locked();
    // No two transactions in flight share a key, and this validation needs no locks.
    this.#binding.config({ occValidation: "serial" });
    this.#sizeWriteBuffer(0);
    const options = {
      ...this.#options(),
      compression: "lz4",
      compressionForAllColumnFamilies: true,
    } as const;
    const open = (name: string): NativeColumn => {
      const handle = new this.#binding.Database();
      handle.open(this.#path, { ...options, name });
      this.#handles.push(handle);
      return handle;
    };
    const column = (name: string): RocksColumn => new RocksColumn(this.#binding, open(name), this.noteError);
    try {
      this.columns = { chain: column(guardFamily), ...byFamily(column), samples: column("samples") };
      // Most of this family is key history, which is rarely read. LZ4 finds few repeats in a version log.
      this.columns.meta.native.setCompression("zstd", 1);
      this.#any = this.columns.chain.native;
      this.chain = new WriteChain(this.columns.chain);
    } catch (error) {
      this.noteError(error);
      this.close();
      throw (error as { code?: unknown }).code === "ERR_DATABASE_LOCKED" ? locked(error) : error;
    }
    this.#any.addListener("error", (error) => {
      this.noteError(error);
      if (error.writesDisabled) this.#failure ??= error;
    });
    openPaths.add(this.#path);
    this.#sizeWriteBuffer();
  }

  /** Must receive every error of the library. It reports those that show damage (R104). */
  readonly noteError = (error: unknown): void => {
    classifyError(error);
    const reason = damageOf(error);
    if (reason !== undefined) this.#onDamage?.(reason);
  };

  /** What another thread needs to open this database too. */
  get sharing(): Sharing {
    const names = { ...byFamily((family) => family), chain: guardFamily };
    return { library: libraryPath() as string, path: this.#path, options: this.#options(), names };
  }

  get isOpen(): boolean {
    return this.#handles.length > 0;
  }

  /** Whether a flush or compaction has failed, after which RocksDB rejects writes. */
  get hasFailed(): boolean {
    return this.#failure !== undefined;
  }

  /** The sum of a numeric property of RocksDB over all families. The database must be open. */
  sumOf(property: string): number {
    return Object.values(this.columns).reduce((sum, column) => sum + column.property(property), 0);
  }

  /** The current size of the write buffer, for all families together. */
  get writeBufferBytes(): number {
    return this.#writeBufferBytes;
  }

  /**
   * Writes atomically, into the page cache: RocksDB appends to its WAL before the call returns. The library
   * has no batches, so this is a transaction. It blocks while RocksDB has too many unflushed buffers, files
   * in level 0 or bytes to compact, so a running node consults `RocksPressure` first.
   *
   * RocksDB cannot check a transaction for conflicts if another thread's later rows have been flushed before
   * its commit. It then writes nothing, and the transaction is attempted again.
   * @param fill - stages the changes under the transaction's ID, in each attempt
   */
  write(fill: (transaction: number) => void, attempt = 1): void {
    const transaction = new this.#binding.Transaction(this.#any, { disableSnapshot: true });
    try {
      fill(transaction.id);
      this.chain.stage(transaction.id);
      transaction.commitSync();
      this.chain.noteWrite();
    } catch (error) {
      this.noteError(error);
      transaction.abort();
      if ((error as { code?: unknown }).code !== "ERR_TRY_AGAIN" || attempt === commitAttemptsMax)
        throw error;
      this.write(fill, attempt + 1);
    }
  }

  /**
   * The sequence number of the last write. The library has no call for it, but a new snapshot has that
   * number, and no other snapshot exists: iterators do not register one. Releasing it may start a compaction,
   * so this is not for every write.
   */
  latestSequence(): number {
    const transaction = new this.#binding.Transaction(this.#any, { disableSnapshot: false });
    try {
      // A transaction takes its snapshot at the first read.
      this.#any.getSync(Uint8Array.of(0), 0, transaction.id);
      return this.columns.meta.property("rocksdb.oldest-snapshot-sequence");
    } finally {
      transaction.abort();
    }
  }

  /** Makes all earlier writes durable. After a failure their state is unknown, so never retry (R8). */
  async sync(): Promise<void> {
    this.#sizeWriteBuffer();
    await new Promise<void>((resolve, reject) => this.#any.syncWal(resolve, reject));
    // A flush syncs the WAL too. If that sync failed, this one may have succeeded although pages were lost.
    const error = this.#any.getLastError();
    if (error === null) return;
    if (error.writesDisabled) throw error;
    // The event of an earlier, worse error may still be queued. Two iterations include a whole poll of the
    // event loop.
    await nextIteration();
    await nextIteration();
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Writes the write buffers of all families to table files, after which RocksDB deletes the WAL files. */
  async flush(): Promise<void> {
    this.#sizeWriteBuffer();
    await new Promise<void>((resolve, reject) => this.#any.flush(resolve, reject));
  }

  /**
   * Writes a link and flushes it. An opening lists the tables of a replayed WAL in one MANIFEST record for
   * each family, so a lost end could omit all but the chain's. Any such loss omits this link too (R116).
   */
  linkRecovery(): void {
    this.write(() => {});
    this.#any.flushSync();
  }

  /** Rewrites the table and blob files of a range, down to the last level. */
  compact(name: ColumnName, start: Uint8Array, end: Uint8Array | undefined): Promise<void> {
    const from = start.length === 0 ? undefined : start;
    return new Promise((resolve, reject) =>
      this.columns[name].native.compact(resolve, reject, from, end, true),
    );
  }

  /**
   * Flushes the write buffers and releases the lock. It cancels compactions. Iterators must be closed, and
   * syncs finished.
   * @throws the library's error if the flush fails
   */
  close(): void {
    openPaths.delete(this.#path);
    for (const handle of this.#handles.splice(0)) {
      try {
        handle.close();
      } catch (error) {
        this.noteError(error);
        unclosed.set(this.#path, handle);
        throw error;
      }
    }
  }

  /** Lowers the limit of the write buffer below the one that the database was opened with. */
  limitWriteBuffer(bytes: number): void {
    this.#writeBufferBytesPlanned = bytes;
    if (this.isOpen) this.#sizeWriteBuffer();
  }

  /** The limit is for the sum over all families, which are flushed together, so it bounds the WAL too. */
  #sizeWriteBuffer(storedBytes = this.columns.data.fileBytes): void {
    const limitBytes = Math.min(this.#writeBufferBytesMax, this.#writeBufferBytesPlanned);
    this.#writeBufferBytes = writeBufferBytesFor(storedBytes, limitBytes);
    this.#binding.config({ writeBufferManagerSize: this.#writeBufferBytes });
  }

  #options(): NativeOptions {
    return {
      // In pessimistic mode, RocksDB keeps the WAL files that it has replayed at startup.
      mode: "optimistic",
      minBlobSize: 2048,
      writeBufferSize: this.#writeBufferBytesMax,
      // Each family takes memory in these steps, which must be small beside the smallest write buffer.
      arenaBlockSize: 256 * 1024,
      // At this number a write would block. Backpressure bounds their memory long before (R102).
      maxWriteBufferNumber: writeBufferNumberMax,
      // Flushed buffers are kept for conflict checks. This is the minimum; 0 would select the maximum.
      maxWriteBufferSizeToMaintain: 1,
      // One flush and two compactions, so that a manual compaction does not hold up the automatic ones.
      parallelismThreads: 3,
      maxOpenFiles: tableFilesMax(openFilesLimit()),
      maxLogFileSize: 2 ** 20,
      enableStats: true,
      statsLevel: this.#binding.stats.StatsLevel.ExceptHistogramOrTimers,
    };
  }
}
