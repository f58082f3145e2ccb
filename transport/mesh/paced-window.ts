import type { Clock } from "#runtime";

/** Heartbeats wait behind what is under way; leaders whose heartbeats wait for longer are taken for dead, ms. */
const queueMsMax = 250;
const bytesAtFirst = 4 * 1024 * 1024;
/** Links that are slower still have late heartbeats, but writes go on. */
const bytesMin = 1024 * 1024;
/** Smaller packets make no queue worth measuring. */
const largeBytesMin = 64 * 1024;

/**
 * How much may be under way to one address before heartbeats come late (R42). It is found as TCP finds its window: one
 * packet at a time is followed until it is acknowledged; late, it halves the window, and soon, it doubles it.
 */
export class PacedWindow {
  readonly #clock: Clock;
  #bytes = bytesAtFirst;
  #position = 0;
  #sentAtMs: number | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** @param position - up to the packet's end */
  sent(packetBytes: number, position: number): void {
    if (packetBytes < largeBytesMin || this.#sentAtMs !== undefined) return;
    this.#position = position;
    this.#sentAtMs = this.#clock.nowMs();
  }

  acknowledged(position: number, mostBytes: number): void {
    if (this.#sentAtMs === undefined || position < this.#position) return;
    const tookMs = this.#clock.nowMs() - this.#sentAtMs;
    this.#sentAtMs = undefined;
    const bytes = Math.min(this.#bytes, mostBytes);
    if (tookMs > queueMsMax) this.#bytes = Math.max(bytesMin, bytes / 2);
    else if (tookMs <= queueMsMax / 2) this.#bytes = Math.min(mostBytes, bytes * 2);
  }

  /** What was under way is lost. */
  reset(): void {
    this.#sentAtMs = undefined;
  }
}
