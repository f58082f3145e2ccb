import { invariant } from "#runtime";
import type { Batch, Family, Range, Rows, ScanOptions } from "../engine.ts";
import { EngineWrapper } from "../engine-wrapper.ts";
import type { Done } from "../journal/files.ts";
import { OpBatch } from "../rows/op-batch.ts";
import { Gaps } from "./gaps.ts";
import { rangeOf, type Span, spanOf } from "./spans.ts";

/**
 * Lets scans seek past key ranges that hold only tombstones. RocksDB steps over each tombstone until a compaction
 * removes it, so reading the head of a queue would cost as much as all items that were ever taken from it. Here only the
 * first scan pays for a tombstone. All writes pass through this engine, so a known gap never hides a row.
 */
export class GapSkippingEngine extends EngineWrapper {
  readonly #gaps: Readonly<Record<Family, Gaps>> = {
    raft: new Gaps(),
    data: new Gaps(),
    history: new Gaps(),
    meta: new Gaps(),
  };

  /** Announces tombstones that were written before this engine was opened. A wrong estimate costs only time. */
  seed(family: Family, span: Span, tombstones: number): void {
    this.#gaps[family].seed(span, tombstones);
  }

  override scan(range: Range, options: ScanOptions): Rows {
    const gaps = this.#gaps[range.family];
    if (gaps.isUnused || !(options.limit > 0)) return this.inner.scan(range, options);
    const span = spanOf(range);
    if (!gaps.concern(span)) return this.inner.scan(range, options);
    const { limit, maxBytes = Number.POSITIVE_INFINITY, reverse = false } = options;
    const parts = gaps.around(span);
    let rows: readonly Uint8Array[] = [];
    let bytes = 0;
    for (const part of reverse ? parts.reverse() : parts) {
      const left = { limit: limit - rows.length / 2, maxBytes: maxBytes - bytes, reverse };
      const page = this.inner.scan(rangeOf(range.family, part), left);
      gaps.learn(part, page, reverse);
      rows = rows.concat(page.rows);
      for (const row of page.rows) bytes += row.length;
      if (!page.finished) return { rows, finished: false };
    }
    return { rows, finished: true };
  }

  override write(batch: Batch, options: { readonly sync: boolean }, done: Done): void {
    invariant(batch instanceof OpBatch, "the batch was created by a different kind of engine");
    const { families, keys, values } = batch;
    for (let i = 0; i < keys.length; i++) {
      const gaps = this.#gaps[families[i] as Family];
      if (values[i] === undefined) gaps.deleted(keys[i] as Uint8Array);
      else gaps.written(keys[i] as Uint8Array);
    }
    this.inner.write(batch, options, done);
  }

  override compact(range: Range, done: Done): void {
    const forget = this.#gaps[range.family].compacting(spanOf(range));
    this.inner.compact(range, (error) => {
      forget();
      done(error);
    });
  }
}
