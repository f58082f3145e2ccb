import { type Cancel, type Clock, Pace } from "#runtime";

/**
 * Bucket capacity, in ms at the current rate. It makes up for late timers, but allows no large burst after a
 * pause.
 */
const burstMs = 20;
/** A chunk that takes this much longer than the fastest one was queued, and so were users' requests. */
const queueMs = 5;
/** The minimum rate, as a fraction of the limit. Under any load, a lost copy must return soon. */
const minShare = 1 / 2;
const decreaseFactor = 0.9;
const increaseShare = 1 / 64;

/**
 * Token bucket that keeps snapshot traffic from delaying foreground requests (R13). One chunk may overdraw
 * it. The rate adapts by delay-based AIMD, as in LEDBAT (RFC 6817). It rises toward the limit while chunks
 * are acknowledged promptly, and falls while they queue anywhere: in either event loop, on the network or at
 * the receiver's disk.
 */
export class RateLimiter {
  readonly #clock: Clock;
  readonly #limitPerS: () => number;
  readonly #resume: () => void;
  readonly #pace: Pace;
  #share = minShare;
  #cancel: Cancel | undefined;

  /**
   * @param limitPerS - returns the maximum rate per second, which may change at any time
   * @param resume - called when sending is allowed again after `maySend` returned false
   */
  constructor(clock: Clock, limitPerS: () => number, resume: () => void) {
    this.#clock = clock;
    this.#limitPerS = limitPerS;
    this.#resume = resume;
    this.#pace = new Pace(clock, burstMs);
  }

  /** The current rate per second. */
  get rate(): number {
    return this.#limitPerS() * this.#share;
  }

  maySend(): boolean {
    const { rate } = this;
    if (this.#pace.isOpen(rate)) return true;
    // Wait a whole number of ms, at least one, so that a rounding error cannot cause repeated zero-length
    // waits.
    const waitMs = Math.max(1, Math.ceil(this.#pace.closedMs(rate)));
    this.#cancel ??= this.#clock.after(waitMs, () => {
      this.#cancel = undefined;
      this.#resume();
    });
    return false;
  }

  spend(amount: number): void {
    this.#pace.spend(amount);
  }

  /** Adjusts the rate for an acknowledgement that took `delayMs` longer than the fastest of its stream. */
  acknowledged(delayMs: number): void {
    this.#share =
      delayMs > queueMs
        ? Math.max(minShare, this.#share * decreaseFactor)
        : Math.min(1, this.#share + increaseShare);
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }
}
