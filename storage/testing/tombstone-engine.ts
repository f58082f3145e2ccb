import type {
  Batch,
  Done,
  Maintenance,
  Range,
  RangeCursor,
  Rows,
  ScanOptions,
  WriteOptions,
} from "../contract/engine.ts";
import { EngineWrapper } from "../contract/engine-wrapper.ts";
import { keyText } from "../rows/key-text.ts";
import { changesOf } from "../rows/op-batch.ts";
import { SortedMap } from "../rows/sorted-map.ts";

/** Counts what RocksDB would keep of deleted `data` rows until a compaction, and what that would cost. */
export class TombstoneEngine extends EngineWrapper {
  /** The bytes of dead rows, by key. */
  readonly dead: SortedMap<number> = new SortedMap((_key, bytes) => bytes);
  /** The tombstones that scans have stepped over. */
  steps = 0;
  /** The live bytes that compactions have rewritten. */
  rewrittenBytes = 0;
  readonly compacted: Range[] = [];
  override readonly maintenance: Maintenance = {
    ...this.inner.maintenance,
    blobBytes: (family) => (family === "data" ? this.blobs : { total: 0, garbage: 0 }),
    compact: (range, done) => this.#compact(range, done),
  };
  /** A test sets this. Only a compaction of the whole family removes the garbage. */
  blobs: { readonly total: number; readonly garbage: number } = { total: 0, garbage: 0 };
  #cursors = 0;

  override write(batch: Batch, options: WriteOptions, done: Done): void {
    const { keys, families } = changesOf(batch);
    for (const [i, key] of keys.entries()) {
      const old = families[i] === "data" ? this.inner.get("data", key) : undefined;
      if (old !== undefined) this.dead.set(keyText(key), key.length + old.length);
    }
    this.inner.write(batch, options, done);
  }

  override scan(range: Range, options: ScanOptions): Rows {
    const page = this.inner.scan(range, options);
    const last = page.finished ? undefined : page.rows.at(-2);
    const [start, end] =
      options.reverse === true ? [last ?? range.start, range.end] : [range.start, last ?? range.end];
    this.steps += this.dead.measure(keyText(start), end && keyText(end)).count;
    return page;
  }

  override cursor(ranges: readonly Range[], opened?: () => void): RangeCursor {
    const cursor = this.inner.cursor(ranges, opened);
    this.#cursors += 1;
    return { next: (...limits) => cursor.next(...limits), close: () => void this.#cursors-- };
  }

  #compact(range: Range, done: Done): void {
    if (range.start.length === 0) this.blobs = { total: this.blobs.total - this.blobs.garbage, garbage: 0 };
    this.compacted.push(range);
    this.rewrittenBytes += this.maintenance.sampledBytes(range);
    const keys: string[] = [];
    if (range.family === "data" && this.#cursors === 0)
      this.dead.walk(
        keyText(range.start),
        range.end && keyText(range.end),
        false,
        (key) => keys.push(key) > 0,
      );
    for (const key of keys) this.dead.delete(key);
    this.inner.maintenance.compact(range, done);
  }
}
