import type { Cancel, Clock } from "#runtime";

const mebibyte = 2 ** 20;
/** So much is always let in: where fewer bytes wait for long, it is not for their number. */
const roomBytesMin = 4 * mebibyte;
/** Writes should be decided well before their callers give up, ms. */
const decidedMsMax = 1_000;
const largeBytesMin = 64 * 1024;
/** Of the operator's limit; the rest is for small writes. */
const largeShare = 3 / 4;

/** Who waits for room. Exactly one of the two is called, once. */
export interface Waiting {
  readonly bytes: number;
  /** To be proposed now, or refused after all. */
  enter(): void;
  /** There was no room in time. */
  giveUp(): void;
}

/**
 * Writes that have come to this node and are not decided yet. Large and small ones each have a lane, so that neither
 * kind waits for the other.
 */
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
 * As many writes are in the log at once as disks and network get through within a second: of more, all would take longer,
 * until all of them time out (R42). The limit is found as TCP finds its window: halved when a write took too long, and
 * raised little by little while they do not. The others wait here, first come, first served.
 *
 * Each limit may be passed by one write. So one alone always gets in, and it never matters how large one is: else large
 * ones would wait for as long as smaller ones come.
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

  /** @param share - of the operator's limit */
  constructor(clock: Clock, share: number) {
    this.#clock = clock;
    this.#share = share;
  }

  get bytes(): number {
    return this.#proposedBytes + this.#waitingBytes;
  }

  /** Whether one more may be proposed now. @param maxBytes - the operator's limit for all lanes */
  isOpen(maxBytes: number): boolean {
    return (
      this.#waiting.size === 0 && this.#proposedBytes < Math.min(maxBytes * this.#share, this.#limitBytes)
    );
  }

  /** @returns false when too much waits already */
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

  /** @returns to be handed to `leave`: when it was, or undefined where there is no need to know */
  enter(bytes: number): number | undefined {
    this.#proposedBytes += bytes;
    return this.#proposedBytes > roomBytesMin / 2 ? this.#clock.nowMs() : undefined;
  }

  /** It is decided. */
  leave(bytes: number, enteredAtMs: number | undefined): void {
    if (enteredAtMs !== undefined) this.#learn(bytes, enteredAtMs);
    this.#proposedBytes -= bytes;
    if (this.#waiting.size > 0) this.#callNext();
  }

  #learn(bytes: number, enteredAtMs: number): void {
    const nowMs = this.#clock.nowMs();
    const tookMs = nowMs - enteredAtMs;
    if (tookMs <= decidedMsMax / 2) this.#limitBytes += bytes / 4;
    // Those that were in already when it was lowered tell nothing new.
    if (tookMs <= decidedMsMax || enteredAtMs <= this.#loweredAtMs) return;
    this.#limitBytes = Math.max(roomBytesMin, Math.min(this.#limitBytes, this.#proposedBytes) / 2);
    this.#loweredAtMs = nowMs;
  }

  #callNext(): void {
    // One that is refused at once leaves at once.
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
