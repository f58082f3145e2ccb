export interface RouterLimits {
  /** Requests under way at once. */
  readonly requests: number;
  /** Keys and values of requests under way, together (`max_inflight_bytes`). */
  readonly bytes: number;
}

export const defaultRouterLimits: RouterLimits = { requests: 20_000, bytes: 64 * 1024 * 1024 };

/** What is under way in a router, and how much of it there may be. */
export class Load {
  limits: RouterLimits;
  requests = 0;
  bytes = 0;

  constructor(limits: RouterLimits) {
    this.limits = limits;
  }

  /** @returns false when there is no room. One larger than the whole limit may still come alone. */
  enter(bytes: number): boolean {
    const { limits } = this;
    const fits = this.bytes + bytes <= limits.bytes || this.requests === 0;
    if (this.requests >= limits.requests || !fits) return false;
    this.requests += 1;
    this.bytes += bytes;
    return true;
  }

  /** A part of a request that was let in. */
  join(): void {
    this.requests += 1;
  }

  /** What comes to a request that weighs `own` bytes already. @returns false when there is no room for it */
  grow(bytes: number, own: number): boolean {
    if (this.bytes > own && this.bytes + bytes > this.limits.bytes) return false;
    this.bytes += bytes;
    return true;
  }

  leave(bytes: number): void {
    this.requests -= 1;
    this.bytes -= bytes;
  }
}
