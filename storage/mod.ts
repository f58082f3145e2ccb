/**
 * A node's local store: the `Engine` interface and its production implementation, a journal in front of
 * RocksDB. The simulated disk is in `#storage/testing`.
 * @module
 */

export {
  checkFormat,
  claimDataDirectory,
  openDataDirectory,
  resetDataDirectory,
} from "./assembly/data-directory.ts";
export {
  closeDespiteDamage,
  type DamagedStore,
  withDamagedStore,
  withSoundStore,
} from "./assembly/salvage.ts";
export { openStack, type StackParts } from "./assembly/stack.ts";
export { CachedEngine } from "./cache/cached-engine.ts";
export {
  type Batch,
  type Caches,
  type CacheUsage,
  type DiskSpace,
  type Engine,
  type Erased,
  type Family,
  families,
  type Maintenance,
  noCaches,
  type PackedPage,
  type Range,
  type RangeCursor,
  type Rows,
  type ScanOptions,
  type WritePressure,
} from "./contract/engine.ts";
export { EngineWrapper } from "./contract/engine-wrapper.ts";
export { isDamage, StorageError } from "./contract/errors.ts";
export {
  type Fetch,
  type Fetches,
  missed,
  noFetches,
  readEach,
  readOrMiss,
  whenFetched,
  withReadAhead,
} from "./contract/fetch.ts";
export { Ballast, createBallast } from "./disk/ballast.ts";
export { readDamage } from "./disk/damage-record.ts";
export { measureDataDirectory } from "./disk/disk-usage.ts";
export { replaceFile } from "./disk/file-system.ts";
export { raiseMarginLimits } from "./disk/margin-limit.ts";
export { openFilesLimit, storeFilesMax } from "./disk/open-files.ts";
export { FetchingEngine } from "./fetch/fetching-engine.ts";
export type { JournalFile, JournalFiles } from "./journal/files.ts";
export { JournaledEngine } from "./journal/journaled-engine.ts";
export { overlayCursor } from "./journal/overlay-cursor.ts";
export {
  align,
  type FileId,
  type Page,
  pageOf,
  readFileName,
  readRecordHeader,
  recordHeaderBytes,
  writeRecordHeader,
} from "./journal/records.ts";
export { type FreeSpaceLevel, freeSpaceLevelOf, lowSpaceThresholdBytes } from "./limits/free-space.ts";
export type { JournalLimits } from "./limits/journal.ts";
export { memoryBytesMin } from "./limits/memory-plan.ts";
export { noPressure, pressureOf } from "./limits/write-pressure.ts";
export { compactAll } from "./reclaim/full-compaction.ts";
export { liveBytes } from "./reclaim/plan.ts";
export { openRocks } from "./rocks/rocks.ts";
export { loadBinding } from "./rocks/rocks-binding.ts";
export { KeyMap } from "./rows/key-map.ts";
export { keyBytes, keyText } from "./rows/key-text.ts";
export { scannedRows } from "./rows/merged-rows.ts";
export { batchOfPage, changesOf, OpBatch } from "./rows/op-batch.ts";
export { OverlayBatch } from "./rows/overlay.ts";
export { PackedRows } from "./rows/packed-rows.ts";
