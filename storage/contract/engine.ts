import type { Fetches } from "./fetch.ts";

/** The column families, fixed and shared by all groups of a node (docs/internals/formats.md). */
export const families = ["raft", "data", "history", "meta"] as const;
export type Family = (typeof families)[number];

/** One value for each family. */
export function byFamily<T>(make: (family: Family) => T): Readonly<Record<Family, T>> {
  return { raft: make("raft"), data: make("data"), history: make("history"), meta: make("meta") };
}

/** A callback that runs once, with an error if the I/O failed. */
export type Done = (error?: Error) => void;

/** A half-open key range [start, end) of one family. Without `end` it is unbounded. */
export interface Range {
  readonly family: Family;
  readonly start: Uint8Array;
  readonly end?: Uint8Array;
}

/**
 * Changes that become visible and durable atomically, in the order in which they were added. A batch is
 * written only once.
 */
export interface Batch {
  put(family: Family, key: Uint8Array, value: Uint8Array): void;
  delete(family: Family, key: Uint8Array): void;
  /** Number of changes so far. */
  readonly size: number;
  /** Total size of the keys and values so far. */
  readonly bytes: number;
}

/**
 * Rows in key order, flattened: key, value, key, value… `finished` is false whenever `limit` or `maxBytes` is
 * reached, even if no row follows.
 */
export interface Rows {
  readonly rows: readonly Uint8Array[];
  readonly finished: boolean;
}

export interface ScanOptions {
  /** Maximum number of rows. */
  readonly limit: number;
  /** Stops after the row that reaches this many bytes of keys and values. */
  readonly maxBytes?: number;
  readonly reverse?: boolean;
}

export interface WriteOptions {
  readonly sync: boolean;
}

export interface CursorPage {
  readonly family: Family;
  readonly rows: readonly Uint8Array[];
}

/** A page in one block, as `PackedRows` has it. Its keys ascend. */
export interface PackedPage extends CursorPage, Pick<Batch, "size" | "bytes"> {
  readonly block: Uint8Array;
  /** Four offsets in `block` for each row: the start and the end of its key, and those of its value. */
  readonly bounds: Uint32Array;
  /** The key of the row with this index. */
  key(row: number): Uint8Array;
}

/** The result of one `Engine.erase`. */
export interface Erased {
  /** The deleted keys, with empty values. */
  readonly keys: PackedPage;
  /** The part of the range that may still have rows. */
  readonly rest: Range | undefined;
  /** The size that the deleted rows had, by the size sample. */
  readonly sampledBytes: number;
}

export type EraseDone = (erased: Erased | Error) => void;

/** Receives a page, `end` after the last range, or the error `read_failed`. */
export type CursorDone = (page: CursorPage | "end" | Error) => void;

/** One snapshot of several ranges (R4), read in the order given and without waiting for the disk (R101). */
export interface RangeCursor {
  /**
   * Reads up to `limit` rows, and none after the row that reaches `maxBytes`. A page is never empty and never
   * spans two ranges. One call may be in flight.
   * @param done - may run before `next` returns, and does not run after `close`
   * @throws StorageError `closed` after the cursor or the engine was closed, so that an interrupted read
   *   cannot be mistaken for a complete one
   */
  next(limit: number, maxBytes: number, done: CursorDone): void;
  close(): void;
}

/** The number of rows in a range, and the size of their keys and values. */
export interface RangeSize {
  readonly bytes: number;
  readonly keys: number;
}

export interface DiskSpace {
  readonly freeBytes: number;
  readonly totalBytes: number;
  /** The free space to keep for flushes and compactions (R36). Only RocksDB needs any. */
  readonly marginBytes?: number;
  /** Equal for all stores on one file system. */
  readonly diskId?: string;
}

/** The counters and the size of one cache. The counters start at zero when the engine opens. */
export interface CacheUsage {
  readonly hits: number;
  readonly misses: number;
  readonly usedBytes: number;
  readonly capacityBytes: number;
}

/** The memory that grows with the data: the indexes and filters of tables, size samples and replicas. */
export interface IndexMemory {
  readonly usedBytes: number;
  /** The most that the memory budget has room for. */
  readonly limitBytes: number;
}

/** What an engine reports about its caches. No member needs I/O. */
export interface Caches {
  /**
   * The reads of user rows that neither the journal's memtable nor the row cache could serve: each such
   * `get`, and each `scan`. A request missed memory if this rose while it ran.
   */
  readonly readMisses: number;
  /** Only RocksDB has a block cache. */
  usage(): { readonly row: CacheUsage; readonly block?: CacheUsage };
  indexMemory(): IndexMemory | undefined;
  /** Empties the caches that cursors use, so that they read each stored block from the disk again (R106). */
  drop(done: () => void): void;
}

/** The cache of the engine behind the row cache. */
export interface BlockCache {
  usage(): CacheUsage;
  resize(capacityBytes: number): void;
  indexMemory(): IndexMemory;
  /** Sizes the write buffers for the current indexes, and returns the memory left for both caches. */
  fitBudget(): number;
  /** Empties this cache, and the kernel's cache of the same files. */
  drop(done: () => void): void;
}

/** The report of an engine that has no row cache in front of it. */
export const noCaches: Caches = {
  readMisses: 0,
  usage: () => ({ row: { hits: 0, misses: 0, usedBytes: 0, capacityBytes: 0 } }),
  indexMemory: () => undefined,
  drop: (done) => done(),
};

/** How far flushes and compactions lag behind the writes, and what writers must do about it (R102). */
export interface WritePressure {
  /** 0 while writes are unlimited, and 1 when the store is *stalled*: a write to RocksDB might block. */
  readonly debtShare: number;
  /** The files in level 0, and the bytes that compactions have yet to rewrite, of the worst family. */
  readonly level0Files: number;
  readonly pendingBytes: number;
  /** The rate that each source of writes should keep to: infinite without debt, and 0 in a stall. */
  readonly bytesPerS: number;
  /** The journal bytes that a stall has kept in memory. */
  readonly backlogBytes: number;
  /** The backlog has reached its limit. Writes still succeed, but only those of elections should be made. */
  readonly isFull: boolean;
}

/** Measures and frees an engine's space. The members are closures, so a layer can copy and replace them. */
export interface Maintenance {
  /**
   * The size of the stored row with this key if it is in the size sample, and the number of rows that it
   * represents. Needs no I/O, and may lag behind recent writes.
   */
  readonly sampledRow: (family: Family, key: Uint8Array) => SampledRow | undefined;
  /** The size of a range by the sample alone. Unlike `approximateSize` it never reads, but may miss rows. */
  readonly sampledBytes: (range: Range) => number;
  /**
   * The size of the files that hold large values apart from their keys, and of the part that no table refers
   * to any more. A file is deleted only when all of it is garbage.
   */
  readonly blobBytes: (family: Family) => { readonly total: number; readonly garbage: number };
  /**
   * An estimate of the deleted rows that no compaction has freed yet, before compression, and the ranges
   * compacted since the engine was opened.
   */
  readonly reclamation: () => { readonly garbageBytes: number; readonly compactions: number };
  /** Needs no I/O. Absent in an engine that never stalls, so use `pressureOf`. */
  readonly pressure?: () => WritePressure;
  /**
   * Moves all earlier writes into the tables, and deletes the logs that held them. Reads and writes continue
   * meanwhile. An error is a `StorageError`, after which no write succeeds (R8). `done` may not run if the
   * engine is closed first.
   */
  readonly flush: (done: Done) => void;
  /**
   * Rewrites the files that hold a range, without the deleted and overwritten rows that no open cursor can
   * see. Reads and writes continue meanwhile. Errors and `done` are as for `flush`.
   */
  readonly compact: (range: Range, done: Done) => void;
}

export interface SampledRow {
  readonly bytes: number;
  readonly oneIn: number;
}

/**
 * The ordered, durable store of one node. Reads are synchronous and see every earlier `write`. They can wait
 * for the disk, so a running node makes them through `fetches` (R101). Neither side may modify a byte array
 * after passing it to the other.
 */
export interface Engine {
  get(family: Family, key: Uint8Array): Uint8Array | undefined;
  /** In an attempt, all keys that miss are fetched together. */
  getMany(family: Family, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[];
  scan(range: Range, options: ScanOptions): Rows;
  readonly fetches: Fetches;
  /**
   * Takes a snapshot. The storage stack does so at once.
   * @param opened - below the journal, the snapshot may include any write until this runs
   */
  cursor(ranges: readonly Range[], opened?: () => void): RangeCursor;
  batch(): Batch;
  /**
   * Writes `batch` atomically. Reads see it as soon as `write` returns.
   *
   * With `sync: true`, `done` runs when this batch and all earlier ones will survive a power loss; with
   * `sync: false`, when the batch is accepted. Callbacks run in write order, possibly before `write` returns.
   *
   * After an error no further write succeeds, and the node must stop (R8). The error is a `StorageError`:
   * `write_failed` for the first affected write and `stopped` for all others.
   */
  write(batch: Batch, options: WriteOptions, done: Done): void;
  /**
   * Makes all earlier writes durable, and ensures that no recovery repeats them over an ingest or an erase.
   * @param done - receives false if that is impossible, as on a full disk. It may not run after an error.
   */
  prepareIngest(done: (isPrepared: boolean) => void): void;
  /**
   * Writes the rows of a page in the background, outside the journal and the order of `write` (ADR 89).
   * Their keys must be absent, and no `write` may change them from the start of a `prepareIngest` until
   * `done`. Reads see the rows from `done` on, at the latest. A crash may lose any of them, until this ingest
   * or a later one has completed with `sync`. Such a sync completes after all earlier ingests. Errors are as
   * for `write`.
   */
  ingest(page: PackedPage, options: WriteOptions, done: Done): void;
  /**
   * Deletes up to `limit` of the first rows of a range as `ingest` writes rows: in the background, outside
   * the journal, and durably only after a later ingest with `sync` (ADR 89). The rows must have been written
   * before a `prepareIngest` that has succeeded, and must not be log entries. Until `done`, reads may see any
   * of them. A `write` that follows the call is never erased. Errors are as for `write`.
   */
  erase(range: Range, limit: number, done: EraseDone): void;
  /**
   * A cheap estimate. It counts the rows of a small range, so in an attempt it can miss. Outside a fetch,
   * such a range has the bytes of its samples and no keys instead.
   * @param rows - where a base reads its own rows for that
   */
  approximateSize(range: Range, rows?: Pick<Engine, "scan">): RangeSize;
  readonly maintenance: Maintenance;
  readonly caches: Caches;
  /** Syncs completed since the engine was opened. */
  readonly syncs: number;
  /** Free and total bytes of the disk. */
  diskSpace(): DiskSpace;
  /** Makes all writes durable and releases the store. Later calls throw `closed`. */
  close(): Promise<void>;
}
