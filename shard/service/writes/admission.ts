import type { GroupHost } from "#raft/host";
import { type Clock, type Permit, WorkQueue } from "#runtime";
import { PacedWrites, type QueuedWrite } from "./paced-writes.ts";

const mebibyte = 2 ** 20;
/** The limit never falls below this: with fewer bytes in flight, slow writes have another cause. */
const limitBytesMin = 4 * mebibyte;
/** The latency target, well below the callers' timeouts. */
const latencyMsMax = 1_000;
/** The room that admits a write of any size. */
const admissionBytes = 1;
const largeBytesMin = 64 * 1024;
/** The share of the configured limit for large writes; the rest is for small ones. */
const largeShare = 3 / 4;

/** Admission control for a node's writes. Large and small ones have a queue each, so as not to interfere. */
export class WriteAdmission {
  readonly #small: AdmissionQueue;
  readonly #large: AdmissionQueue;
  readonly #pacedSmall: PacedWrites;
  readonly #pacedLarge: PacedWrites;

  constructor(clock: Clock, host: Pick<GroupHost, "writeLimit">) {
    this.#pacedSmall = new PacedWrites(clock, host);
    this.#pacedLarge = new PacedWrites(clock, host);
    this.#small = new AdmissionQueue(clock, 1 - largeShare);
    this.#large = new AdmissionQueue(clock, largeShare);
  }

  pacedOf(bytes: number): PacedWrites {
    return bytes < largeBytesMin ? this.#pacedSmall : this.#pacedLarge;
  }

  queueOf(bytes: number): AdmissionQueue {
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
export class AdmissionQueue {
  readonly #clock: Clock;
  readonly #share: number;
  /** Its capacity is the adjusted limit. */
  readonly #queue: WorkQueue;
  #queuedBytes = 0;
  #loweredAtMs = Number.NEGATIVE_INFINITY;

  /** @param share - the queue's fraction of the configured limit */
  constructor(clock: Clock, share: number) {
    this.#clock = clock;
    this.#share = share;
    this.#queue = new WorkQueue(clock, Number.POSITIVE_INFINITY);
  }

  get bytes(): number {
    return this.#queue.used + this.#queuedBytes;
  }

  /**
   * Whether a write may be proposed now.
   * @param maxBytes - the configured limit for both queues
   */
  isOpen(maxBytes: number): boolean {
    return this.#queue.used < maxBytes * this.#share && this.#queue.isOpenFor(admissionBytes);
  }

  /**
   * Queues a write that has found the queue closed.
   * @returns false if that is full, or no time is left
   */
  wait(write: QueuedWrite, maxBytes: number, timeoutMs: number): boolean {
    if (this.bytes >= maxBytes * this.#share || timeoutMs <= 0) return false;
    this.#queuedBytes += write.bytes;
    this.#queue.submit({
      size: () => admissionBytes,
      waitMsMax: () => timeoutMs,
      start: (permit) => {
        // The write may still have to wait for a lock, so it takes its bytes only when it is proposed.
        permit.release();
        this.#queuedBytes -= write.bytes;
        write.start();
      },
      reject: () => {
        this.#queuedBytes -= write.bytes;
        write.timeOut();
      },
    });
    return true;
  }

  /** Counts a write that is being proposed. */
  occupy(bytes: number): Permit {
    return this.#queue.occupy(bytes);
  }

  /** The time to pass to `release`; undefined if so little is proposed that its latency says nothing. */
  startTimer(): number | undefined {
    return this.#queue.used > limitBytesMin / 2 ? this.#clock.nowMs() : undefined;
  }

  /** @param proposedAtMs - undefined if the time that the write has taken says nothing about the load */
  release(permit: Permit, proposedAtMs: number | undefined): void {
    if (proposedAtMs !== undefined) this.#adjustLimit(permit.size, proposedAtMs);
    permit.release();
  }

  #adjustLimit(bytes: number, proposedAtMs: number): void {
    const nowMs = this.#clock.nowMs();
    const tookMs = nowMs - proposedAtMs;
    if (tookMs <= latencyMsMax / 2) this.#queue.capacity += bytes / 4;
    // Writes admitted before the last decrease do not lower the limit again.
    if (tookMs <= latencyMsMax || proposedAtMs <= this.#loweredAtMs) return;
    this.#queue.capacity = Math.max(limitBytesMin, Math.min(this.#queue.capacity, this.#queue.used) / 2);
    this.#loweredAtMs = nowMs;
  }
}
