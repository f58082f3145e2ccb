import type { BlockCache, CacheUsage, IndexMemory } from "../engine.ts";
import { planMemory } from "../limits/memory-plan.ts";
import { loadBinding } from "./rocks-binding.ts";
import type { RocksDatabase } from "./rocks-database.ts";
import type { SizeSamples } from "./size-samples.ts";

/**
 * RocksDB's cache of uncompressed table blocks, which is one per process. RocksDB keeps the indexes and
 * filters of open tables outside it. They grow with the data, so the caches and the write buffers share what
 * they leave of the memory budget (ADR 34).
 */
export class RocksBlockCache implements BlockCache {
  readonly #db: RocksDatabase;
  readonly #samples: SizeSamples;
  readonly #memoryBytes: number | undefined;
  #capacityBytes = 0;

  constructor(db: RocksDatabase, samples: SizeSamples, memoryBytes: number | undefined) {
    this.#db = db;
    this.#samples = samples;
    this.#memoryBytes = memoryBytes;
    this.resize(this.fitBudget() / 2);
  }

  usage(): CacheUsage {
    const capacityBytes = this.#capacityBytes;
    if (!this.#db.isOpen) return { hits: 0, misses: 0, usedBytes: 0, capacityBytes };
    const { data } = this.#db.columns;
    return {
      hits: data.native.getStat("rocksdb.block.cache.data.hit"),
      // RocksDB's own count of misses includes compactions and cursors, which do not fill the cache.
      misses: data.native.getStat("rocksdb.block.cache.data.add"),
      usedBytes: data.property("rocksdb.block-cache-usage"),
      capacityBytes,
    };
  }

  resize(capacityBytes: number): void {
    this.#capacityBytes = capacityBytes;
    loadBinding().config({ blockCacheSize: Math.floor(capacityBytes) });
  }

  indexMemory(): IndexMemory {
    const tableBytes = this.#db.isOpen ? this.#db.sumOf("rocksdb.estimate-table-readers-mem") : 0;
    const usedBytes = tableBytes + this.#samples.heapBytes;
    return { usedBytes, limitBytes: planMemory(this.#memoryBytes).indexBytesMax };
  }

  fitBudget(): number {
    const { writeBufferBytes, cacheBytes } = planMemory(this.#memoryBytes, this.indexMemory().usedBytes);
    this.#db.limitWriteBuffer(writeBufferBytes);
    return cacheBytes;
  }
}
