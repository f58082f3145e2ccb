import { keyAfter } from "#proto";
import type { Engine, Range, Rows, ScanOptions } from "../contract/engine.ts";
import { keyText } from "./key-text.ts";

/** A put or delete of one key. `text` is the key as `keyText` returns it. */
export interface Change {
  readonly text: string;
  readonly key: Uint8Array;
  /** The new value; undefined for a delete. */
  readonly value: Uint8Array | undefined;
}

export interface Row extends Change {
  readonly value: Uint8Array;
}

/** Bytes per page when reading from an engine. */
export const pageBytes: number = 256 * 1024;

/** Yields the changes in scan order. A heap sorts them lazily, only as far as the caller reads. */
export function* inOrder(changes: Change[], reverse: boolean): Generator<Change> {
  for (let at = (changes.length >> 1) - 1; at >= 0; at--) siftDown(changes, at, reverse);
  while (changes.length > 0) {
    const first = changes[0] as Change;
    const last = changes.pop() as Change;
    if (changes.length > 0) {
      changes[0] = last;
      siftDown(changes, 0, reverse);
    }
    yield first;
  }
}

function siftDown(heap: Change[], from: number, reverse: boolean): void {
  const item = heap[from] as Change;
  let at = from;
  for (let child = 2 * at + 1; child < heap.length; child = 2 * at + 1) {
    const right = heap[child + 1];
    if (right !== undefined && isBefore(right.text, (heap[child] as Change).text, reverse)) child += 1;
    const least = heap[child] as Change;
    if (!isBefore(least.text, item.text, reverse)) break;
    heap[at] = least;
    at = child;
  }
  heap[at] = item;
}

function isBefore(a: string, b: string, reverse: boolean): boolean {
  return reverse ? a > b : a < b;
}

/** Returns the part of `range` that follows `page`, or undefined if the range is exhausted. */
export function restOf(range: Range, page: Rows, reverse: boolean): Range | undefined {
  const last = page.rows.at(-2);
  if (page.finished || last === undefined) return undefined;
  return reverse ? { ...range, end: last } : { ...range, start: keyAfter(last) };
}

export function* rowsOf(page: Pick<Rows, "rows">): Generator<Row> {
  for (let at = 0; at < page.rows.length; at += 2) {
    const key = page.rows[at] as Uint8Array;
    yield { text: keyText(key), key, value: page.rows[at + 1] as Uint8Array };
  }
}

/** Lazily yields an engine's rows in a range, page by page. */
export function* scannedRows(
  engine: Pick<Engine, "scan">,
  range: Range,
  pageRows: number,
  reverse: boolean,
): Generator<Row> {
  for (let rest: Range | undefined = range; rest !== undefined;) {
    const page: Rows = engine.scan(rest, { limit: pageRows, maxBytes: pageBytes, reverse });
    yield* rowsOf(page);
    rest = restOf(rest, page, reverse);
  }
}

/** Merges two sequences that are in scan order. For equal keys the newer change wins. */
export function* overlaid<Older extends Change>(
  older: Iterable<Older>,
  newer: Iterable<Change>,
  reverse: boolean,
): Generator<Older | Change> {
  const rest = older[Symbol.iterator]();
  let next = rest.next();
  for (const change of newer) {
    for (; next.done !== true && isBefore(next.value.text, change.text, reverse); next = rest.next()) {
      yield next.value;
    }
    if (next.done !== true && next.value.text === change.text) next = rest.next();
    yield change;
  }
  for (; next.done !== true; next = rest.next()) yield next.value;
}

/** Collects rows up to the limits of a scan, skipping deletes. */
export function pageOf(changes: Iterable<Change>, options: ScanOptions): Rows {
  const { limit, maxBytes = Number.POSITIVE_INFINITY } = options;
  const rows: Uint8Array[] = [];
  let bytes = 0;
  if (limit > 0) {
    for (const { key, value } of changes) {
      if (value === undefined) continue;
      rows.push(key, value);
      bytes += key.length + value.length;
      if (rows.length >= 2 * limit || bytes >= maxBytes) return { rows, finished: false };
    }
  }
  return { rows, finished: limit > 0 };
}
