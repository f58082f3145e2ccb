import { hash } from "node:crypto";
import { compareBytes, noBytes, prefixEnd } from "#proto";
import { type KeyRange, Level } from "#router/routing";
import { delimiterBytesMax } from "../api/parameters.ts";
import { Problem } from "../api/problem.ts";
import { badParameter, type Query } from "./query.ts";

type Bound = "prefix" | "start" | "end";

/**
 * The range selected by `prefix`, or by `start` and `end`; all keys by default.
 * @param read - called only for a bound that is given
 * @throws Problem bad_parameter
 */
export function rangeOf(has: (name: Bound) => boolean, read: (name: Bound) => Uint8Array): KeyRange {
  if (!has("prefix"))
    return { start: has("start") ? read("start") : noBytes, end: has("end") ? read("end") : noBytes };
  if (has("start") || has("end"))
    throw new Problem("bad_parameter", "prefix cannot be combined with start or end");
  const start = read("prefix");
  return { start, end: prefixEnd(start) ?? noBytes };
}

/** The range that the query selects. A cursor narrows it to the remainder. */
export function readKeyRange(query: Query, reverse: boolean): KeyRange {
  return fromCursor(readBounds(query), query, reverse);
}

/**
 * The range that a scan reads, and its level if it has a delimiter. The prefix then names the level, so
 * `start` and `end` may narrow it.
 * @throws Problem bad_parameter
 */
export function readScanned(query: Query, reverse: boolean): { range: KeyRange; level?: Level } {
  const delimiter = query.take("delimiter");
  if (delimiter === undefined) return { range: readKeyRange(query, reverse) };
  if (delimiter.length === 0 || delimiter.length > delimiterBytesMax)
    throw badParameter("delimiter", `must have 1 to ${delimiterBytesMax} bytes, not ${delimiter.length}`);
  const prefix = query.take("prefix") ?? noBytes;
  const end = query.take("end") ?? noBytes;
  const whole = { start: prefix, end: prefixEnd(prefix) ?? noBytes };
  const fromStart = remainderOf(whole, query.take("start") ?? noBytes);
  const bounded = end.length === 0 ? fromStart : remainderOf(fromStart, end, true);
  return { range: fromCursor(bounded, query, reverse), level: new Level(prefix, delimiter) };
}

function fromCursor(range: KeyRange, query: Query, reverse: boolean): KeyRange {
  const cursor = query.take("cursor");
  return cursor === undefined ? range : remainderOf(range, positionOf(cursor), reverse);
}

/** The range that the query selects, whatever its cursor. */
export function readBounds(query: Query): KeyRange {
  const given = { prefix: query.take("prefix"), start: query.take("start"), end: query.take("end") };
  return rangeOf(
    (name) => given[name] !== undefined,
    (name) => given[name] ?? noBytes,
  );
}

/** The part of a range that is left at a position. It never extends beyond the range. */
export function remainderOf(range: KeyRange, position: Uint8Array, reverse = false): KeyRange {
  if (!reverse) return compareBytes(position, range.start) > 0 ? { ...range, start: position } : range;
  return range.end.length === 0 || compareBytes(position, range.end) < 0
    ? { ...range, end: position }
    : range;
}

/**
 * Encodes a cursor. It holds only a position between keys, so it never expires. A leading checksum detects a
 * cursor that was altered or truncated.
 */
export function cursorOf(position: Uint8Array | undefined): string | null {
  return position === undefined
    ? null
    : Buffer.concat([checksumOf(position), position]).toString("base64url");
}

/**
 * The inverse of `cursorOf`.
 * @throws Problem bad_parameter
 */
export function positionOf(cursor: string): Uint8Array {
  const bytes = Buffer.from(cursor, "base64url");
  const position = bytes.subarray(checksumBytes);
  const isCanonical = bytes.toString("base64url") === cursor && bytes.length >= checksumBytes;
  if (isCanonical && checksumOf(position).equals(bytes.subarray(0, checksumBytes))) return position;
  throw new Problem("bad_parameter", 'parameter "cursor": invalid or truncated');
}

const checksumBytes = 4;

function checksumOf(position: Uint8Array): Buffer {
  return hash("sha256", position, "buffer").subarray(0, checksumBytes);
}
