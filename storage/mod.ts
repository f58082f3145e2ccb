/**
 * A node's local store: the `Engine` interface and its production implementation, a journal in front of RocksDB. The
 * simulated disk is in `#storage/testing`.
 * @module
 */

export { CachedEngine, type CacheSize } from "./cache/cached-engine.ts";
export { type Caches, type CacheUsage, noCaches } from "./cache/caches.ts";
export { memoryBytesMin } from "./cache/memory-plan.ts";
export {
  BallastedEngine,
  type BallastOptions,
  type BallastOutcome,
  createBallast,
  releaseBallast,
} from "./disk/ballast.ts";
export { checkFormat, openDataDirectory } from "./disk/data-directory.ts";
export { measureDataDirectory } from "./disk/disk-usage.ts";
export {
  type DiskSpace,
  type FreeSpaceLevel,
  freeSpaceLevelOf,
  lowSpaceThresholdBytes,
} from "./disk/free-space.ts";
export {
  type Batch,
  type Engine,
  type Family,
  families,
  noReclamation,
  type Range,
  type RangeCursor,
  type Reclamation,
  type Rows,
  type ScanOptions,
} from "./engine.ts";
export { EngineWrapper } from "./engine-wrapper.ts";
export { StorageError, type StorageErrorCode } from "./errors.ts";
export type { JournalFile, JournalFiles } from "./journal/files.ts";
export { JournaledEngine, type JournaledOptions } from "./journal/journaled-engine.ts";
export type { JournalLimits } from "./journal/limits.ts";
export {
  align,
  type FileId,
  type Page,
  pageOf,
  type RecordHeader,
  readFileName,
  readRecordHeader,
  recordHeaderBytes,
  writeRecordHeader,
} from "./journal/records.ts";
export { compactAll } from "./reclaim/full-compaction.ts";
export type { ReclaimLimits } from "./reclaim/limits.ts";
export { liveBytes } from "./reclaim/plan.ts";
export { withReclamation } from "./reclaim/reclaiming-engine.ts";
export { openRocks, type RocksOptions } from "./rocks/rocks.ts";
export { loadBinding } from "./rocks/rocks-binding.ts";
export { keyBytes, keyText } from "./rows/key-text.ts";
export { OpBatch } from "./rows/op-batch.ts";
export { OverlayBatch } from "./rows/overlay.ts";
