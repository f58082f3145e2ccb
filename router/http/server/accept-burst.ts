/**
 * The most connections that are accepted before the waiting requests are served. With fewer, the backlog of a
 * saturated node grows to seconds. A longer burst would sustain itself, because clients open a connection for
 * each call while they get no response.
 */
export const burstConnectionsMax = 64;

/**
 * Makes requests wait while new connections are being accepted (ADR 69). libuv accepts one connection per
 * iteration of the event loop, and the iterations of a busy node take tens of milliseconds. A request on the
 * hundredth new connection would wait for seconds, and clients would meanwhile open more. Iterations that
 * serve no request are short, so the backlog is gone in milliseconds.
 */
export class AcceptBurst {
  readonly #afterPoll: (run: () => void) => void;
  /** The connections of this burst; 0 between bursts. */
  #accepted = 0;
  #waiting: (() => void)[] = [];

  /** @param afterPoll - runs a function after the next poll of the sockets */
  constructor(afterPoll: (run: () => void) => void = setImmediate) {
    this.#afterPoll = afterPoll;
  }

  get isActive(): boolean {
    return this.#accepted > 0;
  }

  /** Call for each accepted connection. */
  onConnection(): void {
    this.#accepted += 1;
    if (this.#accepted === 1) this.#endIfIdle(0);
  }

  /** Calls `serve`, which must not throw, at the end of the active burst. Requests keep their order. */
  defer(serve: () => void): void {
    this.#waiting.push(serve);
  }

  /** A burst ends with the first poll that accepts no connection. */
  #endIfIdle(acceptedBefore: number): void {
    this.#afterPoll(() => {
      const accepted = this.#accepted;
      if (accepted > acceptedBefore && accepted < burstConnectionsMax) return this.#endIfIdle(accepted);
      this.#accepted = 0;
      for (const serve of this.#waiting.splice(0)) serve();
    });
  }
}
