import type { DiskSpace } from "../contract/engine.ts";

/** Without a margin, the low-space threshold is 5 % of the disk or 2 GiB, whichever is less (R36). */
const lowShare = 0.05;
const lowBytesMax = 2 * 2 ** 30;
/** Its last part is reserved for writes that cannot be rejected: votes, memtable flushes and deletes. */
const noneShareOfLow = 0.25;
/** Leaving a level takes this factor more free space than entering it. Otherwise leadership would flap. */
const hysteresis = 1.1;

/** What RocksDB can write before it deletes a file (ADR 86). */
const margin = {
  /** Two write buffers that are being flushed, their two WALs, and the compaction of four level-0 files. */
  writeBuffers: 8,
  /** The base level, which that compaction rewrites, and a second compaction of at most 1,600 MiB. */
  compactionBytes: 2 * 2 ** 30,
  /** Compactions move the blobs of the oldest quarter of the blob files. */
  blobShare: 0.25,
  diskShareMax: 0.05,
  /** The low-space threshold is then a quarter of the free space. */
  affordableShareOfFree: 1 / 8,
};

interface StoreSize {
  readonly tableBytes: number;
  readonly blobBytes: number;
  /** The live blobs of users' values, and of key history, which gives way only after 30 s (R119). */
  readonly userBlobBytes: number;
  /** The limit of one write buffer. */
  readonly writeBufferBytes: number;
}

/** The most that a data directory's margin may be, and its part for blobs (ADR 86). */
export interface MarginLimits {
  readonly bytesMax: number;
  readonly blobBytesMax: number;
}

export const unlimitedMargin: MarginLimits = {
  bytesMax: Number.POSITIVE_INFINITY,
  blobBytesMax: Number.POSITIVE_INFINITY,
};

/**
 * The free space that a store's flushes and compactions need. They rewrite at most the whole store. The
 * tables of one compaction can refer to all values, so the share of their blobs applies on any disk.
 */
export function neededMarginBytes(
  store: StoreSize,
  totalBytes: number,
  { bytesMax, blobBytesMax }: MarginLimits = unlimitedMargin,
): number {
  const { tableBytes, blobBytes, userBlobBytes, writeBufferBytes } = store;
  const writtenBytes =
    margin.writeBuffers * writeBufferBytes + margin.compactionBytes + margin.blobShare * blobBytes;
  const bytes = Math.min(writtenBytes, tableBytes + blobBytes, margin.diskShareMax * totalBytes, bytesMax);
  return Math.floor(Math.max(bytes, Math.min(margin.blobShare * userBlobBytes, blobBytesMax)));
}

/** The largest margin that leaves most of a disk's present free space to writes. */
export function affordableMarginBytes({ freeBytes }: DiskSpace): number {
  return Math.floor(freeBytes * margin.affordableShareOfFree);
}

/**
 * - `low`: writes that add data are rejected, and leadership moves to other nodes where possible (R36, R39).
 * - `none`: the node receives log entries only for groups that have no quorum without it.
 */
export type FreeSpaceLevel = "enough" | "low" | "none";

/**
 * The free bytes below which a disk is low on space (R36). It is at least twice the margin, so that a
 * compaction that starts above it does not pause replication.
 */
export function lowSpaceThresholdBytes(totalBytes: number, marginBytes = 0): number {
  return Math.max(Math.min(totalBytes * lowShare, lowBytesMax), 2 * marginBytes);
}

/** The free bytes that are reserved for writes that cannot be rejected (R36). */
export function reservedBytes(totalBytes: number): number {
  return lowSpaceThresholdBytes(totalBytes) * noneShareOfLow;
}

/** @param before - the level at the previous check */
export function freeSpaceLevelOf(
  { freeBytes, totalBytes, marginBytes = 0 }: DiskSpace,
  before: FreeSpaceLevel = "enough",
): FreeSpaceLevel {
  const low = lowSpaceThresholdBytes(totalBytes, marginBytes);
  const none = Math.max(reservedBytes(totalBytes), marginBytes);
  if (freeBytes < none * (before === "none" ? hysteresis : 1)) return "none";
  return freeBytes < low * (before === "enough" ? 1 : hysteresis) ? "low" : "enough";
}

/** The ballast of a quiet node, and of a busy one unless its write buffers are larger. */
export const memtableBudgetBytes: { readonly small: number; readonly large: number } = {
  small: 64 * 2 ** 20,
  large: 512 * 2 ** 20,
};
