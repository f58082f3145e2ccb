import type { BlockCache, CacheUsage } from "../engine.ts";
import { loadBinding } from "./rocks-binding.ts";
import type { RocksDatabase } from "./rocks-database.ts";

/** The least memory for blocks, however large the indexes grow. */
const blockBytesMin = 4 * 2 ** 20;

/**
 * RocksDB's cache of uncompressed table blocks, which is one per process. RocksDB keeps the indexes and
 * filters of open tables outside it, and they grow with the data, so they are counted against its capacity
 * here.
 */
export class RocksBlockCache implements BlockCache {
  readonly #db: RocksDatabase;
  #capacityBytes = 0;

  constructor(db: RocksDatabase, capacityBytes: number) {
    this.#db = db;
    this.resize(capacityBytes);
  }

  usage(): CacheUsage {
    const capacityBytes = this.#capacityBytes;
    if (!this.#db.isOpen) return { hits: 0, misses: 0, usedBytes: 0, capacityBytes };
    const { data } = this.#db.columns;
    return {
      hits: data.native.getStat("rocksdb.block.cache.data.hit"),
      // RocksDB's own count of misses includes compactions and cursors, which do not fill the cache.
      misses: data.native.getStat("rocksdb.block.cache.data.add"),
      usedBytes: data.property("rocksdb.block-cache-usage") + this.#indexBytes(),
      capacityBytes,
    };
  }

  resize(capacityBytes: number): void {
    this.#capacityBytes = capacityBytes;
    const blockBytes = Math.max(blockBytesMin, capacityBytes - this.#indexBytes());
    loadBinding().config({ blockCacheSize: Math.floor(blockBytes) });
  }

  #indexBytes(): number {
    return Object.values(this.#db.columns).reduce(
      (sum, column) => sum + column.property("rocksdb.estimate-table-readers-mem"),
      0,
    );
  }
}
