import type { Cancel, Clock } from "./clock.ts";
import { invariant } from "./invariant.ts";

/**
 * If no started job makes progress for this long, they are all stuck: they wait for an election, a lock or a
 * distant node, and use no capacity. The age of a job cannot show that, because overload makes every job old.
 */
const silenceMsMin = 100;
/**
 * A machine that is short of CPU falls silent too. Each silence that ends with a response therefore doubles
 * the time, up to this, until no job waits.
 */
const silenceMsMax = 1_600;

/** Work for a queue. Unless it is withdrawn, the queue calls one of `start` and `reject`, once. */
export interface Job {
  /** The job continues started work, so it precedes the jobs that do not. */
  readonly isUrgent?: boolean;
  /** The job's size, in the unit of the queue's capacity. It is evaluated whenever the job could start. */
  size(): number;
  /** The job must release the permit when it ends. */
  start(permit: Permit): void;
  /** How long the job may wait. Called once, if it cannot start at once. Default: without a limit. */
  readonly waitMsMax?: (() => number) | undefined;
  /** The job has waited for `waitMsMax`, or the queue's owner has rejected all that wait. */
  readonly reject?: (() => void) | undefined;
}

export interface WorkQueueOptions {
  readonly capacity: number;
  /** Whether stuck jobs go on occupying the capacity, as they must if it stands for memory. */
  readonly stuckJobs: "count" | "do not count";
}

/**
 * Starts jobs in arrival order, and keeps the total size of the started ones within a capacity. A job that
 * exceeds the capacity runs alone. The owner bounds the number of jobs that wait.
 */
export class WorkQueue {
  /** Limit of the started jobs' total size. A higher one takes effect at the next release or `dispatch`. */
  capacity: number;
  readonly #clock: Clock;
  readonly #discountsStuck: boolean;
  /** The waiting jobs in arrival order, each with the timer of its deadline. */
  readonly #waiting = new Map<Job, Cancel | undefined>();
  /**
   * The started jobs that count against the capacity. After a period without progress, an empty object
   * replaces this one. The permits of the stuck jobs refer to the old object, and so no longer count.
   */
  #occupancy: Occupancy = { jobs: 0, size: 0 };
  #progressMs = 0;
  #silenceMs = silenceMsMin;
  /** The length of the last period without progress after which the started jobs stopped counting. */
  #lastSilenceMs = 0;
  #isDispatching = false;
  #isWatching = false;

  constructor(clock: Clock, { capacity, stuckJobs }: WorkQueueOptions) {
    this.#clock = clock;
    this.capacity = capacity;
    this.#discountsStuck = stuckJobs === "do not count";
  }

  /** The total size of the started jobs that count. */
  get used(): number {
    return this.#occupancy.size;
  }

  get waitingJobs(): number {
    return this.#waiting.size;
  }

  get isIdle(): boolean {
    return this.#occupancy.jobs === 0 && this.#waiting.size === 0;
  }

  /** Whether a job of this size would start at once. */
  isOpenFor(size: number): boolean {
    return this.#waiting.size === 0 && this.#hasRoomFor(size);
  }

  /** Starts the job, at once or later. */
  submit(job: Job): void {
    this.#waiting.set(job, undefined);
    if (job.isUrgent === true) this.#moveUrgentFirst();
    this.dispatch();
    if (job.waitMsMax === undefined || !this.#waiting.has(job)) return;
    const cancel = this.#clock.after(job.waitMsMax(), () => {
      this.withdraw(job);
      job.reject?.();
      this.dispatch();
    });
    this.#waiting.set(job, cancel);
  }

  /** Removes a job that waits, and does nothing to any other. */
  withdraw(job: Job): void {
    this.#waiting.get(job)?.();
    this.#waiting.delete(job);
  }

  rejectWaiting(): void {
    const jobs = [...this.#waiting.keys()];
    for (const job of jobs) this.withdraw(job);
    for (const job of jobs) job.reject?.();
  }

  /** Counts work that starts now, whatever the capacity. */
  occupy(size: number): Permit {
    if (this.#discountsStuck) this.#progressMs = this.#clock.nowMs();
    return new Permit(this, this.#occupancy, size);
  }

  /** Starts the jobs that fit. It does not recurse, although a job may end or submit another in `start`. */
  dispatch(): void {
    if (this.#isDispatching) return;
    this.#isDispatching = true;
    try {
      if (this.#waiting.size > 0) this.#startWaiting();
    } finally {
      this.#isDispatching = false;
    }
    if (this.#waiting.size === 0) this.#silenceMs = silenceMsMin;
    else if (this.#discountsStuck) this.#watchForSilence();
  }

  /**
   * @internal A job has made progress.
   * @returns the occupancy in which it counts from now on
   */
  noteProgress(counted: Occupancy): Occupancy {
    this.#progressMs = this.#clock.nowMs();
    const wasStuck = counted !== this.#occupancy;
    if (wasStuck) this.#silenceMs = Math.min(2 * this.#lastSilenceMs, silenceMsMax);
    return this.#occupancy;
  }

  #hasRoomFor(size: number): boolean {
    return this.#occupancy.jobs === 0 || this.#occupancy.size + size <= this.capacity;
  }

  #moveUrgentFirst(): void {
    for (const [job, cancel] of [...this.#waiting]) {
      if (job.isUrgent === true) continue;
      this.#waiting.delete(job);
      this.#waiting.set(job, cancel);
    }
  }

  #startWaiting(): void {
    for (const job of this.#waiting.keys()) {
      const size = job.size();
      if (!this.#hasRoomFor(size)) return;
      this.withdraw(job);
      job.start(this.occupy(size));
    }
  }

  #watchForSilence(): void {
    if (this.#isWatching) return;
    this.#isWatching = true;
    const clock = this.#clock;
    const check = (): void => {
      this.#isWatching = false;
      if (clock.nowMs() - this.#progressMs >= this.#silenceMs) {
        this.#lastSilenceMs = this.#silenceMs;
        this.#occupancy = { jobs: 0, size: 0 };
      }
      this.dispatch();
    };
    // After a stall of the event loop, first read the responses that are waiting in the socket (R15).
    clock.after(Math.max(1, this.#progressMs + this.#silenceMs - clock.nowMs()), () => clock.soon(check));
  }
}

/** The number and the total size of some started jobs. */
interface Occupancy {
  jobs: number;
  size: number;
}

/** A started job's part of a queue's capacity. Its holder releases it exactly once. */
export class Permit {
  readonly size: number;
  readonly #queue: WorkQueue;
  /** Where the job is counted. Undefined after the release. */
  #occupancy: Occupancy | undefined;

  constructor(queue: WorkQueue, occupancy: Occupancy, size: number) {
    this.#queue = queue;
    this.size = size;
    this.#moveTo(occupancy);
  }

  get isReleased(): boolean {
    return this.#occupancy === undefined;
  }

  /** Reports that a response has arrived. A job that was stuck counts again. */
  progress(): void {
    if (this.#occupancy !== undefined) this.#moveTo(this.#queue.noteProgress(this.#occupancy));
  }

  /** Frees the job's part of the capacity, and starts the next jobs before it returns. */
  release(): void {
    invariant(!this.isReleased, "a permit is released once");
    this.#moveTo(undefined);
    this.#queue.dispatch();
  }

  #moveTo(next: Occupancy | undefined): void {
    const previous = this.#occupancy;
    if (previous !== undefined) {
      previous.jobs -= 1;
      previous.size -= this.size;
    }
    if (next !== undefined) {
      next.jobs += 1;
      next.size += this.size;
    }
    this.#occupancy = next;
  }
}
