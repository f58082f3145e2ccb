import { invariant, reserveShare } from "#runtime";

export interface RouterLimits {
  /** Maximum number of requests in flight. */
  readonly requests: number;
  /** Maximum total size of the keys and values in flight (`max_inflight_bytes`). */
  readonly bytes: number;
}

export const defaultRouterLimits: RouterLimits = { requests: 20_000, bytes: 64 * 1024 * 1024 };

export const inFlightFullText = "this router has too many requests or bytes in flight";

/**
 * The budget for requests that wait for a shard whose outage is not short. It has this many permits, and this
 * share of the limit of bytes. More callers would only occupy their own connections and queues.
 */
const longWaitsMax = 32;
const longWaitsShare = 1 / 16;
/** A request and its calls have a permit each, and the calls of an admitted request are not limited. */
const permitsPerRequest = 2;

/**
 * The request on whose behalf a call is made. While the call waits for an unavailable shard, the request must
 * hold nothing that other shards need (R111). Each layer that holds something implements this interface, and
 * passes both methods on to its own requester.
 */
export interface Requester {
  /**
   * Releases the request's places in queues, and moves its memory to the budget for waiting requests, where
   * it may stay until the request ends. Each call of the request that begins to wait calls it.
   * @returns false if the budget has no room. Nothing has changed then.
   */
  beginWait(budget: RouterLimits): boolean;
  /** A call has stopped waiting. Calls `resume`, at once or later, when it may continue. */
  endWait?(resume: () => void): void;
}

/** An intent whose caller holds something while it is served. */
export interface Requested {
  readonly requester?: Requester | undefined;
}

/** What some permits of a router hold. Only a permit changes it. */
class Pool {
  requests = 0;
  bytes = 0;

  /** Whether a further request fits `scale` times the limits. An oversized one fits an empty pool. */
  admits(bytes: number, limits: RouterLimits, scale = 1): boolean {
    if (this.requests >= limits.requests * scale) return false;
    return this.requests === 0 || this.bytes + bytes <= limits.bytes * scale;
  }

  add(requests: number, bytes: number): void {
    this.requests += requests;
    this.bytes += bytes;
  }
}

/**
 * Admission control: limits the requests and bytes in flight in a router. Each request holds a permit until
 * it ends. A request that waits for an unavailable shard moves its permit to a second pool (R111).
 */
export class InFlight {
  limits: RouterLimits;
  /** Raises the limits by their reserves. The accounts then keep the largest users out of those (R86). */
  hasReserve = false;
  readonly #active = new Pool();
  readonly #waiting = new Pool();

  constructor(limits: RouterLimits) {
    this.limits = limits;
  }

  /** All permits, including the waiting ones. */
  get requests(): number {
    return this.#active.requests + this.#waiting.requests;
  }

  get bytes(): number {
    return this.#active.bytes + this.#waiting.bytes;
  }

  /**
   * The budget for the requests that wait. For a short wait it holds all that the router admits, so that an
   * election fails no request.
   */
  waitBudget(wait: "short" | "long"): RouterLimits {
    const { requests, bytes } = this.limits;
    if (wait === "long") return { requests: longWaitsMax, bytes: bytes * longWaitsShare };
    const scale = 1 + reserveShare;
    return { requests: requests * scale * permitsPerRequest, bytes: bytes * scale };
  }

  /** @returns undefined at a limit. An oversized request is admitted if nothing else is in flight. */
  admit(bytes: number, requester?: Requester): InFlightPermit | undefined {
    return this.#active.admits(bytes, this.limits, this.#scale) ? this.join(bytes, requester) : undefined;
  }

  /** Counts a sub-request or a continuation of an admitted request. Never rejects. */
  join(bytes = 0, requester?: Requester): InFlightPermit {
    return new InFlightPermit(this.#active, this.#waiting, bytes, requester);
  }

  /**
   * Adds `bytes` to a permit.
   * @returns false if that would exceed the limit and other requests hold bytes too
   */
  grow(permit: InFlightPermit, bytes: number): boolean {
    const pool = permit.hasWaited ? this.#waiting : this.#active;
    if (pool.bytes > permit.bytes && pool.bytes + bytes > this.limits.bytes * this.#scale) return false;
    permit.add(bytes);
    return true;
  }

  /** Whether a further request would need the reserve. */
  isAtLimit(bytes: number): boolean {
    return this.#active.requests >= this.limits.requests || this.#active.bytes + bytes > this.limits.bytes;
  }

  get #scale(): number {
    return this.hasReserve ? 1 + reserveShare : 1;
  }
}

/**
 * One request in flight, with its bytes. Its holder releases it exactly once, or passes it on. A second
 * release would let the router exceed its limits permanently.
 */
export class InFlightPermit implements Requester {
  /** The pool in which the permit counts; undefined after the release. */
  #pool: Pool | undefined;
  readonly #active: Pool;
  readonly #waiting: Pool;
  readonly #requester: Requester | undefined;
  #bytes: number;

  constructor(active: Pool, waiting: Pool, bytes: number, requester: Requester | undefined) {
    this.#pool = active;
    this.#active = active;
    this.#waiting = waiting;
    this.#requester = requester;
    this.#bytes = bytes;
    active.add(1, bytes);
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Whether the permit counts in the budget for waiting requests. */
  get hasWaited(): boolean {
    return this.#pool === this.#waiting;
  }

  /** @internal `InFlight.grow` checks the limit first. */
  add(bytes: number): void {
    invariant(this.#pool !== undefined, "a released permit takes no more bytes (R41)");
    this.#pool.add(0, bytes);
    this.#bytes += bytes;
  }

  beginWait(budget: RouterLimits): boolean {
    const active = this.#pool;
    const waiting = this.#waiting;
    // A call may outlast its request, as the finish of a transaction does.
    if (active === undefined) return true;
    if (active === waiting) return this.#requester?.beginWait(budget) ?? true;
    if (!waiting.admits(this.#bytes, budget)) return false;
    // The permit moves first, because the requester may start other requests when it leaves a queue.
    this.#moveTo(waiting);
    if (this.#requester?.beginWait(budget) ?? true) return true;
    this.#moveTo(active);
    return false;
  }

  endWait(resume: () => void): void {
    if (this.#pool === undefined || this.#requester?.endWait === undefined) resume();
    else this.#requester.endWait(resume);
  }

  /** Call when none of the request's calls waits any more, so that it grows within the router's own limit. */
  reactivate(): void {
    if (this.hasWaited) this.#moveTo(this.#active);
  }

  release(): void {
    this.#moveTo(undefined);
  }

  #moveTo(next: Pool | undefined): void {
    invariant(this.#pool !== undefined, "a permit is released once (R41)");
    this.#pool.add(-1, -this.#bytes);
    if (next !== undefined) next.add(1, this.#bytes);
    this.#pool = next;
  }
}
