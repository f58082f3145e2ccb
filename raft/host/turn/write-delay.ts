import type { Clock } from "#runtime";

/** The longest time between two turns that have only writes to carry on, ms. */
const restMsMax = 3;
const lookEveryMs = 50;
/** Of its time the thread had nothing to do: below the one turns rest longer, above the other less. */
const idleShareMin = 0.4;
const idleShareMax = 0.55;

/**
 * A turn costs the same, a packet to each peer and a disk's sync included, whether it carries one write or twenty. Where
 * the thread, or the processor it shares, is at its limit, writes wait a few milliseconds for others to go with: they
 * would wait as long in queues. As network cards do with interrupts. Where there is time, no write waits, and no read
 * ever does.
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

  /** How long a turn for writes alone should still wait. */
  get waitMs(): number {
    return this.#restMs === 0 ? 0 : this.#turnedMs + this.#restMs - this.#clock.nowMs();
  }

  /** A turn begins. */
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
