/** A longer time without a request ends a run. */
const pauseMsMax = 500;
/** A run is steady when it has this many requests, and this long a time between its first and its last. */
const steady = { requests: 3, ms: 1_000 };

/**
 * Distinguishes a principal's steady traffic from occasional requests, such as a command, a poll or a health
 * check. Only steady traffic is worth the throughput that its protection costs others (R86).
 */
export class Activity {
  /** The number of requests in the present run. */
  #requests = 0;
  #firstMs = 0;
  #lastMs = 0;
  /** The latest arrival or response. */
  #busyMs = Number.NEGATIVE_INFINITY;

  arrive(nowMs: number): void {
    if (nowMs - this.#busyMs > pauseMsMax) {
      this.#requests = 0;
      this.#firstMs = nowMs;
    }
    if (this.#requests < steady.requests) this.#requests += 1;
    this.#lastMs = nowMs;
    this.#busyMs = nowMs;
  }

  /** Waiting for a response is no pause, or an overload would hide a client that sends one at a time. */
  respond(nowMs: number): void {
    this.#busyMs = nowMs;
  }

  isSteady(nowMs: number): boolean {
    const isLong = this.#requests >= steady.requests && this.#lastMs - this.#firstMs >= steady.ms;
    return isLong && nowMs - this.#busyMs <= pauseMsMax;
  }
}
