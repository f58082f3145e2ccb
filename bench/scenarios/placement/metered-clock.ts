import { type Cancel, VirtualClock } from "#runtime";

/** Reading the CPU time would distort work that is shorter than this. */
const shortMs = 0.25;

/**
 * Returns a function that reads the milliseconds of work since this call. Elapsed time includes other
 * processes, and CPU time includes other threads, so the smaller one counts.
 */
export function startStopwatch(): () => number {
  const cpu = process.cpuUsage();
  const startMs = performance.now();
  return () => {
    const elapsedMs = performance.now() - startMs;
    if (elapsedMs < shortMs) return elapsedMs;
    const { user, system } = process.cpuUsage(cpu);
    return Math.max(shortMs, Math.min(elapsedMs, (user + system) / 1_000));
  };
}

/** A virtual clock on which the callbacks of one process take their real time, one after another. */
export class MeteredClock extends VirtualClock {
  /** The total time of the metered callbacks. */
  busyMs = 0;
  /** The longest time that a message to the process would have waited. The caller may reset it. */
  longestPauseMs = 0;
  #freeAtMs = 0;
  #stopwatch: (() => number) | undefined;

  override nowMs(): number {
    return this.#stopwatch === undefined ? super.nowMs() : this.#freeAtMs + this.#stopwatch();
  }

  override after(delayMs: number, run: () => void): Cancel {
    return super.after(this.nowMs() - super.nowMs() + delayMs, run);
  }

  /** Runs work of the model that a real process would not do, without counting its time. */
  exclude<T>(run: () => T): T {
    const beforeMs = this.#stopwatch?.();
    const result = run();
    const resumed = startStopwatch();
    if (beforeMs !== undefined) this.#stopwatch = () => beforeMs + resumed();
    return result;
  }

  /** Runs a callback of the process, and returns its time in ms. */
  meter(run: () => void): number {
    this.#freeAtMs = Math.max(this.#freeAtMs, super.nowMs());
    this.#stopwatch = startStopwatch();
    run();
    const tookMs = this.#stopwatch();
    this.#stopwatch = undefined;
    this.#freeAtMs += tookMs;
    this.busyMs += tookMs;
    this.longestPauseMs = Math.max(this.longestPauseMs, this.#freeAtMs - super.nowMs());
    return tookMs;
  }
}
