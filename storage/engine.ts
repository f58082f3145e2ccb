import type { Caches } from "./cache/caches.ts";
import type { DiskSpace } from "./disk/free-space.ts";

/** The column families, fixed and shared by all groups of a node (docs/architecture.md). */
export const families = ["raft", "data", "history", "meta"] as const;
export type Family = (typeof families)[number];

/** A half-open key range [start, end) of one family. Without `end` it is unbounded. */
export interface Range {
  readonly family: Family;
  readonly start: Uint8Array;
  readonly end?: Uint8Array;
}

/**
 * Changes that become visible and durable atomically, in the order in which they were added. A batch is written only
 * once.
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
 * Rows in key order, flattened: key, value, key, value… `finished` is false whenever `limit` or `maxBytes` is reached,
 * even if no row follows.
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

/** A consistent snapshot of several ranges, taken when the cursor is opened (R4). `next` reads them in the order given. */
export interface RangeCursor {
  /**
   * Returns up to `limit` rows, ending with the row that reaches `maxBytes`. A page is never empty and never spans two
   * ranges. Returns undefined after the last range.
   * @throws StorageError `closed` after the cursor or the engine was closed, so that an interrupted read cannot be
   *   mistaken for a complete one
   */
  next(
    limit: number,
    maxBytes: number,
  ): { readonly family: Family; readonly rows: readonly Uint8Array[] } | undefined;
  close(): void;
}

/** A row in the sample from which an engine estimates sizes. */
export interface SampledRow {
  /** The size of key and value. */
  readonly bytes: number;
  /** The number of rows that this one represents. */
  readonly oneIn: number;
}

/** The size of the files that hold large values apart from their keys. */
export interface BlobBytes {
  readonly total: number;
  /** The part that no table refers to any more. A file is deleted only when all of it is garbage. */
  readonly garbage: number;
}

export interface Reclamation {
  /** An estimate of the deleted rows that no compaction has freed yet, before compression. */
  readonly garbageBytes: number;
  /** Ranges compacted since the engine was opened. */
  readonly compactions: number;
}

/** The state of an engine that tracks no garbage. */
export const noReclamation: Reclamation = { garbageBytes: 0, compactions: 0 };

/**
 * The ordered, durable store of one node. Reads are synchronous and see every earlier `write`. Neither side may modify
 * a byte array after passing it to the other.
 */
export interface Engine {
  get(family: Family, key: Uint8Array): Uint8Array | undefined;
  getMany(family: Family, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[];
  scan(range: Range, options: ScanOptions): Rows;
  cursor(ranges: readonly Range[]): RangeCursor;
  batch(): Batch;
  /**
   * Writes `batch` atomically. Reads see it as soon as `write` returns.
   *
   * With `sync: true`, `done` runs when this batch and all earlier ones will survive a power loss; with `sync: false`,
   * when the batch is accepted. Callbacks run in write order, possibly before `write` returns.
   *
   * After an error no further write succeeds, and the node must stop (R8). The error is a `StorageError`:
   * `write_failed` for the first affected write and `stopped` for all others.
   */
  write(batch: Batch, options: { readonly sync: boolean }, done: (error?: Error) => void): void;
  /** A cheap estimate of the number of rows in a range and the size of their keys and values. */
  approximateSize(range: Range): { readonly bytes: number; readonly keys: number };
  /** The stored row with this key, if it is in the size sample. Needs no I/O, and may lag behind recent writes. */
  sampledRow(family: Family, key: Uint8Array): SampledRow | undefined;
  /** The size of a range according to the sample alone. Unlike `approximateSize` it never reads, but may miss small rows. */
  sampledBytes(range: Range): number;
  blobBytes(family: Family): BlobBytes;
  /**
   * Moves all earlier writes into the tables, and deletes the logs that held them. Reads and writes continue meanwhile.
   * An error is a `StorageError`, after which no write succeeds (R8). `done` may not run if the engine is closed first.
   */
  flush(done: (error?: Error) => void): void;
  /**
   * Rewrites the files that hold a range, without the deleted and overwritten rows that no open cursor can see. Reads
   * and writes continue meanwhile. Errors and `done` are as for `flush`.
   */
  compact(range: Range, done: (error?: Error) => void): void;
  readonly reclamation: Reclamation;
  readonly caches: Caches;
  /** Syncs completed since the engine was opened. */
  readonly syncs: number;
  /** Free and total bytes of the disk. */
  diskSpace(): DiskSpace;
  /** Makes all writes durable and releases the store. Later calls throw `closed`. */
  close(): Promise<void>;
}
