import type { Clock } from "#runtime";

const pollMs = 100;

/**
 * A read whose response was dropped because it did not fit the memory limit. Either `retry` or `reject` is
 * called, once.
 */
export interface DeferredRead {
  /** Size of the dropped response. */
  readonly bytes: number;
  /** The read's deadline, on the monotonic clock. */
  readonly deadlineMs: number;
  /**
   * Whether finished responses on its connection wait for an earlier one. Such a read is admitted regardless
   * of the limit, because the memory that it would wait for may be held by those responses.
   */
  isBlocking(): boolean;
  /** Performs the read again. */
  retry(): void;
  /** The deadline has passed. */
  reject(): void;
}

/**
 * Reads that wait for memory without holding their responses (R41). The newest and the oldest are retried
 * alternately, so that a burst from clients that read nothing does not keep later clients waiting until their
 * deadlines.
 */
export class DeferredReads {
  readonly #clock: Clock;
  readonly #makeSpace: (bytes: number) => boolean;
  readonly #reads: DeferredRead[] = [];
  #isNewestNext = true;
  #isPolling = false;

  constructor(clock: Clock, makeSpace: (bytes: number) => boolean) {
    this.#clock = clock;
    this.#makeSpace = makeSpace;
  }

  add(read: DeferredRead): void {
    this.#reads.push(read);
    this.#pollLater();
  }

  #pollLater(): void {
    if (this.#isPolling || this.#reads.length === 0) return;
    this.#isPolling = true;
    // After a stall of the event loop, poll the sockets before judging any of them as stalled (R15).
    this.#clock.after(pollMs, () => this.#clock.soon(() => this.#poll()));
  }

  #poll(): void {
    const nowMs = this.#clock.nowMs();
    const late: DeferredRead[] = [];
    const blocking: DeferredRead[] = [];
    for (const read of this.#reads.splice(0)) {
      if (read.isBlocking()) blocking.push(read);
      else if (read.deadlineMs <= nowMs) late.push(read);
      else this.#reads.push(read);
    }
    const admitted = [...blocking, ...this.#takeAdmitted()];
    this.#isPolling = false;
    this.#pollLater();
    for (const read of late) read.reject();
    for (const read of admitted) read.retry();
  }

  /** Removes and returns as many reads as fit the memory limit together. */
  #takeAdmitted(): readonly DeferredRead[] {
    const admitted: DeferredRead[] = [];
    for (let bytes = 0; ; this.#isNewestNext = !this.#isNewestNext) {
      const at = this.#isNewestNext ? -1 : 0;
      const read = this.#reads.at(at);
      if (read === undefined || !this.#makeSpace(bytes + read.bytes)) return admitted;
      bytes += read.bytes;
      admitted.push(...this.#reads.splice(at, 1));
    }
  }
}
