import { performance } from "node:perf_hooks";

/** Takes a timer back; calling it after the timer ran, or twice, does nothing. */
export type Cancel = () => void;

/** All the time there is. One instance per node; the simulator gives each node its own, skewable one. */
export interface Clock {
  /** Monotonic milliseconds from an arbitrary zero; fractions allowed. Never goes back. */
  nowMs(): number;
  /** Wall clock in whole microseconds since 1970; may jump either way. A safe integer. */
  wallMicros(): number;
  /** Runs `run` once, no earlier than `delayMs` from now. */
  after(delayMs: number, run: () => void): Cancel;
  /**
   * Runs `run` after the sockets were polled once more: what was written has reached the kernel, and
   * what waited there has been read (R15, R16). `setImmediate` in the real form.
   */
  soon(run: () => void): void;
  /**
   * For how long in all the thread has had nothing to do, ms. Held against `nowMs` it tells how busy the thread
   * is, waits for a processor included.
   */
  idleMs(): number;
}

/** The real clock. Its timers do not keep a process alive by themselves. */
export function realClock(): Clock {
  const { timeOrigin } = performance;
  return {
    nowMs: () => performance.now(),
    wallMicros() {
      const steadyMs = timeOrigin + performance.now();
      return Math.floor(steadyMs * 1000) + wallDriftMicros(steadyMs);
    },
    after(delayMs, run) {
      const timer = setTimeout(run, delayMs);
      timer.unref();
      return () => clearTimeout(timer);
    },
    soon(run) {
      setImmediate(run);
    },
    idleMs: () => performance.eventLoopUtilization().idle,
  };
}

/**
 * `performance.timeOrigin` is fixed at start, so steps of the system clock since then would be missed;
 * beyond 1 ms of difference `Date.now()` is believed.
 */
function wallDriftMicros(steadyMs: number): number {
  const differenceMs = Date.now() - steadyMs;
  return Math.abs(differenceMs) > 1 ? Math.round(differenceMs * 1000) : 0;
}
