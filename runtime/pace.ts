import type { Clock } from "./clock.ts";

/** Unused credit accumulates for this long. */
const burstMs = 100;

/** A token bucket of bytes whose rate may change at any time. Work of any size may overdraw it. */
export class Pace {
  readonly #clock: Clock;
  #creditBytes = 0;
  #refilledMs: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#refilledMs = clock.nowMs();
  }

  /** Whether work may start now. An infinite rate cancels the overdraft. */
  isOpen(bytesPerS: number): boolean {
    const nowMs = this.#clock.nowMs();
    const refilled = this.#creditBytes + (bytesPerS * (nowMs - this.#refilledMs)) / 1000;
    this.#creditBytes = Number.isFinite(bytesPerS) ? Math.min(refilled, (bytesPerS * burstMs) / 1000) : 0;
    this.#refilledMs = nowMs;
    return bytesPerS > 0 && this.#creditBytes >= 0;
  }

  spend(bytes: number): void {
    this.#creditBytes -= bytes;
  }
}
