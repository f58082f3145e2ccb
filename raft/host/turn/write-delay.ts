import type { Clock } from "#runtime";

/** The maximum interval between write-only turns. */
const restMsMax = 3;
const lookEveryMs = 50;
/** The delay grows while the thread's idle fraction is below the minimum, and shrinks while it is above the maximum. */
const idleShareMin = 0.4;
const idleShareMax = 0.55;

/**
 * Adaptive batching of writes, like interrupt coalescing in a network card. A turn costs one sync and one packet per
 * peer, whether it carries one write or twenty. When the thread or its CPU is saturated, write-only turns are delayed
 * by a few milliseconds, which the writes would otherwise spend in queues. Reads are never delayed.
 */
export class WritePace {
  readonly #clock: Clock;
  #restMs = 0;
  #turnedMs: number;
  #lookedMs: number;
  #idleMs: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#turnedMs = clock.nowMs();
    this.#lookedMs = this.#turnedMs;
    this.#idleMs = clock.idleMs();
  }

  /** The remaining delay before the next write-only turn. */
  get waitMs(): number {
    return this.#restMs === 0 ? 0 : this.#turnedMs + this.#restMs - this.#clock.nowMs();
  }

  /** Called at the start of each turn. */
  turned(): void {
    const nowMs = this.#clock.nowMs();
    this.#turnedMs = nowMs;
    const tookMs = nowMs - this.#lookedMs;
    if (tookMs < lookEveryMs) return;
    const idleMs = this.#clock.idleMs();
    const idleShare = (idleMs - this.#idleMs) / tookMs;
    if (idleShare < idleShareMin) this.#restMs = Math.min(restMsMax, this.#restMs + 1);
    else if (idleShare > idleShareMax) this.#restMs = Math.max(0, this.#restMs - 1);
    this.#lookedMs = nowMs;
    this.#idleMs = idleMs;
  }
}
