import { performance } from "node:perf_hooks";

/** Cancels a timer. Calling it twice, or after the timer has run, does nothing. */
export type Cancel = () => void;

/**
 * The only source of time and timers. Each node has one; the simulator gives each node its own, which it can
 * skew.
 */
export interface Clock {
  /** Monotonic time in milliseconds from an arbitrary origin. It may be fractional and never decreases. */
  nowMs(): number;
  /** Wall-clock time in whole microseconds since 1970, as a safe integer. It may jump in either direction. */
  wallMicros(): number;
  /** Whether the system clock has stepped, and it is not yet known which time is right (R112). */
  isInDoubt?(): boolean;
  /** Runs `run` once, no earlier than `delayMs` from now. */
  after(delayMs: number, run: () => void): Cancel;
  /**
   * Runs `run` after the next socket poll, when pending writes have reached the kernel and waiting input has
   * been read (R15, R16). The real clock uses `setImmediate`.
   */
  soon(run: () => void): void;
  /**
   * Total idle time of the event loop. Compared with `nowMs`, it gives the utilization, including time spent
   * waiting for a CPU.
   */
  idleMs(): number;
}

/** The real clock. Its timers do not keep the process alive. */
export function realClock(): Clock {
  const { timeOrigin } = performance;
  return {
    nowMs: () => performance.now(),
    wallMicros() {
      const steadyMs = timeOrigin + performance.now();
      return Math.floor(steadyMs * 1000) + wallDriftMicros(steadyMs);
    },
    after(delayMs, run) {
      // A deadline may have passed. Node prints a warning about a negative delay.
      const timer = setTimeout(run, Math.max(0, delayMs));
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
 * `performance.timeOrigin` is fixed at startup and misses later steps of the system clock. If the difference
 * exceeds 1 ms, `Date.now()` takes precedence.
 */
function wallDriftMicros(steadyMs: number): number {
  const differenceMs = Date.now() - steadyMs;
  return Math.abs(differenceMs) > 1 ? Math.round(differenceMs * 1000) : 0;
}
