import { type Clock, type Random, silentLogger } from "#runtime";
import { type Engine, type JournalFiles, openStack, type StackParts } from "#storage";
import { ColdEngine, type ColdReads, type MemoryDisk, MemoryFiles, openMemory } from "#storage/testing";

/** Small enough that journal files are recycled, cached rows are evicted, and most runs compact in slices. */
const limits: StackParts["limits"] = {
  journal: {
    fileBytes: 32 * 1024,
    journalBytes: 128 * 1024,
    chunkBytes: 16 * 1024,
    lagBytes: 8 * 1024,
    stateLagBytes: 24 * 1024,
    hotLagBytes: 32 * 1024,
  },
  cache: { bytes: 16 * 1024, rows: 64 },
  reclaim: {
    garbageBytesMin: 1024,
    garbageBytesMax: 8 * 1024,
    sliceBytes: 16 * 1024,
    pauseMs: 600,
    intervalMs: 3000,
  },
};

/** A run has few keys, which would otherwise never leave the memtable and the row cache. */
const coldLimits: StackParts["limits"] = {
  ...limits,
  journal: { ...limits.journal, lagBytes: 512, hotLagBytes: 512 },
  cache: { bytes: 4 * 1024, rows: 2 },
};

/** The storage components that a mutant may replace. */
export interface StorageParts {
  readonly base: Engine;
  readonly files: JournalFiles;
}

/**
 * Opens a simulated disk with the production storage stack.
 * @throws StorageError `open_failed` if the disk is full or failing
 */
export function openSimStorage(
  disk: MemoryDisk,
  clock: Clock,
  random: Random,
  coldReads?: ColdReads,
  mutate: (parts: StorageParts) => StorageParts = (parts) => parts,
): Engine {
  const parts = mutate({ base: openMemory(disk, { clock }), files: new MemoryFiles(disk, clock) });
  if (coldReads === undefined) return openStack({ ...parts, limits, clock, random, logger: silentLogger });
  const cold = new ColdEngine(parts.base, coldReads, clock, random.fork("cold reads"));
  return openStack({
    ...parts,
    base: cold,
    reader: cold,
    limits: coldLimits,
    clock,
    random,
    logger: silentLogger,
  });
}
