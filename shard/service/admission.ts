import type { Cancel, Clock } from "#runtime";

const mebibyte = 2 ** 20;
/** The limit never falls below this: with fewer bytes in flight, slow writes have another cause. */
const limitBytesMin = 4 * mebibyte;
/** The latency target, well below the callers' timeouts. */
const latencyMsMax = 1_000;
const largeBytesMin = 64 * 1024;
/** The share of the configured limit for large writes; the rest is for small ones. */
const largeShare = 3 / 4;

/** A queued write. Exactly one of its methods is called, once. */
export interface QueuedWrite {
  readonly bytes: number;
  /** The write is admitted. It may still be rejected. */
  enter(): void;
  /** The write was not admitted in time. */
  timeOut(): void;
}

/** Admission control for a node's writes. Large and small ones have a lane each, so as not to interfere. */
export class WriteAdmission {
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
 * Limits the bytes that are proposed but not yet applied; further writes queue in FIFO order. The limit is
 * adjusted by AIMD: it halves when a write takes over 1 s, and grows while writes take under 500 ms. Without
 * it, queueing delay under overload would make every write time out (R42).
 *
 * The limits are soft: one write of any size may exceed them, so small writes cannot starve a large one.
 */
export class Lane {
  readonly #clock: Clock;
  readonly #share: number;
  readonly #queue = new Map<QueuedWrite, Cancel>();
  #queuedBytes = 0;
  #proposedBytes = 0;
  #limitBytes = Number.POSITIVE_INFINITY;
  #loweredAtMs = Number.NEGATIVE_INFINITY;
  #isAdmitting = false;

  /** @param share - the lane's fraction of the configured limit */
  constructor(clock: Clock, share: number) {
    this.#clock = clock;
    this.#share = share;
  }

  get bytes(): number {
    return this.#proposedBytes + this.#queuedBytes;
  }

  /** Whether a write may be proposed now. @param maxBytes - the configured limit for all lanes */
  isOpen(maxBytes: number): boolean {
    return this.#queue.size === 0 && this.#proposedBytes < Math.min(maxBytes * this.#share, this.#limitBytes);
  }

  /** Queues a write. @returns false if the queue is full or the write has no time left */
  wait(queued: QueuedWrite, maxBytes: number, timeoutMs: number): boolean {
    if (this.bytes >= maxBytes * this.#share || timeoutMs <= 0) return false;
    const cancel = this.#clock.after(timeoutMs, () => {
      this.#dequeue(queued);
      queued.timeOut();
    });
    this.#queue.set(queued, cancel);
    this.#queuedBytes += queued.bytes;
    return true;
  }

  /** Counts a proposed write. @returns the time for `leave`; undefined if the lane is too empty to measure */
  enter(bytes: number): number | undefined {
    this.#proposedBytes += bytes;
    return this.#proposedBytes > limitBytesMin / 2 ? this.#clock.nowMs() : undefined;
  }

  /** Releases a write that has an outcome. */
  leave(bytes: number, enteredAtMs: number | undefined): void {
    if (enteredAtMs !== undefined) this.#adjustLimit(bytes, enteredAtMs);
    this.#proposedBytes -= bytes;
    if (this.#queue.size > 0) this.#admitQueued();
  }

  #adjustLimit(bytes: number, enteredAtMs: number): void {
    const nowMs = this.#clock.nowMs();
    const tookMs = nowMs - enteredAtMs;
    if (tookMs <= latencyMsMax / 2) this.#limitBytes += bytes / 4;
    // Writes admitted before the last decrease do not lower the limit again.
    if (tookMs <= latencyMsMax || enteredAtMs <= this.#loweredAtMs) return;
    this.#limitBytes = Math.max(limitBytesMin, Math.min(this.#limitBytes, this.#proposedBytes) / 2);
    this.#loweredAtMs = nowMs;
  }

  #admitQueued(): void {
    // An admitted write that fails at once re-enters through `leave`.
    if (this.#isAdmitting) return;
    this.#isAdmitting = true;
    for (const queued of this.#queue.keys()) {
      if (this.#proposedBytes >= this.#limitBytes) break;
      this.#dequeue(queued);
      queued.enter();
    }
    this.#isAdmitting = false;
  }

  #dequeue(queued: QueuedWrite): void {
    this.#queue.get(queued)?.();
    this.#queue.delete(queued);
    this.#queuedBytes -= queued.bytes;
  }
}
