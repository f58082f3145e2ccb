import type { DiskSpace } from "../engine.ts";

/** The low-space threshold is 5 % of the disk or 2 GiB, whichever is less (R36). */
const lowShare = 0.05;
const lowBytesMax = 2 * 2 ** 30;
/** Its last part is reserved for writes that cannot be rejected: votes, memtable flushes and deletes. */
const noneShareOfLow = 0.25;
/** Leaving a level takes this factor more free space than entering it. Otherwise leadership would flap. */
const hysteresis = 1.1;

/**
 * - `low`: writes that add data are rejected, and leadership moves to other nodes where possible (R36, R39).
 * - `none`: the node receives log entries only for groups that have no quorum without it.
 */
export type FreeSpaceLevel = "enough" | "low" | "none";

/** The free bytes below which a disk is low on space (R36). */
export function lowSpaceThresholdBytes(totalBytes: number): number {
  return Math.min(totalBytes * lowShare, lowBytesMax);
}

/** The free bytes that are reserved for writes that cannot be rejected (R36). */
export function reservedBytes(totalBytes: number): number {
  return lowSpaceThresholdBytes(totalBytes) * noneShareOfLow;
}

/** @param before - the level at the previous check */
export function freeSpaceLevelOf(
  { freeBytes, totalBytes }: DiskSpace,
  before: FreeSpaceLevel = "enough",
): FreeSpaceLevel {
  const low = lowSpaceThresholdBytes(totalBytes);
  if (freeBytes < reservedBytes(totalBytes) * (before === "none" ? hysteresis : 1)) return "none";
  return freeBytes < low * (before === "enough" ? 1 : hysteresis) ? "low" : "enough";
}

/** The ballast of a quiet node, and of a busy one unless its write buffers are larger. */
export const memtableBudgetBytes: { readonly small: number; readonly large: number } = {
  small: 64 * 2 ** 20,
  large: 512 * 2 ** 20,
};
