import type { Clock } from "#runtime";

/** The byte budget per event loop iteration. It bounds both the delay of other work and the memory used (R13). */
const bytesAPoll = 1024 * 1024;
/** Limits the queue. Reads beyond this would time out before they ran. */
const waitingMax = 10_000;

interface Waiting {
  readonly sinceMs: number;
  readonly timeoutMs: number;
  readonly read: (waitedMs: number) => void;
}

/**
 * Spreads large reads over event loop iterations. Once the budget is spent, further reads queue. The queue is served
 * alternately from its newest and oldest end, so a small read does not wait for hundreds of large ones, and those do
 * not starve.
 */
export class ReadPace {
  readonly #clock: Clock;
  #bytes = 0;
  #latestNext = false;
  readonly #waiting: Waiting[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isSpent(): boolean {
    return this.#bytes >= bytesAPoll;
  }

  spend(bytes: number): void {
    if (this.#bytes === 0) this.#clock.soon(() => this.#goOn());
    this.#bytes += bytes;
  }

  /** Runs `read` in a later iteration, or drops it if it has timed out by then. */
  later(timeoutMs: number, read: (waitedMs: number) => void): void {
    this.#waiting.push({ sinceMs: this.#clock.nowMs(), timeoutMs, read });
    if (this.#waiting.length > waitingMax) this.#waiting.shift();
  }

  #goOn(): void {
    this.#bytes = 0;
    while (!this.isSpent) {
      this.#latestNext = !this.#latestNext;
      const next = this.#latestNext ? this.#waiting.pop() : this.#waiting.shift();
      if (next === undefined) return;
      const waitedMs = this.#clock.nowMs() - next.sinceMs;
      if (waitedMs < next.timeoutMs) next.read(waitedMs);
    }
  }
}
