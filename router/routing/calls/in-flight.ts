import { reserveShare } from "../tenants/reserve.ts";

export interface RouterLimits {
  /** Maximum number of requests in flight. */
  readonly requests: number;
  /** Maximum total size of the keys and values in flight (`max_inflight_bytes`). */
  readonly bytes: number;
}

export const defaultRouterLimits: RouterLimits = { requests: 20_000, bytes: 64 * 1024 * 1024 };

/** Admission control: counts the requests and bytes in flight in a router, and enforces their limits. */
export class InFlight {
  limits: RouterLimits;
  requests = 0;
  bytes = 0;
  /** Raises the limits by their reserves. The accounts then keep the largest users out of those (R86). */
  hasReserve = false;

  constructor(limits: RouterLimits) {
    this.limits = limits;
  }

  /** @returns false if a limit is reached. An oversized request is admitted if nothing else is in flight. */
  enter(bytes: number): boolean {
    const { limits } = this;
    const fits = this.bytes + bytes <= limits.bytes * this.#scale || this.requests === 0;
    if (this.requests >= limits.requests * this.#scale || !fits) return false;
    this.requests += 1;
    this.bytes += bytes;
    return true;
  }

  /** Counts a sub-request or a continuation of an admitted request. Never rejects. */
  join(bytes = 0): void {
    this.requests += 1;
    this.bytes += bytes;
  }

  /**
   * Adds `bytes` to a request that already holds `own` bytes.
   * @returns false if that would exceed the limit and other requests hold bytes too
   */
  grow(bytes: number, own: number): boolean {
    if (this.bytes > own && this.bytes + bytes > this.limits.bytes * this.#scale) return false;
    this.bytes += bytes;
    return true;
  }

  leave(bytes: number): void {
    this.requests -= 1;
    this.bytes -= bytes;
  }

  /** Whether a further request would need the reserve. */
  isAtLimit(bytes: number): boolean {
    return this.requests >= this.limits.requests || this.bytes + bytes > this.limits.bytes;
  }

  get #scale(): number {
    return this.hasReserve ? 1 + reserveShare : 1;
  }
}
