/** The memory limit per shard; about ten thousand short keys. */
const bytesMax = 2 ** 20;
/** Approximate size of an entry without its key. */
const entryBytes = 64;

/**
 * A bounded cache of a shard's earliest expiries. For evicted keys it keeps only the earliest time, at which the TTL
 * index must be read again. Times are wall clock in ms since 1970.
 */
export class Upcoming {
  /** Keys are latin1 strings, which retain no larger buffer. */
  readonly #known: Map<string, number> = new Map();
  readonly #bytesMax: number;
  #bytes = 0;
  #earliestMs = Number.POSITIVE_INFINITY;
  #beyondMs = Number.POSITIVE_INFINITY;

  constructor(max: number = bytesMax) {
    this.#bytesMax = max;
  }

  /** Nothing expires before this. */
  get nextMs(): number {
    return Math.min(this.#earliestMs, this.#beyondMs);
  }

  /** From this time on, keys that are not cached may expire. */
  get beyondMs(): number {
    return this.#beyondMs;
  }

  /** Call before reading the whole TTL index into `set`. */
  beginAnew(): void {
    this.#beyondMs = Number.POSITIVE_INFINITY;
  }

  note(key: string, expiresMs: number): void {
    this.forget(key);
    if (expiresMs >= this.#beyondMs) return;
    this.#known.set(key, expiresMs);
    this.#bytes += key.length + entryBytes;
    this.#earliestMs = Math.min(this.#earliestMs, expiresMs);
    if (this.#bytes > this.#bytesMax) this.#letGo();
  }

  forget(key: string): void {
    if (this.#known.delete(key)) this.#bytes -= key.length + entryBytes;
  }

  /** Returns up to `limit` cached keys that expire by `nowMs`. */
  due(nowMs: number, limit: number): readonly string[] {
    if (this.#earliestMs > nowMs) return [];
    const due: string[] = [];
    let earliestMs = Number.POSITIVE_INFINITY;
    for (const [key, expiresMs] of this.#known) {
      if (expiresMs <= nowMs && due.push(key) === limit) return due;
      earliestMs = Math.min(earliestMs, expiresMs);
    }
    this.#earliestMs = earliestMs;
    return due;
  }

  /** Evicts the later half. */
  #letGo(): void {
    const byTime = [...this.#known].sort(([, a], [, b]) => a - b);
    for (const [key, expiresMs] of byTime.slice(byTime.length >> 1)) {
      this.#beyondMs = Math.min(this.#beyondMs, expiresMs);
      this.forget(key);
    }
  }
}
