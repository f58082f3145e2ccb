/** The memory limit per shard; about ten thousand short keys. */
const bytesMax = 2 ** 20;
/** Approximate size of an entry without its key. */
const entryBytes = 64;

/**
 * A bounded cache of a shard's earliest expiries. For evicted keys it keeps only the earliest time, at which
 * the TTL index must be read again. Times are wall clock in ms since 1970.
 */
export class UpcomingExpiries {
  /** Keys are latin1 strings, which retain no larger buffer. */
  readonly #cached: Map<string, number> = new Map();
  readonly #bytesMax: number;
  #bytes = 0;
  #earliestMs = Number.POSITIVE_INFINITY;
  #evictedFromMs = Number.POSITIVE_INFINITY;

  constructor(max: number = bytesMax) {
    this.#bytesMax = max;
  }

  /** Nothing expires before this. */
  get nextMs(): number {
    return Math.min(this.#earliestMs, this.#evictedFromMs);
  }

  /** From this time on, keys that are not cached may expire. */
  get evictedFromMs(): number {
    return this.#evictedFromMs;
  }

  /** Call before reading the whole TTL index into `set`. */
  startRescan(): void {
    this.#evictedFromMs = Number.POSITIVE_INFINITY;
  }

  set(key: string, expiresMs: number): void {
    this.delete(key);
    if (expiresMs >= this.#evictedFromMs) return;
    this.#cached.set(key, expiresMs);
    this.#bytes += key.length + entryBytes;
    this.#earliestMs = Math.min(this.#earliestMs, expiresMs);
    if (this.#bytes > this.#bytesMax) this.#evict();
  }

  delete(key: string): void {
    if (this.#cached.delete(key)) this.#bytes -= key.length + entryBytes;
  }

  /** Returns up to `limit` cached keys that expire by `nowMs`. */
  due(nowMs: number, limit: number): readonly string[] {
    if (this.#earliestMs > nowMs) return [];
    const due: string[] = [];
    let earliestMs = Number.POSITIVE_INFINITY;
    for (const [key, expiresMs] of this.#cached) {
      if (expiresMs <= nowMs && due.push(key) === limit) return due;
      earliestMs = Math.min(earliestMs, expiresMs);
    }
    this.#earliestMs = earliestMs;
    return due;
  }

  /** Evicts the later half. */
  #evict(): void {
    const byTime = [...this.#cached].sort(([, a], [, b]) => a - b);
    for (const [key, expiresMs] of byTime.slice(byTime.length >> 1)) {
      this.#evictedFromMs = Math.min(this.#evictedFromMs, expiresMs);
      this.delete(key);
    }
  }
}
