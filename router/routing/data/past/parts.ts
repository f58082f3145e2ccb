/**
 * Divides the encoded keys of a listing by time into parts, each of which one request can pass (R138).
 * @module
 */
import { equalBytes, type SliceStart } from "#proto";
import type { KeyRange } from "../../core/routes/route-map.ts";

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

/** Joins neighbouring ranges until a response can hold them. */
export function grouped(shards: readonly KeyRange[]): KeyRange[] {
  const size = Math.ceil(shards.length / partsMax);
  return shards.flatMap(({ start, end }, i) =>
    i % size === 0 ? { start, end: shards.slice(i, i + size).at(-1)?.end ?? end } : [],
  );
}
