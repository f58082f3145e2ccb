/**
 * Shifts memory between the row cache and the block cache by their measured hits (ADR 34).
 * @module
 */
import type { CacheUsage } from "../contract/engine.ts";

/** Each cache keeps this share of the total, so that it still has hits to show when the load changes. */
export const shareMin = 0.2;
/** The share of the total that moves in one step. */
const stepShare = 0.05;
/** Memory moves only to a cache with this many times the hits per byte, so similar caches do not flap. */
const advantageMin = 1.25;
/** A cache is full beyond this share of its capacity. Neither fills it exactly. */
const fullShare = 0.8;
/** Fewer misses in a period are not worth more memory. */
const missesMin = 64;

/**
 * Returns the row cache's capacity for the next period; the block cache gets the rest of their sum.
 *
 * More memory helps only a cache that is full and misses. It takes a step from the other cache if that one
 * does not use the memory, or has clearly fewer hits per byte. If both are full, the capacities thus approach
 * the ratio of the hits.
 * @param row - with the hits and misses of the last period, as `block`
 */
export function nextRowCapacity(row: CacheUsage, block: CacheUsage): number {
  const total = row.capacityBytes + block.capacityBytes;
  const step = total * stepShare;
  const direction = Number(deserves(row, block, step)) - Number(deserves(block, row, step));
  const next = row.capacityBytes + direction * step;
  return Math.round(Math.min(Math.max(next, total * shareMin), total * (1 - shareMin)));
}

function deserves(taker: CacheUsage, giver: CacheUsage, stepBytes: number): boolean {
  if (taker.misses < missesMin || taker.usedBytes < taker.capacityBytes * fullShare) return false;
  if (giver.usedBytes < (giver.capacityBytes - stepBytes) * fullShare) return true;
  return taker.hits / taker.capacityBytes > (advantageMin * giver.hits) / giver.capacityBytes;
}
