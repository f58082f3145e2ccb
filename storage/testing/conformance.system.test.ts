import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realClock, seededRandom, silentLogger, VirtualClock } from "#runtime";
import { openStack } from "../assembly/stack.ts";
import { CachedEngine } from "../cache/cached-engine.ts";
import type { Engine } from "../contract/engine.ts";
import type { JournalFiles } from "../journal/files.ts";
import { openJournalFiles } from "../journal/node-files.ts";
import { reclaimLimits } from "../limits/reclaim.ts";
import { ReclaimingEngine } from "../reclaim/reclaiming-engine.ts";
import { openRocks } from "../rocks/rocks.ts";
import { engineConformance, type Store } from "./conformance.ts";
import { MemoryDisk } from "./memory-disk.ts";
import { openMemory } from "./memory-engine.ts";
import { MemoryFiles } from "./memory-files.ts";

const logger = silentLogger;
/** Small enough that rows pass through every stage. */
const limits = {
  journal: {
    fileBytes: 16_384,
    journalBytes: 65_536,
    chunkBytes: 4096,
    lagBytes: 2048,
    stateLagBytes: 8192,
    hotLagBytes: 8192,
  },
  cache: { bytes: 4096, rows: 16 },
  reclaim: reclaimLimits,
};

function stackOver(base: Engine, files: JournalFiles): Engine {
  return openStack({ base, files, limits, clock: realClock(), random: seededRandom(1), logger });
}

function inMemory(open: (disk: MemoryDisk) => Engine): () => Store {
  return () => {
    const disk = new MemoryDisk();
    return { open: () => open(disk), remove: () => {} };
  };
}

function onDisk(open: (dir: string) => Engine | Promise<Engine>): () => Store {
  return () => {
    const dir = mkdtempSync(join(tmpdir(), "kvorum-storage-"));
    return { open: () => open(dir), remove: () => rmSync(dir, { recursive: true }) };
  };
}

engineConformance("MemoryEngine", inMemory(openMemory));

engineConformance(
  "the layers below the journal, over MemoryEngine",
  inMemory((disk) => {
    const options = { clock: new VirtualClock(), logger, limits: limits.reclaim };
    return new CachedEngine(new ReclaimingEngine(openMemory(disk), options), limits.cache);
  }),
);

engineConformance(
  "the stack over MemoryEngine",
  inMemory((disk) => stackOver(openMemory(disk), new MemoryFiles(disk))),
);

engineConformance(
  "the stack over RocksEngine",
  onDisk(async (dir) => {
    const base = openRocks(dir, { logger, clock: realClock() });
    return stackOver(base, await openJournalFiles(join(dir, "journal")));
  }),
);

engineConformance(
  "RocksEngine",
  onDisk((dir) => openRocks(dir, { logger, clock: new VirtualClock() })),
);
