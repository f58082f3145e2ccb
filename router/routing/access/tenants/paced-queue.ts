import { type Clock, type Job, type Permit, WorkQueue } from "#runtime";

/** A unit occupies the window for at least this long, which limits work that ends as soon as it starts. */
const unitMsMin = 1;
/**
 * The most time for which a job counts, in the load and in the window. The window protects latencies of
 * milliseconds, and one long request, such as a range delete, must not close it for its whole duration.
 */
const unitMsMax = 250;
/** The longest pause after a job that exceeds the window. */
const pauseMsMax = 100;
const backlogUnitsMin = 8;
const waitingMax = 10_000;

/** What a queue's principal has asked for in one period. */
export interface Load {
  /** The units that are in flight or waiting, on average. */
  readonly units: number;
  /** The window has delayed some work. */
  readonly wasLimiting: boolean;
}

/**
 * A work queue of one principal, which keeps the units in flight within a window on average over time. A job
 * that exceeds the window runs alone, and keeps its permit for a pause after its end.
 */
export class PacedQueue {
  readonly #clock: Clock;
  readonly #queue: WorkQueue;
  /** The permits of the jobs that occupy the window, with their start times, oldest first. */
  readonly #running = new Map<Permit, number>();
  /** Units times the ms for which they were in flight, since the last `takeLoad`. */
  #unitMs = 0;
  /** When the window will have made up for the work that was charged. */
  #chargedUntilMs = 0;
  #wasLimiting = false;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#queue = new WorkQueue(clock, Number.POSITIVE_INFINITY);
  }

  /** The window, in units. It is infinite unless some principal is limited. */
  get window(): number {
    return this.#queue.capacity;
  }

  setWindow(window: number): void {
    this.#queue.capacity = window;
    if (this.#queue.waitingJobs > 0) this.#clock.soon(() => this.#queue.dispatch());
  }

  /** @param job - it calls `begin` when it starts, and ends with `finish`, which releases its permit */
  submit(job: Job): void {
    const queue = this.#queue;
    const units = job.size();
    if (queue.isOpenFor(units)) return job.start(queue.occupy(units));
    this.#wasLimiting = true;
    if (queue.waitingJobs >= waitingMax) job.reject?.();
    else queue.submit(job);
  }

  begin(permit: Permit, nowMs: number): void {
    this.#running.set(permit, nowMs);
  }

  /** Takes a job out of the window before its end. */
  leave(permit: Permit): void {
    if (this.#running.delete(permit)) this.#releaseAfter(0, permit);
  }

  finish(permit: Permit, tookMs: number): void {
    const { size } = permit;
    const hasLeft = !this.#running.delete(permit);
    this.count(size, tookMs);
    if (hasLeft) return;
    if (!Number.isFinite(this.window)) return this.#releaseAfter(0, permit);
    const occupiedMs = Math.max(unitMsMin, tookMs) * Math.max(1, size / this.window);
    this.#releaseAfter(Math.min(pauseMsMax, occupiedMs - tookMs), permit);
  }

  /** Adds work to the load, without a delay for it. */
  count(units: number, tookMs: number): void {
    this.#unitMs += units * Math.max(unitMsMin, Math.min(unitMsMax, tookMs));
  }

  /** Makes later jobs wait for work that has been done without a job, such as sending a large response. */
  charge(units: number, nowMs: number): void {
    this.count(units, unitMsMin);
    if (!Number.isFinite(this.window)) return;
    const delayMs = Math.min(pauseMsMax, this.chargedMs(nowMs) + (units * unitMsMin) / this.window);
    this.#chargedUntilMs = nowMs + delayMs;
    this.#releaseAfter(delayMs, this.#queue.occupy(units));
  }

  /** The time until the window has made up for the charged work. */
  chargedMs(nowMs: number): number {
    return Math.max(0, this.#chargedUntilMs - nowMs);
  }

  /** Ends a period. */
  takeLoad(periodMs: number): Load {
    const nowMs = this.#clock.nowMs();
    for (const [permit, startMs] of this.#running) {
      if (nowMs - startMs < unitMsMax) break;
      this.leave(permit);
    }
    const { waitingJobs } = this.#queue;
    const counted = this.#unitMs / periodMs + waitingJobs;
    // A client that is held back leaves its further requests in its socket, where they cannot be counted.
    const isBacklogged = waitingJobs > 0 && Number.isFinite(this.window);
    const units = isBacklogged ? Math.max(counted, 2 * this.window + backlogUnitsMin) : counted;
    const wasLimiting = this.#wasLimiting || waitingJobs > 0;
    this.#unitMs = 0;
    this.#wasLimiting = false;
    return { units, wasLimiting };
  }

  /** Never starts a job at once: the caller is in the middle of another one's response. */
  #releaseAfter(delayMs: number, permit: Permit): void {
    if (delayMs > 0) this.#clock.after(delayMs, () => permit.release());
    else if (this.#queue.waitingJobs > 0) this.#clock.soon(() => permit.release());
    else permit.release();
  }
}
