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

/** So small that files of the journal are given up all the time. */
const limits: JournalLimits = {
  fileBytes: 32 * 1024,
  journalBytes: 128 * 1024,
  chunkBytes: 16 * 1024,
  lagBytes: 8 * 1024,
  stateLagBytes: 24 * 1024,
};

/** So small that the bytes of a row are soon another's. */
const cacheSize: CacheSize = { bytes: 16 * 1024, rows: 64 };

/** What a deliberate bug may replace. */
export interface StorageParts {
  readonly base: Engine;
  readonly files: JournalFiles;
}

/**
 * Opens a simulated disk as a node does its data directory: a journal over the rows.
 * @throws StorageError `open_failed` where the disk is full or broken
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
