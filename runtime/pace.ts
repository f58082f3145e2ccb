import type { Clock } from "./clock.ts";

/** A token bucket of bytes whose rate may change at any time. Work of any size may overdraw it. */
export class Pace {
  readonly #clock: Clock;
  readonly #burstMs: number;
  #creditBytes = 0;
  #refilledMs: number;

  /** @param burstMs - unused credit accumulates for this long */
  constructor(clock: Clock, burstMs = 100) {
    this.#burstMs = burstMs;
    this.#clock = clock;
    this.#refilledMs = clock.nowMs();
  }

  /** Whether work may start now. An infinite rate cancels the overdraft. */
  isOpen(bytesPerS: number): boolean {
    const nowMs = this.#clock.nowMs();
    const refilled = this.#creditBytes + (bytesPerS * (nowMs - this.#refilledMs)) / 1000;
    this.#creditBytes = Number.isFinite(bytesPerS)
      ? Math.min(refilled, (bytesPerS * this.#burstMs) / 1000)
      : 0;
    this.#refilledMs = nowMs;
    return bytesPerS > 0 && this.#creditBytes >= 0;
  }

  /** The time in which this rate repays the overdraft that the last `isOpen` has found. */
  closedMs(bytesPerS: number): number {
    return (-this.#creditBytes / bytesPerS) * 1000;
  }

  spend(bytes: number): void {
    this.#creditBytes -= bytes;
  }
}
