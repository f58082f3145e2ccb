import { hash } from "node:crypto";
import { compareBytes, noBytes, prefixEnd } from "#proto";
import type { KeyRange } from "#router/routing";
import { Problem } from "../api/problem.ts";
import type { Query } from "./query.ts";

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
  const range = readBounds(query);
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
