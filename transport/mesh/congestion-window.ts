import type { Clock } from "#runtime";

/**
 * Heartbeats queue behind the bytes in flight. A leader whose heartbeats are delayed longer than this is
 * suspected.
 */
const queueMsMax = 250;
const initialBytes = 4 * 1024 * 1024;
/** On a link that is too slow even for this window, heartbeats are late but writes still make progress. */
const bytesMin = 1024 * 1024;
/** Smaller packets cause no measurable queueing. */
const largeBytesMin = 64 * 1024;

/**
 * A delay-based congestion window: limits the bytes in flight to one address so that heartbeats stay on time
 * (R42). One packet at a time is timed until its acknowledgement. A slow round trip halves the window and a
 * fast one doubles it.
 */
export class CongestionWindow {
  readonly #clock: Clock;
  #bytes = initialBytes;
  #position = 0;
  #sentAtMs: number | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** @param position - the link's position at the end of the packet */
  sent(packetBytes: number, position: number): void {
    if (packetBytes < largeBytesMin || this.#sentAtMs !== undefined) return;
    this.#position = position;
    this.#sentAtMs = this.#clock.nowMs();
  }

  acknowledged(position: number, bytesMax: number): void {
    if (this.#sentAtMs === undefined || position < this.#position) return;
    const roundTripMs = this.#clock.nowMs() - this.#sentAtMs;
    this.#sentAtMs = undefined;
    const bytes = Math.min(this.#bytes, bytesMax);
    if (roundTripMs > queueMsMax) this.#bytes = Math.max(bytesMin, bytes / 2);
    else if (roundTripMs <= queueMsMax / 2) this.#bytes = Math.min(bytesMax, bytes * 2);
  }

  /** Abandons the current measurement, because its packet is lost. */
  reset(): void {
    this.#sentAtMs = undefined;
  }
}
