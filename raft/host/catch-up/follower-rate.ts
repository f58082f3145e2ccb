import type { HostLimits } from "../config.ts";

/** The shortest time over which the rate of acknowledgements is measured. */
const periodMs = 1_000;
/** A node that acknowledges nothing for this long is stuck, and writers stop waiting for it. */
const stuckMs = 3_000;
/** The rate outlasts the lag by this long, so that placement sees a follower that has caught up. */
export const settleMs = 2_000;
/** The bounds of the writers' share of that rate. The remainder reduces the lag. */
const shareMin = 1 / 4;
const shareMax = 3 / 4;
const shareStep = 1 / 8;

/** The sums over a node's followers that are catching up from the log. */
export interface LagSample {
  lagBytes: number;
  /** The bytes that they have acknowledged since the previous sample. */
  acknowledgedBytes: number;
}

/**
 * The rate of writes at which the lagging followers of one node catch up (R103). A node that lags is never
 * idle, so the rate of its acknowledgements is what it sustains, whether its disk, CPU or link is the limit.
 */
export class FollowerRate {
  readonly #limits: HostLimits;
  #period: { readonly startMs: number; readonly lagBytes: number; acknowledgedBytes: number } | undefined;
  #sustainedBytesPerS = 0;
  #share = shareMax;
  /** When the pacing ends: Infinity until the followers have caught up, and undefined without pacing. */
  #pacedUntilMs: number | undefined;

  constructor(limits: HostLimits) {
    this.#limits = limits;
  }

  /** Infinity unless the lag has exceeded its limit, and for a node that is too slow to wait for. */
  get bytesPerS(): number {
    const isPaced =
      this.#pacedUntilMs !== undefined && this.#sustainedBytesPerS >= this.#limits.pacedBytesPerSMin;
    return isPaced ? this.#share * this.#sustainedBytesPerS : Number.POSITIVE_INFINITY;
  }

  /** Runs on every tick. Without a lag, the node acknowledges only what is written, so the rate is kept. */
  sample({ lagBytes, acknowledgedBytes }: LagSample, nowMs: number): void {
    this.#startOrEnd(lagBytes, nowMs);
    const period = this.#period;
    if (period !== undefined && lagBytes > 0) {
      period.acknowledgedBytes += acknowledgedBytes;
      const tookMs = nowMs - period.startMs;
      // A period ends with an acknowledgement, because one message can take most of it.
      if (tookMs < (acknowledgedBytes > 0 ? periodMs : stuckMs)) return;
      this.#adjust(period.acknowledgedBytes, period.lagBytes - lagBytes, tookMs);
    }
    this.#period = lagBytes > 0 ? { startMs: nowMs, lagBytes, acknowledgedBytes: 0 } : undefined;
  }

  #startOrEnd(lagBytes: number, nowMs: number): void {
    if (lagBytes > this.#limits.pacedLagBytes) this.#pacedUntilMs = Number.POSITIVE_INFINITY;
    if (this.#pacedUntilMs === undefined) return;
    // One tick without a lag is enough, because each large entry is a lag while it is in flight.
    if (lagBytes === 0) this.#pacedUntilMs = Math.min(this.#pacedUntilMs, nowMs + settleMs);
    if (nowMs >= this.#pacedUntilMs) this.#pacedUntilMs = undefined;
  }

  #adjust(acknowledgedBytes: number, gainedBytes: number, tookMs: number): void {
    if (Number.isFinite(this.bytesPerS)) {
      // Small and large writes each take the rate, and some commands pass no admission.
      const step = gainedBytes < shareStep * acknowledgedBytes ? -shareStep : shareStep / 2;
      this.#share = Math.min(shareMax, Math.max(shareMin, this.#share + step));
    }
    const measured = (1000 * acknowledgedBytes) / tookMs;
    const before = this.#sustainedBytesPerS;
    this.#sustainedBytesPerS = before === 0 || measured === 0 ? measured : (before + measured) / 2;
  }
}
