import { type Clock, invariant } from "#runtime";
import type { DiskRead } from "../contract/disk-reader.ts";
import { type Fetch, missed } from "../contract/fetch.ts";
import type { FetchLimits } from "../limits/fetch.ts";
import type { FetchScheduler, Wait } from "./scheduler.ts";

/** The reads that one attempt has missed. */
interface Misses {
  readonly reads: DiskRead[];
  /** The sum of the limits of its scans. */
  scanRows: number;
}

/** What the fetches of an engine share. */
export interface FetchContext {
  readonly scheduler: FetchScheduler;
  readonly clock: Clock;
  readonly limits: FetchLimits;
  readonly reads: { background: number; blocking: number };
  /** The fetch whose `attempt` or `run` is on the stack. */
  current: Fetch | undefined;
  /** Collects the reads that miss. Undefined outside an attempt, where such a read blocks. */
  misses: Misses | undefined;
}

export class RowFetch implements Fetch {
  isWaiting = false;
  isExhausted = false;
  readonly #context: FetchContext;
  /** The reads that the last attempt missed. */
  #misses: Misses | undefined;
  #waits = 0;

  constructor(context: FetchContext) {
    this.#context = context;
  }

  attempt<T>(read: () => T): T | typeof missed {
    this.#misses = { reads: [], scanRows: 0 };
    try {
      return this.#asCurrent(read, this.#misses);
    } catch (error) {
      if (error === missed) return missed;
      this.release();
      throw error;
    }
  }

  get missedScanRows(): number {
    return this.#misses?.scanRows ?? 0;
  }

  run<T>(work: () => T): T {
    return this.#asCurrent(work, undefined);
  }

  #asCurrent<T>(work: () => T, ownMisses: Misses | undefined): T {
    const context = this.#context;
    const { current, misses } = context;
    context.current = this;
    context.misses = ownMisses;
    try {
      return work();
    } finally {
      context.current = current;
      context.misses = misses;
    }
  }

  wait(queue: string, ready: () => void, timeoutMs: number = Number.POSITIVE_INFINITY): void {
    const { scheduler, clock, limits } = this.#context;
    const reads = this.#withReadAhead(withoutRepeatedKeys(this.#misses?.reads ?? [])).reverse();
    invariant(reads.length > 0 && !this.isWaiting, "a fetch waits once after a miss");
    this.#misses = undefined;
    this.#context.reads.background += reads.length;
    this.#waits += 1;
    this.isWaiting = true;
    const done = (): void => {
      this.isWaiting = false;
      this.isExhausted = wait.isExhausted || this.#waits >= limits.waitsMax;
      ready();
    };
    const deadlineMs = clock.nowMs() + timeoutMs;
    const wait: Wait = {
      rowFetch: this,
      queue,
      reads,
      deadlineMs,
      done,
      queued: undefined,
      inFlight: 0,
      isExhausted: false,
    };
    scheduler.add(wait);
  }

  release(): void {
    if (this.#waits > 0) this.#context.scheduler.release(this);
    this.isWaiting = false;
  }

  /** A caller that misses again is usually reading page by page. */
  #withReadAhead(reads: DiskRead[]): DiskRead[] {
    if (this.#waits === 0) return reads;
    const { aheadBytesMin, aheadBytesMax } = this.#context.limits;
    const totalBytes = Math.min(aheadBytesMin * 2 ** (this.#waits - 1), aheadBytesMax);
    const aheadBytes = Math.floor(totalBytes / reads.length);
    return reads.map((read) => ("key" in read ? read : { ...read, aheadBytes }));
  }
}

function withoutRepeatedKeys(reads: DiskRead[]): DiskRead[] {
  if (reads.length < 2) return reads;
  const byName = new Map(reads.map((read) => ["key" in read ? `${read.family} ${read.key}` : read, read]));
  return [...byName.values()];
}
