import type { Clock, Logger, Random } from "#runtime";
import { CachedEngine, type CacheSize } from "../cache/cached-engine.ts";
import type { DiskReader } from "../contract/disk-reader.ts";
import type { BlockCache, Engine } from "../contract/engine.ts";
import { FetchingEngine } from "../fetch/fetching-engine.ts";
import type { JournalFiles } from "../journal/files.ts";
import { JournaledEngine } from "../journal/journaled-engine.ts";
import type { JournalWatermark } from "../journal/watermark.ts";
import { fetchLimits } from "../limits/fetch.ts";
import type { JournalLimits } from "../limits/journal.ts";
import type { ReclaimLimits } from "../limits/reclaim.ts";
import { ReclaimingEngine } from "../reclaim/reclaiming-engine.ts";

export interface StackParts {
  /** RocksDB, or a simulated disk. */
  readonly base: Engine;
  /** Reads `base` in the background. Without it, no read misses. */
  readonly reader?: DiskReader | undefined;
  readonly blockCache?: BlockCache;
  readonly files: JournalFiles;
  readonly watermark?: JournalWatermark;
  readonly limits: {
    readonly journal: JournalLimits;
    readonly cache: CacheSize;
    readonly reclaim: ReclaimLimits;
  };
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Receives the damage of `files` (R104). */
  readonly onDamage?: (reason: string) => void;
}

/**
 * Assembles the storage stack over `base`, for production and the simulator alike, and replays the journal.
 * @throws StorageError `truncated_recovery` or `open_failed`, after it has started to close `base` and
 *   `files`
 */
export function openStack(parts: StackParts): Engine {
  const { base, reader, blockCache, files, watermark, limits, clock, random, logger, onDamage } = parts;
  let engine = base;
  try {
    if (reader !== undefined)
      engine = new FetchingEngine(engine, { reader, clock, logger, limits: fetchLimits });
    engine = new ReclaimingEngine(engine, { clock, logger, limits: limits.reclaim });
    engine = new CachedEngine(engine, limits.cache, blockCache);
    return new JournaledEngine(engine, { files, watermark, clock, random, limits: limits.journal, onDamage });
  } catch (error) {
    files.close(() => {});
    void engine.close();
    throw error;
  }
}
