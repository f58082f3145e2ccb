import { invariant } from "#runtime";
import type { Batch, Engine, Family } from "../engine.ts";
import { EngineWrapper } from "../engine-wrapper.ts";
import { OpBatch } from "../rows/op-batch.ts";
import { RowCache } from "./row-cache.ts";

export interface CacheSize {
  /** Capacity for keys and values. */
  readonly bytes: number;
  /** Maximum number of rows; a power of two. */
  readonly rows: number;
}

/** The default size. The memory is committed only as the cache fills. */
const defaultSize: CacheSize = { bytes: 32 * 1024 * 1024, rows: 2 ** 18 };

/**
 * Caches recently read user rows, because a hit is much cheaper than a call into RocksDB. All writes pass through this
 * engine and update the cache.
 */
export class CachedEngine extends EngineWrapper {
  readonly #rows: RowCache;

  constructor(engine: Engine, { bytes, rows }: CacheSize = defaultSize) {
    super(engine);
    this.#rows = new RowCache(bytes, rows);
  }

  override get(family: Family, key: Uint8Array): Uint8Array | undefined {
    if (family !== "data") return this.inner.get(family, key);
    const cached = this.#rows.get(key);
    if (cached !== undefined) return cached;
    const row = this.inner.get(family, key);
    if (row !== undefined) this.#rows.put(key, row);
    return row;
  }

  override write(batch: Batch, options: { readonly sync: boolean }, done: (error?: Error) => void): void {
    invariant(batch instanceof OpBatch, "the batch was created by a different kind of engine");
    const { families, keys, values } = batch;
    for (let i = 0; i < keys.length; i++)
      if (families[i] === "data") this.#rows.update(keys[i] as Uint8Array, values[i]);
    this.inner.write(batch, options, done);
  }
}
