import type { RangeRead } from "../contract/disk-reader.ts";
import type { Rows } from "../contract/engine.ts";
import { missed } from "../contract/fetch.ts";
import { keyText } from "../rows/key-text.ts";
import type { Change } from "../rows/merged-rows.ts";
import { SortedMap } from "../rows/sorted-map.ts";
import { firstEndingAfter, openEnd, type Span } from "../rows/spans.ts";

/** The first rows of a scan, and the scan that continues it if the others are not held. */
export interface HeldPage extends Rows {
  readonly rest?: RangeRead;
}

/**
 * The ranges of one family that one fetch has read. It records every write to a range from before that
 * range's read starts, and a fetched row never replaces a recorded one. So each row here is current, and a
 * key that a complete span lacks is absent (R101).
 */
export class HeldRanges {
  readonly #rows: SortedMap<Change> = new SortedMap(() => 0);
  /** The spans whose rows are all in `#rows`: disjoint, not adjacent, in key order. */
  readonly #complete: Span[] = [];
  /** Contains all reads that have started. It never shrinks, so no row of `#rows` misses a write. */
  readonly #watched = { start: openEnd, end: "" };

  /** Must precede the read. */
  hold({ start, end }: Span): void {
    if (start < this.#watched.start) this.#watched.start = start;
    if (end > this.#watched.end) this.#watched.end = end;
  }

  watches({ start, end }: Span): boolean {
    return start < this.#watched.end && this.#watched.start < end;
  }

  /** @returns whether the change was recorded */
  written(change: Change): boolean {
    if (change.text < this.#watched.start || change.text >= this.#watched.end) return false;
    this.#rows.set(change.text, change);
    return true;
  }

  /** @returns the rest of the read, if it ended before its limits */
  fetched(read: RangeRead, { rows, finished }: Rows): RangeRead | undefined {
    const mayHaveNewer = this.#rows.size > 0;
    let text = "";
    let bytes = 0;
    for (let at = 0; at < rows.length; at += 2) {
      const key = rows[at] as Uint8Array;
      const value = rows[at + 1] as Uint8Array;
      text = keyText(key);
      bytes += key.length + value.length;
      if (!mayHaveNewer || this.#rows.get(text) === undefined) this.#rows.set(text, { text, key, value });
    }
    const start = read.reverse && !finished ? text : read.start;
    const end = !read.reverse && !finished ? `${text}\0` : read.end;
    this.#addComplete({ start, end });
    return restOf(read, { start, end }, rows.length / 2, bytes);
  }

  get(key: string): Uint8Array | undefined | typeof missed {
    return this.#spanWith(key) === undefined ? missed : this.#rows.get(key)?.value;
  }

  /** @param read - not empty */
  scan(read: RangeRead): HeldPage {
    const span = read.reverse ? this.#spanBefore(read.end) : this.#spanWith(read.start);
    if (span === undefined) return { rows: [], finished: false, rest: read };
    const start = span.start > read.start ? span.start : read.start;
    const end = span.end < read.end ? span.end : read.end;
    const rows: Uint8Array[] = [];
    let bytes = 0;
    const isBelowLimits = (): boolean => rows.length < 2 * read.limit && bytes < read.maxBytes;
    this.#rows.walk(start, end, read.reverse, (_, { key, value }) => {
      if (value === undefined) return true;
      rows.push(key, value);
      bytes += key.length + value.length;
      return isBelowLimits();
    });
    const rest = restOf(read, { start, end }, rows.length / 2, bytes);
    return rest === undefined ? { rows, finished: isBelowLimits() } : { rows, finished: false, rest };
  }

  #spanWith(key: string): Span | undefined {
    const span = this.#complete[firstEndingAfter(this.#complete, key)];
    return span !== undefined && span.start <= key ? span : undefined;
  }

  /** The span that has the keys directly before `end`. */
  #spanBefore(end: string): Span | undefined {
    const span = this.#complete[this.#firstReaching(end)];
    return span !== undefined && span.start < end ? span : undefined;
  }

  /** The index of the first span that ends at or after `key`. */
  #firstReaching(key: string): number {
    const at = firstEndingAfter(this.#complete, key);
    return this.#complete[at - 1]?.end === key ? at - 1 : at;
  }

  #addComplete(added: Span): void {
    let { start, end } = added;
    const from = this.#firstReaching(start);
    let to = from;
    for (let span = this.#complete[to]; span !== undefined && span.start <= end; span = this.#complete[to]) {
      if (span.start < start) start = span.start;
      if (span.end > end) end = span.end;
      to += 1;
    }
    this.#complete.splice(from, to - from, { start, end });
  }
}

/** What remains of a scan after it has passed a span with these rows; undefined if nothing does. */
function restOf(read: RangeRead, passed: Span, rows: number, bytes: number): RangeRead | undefined {
  const start = read.reverse ? read.start : passed.end;
  const end = read.reverse ? passed.start : read.end;
  if (start >= end || rows >= read.limit || bytes >= read.maxBytes) return undefined;
  return { ...read, start, end, limit: read.limit - rows, maxBytes: read.maxBytes - bytes };
}
