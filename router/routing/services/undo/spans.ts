import { partitionPoint } from "#runtime";

/** Commit times from the first to the last, both inclusive, in µs since 1970. */
export type Span = readonly [first: number, last: number];

/**
 * A set of commit times in bounded memory. Beyond its limit it joins the nearest spans, so it may come to
 * contain times that were never added, but it never loses one.
 */
export class Spans {
  readonly #limit: number;
  /** The spans, ascending and disjoint. */
  #spans: Span[] = [];

  constructor(limit: number, spans: readonly Span[] = []) {
    this.#limit = limit;
    this.add(spans);
  }

  get all(): readonly Span[] {
    return this.#spans;
  }

  overlaps([first, last]: Span): boolean {
    return (this.#reaching(first)?.[0] ?? Number.POSITIVE_INFINITY) <= last;
  }

  covers([first, last]: Span): boolean {
    const span = this.#reaching(first);
    return span !== undefined && span[0] <= first && last <= span[1];
  }

  /** @returns whether the set has grown */
  add(spans: readonly Span[]): boolean {
    const added = spans.filter((span) => !this.covers(span));
    if (added.length === 0) return false;
    const sorted = joined(
      [...this.#spans, ...added].sort(([a], [b]) => a - b),
      0,
    );
    const gaps = (): number[] => sorted.slice(1).map(([first], i) => first - (sorted[i] as Span)[1]);
    const excess = sorted.length - this.#limit;
    this.#spans = excess <= 0 ? sorted : joined(sorted, gaps().sort((a, b) => a - b)[excess - 1] ?? 0);
    return true;
  }

  /** The first span that ends at or after a time. */
  #reaching(micros: number): Span | undefined {
    const ended = partitionPoint(this.#spans, ([, lastMicros]) => lastMicros < micros);
    return this.#spans[ended];
  }
}

/** Joins the spans that are at most `gapMicros` apart. They must be sorted by their first time. */
function joined(sorted: readonly Span[], gapMicros: number): Span[] {
  const spans: Span[] = [];
  for (const span of sorted) {
    const before = spans.at(-1);
    if (before === undefined || span[0] - before[1] > gapMicros) spans.push(span);
    else spans[spans.length - 1] = [before[0], Math.max(before[1], span[1])];
  }
  return spans;
}
