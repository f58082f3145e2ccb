import type { Engine, Range, Rows, ScanOptions } from "../contract/engine.ts";
import { keyText } from "../rows/key-text.ts";
import { SortedMap } from "../rows/sorted-map.ts";
import { firstEndingAfter, overlapping, rangeOf, type Span, spanOf } from "../rows/spans.ts";

/** One in this many deletes is sampled. */
const deletesOneIn = 32;
/** Beyond this many samples, neighbours are merged. */
const samplesMax = 2048;
/** With fewer tombstones, stepping over them costs no more than another seek. */
const tombstonesMin = 64;
/** Beyond this many gaps, all are forgotten and learned again. */
const gapsMax = 1024;

/**
 * The key ranges of one family that are known to have no rows, and are likely to have many tombstones.
 * RocksDB steps over each tombstone until a compaction removes it, so reading the head of a queue would cost
 * as much as all items that were ever taken from it. With the gaps, only the first scan pays for a tombstone.
 */
export class Gaps {
  /** Sampled deleted keys, each with the number of tombstones that it represents. */
  #tombstones: SortedMap<number> = newSamples();
  #deletes = 0;
  /** Disjoint, not adjacent, in key order. */
  #gaps: Span[] = [];

  /** Scans `engine`, seeking past the known gaps, and learns new ones. */
  scan(engine: Engine, range: Range, options: ScanOptions): Rows {
    const { limit, maxBytes = Number.POSITIVE_INFINITY, reverse = false } = options;
    if (this.#tombstones.weight < tombstonesMin || !(limit > 0)) return engine.scan(range, options);
    const span = spanOf(range);
    if (!this.#concern(span)) return engine.scan(range, options);
    const parts = this.#around(span);
    let rows: readonly Uint8Array[] = [];
    let bytes = 0;
    for (const part of reverse ? parts.reverse() : parts) {
      const left = { limit: limit - rows.length / 2, maxBytes: maxBytes - bytes, reverse };
      const page = engine.scan(rangeOf(range.family, part), left);
      this.#learn(part, page, reverse);
      rows = rows.concat(page.rows);
      for (const row of page.rows) bytes += row.length;
      if (!page.finished) return { rows, finished: false };
    }
    return { rows, finished: true };
  }

  /** Whether a scan of `span` can meet enough tombstones to matter. */
  #concern({ start, end }: Span): boolean {
    return start < end && this.#tombstones.measure(start, end).weight >= tombstonesMin;
  }

  deleted(key: Uint8Array): void {
    if (++this.#deletes % deletesOneIn !== 0) return;
    // A key that is deleted again still has one tombstone per file.
    const text = keyText(key);
    if (this.#tombstones.get(text) === undefined) this.#tombstones.set(text, deletesOneIn);
    if (this.#tombstones.size > samplesMax) this.#thin();
  }

  /**
   * Records tombstones of which only the span is known. They are attributed to its first and last key, so
   * that a scan that enters the span from either side learns its gap, and the rows inside it do not each
   * start one.
   */
  seed({ start, end }: Span, tombstones: number): void {
    for (const key of [start, end.endsWith("\0") ? end.slice(0, -1) : start])
      this.#tombstones.set(key, (this.#tombstones.get(key) ?? 0) + Math.ceil(tombstones / 2));
  }

  /** Must be called for every put. */
  written(key: Uint8Array): void {
    if (this.#gaps.length === 0) return;
    const text = keyText(key);
    this.filled({ start: text, end: `${text}\0` });
  }

  /** Replaces `written` for all keys of a span. */
  filled(span: Span): void {
    const [from, to] = overlapping(this.#gaps, span);
    if (from === to) return;
    const pieces = [
      { start: (this.#gaps[from] as Span).start, end: span.start },
      { start: span.end, end: (this.#gaps[to - 1] as Span).end },
    ];
    this.#gaps.splice(from, to - from, ...pieces.filter((piece) => this.#concern(piece)));
    if (this.#gaps.length > gapsMax) this.#gaps = [];
  }

  /** The parts of `span` outside the gaps, in key order. */
  #around(span: Span): Span[] {
    const parts: Span[] = [];
    let { start } = span;
    for (const gap of this.#gaps.slice(...overlapping(this.#gaps, span))) {
      if (start < gap.start) parts.push({ start, end: gap.start });
      start = gap.end;
    }
    if (start < span.end) parts.push({ start, end: span.end });
    return parts;
  }

  /** Records the gaps between the rows that a scan of `part`, which overlaps no gap, has just returned. */
  #learn(part: Span, { rows, finished }: Rows, reverse: boolean): void {
    const count = rows.length / 2;
    const keyAt = (i: number): string => keyText(rows[2 * (reverse ? count - 1 - i : i)] as Uint8Array);
    // The scan saw nothing beyond its last row.
    const seen = finished
      ? part
      : reverse
        ? { ...part, start: keyAt(0) }
        : { ...part, end: keyAt(count - 1) };
    // Gap i precedes row i. Most runs of rows have few tombstones among them, and need no further division.
    const search = (first: number, last: number): void => {
      const start = first === 0 ? seen.start : `${keyAt(first - 1)}\0`;
      const span = { start, end: last < count ? keyAt(last) : seen.end };
      if (!this.#concern(span)) return;
      if (first === last) return this.#add(span);
      const middle = (first + last) >> 1;
      search(first, middle);
      search(middle + 1, last);
    };
    search(0, count);
  }

  /** Returns a function that forgets the tombstones which a compaction of `span` from now removes. */
  compacting({ start, end }: Span): () => void {
    const removed: string[] = [];
    this.#tombstones.walk(start, end, false, (key) => removed.push(key) > 0);
    return () => {
      for (const key of removed) this.#tombstones.delete(key);
      this.#gaps = this.#gaps.filter((gap) => this.#concern(gap));
    };
  }

  #add(gap: Span): void {
    if (this.#gaps.length >= gapsMax) this.#gaps = [];
    const at = firstEndingAfter(this.#gaps, gap.start);
    const before = this.#gaps[at - 1]?.end === gap.start ? this.#gaps[at - 1] : undefined;
    const after = this.#gaps[at]?.start === gap.end ? this.#gaps[at] : undefined;
    const from = before === undefined ? at : at - 1;
    const to = after === undefined ? at : at + 1;
    this.#gaps.splice(from, to - from, { start: (before ?? gap).start, end: (after ?? gap).end });
  }

  /** Merges runs of samples up to four times the average weight, which at least halves their number. */
  #thin(): void {
    const thinned = newSamples();
    const weightMax = (4 * this.#tombstones.weight) / samplesMax;
    let last: { readonly key: string; readonly weight: number } | undefined;
    this.#tombstones.walk("", undefined, false, (key, weight) => {
      if (last === undefined || last.weight + weight > weightMax) last = { key, weight };
      else last = { key: last.key, weight: last.weight + weight };
      thinned.set(last.key, last.weight);
      return true;
    });
    this.#tombstones = thinned;
  }
}

function newSamples(): SortedMap<number> {
  return new SortedMap((_key, tombstones) => tombstones);
}
