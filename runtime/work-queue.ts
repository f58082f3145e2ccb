import type { Cancel, Clock } from "./clock.ts";
import { invariant } from "./invariant.ts";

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

/**
 * Starts jobs in arrival order, and keeps the total size of the started ones within a capacity. A job that
 * exceeds the capacity runs alone. The owner bounds the number of jobs that wait.
 */
export class WorkQueue {
  /** Limit of the started jobs' total size. A higher one takes effect at the next release or `dispatch`. */
  capacity: number;
  readonly #clock: Clock;
  /** The waiting jobs in arrival order, each with the timer of its deadline. */
  readonly #waiting = new Map<Job, Cancel | undefined>();
  #startedJobs = 0;
  /** The total size of the started jobs. */
  #used = 0;
  #isDispatching = false;

  constructor(clock: Clock, capacity: number) {
    this.#clock = clock;
    this.capacity = capacity;
  }

  get waitingJobs(): number {
    return this.#waiting.size;
  }

  get isIdle(): boolean {
    return this.#startedJobs === 0 && this.#waiting.size === 0;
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
    this.#startedJobs += 1;
    this.#used += size;
    return new Permit(this, size);
  }

  /** @internal A permit has been released. */
  free(size: number): void {
    this.#startedJobs -= 1;
    this.#used -= size;
    this.dispatch();
  }

  /** Starts the jobs that fit. It does not recurse, although a job may end or submit another in `start`. */
  dispatch(): void {
    if (this.#isDispatching || this.#waiting.size === 0) return;
    this.#isDispatching = true;
    try {
      this.#startWaiting();
    } finally {
      this.#isDispatching = false;
    }
  }

  #hasRoomFor(size: number): boolean {
    return this.#startedJobs === 0 || this.#used + size <= this.capacity;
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
}

/** A started job's part of a queue's capacity. Its holder releases it exactly once. */
export class Permit {
  readonly size: number;
  /** Undefined after the release. */
  #queue: WorkQueue | undefined;

  constructor(queue: WorkQueue, size: number) {
    this.#queue = queue;
    this.size = size;
  }

  get isReleased(): boolean {
    return this.#queue === undefined;
  }

  /** Frees the job's part of the capacity, and starts the next jobs before it returns. */
  release(): void {
    const queue = this.#queue;
    invariant(queue !== undefined, "a permit is released once");
    this.#queue = undefined;
    queue.free(this.size);
  }
}
