/**
 * The contract of reads that do not wait for the disk (R101, ADR 83). A caller attempts its ordinary,
 * synchronous read. If that needs rows which are not in memory, they are fetched in the background, and the
 * caller attempts the read again.
 * @module
 */
import type { Cancel } from "#runtime";

/** The result of an attempt that needs rows from the disk. Inside an attempt, engine reads throw it. */
export const missed: unique symbol = Symbol("rows are not in memory");

/** The rows that were fetched for one caller. They follow every write, so they are never outdated. */
export interface Fetch {
  /**
   * Runs `read`, and ends it at the first engine read that would wait for the disk.
   * @param read - must have no effect before its last engine read, because it runs again from its start
   */
  attempt<T>(read: () => T): T | typeof missed;
  /** The most rows that the scans which have missed in the current attempt would fetch. */
  readonly missedScanRows: number;
  /**
   * Fetches what the last attempt missed.
   * @param queue - fetches of one queue are served in order, and the queues in turn
   * @param ready - runs from the event loop, unless the fetch is released or the engine closed first
   * @param timeoutMs - reads that have not started by then are skipped
   */
  wait(queue: string, ready: () => void, timeoutMs?: number): void;
  readonly isWaiting: boolean;
  /** The fetch has reached a limit or met an error. Its caller must `run` the read instead of waiting. */
  readonly isExhausted: boolean;
  /** Runs `work` with the fetched rows. A read of any other row may block the thread. */
  run<T>(work: () => T): T;
  /** Frees the rows and ends the wait. Required after `wait`. */
  release(): void;
}

export interface Fetches {
  begin(): Fetch;
  /** Ends all waits without their callbacks. Closing the engine does this first. */
  cancelAll(): void;
  /** The keys and ranges that were not in memory since the engine opened, by how they were then read. */
  readonly reads: { readonly background: number; readonly blocking: number };
}

const noFetch: Fetch = {
  attempt: (read) => read(),
  missedScanRows: 0,
  wait: () => {},
  isWaiting: false,
  isExhausted: true,
  run: (work) => work(),
  release: () => {},
};

/** The `Fetches` of an engine whose reads never miss. */
export const noFetches: Fetches = {
  begin: () => noFetch,
  cancelAll: () => {},
  reads: { background: 0, blocking: 0 },
};

/** Attempts `read`, or runs it if the fetch may wait no more. */
export function readOrMiss<T>(rowFetch: Fetch, read: () => T): T | typeof missed {
  return rowFetch.isExhausted ? rowFetch.run(read) : rowFetch.attempt(read);
}

/**
 * Attempts `read` until its rows are in memory, and passes its result to `done` before any other code runs.
 * Without a miss, that happens before this function returns.
 */
export function whenFetched<T>(
  fetches: Fetches,
  queue: string,
  read: () => T,
  done: (result: T) => void,
): Cancel {
  const rowFetch = fetches.begin();
  const attempt = (): void => {
    const result = readOrMiss(rowFetch, read);
    if (result === missed) return rowFetch.wait(queue, attempt);
    rowFetch.release();
    done(result);
  };
  attempt();
  return () => rowFetch.release();
}

/** Runs independent reads. A miss ends the attempt only after all of them, so they are fetched together. */
export function readEach<Item>(items: Iterable<Item>, read: (item: Item) => void): void {
  let hasMissed = false;
  for (const item of items) {
    try {
      read(item);
    } catch (error) {
      if (error !== missed) throw error;
      hasMissed = true;
    }
  }
  if (hasMissed) throw missed;
}

/**
 * Runs a sequence of dependent reads. If one misses, `readAhead` reads what will probably follow it, so that
 * the sequence needs a few fetches instead of one for each read.
 */
export function withReadAhead<T>(read: () => T, readAhead: () => void): T {
  try {
    return read();
  } catch (error) {
    if (error === missed) readAhead();
    throw error;
  }
}
