import type { Clock, Random } from "#runtime";
import {
  CachedEngine,
  type CacheSize,
  type Engine,
  JournaledEngine,
  type JournalFiles,
  type JournalLimits,
} from "#storage";
import { type MemoryDisk, MemoryFiles, openMemory } from "#storage/testing";

/** Small enough that journal files are recycled constantly. */
const limits: JournalLimits = {
  fileBytes: 32 * 1024,
  journalBytes: 128 * 1024,
  chunkBytes: 16 * 1024,
  lagBytes: 8 * 1024,
  stateLagBytes: 24 * 1024,
};

/** Small enough that cached rows are evicted quickly. */
const cacheSize: CacheSize = { bytes: 16 * 1024, rows: 64 };

/** The storage components that a mutant may replace. */
export interface StorageParts {
  readonly base: Engine;
  readonly files: JournalFiles;
}

/**
 * Opens a simulated disk with the production storage stack: journal, row cache and base engine.
 * @throws StorageError `open_failed` if the disk is full or failing
 */
export function openSimStorage(
  disk: MemoryDisk,
  clock: Clock,
  random: Random,
  mutate: (parts: StorageParts) => StorageParts = (parts) => parts,
): Engine {
  const opened = openMemory(disk, { clock });
  try {
    const { base, files } = mutate({ base: opened, files: new MemoryFiles(disk, clock) });
    return new JournaledEngine(new CachedEngine(base, cacheSize), { files, clock, random, limits });
  } catch (error) {
    void opened.close();
    throw error;
  }
}
