import { type Clock, invariant } from "#runtime";
import type { DiskRead, DiskReader, JobDone } from "../contract/disk-reader.ts";
import { type Family, families, type Range, type Rows, type ScanOptions } from "../contract/engine.ts";
import { missed } from "../contract/fetch.ts";
import { openEnd } from "../rows/spans.ts";
import { ReadBudget } from "./read-budget.ts";
import { ReaderThread } from "./reader-thread.ts";
import type { RocksDatabase } from "./rocks-database.ts";

/**
 * The library cannot restrict an iterator to memory. Files of up to this size in all stay in the caches, so
 * the scans of such a store need no thread.
 */
const cachedFileBytesMax = 8 * 2 ** 20;
const measureFilesEveryMs = 100;
const requestLimits = { requestMsMax: 10, requestBytesMax: 512 * 1024 };
/** A job wakes two threads, which costs more CPU than several reads, so it takes reads for this long. */
const jobMs = 4;
/** A thread is idle until the main thread has seen its response, so a backlog gets longer jobs. */
const backlogJobMs = 8;
const jobReadsMax = 256;
/** The weight of the latest job in the mean duration of a read. */
const latestJobWeight = 0.1;

/**
 * Reads RocksDB on the main thread within its `ReadBudget`, and otherwise in worker threads, which
 * start on demand. The library's own asynchronous reads would share libuv's four threads with the journal's
 * syncs, and cannot scan (ADR 83).
 */
export class RocksReader implements DiskReader {
  readonly budget: ReadBudget;
  readonly #db: RocksDatabase;
  readonly #clock: Clock;
  readonly #threadsMax: number;
  readonly #threads: ReaderThread[] = [];
  /** The threads without a job. A job may queue behind the pages of cursors, or they could starve it. */
  readonly #free: ReaderThread[] = [];
  #isStarting = false;
  /** The callback of the last `jobSize` that found no free thread. */
  #retry: (() => void) | undefined;
  #meanReadMs = 1;
  #files = { bytes: 0, atMs: Number.NEGATIVE_INFINITY };
  #cursors = 0;

  constructor(db: RocksDatabase, clock: Clock, threadsMax: number) {
    this.#db = db;
    this.#clock = clock;
    this.budget = new ReadBudget(clock);
    this.#threadsMax = threadsMax;
  }

  peek(family: Family, key: Uint8Array): Uint8Array | undefined | typeof missed {
    const column = this.#db.columns[family];
    // Hits in the caches say nothing about the disk, so they must not offset its waits.
    const cached = this.budget.isUnused ? missed : column.peek(key);
    if (cached !== missed || !this.budget.mayBlock) return cached;
    const startMs = this.#clock.nowMs();
    const value = column.get(key);
    this.budget.noteCall(this.#clock.nowMs() - startMs);
    this.budget.noteRead();
    return value;
  }

  peekRange(range: Range, options: ScanOptions): Rows | typeof missed {
    const column = this.#db.columns[range.family];
    if (this.#isSmall()) return column.scan(range, options);
    if (!this.budget.mayBlock) return missed;
    let lastMs = this.#clock.nowMs();
    const mayContinue = (): boolean => {
      const nowMs = this.#clock.nowMs();
      this.budget.noteCall(nowMs - lastMs);
      lastMs = nowMs;
      return this.budget.mayBlock;
    };
    const page = column.scan(range, options, mayContinue);
    if (!mayContinue()) return missed;
    this.budget.noteRead();
    return page;
  }

  #isSmall(): boolean {
    const nowMs = this.#clock.nowMs();
    if (nowMs - this.#files.atMs >= measureFilesEveryMs) {
      const bytes = families.reduce((sum, family) => sum + this.#db.columns[family].fileBytes, 0);
      this.#files = { bytes, atMs: nowMs };
    }
    return this.#files.bytes <= cachedFileBytesMax;
  }

  jobSize(queued: number, retry: () => void): number {
    const readsPerMs = 1 / this.#meanReadMs;
    const isNeeded = this.#free.length === this.#threads.length || queued >= readsPerMs;
    const mayGrow = !this.#isStarting && this.#threads.length < this.#threadsMax;
    if (isNeeded && mayGrow && !this.#free.some(({ isIdle }) => isIdle)) this.#addThread();
    if (this.#free.length === 0) {
      this.#retry = retry;
      return 0;
    }
    const share = Math.min(queued / this.#threadsMax, backlogJobMs * readsPerMs);
    return Math.ceil(Math.min(Math.max(share, jobMs * readsPerMs), jobReadsMax));
  }

  start(reads: readonly DiskRead[], done: JobDone): void {
    const idleAt = this.#free.findLastIndex(({ isIdle }) => isIdle);
    const [thread] = this.#free.splice(Math.max(0, idleAt), 1);
    invariant(thread !== undefined, "a job starts only if a thread is free");
    thread.send({ kind: "read", reads }, (results, tookMs) => {
      this.#free.push(thread);
      if (!(results instanceof Error)) this.#noteJob(results.length, tookMs);
      done(results);
    });
  }

  #noteJob(reads: number, tookMs: number): void {
    this.#meanReadMs += latestJobWeight * (tookMs / reads - this.#meanReadMs);
  }

  /** Chooses the thread of a new cursor, and a number for it. An iterator cannot change threads. */
  placeCursor(): { readonly thread: ReaderThread; readonly cursor: number } {
    if (this.#threads.length === 0) this.#addThread();
    this.#cursors += 1;
    return {
      thread: this.#threads[this.#cursors % this.#threads.length] as ReaderThread,
      cursor: this.#cursors,
    };
  }

  async close(): Promise<void> {
    await Promise.all(this.#threads.map((thread) => thread.stop()));
  }

  /** The thread counts as busy until it has responded to an empty job, so no read waits for its start. */
  #addThread(): void {
    const setup = { role: "reader", ...this.#db.sharing, ...requestLimits, openEnd } as const;
    const thread = new ReaderThread(setup, this.#db.noteError);
    this.#threads.push(thread);
    this.#isStarting = true;
    thread.send({ kind: "read", reads: [] }, () => {
      this.#isStarting = false;
      this.#free.push(thread);
      this.#retry?.();
    });
  }
}
