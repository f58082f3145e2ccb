import type { Cancel, Clock } from "#runtime";

const mebibyte = 2 ** 20;
/** The limit never falls below this: with fewer bytes in flight, slow writes have another cause. */
const roomBytesMin = 4 * mebibyte;
/** The latency target, well below the callers' timeouts. */
const decidedMsMax = 1_000;
const largeBytesMin = 64 * 1024;
/** The share of the configured limit for large writes; the rest is for small ones. */
const largeShare = 3 / 4;

/** A queued write. Exactly one of its methods is called, once. */
export interface Waiting {
  readonly bytes: number;
  /** The write is admitted. It may still be rejected. */
  enter(): void;
  /** The write was not admitted in time. */
  giveUp(): void;
}

/** Admission control for a node's writes. Large and small writes have separate lanes, so neither delays the other. */
export class WriteRoom {
  readonly #small: Lane;
  readonly #large: Lane;

  constructor(clock: Clock) {
    this.#small = new Lane(clock, 1 - largeShare);
    this.#large = new Lane(clock, largeShare);
  }

  laneOf(bytes: number): Lane {
    return bytes < largeBytesMin ? this.#small : this.#large;
  }
}

/**
 * Limits the bytes that are proposed but not yet applied; further writes queue in FIFO order. The limit is adjusted by
 * AIMD: it halves when a write takes over 1 s, and grows while writes take under 500 ms. Without it, queueing delay
 * under overload would make every write time out (R42).
 *
 * The limits are soft: one write of any size may exceed them, so small writes cannot starve a large one.
 */
export class Lane {
  readonly #clock: Clock;
  readonly #share: number;
  readonly #waiting = new Map<Waiting, Cancel>();
  #waitingBytes = 0;
  #proposedBytes = 0;
  #limitBytes = Number.POSITIVE_INFINITY;
  #loweredAtMs = Number.NEGATIVE_INFINITY;
  #isCalling = false;

  /** @param share - the lane's fraction of the configured limit */
  constructor(clock: Clock, share: number) {
    this.#clock = clock;
    this.#share = share;
  }

  get bytes(): number {
    return this.#proposedBytes + this.#waitingBytes;
  }

  /** Whether a write may be proposed now. @param maxBytes - the configured limit for all lanes */
  isOpen(maxBytes: number): boolean {
    return (
      this.#waiting.size === 0 && this.#proposedBytes < Math.min(maxBytes * this.#share, this.#limitBytes)
    );
  }

  /** Queues a write. @returns false if the queue is full or the write has no time left */
  wait(waiting: Waiting, maxBytes: number, patienceMs: number): boolean {
    if (this.bytes >= maxBytes * this.#share || patienceMs <= 0) return false;
    const cancel = this.#clock.after(patienceMs, () => {
      this.#forget(waiting);
      waiting.giveUp();
    });
    this.#waiting.set(waiting, cancel);
    this.#waitingBytes += waiting.bytes;
    return true;
  }

  /** Counts a proposed write. @returns the time to pass to `leave`; undefined if the lane is too empty to measure */
  enter(bytes: number): number | undefined {
    this.#proposedBytes += bytes;
    return this.#proposedBytes > roomBytesMin / 2 ? this.#clock.nowMs() : undefined;
  }

  /** Releases a write that has an outcome. */
  leave(bytes: number, enteredAtMs: number | undefined): void {
    if (enteredAtMs !== undefined) this.#learn(bytes, enteredAtMs);
    this.#proposedBytes -= bytes;
    if (this.#waiting.size > 0) this.#callNext();
  }

  #learn(bytes: number, enteredAtMs: number): void {
    const nowMs = this.#clock.nowMs();
    const tookMs = nowMs - enteredAtMs;
    if (tookMs <= decidedMsMax / 2) this.#limitBytes += bytes / 4;
    // Writes admitted before the last decrease do not lower the limit again.
    if (tookMs <= decidedMsMax || enteredAtMs <= this.#loweredAtMs) return;
    this.#limitBytes = Math.max(roomBytesMin, Math.min(this.#limitBytes, this.#proposedBytes) / 2);
    this.#loweredAtMs = nowMs;
  }

  #callNext(): void {
    // An admitted write that fails at once re-enters through `leave`.
    if (this.#isCalling) return;
    this.#isCalling = true;
    for (const waiting of this.#waiting.keys()) {
      if (this.#proposedBytes >= this.#limitBytes) break;
      this.#forget(waiting);
      waiting.enter();
    }
    this.#isCalling = false;
  }

  #forget(waiting: Waiting): void {
    this.#waiting.get(waiting)?.();
    this.#waiting.delete(waiting);
    this.#waitingBytes -= waiting.bytes;
  }
}
