import { invariant } from "#runtime";
import {
  type Batch,
  type Caches,
  type Engine,
  type Family,
  type Maintenance,
  noCaches,
  type Range,
  type Rows,
  type ScanOptions,
} from "../contract/engine.ts";
import { type Fetches, noFetches } from "../contract/fetch.ts";
import { OpBatch } from "../rows/op-batch.ts";

export type RowSource = Pick<Engine, "get" | "scan">;

function reject(): never {
  invariant(false, "the store of a stopped node is only read, by key or by range (R118)");
}

/** Lets the code that loads a replica's state, which takes an `Engine`, read from a `RowSource`. */
export class ReadingEngine implements Engine {
  readonly fetches: Fetches = noFetches;
  readonly caches: Caches = noCaches;
  readonly syncs: number = 0;
  readonly cursor: Engine["cursor"] = reject;
  readonly write: Engine["write"] = reject;
  readonly prepareIngest: Engine["prepareIngest"] = reject;
  readonly ingest: Engine["ingest"] = reject;
  readonly erase: Engine["erase"] = reject;
  readonly approximateSize: Engine["approximateSize"] = reject;
  readonly diskSpace: Engine["diskSpace"] = reject;
  readonly close: Engine["close"] = reject;
  readonly #source: RowSource;

  constructor(source: RowSource) {
    this.#source = source;
  }

  get maintenance(): Maintenance {
    return reject();
  }

  get(family: Family, key: Uint8Array): Uint8Array | undefined {
    return this.#source.get(family, key);
  }

  getMany(family: Family, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    return keys.map((key) => this.get(family, key));
  }

  scan(range: Range, options: ScanOptions): Rows {
    return this.#source.scan(range, options);
  }

  batch(): Batch {
    return new OpBatch();
  }
}
