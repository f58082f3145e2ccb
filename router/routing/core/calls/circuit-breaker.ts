/** An outage begins after this long without a leader. A transfer of leadership or a split takes less. */
const noticeMs = 100;
/** An outage is short for this long, which covers an election and the default timeout of a request. */
const shortOutageMs = 5_000;
/** How long a miss counts as evidence of an outage. After that, the shard may have recovered. */
const evidenceMs = 1_000;
/** During an outage, one of the shard's reads is sent in each such interval. */
export const readProbeMs = 100;

export type Outage = "none" | "short" | "long";

/**
 * What a router knows of one shard's availability (R111, ADR 100). A *miss* is a call's failure to find a
 * leader that serves it. Misses without a response from a leader between them make an outage, and the first
 * such response ends it. A slow shard has no misses, so overload is never taken for an outage.
 */
export class CircuitBreaker {
  /** The times of the first and the latest miss. Undefined if a leader has responded since. */
  #misses: { readonly firstMs: number; latestMs: number } | undefined;
  #nextReadProbeMs = 0;

  outage(nowMs: number): Outage {
    const misses = this.#misses;
    if (misses === undefined || nowMs - misses.latestMs > evidenceMs) return "none";
    const lastedMs = misses.latestMs - misses.firstMs;
    if (lastedMs < noticeMs) return "none";
    return lastedMs < shortOutageMs ? "short" : "long";
  }

  recordMiss(nowMs: number): void {
    const misses = this.#misses;
    if (misses !== undefined && nowMs - misses.latestMs <= evidenceMs) misses.latestMs = nowMs;
    else this.#misses = { firstMs: nowMs, latestMs: nowMs };
  }

  /** Ends the outage, because a leader has responded. */
  close(): void {
    this.#misses = undefined;
  }

  /**
   * Lets the next read probe go at once, after a leader was named. The name may be stale, so the outage lasts
   * until that leader responds.
   */
  allowReadProbe(): void {
    this.#nextReadProbeMs = 0;
  }

  /** Whether a waiting read may be sent now, to find out if the shard is back. */
  takeReadProbe(nowMs: number): boolean {
    if (nowMs < this.#nextReadProbeMs) return false;
    this.#nextReadProbeMs = nowMs + readProbeMs;
    return true;
  }
}
