import { type Family, type OverlayBatch, type Range, type Rows, readEach, type ScanOptions } from "#storage";
import type { RowBatch } from "./ranges.ts";

/**
 * The batch of a dry run, which finds the rows that a command will read (R101). It discards writes. It
 * reports every key as absent and notes it, so that one attempt finds all keys. Scans are real, and can miss.
 */
export class NeededRows implements RowBatch {
  /** The turn's batch, for a read whose result decides what else is needed. */
  readonly batch: OverlayBatch;
  /** The idempotency records that the commands may add, which decide the length of the sweep. */
  records = 0;
  readonly #keys: Map<Family, Uint8Array[]> = new Map();

  constructor(batch: OverlayBatch) {
    this.batch = batch;
  }

  get(family: Family, key: Uint8Array): undefined {
    const keys = this.#keys.get(family);
    if (keys === undefined) this.#keys.set(family, [key]);
    else keys.push(key);
    return undefined;
  }

  scan(range: Range, options: ScanOptions): Rows {
    return this.batch.scan(range, options);
  }

  put(): void {}

  delete(): void {}

  /** Reads the noted keys into the batch, in place of those of the previous entry. */
  preload(): void {
    if (this.#keys.size === 0) return;
    this.batch.dropPreloaded();
    readEach(this.#keys, ([family, keys]) => this.batch.preload(family, keys));
  }
}
