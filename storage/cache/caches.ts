/** The counters and the size of one cache. The counters start at zero when the engine opens. */
export interface CacheUsage {
  readonly hits: number;
  readonly misses: number;
  readonly usedBytes: number;
  readonly capacityBytes: number;
}

/** What an engine reports about its caches. Neither member needs I/O. */
export interface Caches {
  /**
   * The reads of user rows that neither the journal's memtable nor the row cache could serve: each such `get`, and each
   * `getMany` and `scan`. A caller compares it before and after a request, to learn whether the request missed memory.
   */
  readonly readMisses: number;
  /** Only RocksDB has a block cache. */
  usage(): { readonly row: CacheUsage; readonly block?: CacheUsage };
}

/** The cache of the engine behind the row cache. */
export interface BlockCache {
  usage(): CacheUsage;
  resize(capacityBytes: number): void;
}

/** The report of an engine that has no row cache in front of it. */
export const noCaches: Caches = {
  readMisses: 0,
  usage: () => ({ row: { hits: 0, misses: 0, usedBytes: 0, capacityBytes: 0 } }),
};
