import { partitionPoint } from "#runtime";
import type { Family, PackedPage, Range } from "../contract/engine.ts";
import { keyBytes, keyText } from "./key-text.ts";

/** Sorts after every key text, whose characters are bytes. */
export const openEnd = "\u0100";

/** The key range [start, end) in key texts. */
export interface Span {
  readonly start: string;
  readonly end: string;
}

export function spanOf({ start, end }: Range): Span {
  return { start: keyText(start), end: end === undefined ? openEnd : keyText(end) };
}

/** The smallest span that contains the keys of a page. The page must not be empty. */
export function spanOfPage(page: PackedPage): Span {
  return { start: keyText(page.key(0)), end: `${keyText(page.key(page.size - 1))}\0` };
}

export function rangeOf(family: Family, { start, end }: Span): Range {
  return end === openEnd
    ? { family, start: keyBytes(start) }
    : { family, start: keyBytes(start), end: keyBytes(end) };
}

/** The index of the first span that ends after `key`. The spans are disjoint and in key order. */
export function firstEndingAfter(spans: readonly Span[], key: string): number {
  return partitionPoint(spans, ({ end }) => end <= key);
}

/** The indexes [from, to) of the spans that overlap `span`. */
export function overlapping(spans: readonly Span[], { start, end }: Span): readonly [number, number] {
  const from = firstEndingAfter(spans, start);
  let to = from;
  while (to < spans.length && (spans[to] as Span).start < end) to++;
  return [from, to];
}

export function contains(outer: Span, inner: Span): boolean {
  return outer.start <= inner.start && inner.end <= outer.end;
}
