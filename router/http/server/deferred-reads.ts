import type { Clock } from "#runtime";

const pollMs = 100;

/** A read whose response was dropped for lack of room. Exactly one of its callbacks is called. */
export interface DeferredRead {
  /** Size of the dropped response. */
  readonly bytes: number;
  /** Monotonic. */
  readonly deadlineMs: number;
  /**
   * Whether finished responses of its connection wait for an earlier one. The read then needs no room: the room that it
   * would wait for may be theirs.
   */
  isBlocking(): boolean;
  /** Performs the read again. */
  retry(): void;
  /** The deadline has passed. */
  reject(): void;
}

/**
 * Reads that wait for room without holding their responses (R41). The newest and the oldest are retried alternately, so
 * that a burst from clients that read nothing does not keep later clients waiting until their deadlines.
 */
export class DeferredReads {
  readonly #clock: Clock;
  readonly #makeRoom: (bytes: number) => boolean;
  readonly #reads: DeferredRead[] = [];
  #isNewestNext = true;
  #isPolling = false;

  constructor(clock: Clock, makeRoom: (bytes: number) => boolean) {
    this.#clock = clock;
    this.#makeRoom = makeRoom;
  }

  add(read: DeferredRead): void {
    this.#reads.push(read);
    this.#pollLater();
  }

  #pollLater(): void {
    if (this.#isPolling || this.#reads.length === 0) return;
    this.#isPolling = true;
    // After a stall of the event loop, sockets get their turn before any is judged as stalled (R15).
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

  /** Removes as many reads as there is room for together. */
  #takeAdmitted(): readonly DeferredRead[] {
    const admitted: DeferredRead[] = [];
    for (let bytes = 0; ; this.#isNewestNext = !this.#isNewestNext) {
      const at = this.#isNewestNext ? -1 : 0;
      const read = this.#reads.at(at);
      if (read === undefined || !this.#makeRoom(bytes + read.bytes)) return admitted;
      bytes += read.bytes;
      admitted.push(...this.#reads.splice(at, 1));
    }
  }
}
