/**
 * What a base engine offers for reads in the background. Keys are texts, as `keyText` returns them.
 * @module
 */
import type { Family, Range, Rows, ScanOptions } from "./engine.ts";
import type { missed } from "./fetch.ts";

export interface KeyRead {
  readonly family: Family;
  readonly key: string;
}

/** A scan of [start, end). */
export interface RangeRead {
  readonly family: Family;
  readonly start: string;
  /** `openEnd` if the range is unbounded. */
  readonly end: string;
  readonly reverse: boolean;
  readonly limit: number;
  readonly maxBytes: number;
  /** The scan continues beyond its limits for this many bytes. */
  readonly aheadBytes: number;
}

export type DiskRead = KeyRead | RangeRead;

/**
 * Receives one result for each of the first reads of a job, and at least one. The result of a key has its
 * value as the only field, or none. A scan may end before its limits, but not before its first row.
 */
export type JobDone = (results: readonly Rows[] | Error) => void;

export interface DiskReader {
  /** Reads a row, unless that is likely to wait for the disk. */
  peek(family: Family, key: Uint8Array): Uint8Array | undefined | typeof missed;
  /** The same for a scan. */
  peekRange(range: Range, options: ScanOptions): Rows | typeof missed;
  /**
   * The number of reads for the next job, of `queued` that wait.
   * @returns 0 while all threads are busy. `retry` then runs if a new one starts.
   */
  jobSize(queued: number, retry: () => void): number;
  /** Starts a job. Each read sees all earlier writes, and any of the later ones. `done` runs later. */
  start(reads: readonly DiskRead[], done: JobDone): void;
}
