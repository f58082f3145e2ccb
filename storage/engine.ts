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
  /** Syncs completed since the engine was opened. */
  readonly syncs: number;
  /** Free and total bytes of the disk. */
  diskSpace(): DiskSpace;
  /** Makes all writes durable and releases the store. Later calls throw `closed`. */
  close(): Promise<void>;
}
