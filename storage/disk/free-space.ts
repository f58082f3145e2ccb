/** R36: 5 % or 2 GiB, whichever is less. */
const lowShare = 0.05;
const lowBytesMax = 2 * 2 ** 30;
/** What is left below is for what must be written all the same: votes, rows on their way to tables, deletes. */
const noneShareOfLow = 0.25;
/** A state is left only with this much more free than it began with, or leaders would go to and fro. */
const ease = 1.1;

/**
 * - `low`: nothing that makes data grow is taken, and others lead where they can (R36, R39).
 * - `none`: its logs are let go on only where a group has no quorum without them.
 */
export type Room = "enough" | "low" | "none";

export interface DiskSpace {
  readonly freeBytes: number;
  readonly totalBytes: number;
}

/** Free bytes below which a disk's room is low (R36). */
export function lowRoomBytes(totalBytes: number): number {
  return Math.min(totalBytes * lowShare, lowBytesMax);
}

/** @param before - what it was when last looked at */
export function roomOf({ freeBytes, totalBytes }: DiskSpace, before: Room = "enough"): Room {
  const low = lowRoomBytes(totalBytes);
  if (freeBytes < low * noneShareOfLow * (before === "none" ? ease : 1)) return "none";
  return freeBytes < low * (before === "enough" ? 1 : ease) ? "low" : "enough";
}

/**
 * What RocksDB may hold of users' rows in memory, bytes. It is the size of its first level too: the larger that is, the
 * less often a value is merged and compressed again. But its WAL grows with it, and an opening writes up to so much.
 */
export const memtableBudgetBytes: { readonly tight: number; readonly roomy: number } = {
  tight: 64 * 2 ** 20,
  roomy: 512 * 2 ** 20,
};

/** For a database that is opened now: the roomy one where its WAL and the ballast leave most of what is free. */
export function memtableBudgetOn({ freeBytes }: DiskSpace): number {
  return freeBytes >= 8 * lowBytesMax ? memtableBudgetBytes.roomy : memtableBudgetBytes.tight;
}
