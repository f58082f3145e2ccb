import { encode, FieldReader, ProtocolError } from "#proto";
import { keyText } from "../rows/key-text.ts";
import { contains, openEnd, overlapping, type Span } from "../rows/spans.ts";

/** Beyond this many spans, neighbours are joined. */
export const spansMax = 256;
/** Longer keys are represented by the range of all keys with the same prefix. */
export const boundBytesMax = 128;

/** An estimate of the dead bytes in a key range. */
export interface Garbage extends Span {
  readonly bytes: number;
  /** The number of cursors opened before the last of these rows died. Only those can still see it. */
  readonly cursors: number;
}

/** Where the dead rows of one family are, in bounded memory. */
export class GarbageMap {
  readonly #liveBytes: (span: Span) => number;
  /** Disjoint, in key order. */
  #spans: Garbage[] = [];

  constructor(liveBytes: (span: Span) => number) {
    this.#liveBytes = liveBytes;
  }

  get spans(): readonly Garbage[] {
    return this.#spans;
  }

  /** Adds dead rows whose keys are from `first` to `last`. */
  addRows(first: Uint8Array, last: Uint8Array, bytes: number, cursors: number): void {
    const start = keyText(first.subarray(0, boundBytesMax));
    const bound = keyText(last.subarray(0, boundBytesMax));
    this.add({ start, end: last.length < boundBytesMax ? `${bound}\0` : prefixEnd(bound), bytes, cursors });
  }

  add(garbage: Garbage): void {
    const [from, to] = overlapping(this.#spans, garbage);
    this.#spans.splice(from, to - from, this.#spans.slice(from, to).reduce(joined, garbage));
    if (this.#spans.length > spansMax) this.#coarsen();
  }

  /**
   * Removes and returns the spans inside `span` that no cursor numbered `oldestCursor` or higher can see. A
   * span that continues beyond the end is shortened, so that consecutive slices take it eventually.
   */
  take(span: Span, oldestCursor: number): readonly Garbage[] {
    const isTaken = (garbage: Garbage): boolean => contains(span, garbage) && garbage.cursors <= oldestCursor;
    const taken = this.#spans.filter(isTaken);
    this.#spans = this.#spans
      .filter((garbage) => !isTaken(garbage))
      .map((garbage) =>
        garbage.start < span.end && isTaken({ ...garbage, end: span.end })
          ? { ...garbage, start: span.end }
          : garbage,
      );
    return taken;
  }

  /**
   * Joins the pairs of neighbours that enclose the fewest live bytes, which keeps a range that was emptied
   * distinct. A span joins both of its neighbours only if that encloses nothing, so spans grow evenly.
   */
  #coarsen(): void {
    const spans = this.#spans;
    const pairs = spans.slice(1).map(({ end }, at) => ({
      next: at + 1,
      bytes: this.#liveBytes({ start: (spans[at] as Garbage).start, end }),
    }));
    pairs.sort((a, b) => a.bytes - b.bytes);
    const joins = new Set<number>();
    for (const { next, bytes } of pairs.slice(0, spansMax / 2))
      if (bytes === 0 || !(joins.has(next - 1) || joins.has(next + 1))) joins.add(next);
    this.#spans = [];
    for (const [at, garbage] of spans.entries())
      this.#spans.push(joins.has(at) ? joined(this.#spans.pop() as Garbage, garbage) : garbage);
  }
}

export function sumOf(spans: readonly Garbage[]): number {
  return spans.reduce((sum, { bytes }) => sum + bytes, 0);
}

/** On-disk format: one list of `[start, end, bytes]`, with the bounds as key texts. */
export function encodeGarbage(spans: readonly Garbage[]): Uint8Array {
  return encode([spans.map(({ start, end, bytes }) => [start, end, bytes])]);
}

/** An unreadable row yields nothing: it is only an estimate, and `kvorum compact` frees what it described. */
export function decodeGarbage(row: Uint8Array): readonly Garbage[] {
  try {
    const spans = FieldReader.of(row, "garbage").list((element) => {
      const f = new FieldReader(element, "garbage span");
      return { start: f.text(), end: f.text(), bytes: f.integer(), cursors: 0 };
    });
    return spans.filter(({ start, end }) => start < end);
  } catch (error) {
    if (error instanceof ProtocolError) return [];
    throw error;
  }
}

function joined(a: Garbage, b: Garbage): Garbage {
  return {
    start: a.start < b.start ? a.start : b.start,
    end: a.end > b.end ? a.end : b.end,
    bytes: a.bytes + b.bytes,
    cursors: Math.max(a.cursors, b.cursors),
  };
}

/** The lowest key that sorts after all keys with this prefix. */
function prefixEnd(prefix: string): string {
  const stem = prefix.replace(/\xff+$/, "");
  if (stem === "") return openEnd;
  return stem.slice(0, -1) + String.fromCharCode(stem.charCodeAt(stem.length - 1) + 1);
}
