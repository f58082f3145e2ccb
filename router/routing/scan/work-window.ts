import type { Cancel, Clock } from "#runtime";

/**
 * If no started job makes progress for this long, they all wait for an election, a lock or a distant node,
 * and use no capacity. The age of a job cannot show that, because overload makes every job old.
 */
const silenceMsMin = 100;
/**
 * A machine that is short of CPU falls silent too. Each silence that ends with a response therefore doubles
 * the time, up to this, until no job waits.
 */
const silenceMsMax = 1_600;

/** A started job's part of the window. */
export interface Place {
  /** Reports that a response has arrived. A job that had fallen silent occupies the window again. */
  progress(): void;
  /** Frees the place. Only the first call counts. */
  leave(): void;
}

export interface Job {
  /** The job's size, in the unit of the window. Evaluated each time that the job could start. */
  size(): number;
  start(place: Place): void;
}

/**
 * Starts jobs in arrival order, and limits the total size of those in progress. A job that exceeds the window
 * runs alone.
 */
export class WorkWindow {
  capacity: number;
  readonly #clock: Clock;
  readonly #waiting = new Set<Job>();
  /** The jobs that occupy the window, and their total size. */
  readonly #started = new Set<Place>();
  #used = 0;
  #progressMs = 0;
  #silenceMs = silenceMsMin;
  /** The silence that has last emptied the window. */
  #lastSilenceMs = 0;
  #isDispatching = false;
  #isWatching = false;

  constructor(clock: Clock, capacity: number) {
    this.#clock = clock;
    this.capacity = capacity;
  }

  get isIdle(): boolean {
    return this.#started.size === 0 && this.#waiting.size === 0;
  }

  /** Starts the job, at once or later. @returns a function that withdraws it while it waits */
  submit(job: Job): Cancel {
    this.#waiting.add(job);
    this.#dispatch();
    return () => void this.#waiting.delete(job);
  }

  /** Does not recurse, although a job may end or submit another within `start`. */
  #dispatch(): void {
    if (this.#isDispatching) return;
    this.#isDispatching = true;
    try {
      for (const job of this.#waiting) {
        const size = job.size();
        if (this.#started.size > 0 && this.#used + size > this.capacity) return this.#watchForSilence();
        this.#waiting.delete(job);
        job.start(this.#occupy(size));
      }
      this.#silenceMs = silenceMsMin;
    } finally {
      this.#isDispatching = false;
    }
  }

  #occupy(size: number): Place {
    let hasLeft = false;
    const place: Place = {
      progress: () => {
        this.#progressMs = this.#clock.nowMs();
        if (hasLeft || this.#started.has(place)) return;
        this.#silenceMs = Math.min(2 * this.#lastSilenceMs, silenceMsMax);
        this.#started.add(place);
        this.#used += size;
      },
      leave: () => {
        hasLeft = true;
        if (!this.#started.delete(place)) return;
        this.#used -= size;
        this.#dispatch();
      },
    };
    this.#started.add(place);
    this.#used += size;
    place.progress();
    return place;
  }

  #watchForSilence(): void {
    if (this.#isWatching) return;
    this.#isWatching = true;
    const clock = this.#clock;
    const check = (): void => {
      this.#isWatching = false;
      if (clock.nowMs() - this.#progressMs >= this.#silenceMs) {
        this.#lastSilenceMs = this.#silenceMs;
        this.#started.clear();
        this.#used = 0;
      }
      this.#dispatch();
    };
    // After a stall of the event loop, first read the responses that are waiting in the socket (R15).
    clock.after(Math.max(1, this.#progressMs + this.#silenceMs - clock.nowMs()), () => clock.soon(check));
  }
}
