import type { Clock } from "#runtime";

/** The byte budget per event loop iteration. It bounds the delay of other work and the memory used (R13). */
const bytesPerIteration = 1024 * 1024;
/** Limits the queue. Reads beyond this would time out before they ran. */
const queuedMax = 10_000;

interface QueuedRead {
  readonly sinceMs: number;
  readonly timeoutMs: number;
  readonly read: (waitedMs: number) => void;
}

/**
 * Spreads large reads over event loop iterations. Once the budget is spent, further reads queue. The queue is
 * served alternately from its newest and oldest end, so a small read does not wait for hundreds of large
 * ones, and those do not starve.
 */
export class ReadThrottle {
  readonly #clock: Clock;
  #bytes = 0;
  #isNewestNext = false;
  readonly #queue: QueuedRead[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isSpent(): boolean {
    return this.#bytes >= bytesPerIteration;
  }

  spend(bytes: number): void {
    if (this.#bytes === 0) this.#clock.soon(() => this.#drain());
    this.#bytes += bytes;
  }

  /** Runs `read` in a later iteration, or drops it if it has timed out by then. */
  enqueue(timeoutMs: number, read: (waitedMs: number) => void): void {
    this.#queue.push({ sinceMs: this.#clock.nowMs(), timeoutMs, read });
    if (this.#queue.length > queuedMax) this.#queue.shift();
  }

  #drain(): void {
    this.#bytes = 0;
    while (!this.isSpent) {
      this.#isNewestNext = !this.#isNewestNext;
      const next = this.#isNewestNext ? this.#queue.pop() : this.#queue.shift();
      if (next === undefined) return;
      const waitedMs = this.#clock.nowMs() - next.sinceMs;
      if (waitedMs < next.timeoutMs) next.read(waitedMs);
    }
  }
}
