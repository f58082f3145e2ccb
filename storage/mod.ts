/**
 * Where a node keeps its rows: the `Engine` port, kept by a journal over RocksDB in production, and in simulation over
 * an in-memory engine that forgets what was not synced.
 * @module
 */
export {
  BallastedEngine,
  type BallastOptions,
  type BallastOutcome,
  createBallast,
  spendBallast,
} from "./ballast.ts";
export { CachedEngine, type CacheSize } from "./cached-engine.ts";
export { checkFormat, openDataDirectory } from "./data-directory.ts";
export { type DiskSpace, lowRoomBytes, type Room, roomOf } from "./disk-room.ts";
export {
  type Batch,
  type Engine,
  type Family,
  families,
  type Range,
  type RangeCursor,
  type Rows,
  type ScanOptions,
} from "./engine.ts";
export { EngineWrapper } from "./engine-wrapper.ts";
export { StorageError, type StorageErrorCode } from "./errors.ts";
export { guardIdentity, identityKey, unguardIdentity } from "./format-guard.ts";
export type { JournalFile, JournalFiles } from "./journal/files.ts";
export { JournaledEngine, type JournaledOptions } from "./journal/journaled-engine.ts";
export type { JournalLimits } from "./journal/limits.ts";
export {
  align,
  type FileId,
  headBytes,
  type Page,
  pageOf,
  type RecordHead,
  readFileName,
  readHead,
  writeHead,
} from "./journal/records.ts";
export { type MemoryOptions, openMemory } from "./memory.ts";
export { type CrashOptions, type CrashOutcome, type DiskFaults, MemoryDisk } from "./memory-disk.ts";
export { MemoryFiles } from "./memory-files.ts";
export { openRocks } from "./open-rocks.ts";
export { OverlayBatch } from "./overlay.ts";
export type { RocksOptions } from "./rocks.ts";
