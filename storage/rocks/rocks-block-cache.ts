import { setImmediate as nextIteration } from "node:timers/promises";
import type { Logger } from "#runtime";
import type { BlockCache, CacheUsage, IndexMemory } from "../contract/engine.ts";
import { dropTablePages } from "../disk/page-cache.ts";
import { planMemory, replicaBytes } from "../limits/memory-plan.ts";
import { loadBinding } from "./rocks-binding.ts";
import type { RocksDatabase } from "./rocks-database.ts";
import type { SizeSamples } from "./size-samples.ts";

/** Freeing blocks takes the main thread, so a drop frees this much in one iteration of the loop (R13). */
const dropStepBytes = 8 * 2 ** 20;

interface BlockCacheOptions {
  readonly memoryBytes: number | undefined;
  readonly countReplicas: () => number;
  readonly logger: Logger;
}

/**
 * RocksDB's cache of uncompressed table blocks, which is one per process. RocksDB keeps the indexes and
 * filters of open tables outside it. They grow with the data, as the replicas' state does, so the caches and
 * the write buffers share what both leave of the memory budget (ADR 34).
 */
export class RocksBlockCache implements BlockCache {
  readonly #db: RocksDatabase;
  readonly #samples: SizeSamples;
  readonly #memoryBytes: number | undefined;
  readonly #countReplicas: () => number;
  readonly #logger: Logger;
  #capacityBytes = 0;
  /** Finite while a drop shrinks the cache. */
  #ceilingBytes = Number.POSITIVE_INFINITY;

  constructor(
    db: RocksDatabase,
    samples: SizeSamples,
    { memoryBytes, countReplicas, logger }: BlockCacheOptions,
  ) {
    this.#logger = logger;
    this.#db = db;
    this.#samples = samples;
    this.#memoryBytes = memoryBytes;
    this.#countReplicas = countReplicas;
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
    loadBinding().config({ blockCacheSize: Math.floor(Math.min(capacityBytes, this.#ceilingBytes)) });
  }

  drop(done: () => void): void {
    // The kernel's cache goes first, or this one could be filled from it again.
    void dropTablePages(this.#db.sharing.path)
      .catch((err: unknown) => this.#logger.warn({ err }, "a scrub may read from the kernel's cache"))
      .then(() => this.#evictAll())
      .then(done);
  }

  /** The library has no call for this, but evicts blocks when the capacity falls. */
  async #evictAll(): Promise<void> {
    for (let bytes = this.usage().usedBytes; bytes > 0 && this.#db.isOpen; await nextIteration()) {
      bytes = Math.max(0, bytes - dropStepBytes);
      this.#setCeiling(bytes);
    }
    if (this.#db.isOpen) this.#setCeiling(Number.POSITIVE_INFINITY);
  }

  #setCeiling(bytes: number): void {
    this.#ceilingBytes = bytes;
    this.resize(this.#capacityBytes);
  }

  indexMemory(): IndexMemory {
    const tableBytes = this.#db.isOpen ? this.#db.sumOf("rocksdb.estimate-table-readers-mem") : 0;
    const usedBytes = tableBytes + this.#samples.heapBytes + this.#countReplicas() * replicaBytes;
    return { usedBytes, limitBytes: planMemory(this.#memoryBytes).indexBytesMax };
  }

  fitBudget(): number {
    const { writeBufferBytes, cacheBytes } = planMemory(this.#memoryBytes, this.indexMemory().usedBytes);
    this.#db.limitWriteBuffer(writeBufferBytes);
    return cacheBytes;
  }
}
