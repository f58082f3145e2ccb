import type { Caches } from "#storage";

/** The memory limit per shard; about ten thousand short keys. */
const shardBytesMax = 2 ** 20;
/** Half of this holds the longest key, so every read of the TTL index makes progress. */
const shardBytesMin = 16 * 1024;
/** The least memory for all shards that a node leads. */
export const nodeBytesMin: number = 16 * 2 ** 20;
/** Approximate size of an entry without its key. */
const entryBytes = 64;

/** The memory for a node's upcoming expiries. It grows with the node's budget, as its caches do (ADR 34). */
export function upcomingBytes(caches: Caches): number {
  const { row, block } = caches.usage();
  return Math.max(nodeBytesMin, (row.capacityBytes + (block?.capacityBytes ?? 0)) / 8);
}

/** The share of `nodeBytes` for each of the shards that need more than the least share. */
export function shardShareBytes(nodeBytes: number, shards: number): number {
  return Math.min(shardBytesMax, Math.max(shardBytesMin, nodeBytes / shards));
}

/**
 * A bounded cache of a shard's earliest expiries. For evicted keys it keeps only the earliest time, at which
 * the TTL index must be read again. Times are wall clock in ms since 1970.
 */
export class UpcomingExpiries {
  /** Keys are latin1 strings, which retain no larger buffer. */
  readonly #cached: Map<string, number> = new Map();
  readonly #bytesMax: () => number;
  #bytes = 0;
  #earliestMs = Number.POSITIVE_INFINITY;
  #evictedFromMs = Number.POSITIVE_INFINITY;

  /** @param bytesMax - the current limit. The next `set` or `due` enforces a lower one. */
  constructor(bytesMax: () => number) {
    this.#bytesMax = bytesMax;
  }

  /** Whether this cache holds more than the least share of memory, or lacks keys. */
  get needsShare(): boolean {
    return this.#bytes > shardBytesMin || this.#evictedFromMs < Number.POSITIVE_INFINITY;
  }

  /** Nothing expires before this. */
  get nextMs(): number {
    return Math.min(this.#earliestMs, this.#evictedFromMs);
  }

  /** From this time on, keys that are not cached may expire. */
  get evictedFromMs(): number {
    return this.#evictedFromMs;
  }

  /**
   * How many of these index entries can be set without evicting a key that is due; at least one. The rest of
   * a scan would otherwise be discarded, and the index be read again for every few keys.
   */
  fitting(
    entries: readonly { readonly key: Uint8Array; readonly expiresMs: number }[],
    nowMs: number,
  ): number {
    let freeBytes = this.#bytesMax() / 4;
    for (const [at, { key, expiresMs }] of entries.entries()) {
      if (expiresMs <= nowMs) freeBytes -= key.length + entryBytes;
      if (freeBytes <= 0) return at + 1;
    }
    return entries.length;
  }

  /** Call before reading the whole TTL index into `set`. */
  startRescan(): void {
    this.#evictedFromMs = Number.POSITIVE_INFINITY;
  }

  get(key: string): number | undefined {
    return this.#cached.get(key);
  }

  set(key: string, expiresMs: number): void {
    this.delete(key);
    if (expiresMs >= this.#evictedFromMs) return;
    this.#cached.set(key, expiresMs);
    this.#bytes += key.length + entryBytes;
    this.#earliestMs = Math.min(this.#earliestMs, expiresMs);
    this.#trim();
  }

  delete(key: string): void {
    if (this.#cached.delete(key)) this.#bytes -= key.length + entryBytes;
  }

  /** Returns up to `limit` cached keys that expire by `nowMs`. */
  due(nowMs: number, limit: number): readonly string[] {
    this.#trim();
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

  #trim(): void {
    while (this.#bytes > this.#bytesMax()) this.#evict();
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
