import { type Cancel, type Clock, VirtualClock } from "#runtime";

interface Arrival {
  readonly atPoll: number;
  readonly run: () => void;
}

/**
 * The event loop of one process under virtual time. It runs phases in Node's order: timers, then I/O from
 * sockets and the thread pool, then `soon` callbacks. Polls come at fixed intervals, and each handles
 * everything that has arrived since the last.
 */
export class EventLoop implements Clock {
  /**
   * Iterations that found a timer or an I/O event after the loop had blocked, by the first of those. A loop
   * with a pending `soon` callback does not block.
   */
  readonly wakeUps: Record<"timer" | "io", number> = { timer: 0, io: 0 };
  timersRun = 0;
  readonly #timers = new VirtualClock();
  readonly #pollMs: number;
  #poll = 0;
  #isBlocked = true;
  #arrivals: Arrival[] = [];
  #immediates: (() => void)[] = [];

  constructor(pollMs: number) {
    this.#pollMs = pollMs;
  }

  nowMs(): number {
    return this.#timers.nowMs();
  }

  wallMicros(): number {
    return this.#timers.wallMicros();
  }

  after(delayMs: number, run: () => void): Cancel {
    return this.#timers.after(delayMs, () => {
      this.timersRun += 1;
      this.#wake("timer");
      run();
    });
  }

  soon(run: () => void): void {
    this.#immediates.push(run);
  }

  /** Work takes no virtual time, so the loop is always idle. */
  idleMs(): number {
    return this.nowMs();
  }

  /** Schedules an I/O event after `delayMs`, rounded up to a whole number of polls, at least one. */
  arrive(delayMs: number, run: () => void): void {
    const polls = Math.max(1, Math.ceil(delayMs / this.#pollMs));
    this.#arrivals.push({ atPoll: this.#poll + polls, run });
  }

  /** Runs one iteration. @returns whether it has run a callback */
  turn(): boolean {
    this.#poll += 1;
    this.#isBlocked = this.#immediates.length === 0;
    this.#timers.advance(this.#pollMs);
    const arrivals = this.#arrivals;
    this.#arrivals = [];
    for (const arrival of arrivals) {
      if (arrival.atPoll <= this.#poll) {
        this.#wake("io");
        arrival.run();
      } else this.#arrivals.push(arrival);
    }
    const immediates = this.#immediates;
    this.#immediates = [];
    for (const run of immediates) run();
    return !this.#isBlocked;
  }

  #wake(cause: "timer" | "io"): void {
    if (this.#isBlocked) this.wakeUps[cause] += 1;
    this.#isBlocked = false;
  }
}
