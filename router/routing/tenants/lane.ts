import type { Clock } from "#runtime";

/** Work that a lane starts or turns away. It calls one of `start` and `reject`, once. */
export interface Job {
  /** Never throws. The job calls `Lane.finish` afterwards. */
  start(): void;
  reject(): void;
  /** How long the job may be held, in ms. Called only if it cannot start at once. */
  holdMsMax(): number;
  /** Set by the lane. */
  startMs: number;
}

interface HeldJob {
  readonly job: Job;
  readonly units: number;
  readonly deadlineMs: number;
}

/** A unit occupies the window for at least this long, which limits work that ends as soon as it starts. */
const unitMsMin = 1;
/** Unused time is kept for this long. It covers the granularity of timers. */
const burstMs = 2;
/** The longest pause after a job that exceeds the window. */
const pauseMsMax = 100;
/** An older job no longer occupies the window: it waits for an election or a lock, and takes no capacity. */
const stuckMs = 250;
const backlogUnitsMin = 8;
const heldMax = 10_000;

/**
 * Starts the jobs of one principal in order, and keeps their units in flight within a window. A job that
 * exceeds the window runs alone, and a pause follows it, so the average over time is still within the window.
 */
export class Lane {
  /** In units. Infinite unless the principal is limited. */
  #window = Number.POSITIVE_INFINITY;
  readonly #clock: Clock;
  /** The units of each job, oldest first. */
  readonly #started = new Map<Job, number>();
  #held: HeldJob[] = [];
  #startedUnits = 0;
  #heldUnits = 0;
  /** Units times the ms for which they were in flight, since the last `takeLoad`. */
  #unitMs = 0;
  /** No job starts before this time. */
  #readyMs = 0;
  #isWaking = false;
  #wasLimiting = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get window(): number {
    return this.#window;
  }

  /** @param isUrgent - the job continues started work, so it precedes the held ones */
  submit(job: Job, units: number, nowMs: number, isUrgent = false): void {
    if ((isUrgent || this.#held.length === 0) && this.#fits(units, nowMs))
      return this.#start(job, units, nowMs);
    this.#wasLimiting = true;
    if (this.#held.length >= heldMax) return job.reject();
    const held = { job, units, deadlineMs: nowMs + job.holdMsMax() };
    if (isUrgent) this.#held.unshift(held);
    else this.#held.push(held);
    this.#heldUnits += units;
    this.#wakeLater(nowMs);
  }

  /** @param moreUnits - the work that the job has turned out to be, beyond its own units */
  finish(job: Job, nowMs: number, moreUnits = 0): void {
    const units = this.#started.get(job);
    const tookMs = nowMs - job.startMs;
    this.#unitMs += ((units ?? 0) + moreUnits) * Math.max(unitMsMin, Math.min(stuckMs, tookMs));
    if (units === undefined) return;
    this.#started.delete(job);
    this.#startedUnits -= units;
    if (units > this.#window)
      this.#readyMs = Math.max(
        this.#readyMs,
        nowMs + Math.min(pauseMsMax, tookMs * (units / this.#window - 1)),
      );
    this.#wakeLater(nowMs);
  }

  /** Counts work that has been done without a job, such as sending a large response. */
  charge(units: number, nowMs: number): void {
    this.#unitMs += units * unitMsMin;
    this.#delayBy(units, nowMs);
  }

  /** Records that the window has reduced a job's work. */
  noteLimiting(): void {
    this.#wasLimiting = true;
  }

  /** The time until the lane has made up for the work so far, in ms. */
  waitMs(nowMs: number): number {
    return Math.max(0, this.#readyMs - nowMs);
  }

  setWindow(window: number, nowMs: number): void {
    if (window === Number.POSITIVE_INFINITY) this.#readyMs = 0;
    this.#window = window;
    this.#wakeLater(nowMs);
  }

  /**
   * Ends a period: rejects the jobs that have been held for too long, and forgets the stuck ones.
   * @returns the units that were in flight or held, on average, and whether the window has delayed any
   */
  takeLoad(nowMs: number, periodMs: number): { readonly units: number; readonly wasLimiting: boolean } {
    const counted = Math.max(this.#startedUnits, this.#unitMs / periodMs) + this.#heldUnits;
    // A client that is held back leaves its further requests in its socket, where they cannot be counted.
    const isBacklogged = this.#held.length > 0 && Number.isFinite(this.#window);
    const units = isBacklogged ? Math.max(counted, 2 * this.#window + backlogUnitsMin) : counted;
    const wasLimiting = this.#wasLimiting || this.#held.length > 0;
    this.#unitMs = 0;
    this.#wasLimiting = false;
    for (const [job, stuckUnits] of this.#started) {
      if (nowMs - job.startMs < stuckMs) break;
      this.#started.delete(job);
      this.#startedUnits -= stuckUnits;
    }
    const late = this.#held.filter(({ deadlineMs }) => deadlineMs <= nowMs);
    if (late.length > 0) this.#held = this.#held.filter(({ deadlineMs }) => deadlineMs > nowMs);
    for (const held of late) this.#heldUnits -= held.units;
    for (const { job } of late) job.reject();
    return { units, wasLimiting };
  }

  #hasRoom(units: number): boolean {
    return this.#started.size === 0 || this.#startedUnits + units <= this.#window;
  }

  #fits(units: number, nowMs: number): boolean {
    return this.#readyMs <= nowMs && this.#hasRoom(units);
  }

  #start(job: Job, units: number, nowMs: number): void {
    job.startMs = nowMs;
    this.#started.set(job, units);
    this.#startedUnits += units;
    this.#delayBy(units, nowMs);
    job.start();
  }

  #delayBy(units: number, nowMs: number): void {
    const readyMs = Math.max(this.#readyMs, nowMs - burstMs) + (units * unitMsMin) / this.#window;
    this.#readyMs = Math.min(readyMs, nowMs + pauseMsMax);
  }

  /** Never starts a job at once: the caller is in the middle of another one's response. */
  #wakeLater(nowMs: number): void {
    const next = this.#held[0];
    if (next === undefined || this.#isWaking || !this.#hasRoom(next.units)) return;
    this.#isWaking = true;
    if (this.#readyMs <= nowMs) this.#clock.soon(this.#wake);
    else this.#clock.after(Math.ceil(this.#readyMs - nowMs), this.#wake);
  }

  readonly #wake = (): void => {
    const nowMs = this.#clock.nowMs();
    for (
      let next = this.#held[0];
      next !== undefined && this.#fits(next.units, nowMs);
      next = this.#held[0]
    ) {
      this.#held.shift();
      this.#heldUnits -= next.units;
      this.#start(next.job, next.units, nowMs);
    }
    this.#isWaking = false;
    this.#wakeLater(nowMs);
  };
}
