import type { Engine, Family, Range } from "../contract/engine.ts";
import { type CountedSize, countedBytesMax, countedRowsMax } from "../rows/counted-size.ts";
import { keyText } from "../rows/key-text.ts";
import { firstEndingAfter, overlapping, rangeOf, type Span, spanOf } from "../rows/spans.ts";

/** A span that outgrows this is dropped: it has enough samples by then to be estimated. */
const spanRowsMax = 4 * countedRowsMax;
/** Limit of rows over all spans. Each row is a string that every full garbage collection visits. */
const rowsMax = 65_536;
const spansMax = 16_384;

/** A span with the size of every row in it. */
interface CountedSpan extends Span {
  readonly rows: Map<string, number>;
}

/**
 * Counts small ranges of one family, and remembers the rows it has read. RocksDB keeps a tombstone for each
 * deleted row until a compaction, which an idle node may never run, and a scan walks over all of them. A
 * remembered span follows every write, so it stays exact and is not scanned again.
 */
export class CountedRanges {
  readonly #family: Family;
  /** Disjoint, in key order. */
  #spans: CountedSpan[] = [];
  #rows = 0;

  constructor(family: Family) {
    this.#family = family;
  }

  /** Like `countedSize`, but it may count beyond the limits if that needs no scan. */
  count(engine: Pick<Engine, "scan">, range: Range): CountedSize {
    const { start, end } = spanOf(range);
    let bytes = 0;
    let keys = 0;
    for (let from = start; from < end;) {
      if (keys >= countedRowsMax || bytes >= countedBytesMax) return { bytes, keys, finished: false };
      const span = this.#spanAt(engine, from, end);
      for (const [key, size] of span.rows) {
        if (key < start || key >= end) continue;
        bytes += size;
        keys += 1;
      }
      from = span.end;
    }
    return { bytes, keys, finished: true };
  }

  /**
   * Must be called for every write to the family.
   * @param bytes - the size of key and value; undefined for a deletion
   */
  change(key: Uint8Array, bytes: number | undefined): void {
    if (this.#spans.length === 0) return;
    const text = keyText(key);
    const at = firstEndingAfter(this.#spans, text);
    const span = this.#spans[at];
    if (span === undefined || span.start > text) return;
    const { rows } = span;
    this.#rows -= rows.size;
    if (bytes === undefined) rows.delete(text);
    else rows.set(text, bytes);
    if (rows.size > spanRowsMax || this.#rows + rows.size > rowsMax) this.#spans.splice(at, 1);
    else this.#rows += rows.size;
  }

  /** Replaces `change` for all keys of a span. The next count reads them again. */
  forget(span: Span): void {
    const [from, to] = overlapping(this.#spans, span);
    for (const { rows } of this.#spans.splice(from, to - from)) this.#rows -= rows.size;
  }

  /** The span that contains `from`. A missing one is read, up to `end` or the next span. */
  #spanAt(engine: Pick<Engine, "scan">, from: string, end: string): CountedSpan {
    const at = firstEndingAfter(this.#spans, from);
    const next = this.#spans[at];
    if (next !== undefined && next.start <= from) return next;
    const span = this.#read(engine, from, next !== undefined && next.start < end ? next.start : end);
    if (this.#spans.length >= spansMax) {
      this.#spans = [];
      this.#rows = 0;
    } else if (this.#rows + span.rows.size <= rowsMax) {
      this.#spans.splice(at, 0, span);
      this.#rows += span.rows.size;
    }
    return span;
  }

  #read(engine: Pick<Engine, "scan">, start: string, end: string): CountedSpan {
    const range = rangeOf(this.#family, { start, end });
    const found = engine.scan(range, { limit: countedRowsMax, maxBytes: countedBytesMax });
    const rows = new Map<string, number>();
    let last = start;
    for (let i = 0; i < found.rows.length; i += 2) {
      last = keyText(found.rows[i] as Uint8Array);
      rows.set(last, last.length + (found.rows[i + 1] as Uint8Array).length);
    }
    return { start, end: found.finished ? end : `${last}\0`, rows };
  }
}
