import { type Clock, type Random, silentLogger } from "#runtime";
import {
  CachedEngine,
  type CacheSize,
  type Engine,
  JournaledEngine,
  type JournalFiles,
  type JournalLimits,
  type ReclaimLimits,
  withReclamation,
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

/** Small enough that most runs compact, in several slices. */
const reclaimLimits: ReclaimLimits = {
  garbageBytesMin: 1024,
  garbageBytesMax: 8 * 1024,
  sliceBytes: 16 * 1024,
  pauseMs: 600,
  intervalMs: 3000,
};

/** The storage components that a mutant may replace. */
export interface StorageParts {
  readonly base: Engine;
  readonly files: JournalFiles;
}

/**
 * Opens a simulated disk with the production storage stack: journal, row cache, reclamation and base engine.
 * @throws StorageError `open_failed` if the disk is full or failing
 */
export function openSimStorage(
  disk: MemoryDisk,
  clock: Clock,
  random: Random,
  mutate: (parts: StorageParts) => StorageParts = (parts) => parts,
): Engine {
  let opened = openMemory(disk, { clock });
  try {
    const { base, files } = mutate({ base: opened, files: new MemoryFiles(disk, clock) });
    opened = withReclamation(base, { clock, logger: silentLogger, limits: reclaimLimits });
    return new JournaledEngine(new CachedEngine(opened, cacheSize), { files, clock, random, limits });
  } catch (error) {
    void opened.close();
    throw error;
  }
}
