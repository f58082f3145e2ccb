/**
 * Divides a node's memory budget (ADR 34).
 * @module
 */
import { type JournalLimits, journalLimits } from "./journal.ts";

const mebibyte = 2 ** 20;

/** The least budget of a node. */
export const memoryBytesMin: number = 256 * mebibyte;
/** Writes stop when the unflushed buffers take this multiple of the write buffer's size (R102). */
export const writeBuffersMax = 2;

/** What a busy node needs outside storage: code, V8's heap, requests, and the allocator's free lists. */
const runtime = { bytes: 352 * mebibyte, shareOfRest: 0.3 };
/** The heap that a replica takes, with its entries and open version blocks, even while it is quiesced. */
export const replicaBytes: number = 32 * 1024;
const storageBytesMin = 32 * mebibyte;
/** A smaller budget holds only under a light load. */
export const busyMemoryBytesMin: number = runtime.bytes + storageBytesMin;
/** A larger buffer would lengthen the restart after a crash, which replays it from the WAL. */
const writeBufferBytesMax = 1024 * mebibyte;
/** Indexes may take this share of storage's memory, if they leave `leftBytesMin` to buffers and caches. */
const indexes = { shareMax: 0.75, leftBytesMin: 20 * mebibyte };

/** A reader thread takes about 10 MiB of the runtime's share, and reads one block at a time. */
const readers = { budgetBytesEach: 96 * mebibyte, min: 2, max: 12 };

export interface MemoryPlan {
  /** The limit for the threads that read in the background. */
  readonly readerThreads: number;
  /** The limit for RocksDB's write buffer. */
  readonly writeBufferBytes: number;
  /** The row cache and the block cache together. */
  readonly cacheBytes: number;
  /** With larger indexes, the process exceeds its budget. */
  readonly indexBytesMax: number;
  readonly journal: JournalLimits;
}

/**
 * @param budgetBytes - the resident memory that the whole process may use; at least `memoryBytesMin`
 * @param indexBytes - the memory that grows with the data: see `IndexMemory`
 */
export function planMemory(budgetBytes: number = 512 * mebibyte, indexBytes = 0): MemoryPlan {
  const totalBytes = Math.max(storageBytesMin, (budgetBytes - runtime.bytes) * (1 - runtime.shareOfRest));
  const indexBytesMax = wholeMebibytes(
    Math.min(indexes.shareMax * totalBytes, totalBytes - indexes.leftBytesMin),
  );
  const storageBytes = totalBytes - Math.min(wholeMebibytes(indexBytes), indexBytesMax);
  const writeBufferBytes = wholeMebibytes(Math.min(0.3 * storageBytes, writeBufferBytesMax));
  const stateLagBytes = wholeMebibytes(Math.min(journalLimits.stateLagBytes, budgetBytes / 128));
  const hotLagBytes = wholeMebibytes(Math.min(journalLimits.hotLagBytes, totalBytes / 32));
  // The memtable holds the rows within the longest lag, and an index of the log entries in all files.
  const journal = {
    ...journalLimits,
    stateLagBytes,
    hotLagBytes: Math.max(stateLagBytes, hotLagBytes),
    journalBytes: wholeMebibytes(Math.min(journalLimits.journalBytes, budgetBytes / 2)),
  };
  const cacheBytes = wholeMebibytes(storageBytes - writeBuffersMax * writeBufferBytes - journal.hotLagBytes);
  const readerThreads = Math.min(
    Math.max(readers.min, Math.floor(budgetBytes / readers.budgetBytesEach)),
    readers.max,
  );
  return { readerThreads, writeBufferBytes, cacheBytes, indexBytesMax, journal };
}

/**
 * The size of the write buffer for a store. Every fourth flush starts a compaction whose cost grows with the
 * store, so a buffer that grows in proportion keeps the cost of a write level. A small store keeps a small
 * buffer, because RocksDB reserves its size on disk for the WAL.
 */
export function writeBufferBytesFor(storedBytes: number, limitBytes: number): number {
  return Math.min(limitBytes, Math.max(32 * mebibyte, wholeMebibytes(storedBytes / 12)));
}

function wholeMebibytes(bytes: number): number {
  return Math.floor(bytes / mebibyte) * mebibyte;
}
