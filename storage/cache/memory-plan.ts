/** Divides a node's memory budget (ADR 34). @module */
import { type JournalLimits, journalLimits } from "../journal/limits.ts";

const mebibyte = 2 ** 20;

/** The least budget of a node. */
export const memoryBytesMin: number = 256 * mebibyte;
/** One write buffer is filled while the others wait for their flush. With all of them full, a write blocks. */
export const writeBuffersMax = 3;

/** What a busy node needs outside storage: code, the V8 heap, requests in flight, and the allocator's free lists. */
const runtime = { bytes: 256 * mebibyte, shareOfRest: 0.4 };
const storageBytesMin = 32 * mebibyte;
/**
 * Every fourth flush starts a compaction whose cost grows with the data, so larger buffers make writes cheaper. They also
 * lengthen the restart after a crash, which replays them from the WAL.
 */
const writeBufferBytesMax = 512 * mebibyte;

export interface MemoryPlan {
  /** The size of each of RocksDB's write buffers. */
  readonly writeBufferBytes: number;
  /** The row cache and the block cache together. */
  readonly cacheBytes: number;
  readonly journal: JournalLimits;
}

/** @param budgetBytes - the resident memory that the whole process may use; at least `memoryBytesMin` */
export function planMemory(budgetBytes: number = 512 * mebibyte): MemoryPlan {
  const storageBytes = Math.max(storageBytesMin, (budgetBytes - runtime.bytes) * (1 - runtime.shareOfRest));
  const writeBufferBytes = wholeMebibytes(Math.min(storageBytes / 6, writeBufferBytesMax));
  // The memtable holds the rows within the lag, and an index of the log entries in all files.
  const journal = {
    ...journalLimits,
    stateLagBytes: wholeMebibytes(Math.min(journalLimits.stateLagBytes, budgetBytes / 128)),
    journalBytes: wholeMebibytes(Math.min(journalLimits.journalBytes, budgetBytes / 2)),
  };
  const cacheBytes = wholeMebibytes(
    storageBytes - writeBuffersMax * writeBufferBytes - journal.stateLagBytes,
  );
  return { writeBufferBytes, cacheBytes, journal };
}

function wholeMebibytes(bytes: number): number {
  return Math.floor(bytes / mebibyte) * mebibyte;
}
