import { type Clock, invariant } from "#runtime";

/** The window never falls below this: with fewer bytes in flight, slow writes have another cause. */
const windowBytesMin = 4 * 2 ** 20;
/** The latency target, well below the callers' timeouts. */
const latencyMsMax = 1_000;

/**
 * Limits the bytes that are proposed but not yet applied. The window is adjusted by AIMD: it halves when a
 * write takes over 1 s, and grows while writes take under 500 ms. Without it, queueing delay under overload
 * would make every write time out (R42).
 *
 * The limit is soft: one write of any size may exceed it, so small writes cannot starve a large one.
 */
export class ProposalWindow {
  readonly #clock: Clock;
  #windowBytes = Number.POSITIVE_INFINITY;
  #proposedBytes = 0;
  #loweredAtMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get proposedBytes(): number {
    return this.#proposedBytes;
  }

  /** @param bytesMax - the configured limit, which the window never exceeds */
  hasRoom(bytesMax: number): boolean {
    return this.#proposedBytes < Math.min(this.#windowBytes, bytesMax);
  }

  /** @returns the time to pass to `release`; undefined if so little is proposed that latency says nothing */
  occupy(bytes: number): number | undefined {
    this.#proposedBytes += bytes;
    return this.#proposedBytes > windowBytesMin / 2 ? this.#clock.nowMs() : undefined;
  }

  release(bytes: number, proposedAtMs: number | undefined): void {
    invariant(bytes <= this.#proposedBytes, "a proposed write is released once (R41)");
    if (proposedAtMs !== undefined) this.#adjust(bytes, proposedAtMs);
    this.#proposedBytes -= bytes;
  }

  #adjust(bytes: number, proposedAtMs: number): void {
    const nowMs = this.#clock.nowMs();
    const tookMs = nowMs - proposedAtMs;
    if (tookMs <= latencyMsMax / 2) this.#windowBytes += bytes / 4;
    // Writes admitted before the last decrease do not lower the window again.
    if (tookMs <= latencyMsMax || proposedAtMs <= this.#loweredAtMs) return;
    this.#windowBytes = Math.max(windowBytesMin, Math.min(this.#windowBytes, this.#proposedBytes) / 2);
    this.#loweredAtMs = nowMs;
  }
}
