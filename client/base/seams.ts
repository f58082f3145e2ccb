import type { Cancel } from "#runtime";

/** The part of `fetch` that the client uses. */
export type Fetch = (url: string, init: RequestInit) => Promise<Response>;

/** The client's injected dependencies: network, clock, timers and randomness. A simulation has its own. */
export interface Seams {
  /** Sends an HTTP request over a simulated network. With it, the client assumes that none is resent. */
  readonly fetch: Fetch;
  /** Monotonic milliseconds. */
  readonly nowMs: () => number;
  /** Milliseconds since 1970. */
  readonly wallMs: () => number;
  /**
   * Sets a timer.
   * @param isAwaited - the client waits only for this timer, so a simulation must advance the clock
   * @param isWeak - the timer does not keep the process alive
   */
  readonly after: (delayMs: number, run: () => void, isAwaited?: boolean, isWeak?: boolean) => Cancel;
  /** Runs a function after the other callbacks of this event loop iteration. Defaults to a microtask. */
  readonly soon?: ((run: () => void) => void) | undefined;
  /**
   * Reports that a call waits for a user's callback, until the returned function is called. The callback may
   * wait for real I/O or forever, so a simulation must neither skip to the call's timeout nor stop its clock.
   */
  readonly onCallback?: (() => Cancel) | undefined;
  /** Lets a simulation skip time without cutting the workers of queues off, or passing a due job. */
  readonly workers?: WorkerSeams | undefined;
  /** Returns that many random bytes as hexadecimal digits. */
  readonly hex: (bytes: number) => string;
  /**
   * Receives each warning once, but an event each time. Default: `process.emitWarning`, or else
   * `console.warn`.
   */
  readonly warn?: ((message: string, isEvent?: boolean) => void) | undefined;
}

/** Each report lasts until the returned function is called. */
interface WorkerSeams {
  /**
   * Reports a worker.
   * @param keep - renews its keys now, and makes their TTL longer by `extraMs`. It never rejects.
   */
  onWorker(keep: (extraMs: number) => Promise<unknown>): Cancel;
  /** Reports a running handler. */
  onAttempt(): Cancel;
  /** Like `after`, for a due job or an attempt's timeout. Skipped time counts, but a skip ends before it. */
  alarm(delayMs: number, run: () => void): Cancel;
}

/** Sets a timer that a simulation does not skip. */
export function alarm(seams: Pick<Seams, "after" | "workers">, delayMs: number, run: () => void): Cancel {
  return seams.workers ? seams.workers.alarm(delayMs, run) : seams.after(delayMs, run);
}
