import type { Clock } from "#runtime";

/** A get, a seek or a step of an iterator that takes longer has probably waited for the disk. */
const waitMsMin = 0.3;
/** The time that one iteration of the event loop may spend in such waits. */
const turnWaitMsMax = 20;
/** A disk is slow if its mean wait for each read exceeds this, about what a read in a thread costs. */
const meanWaitMsMax = 0.4;
/**
 * The most of one wait that counts towards the mean. A thread that is descheduled appears to wait too, rarely
 * but for long.
 */
const countedWaitMsMax = 3;
/** The weight of the latest read in the mean. */
const latestReadWeight = 1 / 64;
/** Below this mean, no recent read has waited. */
const negligibleWaitMs = 0.004;
/** A slow disk is tried again after this many times its last wait, so it gets a small share of the time. */
const pauseFactor = 20;
const pauseMsMax = 5_000;

/**
 * Decides whether the main thread may read files (R101, ADR 83). A read from the operating system's page
 * cache costs less than passing it to a thread, and the library cannot tell beforehand. The reads are
 * therefore timed, and those beyond a small budget of waits go to the threads.
 */
export class ReadBudget {
  readonly #clock: Clock;
  #turnWaitedMs = 0;
  #meanWaitMs = 0;
  /** Monotonic ms. Undefined unless the disk is slow. */
  #pausedUntilMs: number | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get mayBlock(): boolean {
    if (this.#pausedUntilMs !== undefined && this.#clock.nowMs() >= this.#pausedUntilMs)
      this.#pausedUntilMs = undefined;
    return this.#pausedUntilMs === undefined && this.#turnWaitedMs < turnWaitMsMax;
  }

  /** No recent read has waited, so a get needs no look at the caches first. */
  get isUnused(): boolean {
    return this.#meanWaitMs < negligibleWaitMs && this.mayBlock;
  }

  /** Records one call into the library on the main thread. */
  noteCall(tookMs: number): void {
    if (tookMs < waitMsMin) return;
    if (this.#turnWaitedMs === 0) this.#clock.soon(this.#endTurn);
    this.#turnWaitedMs += tookMs;
    const meanWaitMs = this.#meanWaitMs + latestReadWeight * Math.min(tookMs, countedWaitMsMax);
    // Scans that give up complete no read, so their waits would accumulate without end.
    this.#meanWaitMs = Math.min(meanWaitMs, 2 * meanWaitMsMax);
    if (this.#meanWaitMs > meanWaitMsMax || tookMs >= turnWaitMsMax)
      this.#pausedUntilMs = this.#clock.nowMs() + Math.min(pauseFactor * tookMs, pauseMsMax);
  }

  /** Records a completed get or scan, after its calls. */
  noteRead(): void {
    this.#meanWaitMs *= 1 - latestReadWeight;
  }

  readonly #endTurn = (): void => {
    this.#turnWaitedMs = 0;
  };
}
