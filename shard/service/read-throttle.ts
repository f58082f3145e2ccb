import type { Clock } from "#runtime";

/** What may be read and handed on between two polls: others wait for this thread, and for room in memory (R13). */
const bytesAPoll = 1024 * 1024;
/** Further ones are nobody's any more by the time their turn would come. */
const waitingMax = 10_000;

interface Waiting {
  readonly sinceMs: number;
  readonly timeoutMs: number;
  readonly read: (waitedMs: number) => void;
}

/**
 * Spreads large reads over time. While too much was read since the last poll all others wait for the next one. Then the latest
 * and the oldest go in turns: so somebody who asks for one small value does not stand behind three hundred who ask for a
 * large one, and these get theirs, too.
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

  /** `read` comes after a poll, or never, if nobody waits for it by then. */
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
