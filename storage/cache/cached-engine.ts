import type {
  Batch,
  BlockCache,
  Caches,
  Done,
  Engine,
  Erased,
  Family,
  PackedPage,
  Range,
  Rows,
  ScanOptions,
  WriteOptions,
} from "../contract/engine.ts";
import { EngineWrapper } from "../contract/engine-wrapper.ts";
import { changesOf } from "../rows/op-batch.ts";
import { RowCache } from "./row-cache.ts";

export interface CacheSize {
  /** The initial capacity, for keys, values and their index. */
  readonly bytes: number;
  /** Maximum number of rows; a power of two. */
  readonly rows: number;
}

/**
 * The indexes of tables change with writes and with later compactions, so the caches are fitted to the budget
 * after this many reads or written bytes. Unlike a timer, that costs an idle node nothing.
 */
export const readsPerFit = 16_384;
const writtenBytesPerFit = 8 * 2 ** 20;

/** The index takes at most a fifth of `bytes`, and at most 384 MiB because it is copied to grow. */
export function rowCacheSize(bytes: number): CacheSize {
  return { bytes, rows: 2 ** (31 - Math.clz32(Math.min(bytes / 128, 2 ** 24))) };
}

/**
 * Caches recently read user rows, because a hit is much cheaper than a call into RocksDB. All writes pass
 * through this engine and update the cache.
 */
export class CachedEngine extends EngineWrapper {
  readonly #rows: RowCache;
  readonly #blocks: BlockCache | undefined;
  readonly #caches = {
    readMisses: 0,
    usage: () => this.#usage(),
    indexMemory: () => this.#blocks?.indexMemory(),
    drop: (done: () => void) => (this.#blocks ?? this.inner.caches).drop(done),
  };
  override readonly caches: Caches = this.#caches;
  #hits = 0;
  #misses = 0;
  #readsSinceFit = 0;
  #writtenBytesSinceFit = 0;

  /** @param blocks - the cache of `engine`, which gets as much memory as the row cache */
  constructor(engine: Engine, { bytes, rows }: CacheSize, blocks?: BlockCache) {
    super(engine);
    this.#rows = new RowCache(bytes, rows);
    this.#blocks = blocks;
    this.#fit();
  }

  override get(family: Family, key: Uint8Array): Uint8Array | undefined {
    if (family !== "data") return this.inner.get(family, key);
    this.#countRead();
    const cached = this.#rows.get(key);
    if (cached !== undefined) {
      this.#hits += 1;
      return cached;
    }
    // An attempt that misses ends here, and its repetition is counted.
    const row = this.inner.get(family, key);
    this.#misses += 1;
    this.#caches.readMisses += 1;
    if (row !== undefined) this.#rows.put(key, row);
    return row;
  }

  override getMany(family: Family, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    if (family !== "data") return this.inner.getMany(family, keys);
    const cached = keys.map((key) => this.#rows.get(key));
    const uncached = keys.filter((_, at) => cached[at] === undefined);
    const stored = this.inner.getMany(family, uncached);
    for (const [at, row] of stored.entries())
      if (row !== undefined) this.#rows.put(uncached[at] as Uint8Array, row);
    let next = 0;
    return cached.map((row) => row ?? stored[next++]);
  }

  override scan(range: Range, options: ScanOptions): Rows {
    if (range.family === "data") this.#countBypass();
    return this.inner.scan(range, options);
  }

  override write(batch: Batch, options: WriteOptions, done: Done): void {
    const { families, keys, values } = changesOf(batch);
    for (let i = 0; i < keys.length; i++)
      if (families[i] === "data") this.#rows.update(keys[i] as Uint8Array, values[i]);
    this.#countWrite(batch);
    this.inner.write(batch, options, done);
  }

  /** The rows were absent, so the cache has no older values. */
  protected override ingested(page: PackedPage): void {
    this.#countWrite(page);
  }

  protected override erased({ keys }: Erased): void {
    if (keys.family === "data")
      for (let row = 0; row < keys.size; row++) this.#rows.update(keys.key(row), undefined);
    this.#countWrite(keys);
  }

  #countWrite({ bytes }: Pick<Batch, "bytes">): void {
    this.#writtenBytesSinceFit += bytes;
    if (this.#writtenBytesSinceFit >= writtenBytesPerFit) this.#fit();
  }

  #countBypass(): void {
    this.#caches.readMisses += 1;
    this.#countRead();
  }

  #countRead(): void {
    this.#readsSinceFit += 1;
    if (this.#readsSinceFit >= readsPerFit) this.#fit();
  }

  #fit(): void {
    this.#readsSinceFit = 0;
    this.#writtenBytesSinceFit = 0;
    if (this.#blocks === undefined) return;
    const eachBytes = Math.floor(this.#blocks.fitBudget() / 2);
    this.#rows.resize(eachBytes);
    this.#blocks.resize(eachBytes);
  }

  #usage(): ReturnType<Caches["usage"]> {
    const { usedBytes, capacityBytes } = this.#rows;
    const row = { hits: this.#hits, misses: this.#misses, usedBytes, capacityBytes };
    return this.#blocks === undefined ? { row } : { row, block: this.#blocks.usage() };
  }
}
