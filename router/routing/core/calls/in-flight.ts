import { invariant } from "#runtime";
import { reserveShare } from "../admission/reserve.ts";

export interface RouterLimits {
  /** Maximum number of requests in flight. */
  readonly requests: number;
  /** Maximum total size of the keys and values in flight (`max_inflight_bytes`). */
  readonly bytes: number;
}

export const defaultRouterLimits: RouterLimits = { requests: 20_000, bytes: 64 * 1024 * 1024 };

export const inFlightFullText = "this router has too many requests or bytes in flight";

/** What all permits of a router hold. Only a permit changes it. */
interface Totals {
  requests: number;
  bytes: number;
}

/**
 * Admission control: limits the requests and bytes in flight in a router. Each request holds a permit until
 * it ends.
 */
export class InFlight {
  limits: RouterLimits;
  /** Raises the limits by their reserves. The accounts then keep the largest users out of those (R86). */
  hasReserve = false;
  readonly #totals: Totals = { requests: 0, bytes: 0 };

  constructor(limits: RouterLimits) {
    this.limits = limits;
  }

  get requests(): number {
    return this.#totals.requests;
  }

  get bytes(): number {
    return this.#totals.bytes;
  }

  /** @returns undefined at a limit. An oversized request is admitted if nothing else is in flight. */
  admit(bytes: number): InFlightPermit | undefined {
    if (this.requests >= this.limits.requests * this.#scale) return undefined;
    if (this.requests > 0 && !this.#hasRoomFor(bytes)) return undefined;
    return new InFlightPermit(this.#totals, bytes);
  }

  /** Counts a sub-request or a continuation of an admitted request. Never rejects. */
  join(bytes = 0): InFlightPermit {
    return new InFlightPermit(this.#totals, bytes);
  }

  /**
   * Adds `bytes` to a permit.
   * @returns false if that would exceed the limit and other requests hold bytes too
   */
  grow(permit: InFlightPermit, bytes: number): boolean {
    if (this.bytes > permit.bytes && !this.#hasRoomFor(bytes)) return false;
    permit.add(bytes);
    return true;
  }

  /** Whether a further request would need the reserve. */
  isAtLimit(bytes: number): boolean {
    return this.requests >= this.limits.requests || this.bytes + bytes > this.limits.bytes;
  }

  #hasRoomFor(bytes: number): boolean {
    return this.bytes + bytes <= this.limits.bytes * this.#scale;
  }

  get #scale(): number {
    return this.hasReserve ? 1 + reserveShare : 1;
  }
}

/**
 * One request in flight, with its bytes. Its holder releases it exactly once, or passes it on. A second
 * release would let the router exceed its limits permanently.
 */
export class InFlightPermit {
  /** The totals in which the permit counts; undefined after the release. */
  #totals: Totals | undefined;
  #bytes: number;

  constructor(totals: Totals, bytes: number) {
    this.#totals = totals;
    this.#bytes = bytes;
    totals.requests += 1;
    totals.bytes += bytes;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** @internal `InFlight.grow` checks the limit first. */
  add(bytes: number): void {
    invariant(this.#totals !== undefined, "a released permit takes no more bytes (R41)");
    this.#totals.bytes += bytes;
    this.#bytes += bytes;
  }

  release(): void {
    const totals = this.#totals;
    invariant(totals !== undefined, "a permit is released once (R41)");
    this.#totals = undefined;
    totals.requests -= 1;
    totals.bytes -= this.#bytes;
  }
}
