import { invariant } from "#runtime";
import type { Batch, Engine, Family } from "../engine.ts";
import { EngineWrapper } from "../engine-wrapper.ts";
import { OpBatch } from "../rows/op-batch.ts";
import { RowCache } from "./row-cache.ts";

export interface CacheSize {
  /** Of keys and values. */
  readonly bytes: number;
  /** Rows at most; a power of two. */
  readonly rows: number;
}

/** Memory is taken as rows come. */
const nodeCache: CacheSize = { bytes: 32 * 1024 * 1024, rows: 2 ** 18 };

/**
 * Keeps users' rows that were lately read, so that reading them again costs a tenth of a call into RocksDB. All writes
 * come through here, and change what is kept.
 */
export class CachedEngine extends EngineWrapper {
  readonly #rows: RowCache;

  constructor(engine: Engine, { bytes, rows }: CacheSize = nodeCache) {
    super(engine);
    this.#rows = new RowCache(bytes, rows);
  }

  override get(family: Family, key: Uint8Array): Uint8Array | undefined {
    if (family !== "data") return this.inner.get(family, key);
    const known = this.#rows.get(key);
    if (known !== undefined) return known;
    const row = this.inner.get(family, key);
    if (row !== undefined) this.#rows.put(key, row);
    return row;
  }

  override write(batch: Batch, options: { readonly sync: boolean }, done: (error?: Error) => void): void {
    invariant(batch instanceof OpBatch, "the batch was created by a different kind of engine");
    const { families, keys, values } = batch;
    for (let i = 0; i < keys.length; i++)
      if (families[i] === "data") this.#rows.change(keys[i] as Uint8Array, values[i]);
    this.inner.write(batch, options, done);
  }
}
