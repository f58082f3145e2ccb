/**
 * Divides the encoded keys of a listing by time into parts, each of which one request can pass (R138).
 * @module
 */
import { compareBytes, equalBytes, type SliceStart } from "#proto";
import type { KeyRange, KeyspaceRoutes } from "../../core/routes/route-map.ts";

/** The parts of one response. Each is divided again if it is still too large. */
const partsMax = 16;

/** Where a request has stopped in a shard. */
export interface Stop {
  readonly at: SliceStart;
  /** Its last slice has passed only versions of that key, which may have more than any request can pass. */
  readonly isWithinKey: boolean;
}

/** @returns undefined if a request that stopped after this slice might have made no progress */
export function stopAfter(from: SliceStart, at: SliceStart, shard: KeyRange): Stop | undefined {
  const isWithinKey = from.micros !== undefined && equalBytes(from.key, at.key);
  return isWithinKey || !equalBytes(at.key, shard.start) ? { at, isWithinKey } : undefined;
}

/** @param end - empty if unbounded */
export function isBefore(key: Uint8Array, end: Uint8Array): boolean {
  return end.length === 0 || compareBytes(key, end) < 0;
}

/** A part comes from a client's cursor, which must not reach other keys. */
export function within(span: KeyRange, { start, end }: KeyRange): KeyRange {
  return {
    start: compareBytes(start, span.start) > 0 ? start : span.start,
    end: end.length > 0 && isBefore(end, span.end) ? end : span.end,
  };
}

/** Divides encoded keys at the known shard boundaries. A slice reports any further boundary. */
export function shardsOf({ start, end }: KeyRange, { sorted }: KeyspaceRoutes): KeyRange[] {
  const inner = sorted
    .map(({ shard }) => shard.start)
    .filter((key) => compareBytes(key, start) > 0 && isBefore(key, end));
  return [start, ...inner].map((from, i) => ({ start: from, end: inner[i] ?? end }));
}

/** Joins neighbouring ranges until a response can hold them. */
export function grouped(shards: readonly KeyRange[]): KeyRange[] {
  const size = Math.ceil(shards.length / partsMax);
  return shards.flatMap(({ start, end }, i) =>
    i % size === 0 ? { start, end: shards.slice(i, i + size).at(-1)?.end ?? end } : [],
  );
}
