/**
 * The concurrent read of consecutive shards, after earlier ones have ended without filling a page. The shards
 * ahead share the room of one page, which bounds the memory and the wasted work (R41).
 * @module
 */
import type { ScanRequest } from "#proto";

type Size = Pick<ScanRequest, "limit" | "maxBytes">;

/**
 * The minimum estimate of the rows in a shard. The first shard may have returned few rows only because the
 * scan started near its end.
 */
const shardRowsMin = 16;
/** The most shards that one round reads beside the next. */
export const shardsAheadMax = 63;

/**
 * How many shards to read beside the next one. Each has room for twice the rows of the earlier shards.
 * @param missingRows - the rows that the page still lacks
 * @param rowsPerShard - the mean of the shards that have ended
 */
export function shardsAhead(missingRows: number, rowsPerShard: number): number {
  const afterNext = missingRows - rowsPerShard;
  const fitting = Math.floor(afterNext / (2 * Math.max(rowsPerShard, shardRowsMin)));
  return Math.max(0, Math.min(fitting, shardsAheadMax));
}

/** The page size of each of these shards. It is strict, so not even a first row exceeds it. */
export function shareOf({ limit, maxBytes }: Size, shards: number): Size & { readonly strict: true } {
  const share = (whole: number): number => Math.max(1, Math.floor(whole / shards));
  return { limit: share(limit), maxBytes: share(maxBytes), strict: true };
}
