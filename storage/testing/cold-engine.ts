import { type Clock, type Random, silentLogger } from "#runtime";
import type { DiskRead, DiskReader, JobDone } from "../contract/disk-reader.ts";
import type {
  Done,
  Engine,
  EraseDone,
  Family,
  PackedPage,
  Range,
  RangeCursor,
  Rows,
  ScanOptions,
  WriteOptions,
} from "../contract/engine.ts";
import { EngineWrapper } from "../contract/engine-wrapper.ts";
import { missed } from "../contract/fetch.ts";
import { FetchingEngine } from "../fetch/fetching-engine.ts";
import { fetchLimits } from "../limits/fetch.ts";
import { hashOfKey } from "../rows/key-hash.ts";
import { keyBytes } from "../rows/key-text.ts";
import { restOf } from "../rows/merged-rows.ts";
import { rangeOf } from "../rows/spans.ts";

export interface ColdReads {
  /** The share of reads that are not in memory. */
  readonly missShare: number;
  /** The longest duration of a job. */
  readonly delayMsMax: number;
}

/** After this time, other keys are in memory. */
const evictEveryMs = 200;
const threads = 4;
const jobReadsMax = 64;
/** The share of jobs that end early, as one does whose time is spent. */
const cutShare = 0.1;

/**
 * A simulated base whose rows are not all in memory. Like a reader thread, it reads at some moment between a
 * request and its response, so writes can precede and follow the read. Its clock must stop at a crash.
 */
export class ColdEngine extends EngineWrapper implements DiskReader {
  readonly #reads: ColdReads;
  readonly #clock: Clock;
  readonly #random: Random;
  /** The ingests and erases that have not reached the base, oldest first. */
  readonly #ingests: (() => void)[] = [];
  #jobs = 0;
  #isClosed = false;

  /** @param base - has cursors that respond at once */
  constructor(base: Engine, reads: ColdReads, clock: Clock, random: Random) {
    super(base);
    this.#reads = reads;
    this.#clock = clock;
    this.#random = random;
  }

  peek(family: Family, key: Uint8Array): Uint8Array | undefined | typeof missed {
    return this.#isCold(hashOfKey(key, 0, key.length)) ? missed : this.get(family, key);
  }

  peekRange(range: Range, options: ScanOptions): Rows | typeof missed {
    return this.#isCold(0) ? missed : this.scan(range, options);
  }

  #isCold(hash: number): boolean {
    const period = Math.floor(this.#clock.nowMs() / evictEveryMs);
    return (Math.imul(hash + period, 0x9e3779b1) >>> 0) / 2 ** 32 < this.#reads.missShare;
  }

  jobSize(): number {
    return this.#jobs < threads ? jobReadsMax : 0;
  }

  start(reads: readonly DiskRead[], done: JobDone): void {
    this.#jobs += 1;
    this.#later(() => {
      const isCut = this.#random.chance(cutShare);
      const started = isCut ? reads.slice(0, 1 + this.#random.below(reads.length)) : reads;
      const results = started.map((read) => this.#read(read, isCut));
      this.#later(() => {
        this.#jobs -= 1;
        done(results);
      });
    });
  }

  override cursor(ranges: readonly Range[], opened?: () => void): RangeCursor {
    let cursor: RangeCursor | undefined;
    let isClosed = false;
    const open = (): RangeCursor => {
      cursor ??= this.inner.cursor(ranges, opened);
      return cursor;
    };
    this.#later(open);
    return {
      next: (limit, maxBytes, done) =>
        this.#later(() => {
          if (!isClosed) open().next(limit, maxBytes, done);
        }),
      close: () => {
        isClosed = true;
        cursor?.close();
      },
    };
  }

  override ingest(page: PackedPage, options: WriteOptions, done: Done): void {
    this.#inOrder(() => this.inner.ingest(page, options, done));
  }

  override erase(range: Range, limit: number, done: EraseDone): void {
    this.#inOrder(() => this.inner.erase(range, limit, done));
  }

  #inOrder(write: () => void): void {
    this.#ingests.push(write);
    this.#later(() => this.#ingests.shift()?.());
  }

  override close(): Promise<void> {
    this.#isClosed = true;
    return this.inner.close();
  }

  #read(read: DiskRead, isCut: boolean): Rows {
    if ("key" in read) {
      const value = this.get(read.family, keyBytes(read.key));
      return { rows: value === undefined ? [] : [value], finished: true };
    }
    const range = rangeOf(read.family, read);
    if (isCut) return this.scan(range, { ...read, limit: 1 });
    const page = this.scan(range, read);
    const rest = restOf(range, page, read.reverse);
    if (rest === undefined || read.aheadBytes === 0) return page;
    const ahead = this.scan(rest, { ...read, limit: Number.MAX_SAFE_INTEGER, maxBytes: read.aheadBytes });
    return { rows: page.rows.concat(ahead.rows), finished: ahead.finished };
  }

  /** Most delays are short, and a few approach the limit. */
  #later(run: () => void): void {
    const share = ((1 + this.#random.below(1000)) / 1000) ** 4;
    this.#clock.after((share * this.#reads.delayMsMax) / 2, () => {
      if (!this.#isClosed) run();
    });
  }
}

/** The fetching layer alone over a cold base. Its cursors respond at once. */
export function openCold(base: Engine, reads: ColdReads, clock: Clock, random: Random): Engine {
  const reader = new ColdEngine(base, reads, clock, random);
  return new FetchingEngine(base, { reader, clock, logger: silentLogger, limits: fetchLimits });
}
