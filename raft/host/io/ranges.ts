import { compareBytes, groupRow, keyAfter, metaTags, noBytes } from "#proto";
import type { Range } from "#storage";

/**
 * Set operations on half-open row ranges. They keep clean-up and snapshots away from other replicas' rows
 * (R5, R34).
 * @module
 */

function isBefore(key: Uint8Array, end: Uint8Array | undefined): boolean {
  return end === undefined || compareBytes(key, end) < 0;
}

export function overlap(a: Range, b: Range): boolean {
  return a.family === b.family && isBefore(a.start, b.end) && isBefore(b.start, a.end);
}

export function anyOverlap(some: readonly Range[], others: readonly Range[]): boolean {
  return some.some((a) => others.some((b) => overlap(a, b)));
}

/** Returns the parts of `range` that are outside `others`, in order. */
export function subtract(range: Range, others: readonly Range[]): Range[] {
  let left: Range[] = [range];
  for (const other of others) {
    if (!overlap(range, other)) continue;
    left = left.flatMap((part) => (overlap(part, other) ? around(part, other) : [part]));
  }
  return left;
}

/** Returns non-overlapping ranges that cover the same rows. */
export function disjoint(ranges: readonly Range[]): Range[] {
  return ranges.flatMap((range, at) => subtract(range, ranges.slice(0, at)));
}

/** Returns the parts of `range` before and after `hole`, which must overlap it. */
function around({ family, start, end }: Range, hole: Range): Range[] {
  const parts: Range[] = [];
  if (compareBytes(start, hole.start) < 0) parts.push({ family, start, end: hole.start });
  if (hole.end !== undefined && isBefore(hole.end, end)) {
    parts.push({ family, start: hole.end, ...(end === undefined ? {} : { end }) });
  }
  return parts;
}

export function containsRow(ranges: readonly Range[], family: Range["family"], row: Uint8Array): boolean {
  return ranges.some((r) => r.family === family && compareBytes(r.start, row) <= 0 && isBefore(row, r.end));
}

/** The range that contains only `row`. */
export function rowRange(family: Range["family"], row: Uint8Array): Range {
  return { family, start: row, end: keyAfter(row) };
}

/** Rows of the node and its host, not of a state machine. No snapshot may delete or write them (R40). */
export const hostRows: readonly Range[] = [
  { family: "raft", start: noBytes },
  { family: "meta", start: noBytes, end: Uint8Array.of(metaTags.shardState) },
];

/** The `meta` rows with the given tag, across all groups. */
export function tagRange(tag: number): Range {
  return { family: "meta", start: groupRow(tag, 0), end: groupRow(tag + 1, 0) };
}
