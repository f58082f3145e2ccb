import { type Clock, FairQueue, invariant, type Logger, type Queued } from "#runtime";
import type { DiskRead, DiskReader } from "../contract/disk-reader.ts";
import type { Rows } from "../contract/engine.ts";
import type { Fetch } from "../contract/fetch.ts";
import type { FetchLimits } from "../limits/fetch.ts";
import type { HeldRows } from "./held-rows.ts";

/** The reads that one attempt has missed. */
export interface Wait {
  readonly rowFetch: Fetch;
  readonly queue: string;
  /** The reads that have not started; the next one is last. */
  readonly reads: DiskRead[];
  /** Monotonic ms. */
  readonly deadlineMs: number;
  readonly done: () => void;
  /** Its position in the scheduler's queue, exactly while it has `reads`. */
  queued: Queued<string, Wait> | undefined;
  inFlight: number;
  /** A read has failed, or the fetch holds too many bytes. */
  isExhausted: boolean;
}

export interface SchedulerParts {
  readonly reader: DiskReader;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly limits: FetchLimits;
}

/**
 * Combines the reads of all fetches into jobs. The queues get one read each in turn, so the cold rows of one
 * shard do not delay those of another.
 */
export class FetchScheduler {
  readonly #parts: SchedulerParts;
  readonly #held: HeldRows<Fetch>;
  readonly #waits: Map<Fetch, Wait> = new Map();
  readonly #queues: FairQueue<string, Wait> = new FairQueue();
  /** The reads of all waits that have not started. Only `#countReads` changes it. */
  #queuedReads = 0;
  #isScheduled = false;

  constructor(parts: SchedulerParts, held: HeldRows<Fetch>) {
    this.#parts = parts;
    this.#held = held;
  }

  add(wait: Wait): void {
    invariant(!this.#waits.has(wait.rowFetch), "a fetch has one wait at a time (R101)");
    this.#waits.set(wait.rowFetch, wait);
    this.#countReads(wait, wait.reads.length);
    this.#schedule();
  }

  /** Ends the fetch's wait without its callback, and frees its rows. */
  release(rowFetch: Fetch): void {
    const wait = this.#waits.get(rowFetch);
    if (wait !== undefined) this.#dropReads(wait);
    this.#waits.delete(rowFetch);
    this.#held.release(rowFetch);
    this.#schedule();
  }

  releaseAll(): void {
    for (const rowFetch of this.#waits.keys()) this.release(rowFetch);
  }

  /** Must follow every change of a wait's `reads`. Queues or removes the wait accordingly. */
  #countReads(wait: Wait, change: number): void {
    this.#queuedReads += change;
    if (wait.reads.length > 0) wait.queued ??= this.#enqueue(wait);
    else if (wait.queued !== undefined) {
      this.#queues.remove(wait.queued);
      wait.queued = undefined;
    }
    invariant(
      this.#queues.isEmpty ? this.#queuedReads === 0 : this.#queuedReads > 0,
      "the count of queued reads agrees with the queues (R101)",
    );
  }

  /** A fetch that has started goes first, because it frees its rows when it ends. */
  #enqueue(wait: Wait): Queued<string, Wait> {
    if (this.#held.has(wait.rowFetch)) return this.#queues.addFirst(wait.queue, wait);
    return this.#queues.add(wait.queue, wait);
  }

  /** The reads of one iteration of the event loop share their jobs. */
  #schedule(): void {
    if (this.#isScheduled || this.#queuedReads === 0) return;
    this.#isScheduled = true;
    this.#parts.clock.soon(() => {
      this.#isScheduled = false;
      this.#startJobs();
    });
  }

  readonly #startJobs = (): void => {
    while (this.#queuedReads > 0) {
      const size = this.#parts.reader.jobSize(this.#queuedReads, this.#startJobs);
      if (!this.#startJob(size)) return;
    }
  };

  /** @returns false if no read may start */
  #startJob(size: number): boolean {
    const nowMs = this.#parts.clock.nowMs();
    const waits: Wait[] = [];
    const reads: DiskRead[] = [];
    const late: Wait[] = [];
    while (reads.length < size) {
      const wait = this.#next();
      if (wait === undefined) break;
      if (wait.deadlineMs <= nowMs) {
        this.#dropReads(wait);
        late.push(wait);
        continue;
      }
      const read = wait.reads.pop();
      invariant(read !== undefined, "a queued wait has a read (R101)");
      this.#countReads(wait, -1);
      wait.inFlight += 1;
      this.#held.hold(wait.rowFetch, read);
      waits.push(wait);
      reads.push(read);
    }
    if (reads.length > 0)
      this.#parts.reader.start(reads, (results) => this.#finishJob(waits, reads, results));
    for (const wait of late) this.#endIfComplete(wait);
    return reads.length > 0;
  }

  /** The wait that starts the next read. */
  #next(): Wait | undefined {
    if (this.#held.bytes <= this.#parts.limits.heldBytesMax) return this.#queues.nextTurn()?.item;
    // Only the oldest fetch proceeds, so that it ends and frees its rows.
    const oldest = this.#held.oldestHolder;
    invariant(oldest !== undefined, "held bytes belong to a fetch (R101)");
    return this.#waits.get(oldest)?.queued?.item;
  }

  #finishJob(waits: readonly Wait[], reads: readonly DiskRead[], results: readonly Rows[] | Error): void {
    // The callers repeat a failed read themselves, so a lasting error takes the path of any other read error.
    if (results instanceof Error) this.#parts.logger.error({ err: results }, "a background read failed");
    for (const [at, wait] of waits.entries()) {
      if (this.#waits.get(wait.rowFetch) !== wait) continue;
      invariant(wait.inFlight > 0, "a started read ends once (R101)");
      wait.inFlight -= 1;
      if (results instanceof Error) wait.isExhausted = true;
      else this.#finishRead(wait, reads[at] as DiskRead, results[at]);
      if (wait.isExhausted) this.#dropReads(wait);
    }
    // The thread gets its next job before the callers run.
    this.#startJobs();
    for (const wait of waits) this.#endIfComplete(wait);
  }

  /** @param result - undefined if the job ended before this read */
  #finishRead(wait: Wait, read: DiskRead, result: Rows | undefined): void {
    const rest = result === undefined ? read : this.#held.fetched(wait.rowFetch, read, result);
    wait.isExhausted ||= this.#held.bytesOf(wait.rowFetch) > this.#parts.limits.heldBytesMax;
    if (rest === undefined) return;
    wait.reads.push(rest);
    this.#countReads(wait, 1);
  }

  #dropReads(wait: Wait): void {
    const { length } = wait.reads;
    wait.reads.length = 0;
    this.#countReads(wait, -length);
  }

  #endIfComplete(wait: Wait): void {
    if (wait.inFlight > 0 || wait.reads.length > 0 || this.#waits.get(wait.rowFetch) !== wait) return;
    this.#waits.delete(wait.rowFetch);
    wait.done();
  }
}
