import { type Cancel, type Clock, Pace } from "#runtime";
import { type Engine, pressureOf } from "#storage";
import type { HostLimits } from "../config.ts";

/**
 * Bucket capacity, in ms at the current rate. It makes up for late timers, but allows no large burst after a
 * pause.
 */
const burstMs = 20;
/** A chunk starts a timer of this length, unless one is running. */
const probeMs = 4;
/** A request would have waited as long as that timer is late. This much is harm. */
const lateMsMax = 3;
/** The minimum rate, as a fraction of the limit. Under any load, a lost copy must return soon. */
const minShare = 1 / 2;
/**
 * Small rows can take all cores far below the minimum rate. At that rate, a row therefore counts as at least
 * `rowBytesMin`, unless that would leave fewer than `rowsPerSMin`.
 */
const rowBytesMin = 512;
const rowsPerSMin = 32_768;
/** With these steps, the rate falls if more than about one timer in twenty is late. */
const decreaseFactor = 0.75;
const increaseShare = 1 / 64;

export interface RateLimiterParts {
  readonly clock: Clock;
  readonly engine: Pick<Engine, "maintenance">;
  /** The limit may change at any time. */
  readonly limits: Pick<HostLimits, "snapshotBytesPerS">;
}

/**
 * Token bucket that keeps snapshot traffic from delaying foreground requests (R13). One chunk may overdraw
 * it. The rate adapts by AIMD to the harm on this node: it falls while the event loop is late or the store
 * has compaction debt, and otherwise rises to the limit. The delay of acknowledgements is no such signal,
 * because a stream's chunks also queue behind each other.
 */
export class RateLimiter {
  readonly #parts: RateLimiterParts;
  readonly #resume: () => void;
  readonly #pace: Pace;
  #share = 1;
  #cancelWait: Cancel | undefined;
  #cancelProbe: Cancel | undefined;

  /** @param resume - called when a chunk may pass again after `mayPass` returned false */
  constructor(parts: RateLimiterParts, resume: () => void) {
    this.#parts = parts;
    this.#resume = resume;
    this.#pace = new Pace(parts.clock, burstMs);
  }

  /** The current rate per second. */
  get rate(): number {
    return this.#parts.limits.snapshotBytesPerS * this.#share;
  }

  /** Whether harm has lowered the rate below the limit. */
  get isSlowed(): boolean {
    return this.#share < 1;
  }

  mayPass(): boolean {
    const { rate } = this;
    if (this.#pace.isOpen(rate)) return true;
    // Wait a whole number of ms, at least one, so that a rounding error cannot cause repeated zero-length
    // waits.
    const waitMs = Math.max(1, Math.ceil(this.#pace.closedMs(rate)));
    this.#cancelWait ??= this.#parts.clock.after(waitMs, () => {
      this.#cancelWait = undefined;
      this.#resume();
    });
    return false;
  }

  /** Counts a chunk, and measures the harm that follows it. */
  spend(bytes: number, rows: number): void {
    const { clock, engine } = this.#parts;
    const slowdown = (1 - this.#share) / (1 - minShare);
    const rowBytes = slowdown * Math.min(rowBytesMin, this.rate / rowsPerSMin);
    this.#pace.spend(Math.max(bytes, rows * rowBytes));
    const dueMs = clock.nowMs() + probeMs;
    this.#cancelProbe ??= clock.after(probeMs, () => {
      this.#cancelProbe = undefined;
      const isHarmed = clock.nowMs() - dueMs > lateMsMax || pressureOf(engine).debtShare > 0;
      this.#share = isHarmed
        ? Math.max(minShare, this.#share * decreaseFactor)
        : Math.min(1, this.#share + increaseShare);
    });
  }

  stop(): void {
    this.#cancelWait?.();
    this.#cancelProbe?.();
    this.#cancelWait = undefined;
    this.#cancelProbe = undefined;
  }
}
