import { applySliceBytes, dataKey } from "#proto";
import { type Family, type OverlayBatch, type Range, type Rows, readEach, type ScanOptions } from "#storage";
import type { RowBatch, RowSource } from "./ranges.ts";
import { expiryRow } from "./ttl-index.ts";

/** Values of the default maximum size fill a slice with this many keys. */
const firstKeys = 8;

/**
 * The batch of a dry run, which finds the rows that a command will read (R101). It discards writes. It
 * reports every key as absent and notes it, so that one attempt finds all keys. Scans are real, and can miss.
 * After it has read as much as an entry may load, it reports no more rows (R115).
 */
export class NeededRows implements RowBatch {
  /** The real rows, for a read whose result decides what else is needed. */
  readonly stored: RowSource = {
    get: (family, key) => (this.#isSpent ? undefined : this.#batch.get(family, key)),
    scan: (range, options) => this.scan(range, options),
  };
  /** The idempotency records that the commands may add, which decide the length of the sweep. */
  records = 0;
  readonly #keys: Map<Family, Uint8Array[]> = new Map();
  readonly #batch: OverlayBatch;
  readonly #readBytesBefore: number;

  constructor(batch: OverlayBatch) {
    this.#batch = batch;
    this.#readBytesBefore = batch.readBytes;
  }

  get #isSpent(): boolean {
    return this.#batch.readBytes - this.#readBytesBefore >= applySliceBytes;
  }

  /** Notes a row for `preload`. */
  need(family: Family, key: Uint8Array): void {
    this.#keys.getOrInsert(family, []).push(key);
  }

  needValue(keyspace: number, key: Uint8Array): void {
    this.need("data", dataKey(keyspace, key));
  }

  needTtlEntry(keyspace: number, key: Uint8Array): void {
    this.need("meta", expiryRow(keyspace, key));
  }

  get(family: Family, key: Uint8Array): undefined {
    this.need(family, key);
    return undefined;
  }

  scan(range: Range, options: ScanOptions): Rows {
    return this.#isSpent ? { rows: [], finished: true } : this.#batch.preloadPage(range, options);
  }

  put(): void {}

  delete(): void {}

  /**
   * Reads the noted keys into the batch, in place of those of the previous entry.
   * @param expectsLargeRows - the first rows are fetched alone, because the entry may have no use for more
   */
  preload(expectsLargeRows: boolean): void {
    if (this.#keys.size === 0) return;
    this.#batch.dropPreloaded();
    readEach(this.#keys, ([family, keys]) => {
      if (expectsLargeRows) this.#batch.preload(family, keys.slice(0, firstKeys));
      this.#batch.preload(family, keys);
    });
  }
}
