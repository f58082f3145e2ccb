import type { Clock } from "#runtime";

interface ThrottleLimits {
  /** The budget per event loop iteration. It bounds the delay of other work and the memory used (R13). */
  readonly bytesPerIteration: number;
  /** The iterations until the budget is renewed. An empty one costs microseconds. */
  readonly iterations: number;
  /** While a read has waited for longer, new ones are rejected (R90). */
  readonly waitMsMax: number;
}

/** Gets are never rejected, because most are small and the newest is served at once. */
const valueLimits: ThrottleLimits = {
  bytesPerIteration: 1024 * 1024,
  iterations: 1,
  waitMsMax: Number.POSITIVE_INFINITY,
};
/** A request passes several iterations on each node, and should meet one shard's page at most. */
export const pageLimits: ThrottleLimits = { bytesPerIteration: 256 * 1024, iterations: 4, waitMsMax: 1_000 };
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
  readonly #limits: ThrottleLimits;
  #bytes = 0;
  #isNewestNext = false;
  readonly #queue: QueuedRead[] = [];

  constructor(clock: Clock, limits: ThrottleLimits = valueLimits) {
    this.#clock = clock;
    this.#limits = limits;
  }

  get isSpent(): boolean {
    return this.#bytes >= this.#limits.bytesPerIteration;
  }

  /** Each router limits its own reads, but many routers together can still send more than can finish. */
  get isBackedUp(): boolean {
    const [oldest] = this.#queue;
    return oldest !== undefined && this.#clock.nowMs() - oldest.sinceMs > this.#limits.waitMsMax;
  }

  spend(bytes: number): void {
    if (this.#bytes === 0) this.#drainAfter(this.#limits.iterations);
    this.#bytes += bytes;
  }

  /** Runs `read` in a later iteration, or drops it if it has timed out by then. */
  enqueue(timeoutMs: number, read: (waitedMs: number) => void): void {
    this.#queue.push({ sinceMs: this.#clock.nowMs(), timeoutMs, read });
    if (this.#queue.length > queuedMax) this.#queue.shift();
  }

  /** Drops the queued reads, which must not reach the engine after it has closed. */
  close(): void {
    this.#queue.length = 0;
  }

  #drainAfter(iterations: number): void {
    this.#clock.soon(() => (iterations > 1 ? this.#drainAfter(iterations - 1) : this.#drain()));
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
