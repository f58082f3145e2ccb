import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realClock, seededRandom, silentLogger, VirtualClock } from "#runtime";
import { CachedEngine } from "../cache/cached-engine.ts";
import type { Engine } from "../engine.ts";
import { JournaledEngine } from "../journal/journaled-engine.ts";
import { openJournalFiles } from "../journal/node-files.ts";
import { withReclamation } from "../reclaim/reclaiming-engine.ts";
import { openRocks } from "../rocks/rocks.ts";
import { engineConformance } from "./conformance.ts";
import { MemoryDisk } from "./memory-disk.ts";
import { openMemory } from "./memory-engine.ts";
import { MemoryFiles } from "./memory-files.ts";

/** A subject whose engines are created by `open`. */
async function subjectOf(open: () => Promise<Engine>, remove: () => void) {
  const first = await open();
  let current = first;
  return {
    engine: first,
    openSecond: open,
    reopen: async () => {
      await current.close();
      current = await open();
      return current;
    },
    remove,
  };
}

engineConformance("MemoryEngine", () => {
  const disk = new MemoryDisk();
  return subjectOf(
    () => new Promise((resolve) => resolve(openMemory(disk))),
    () => {},
  );
});

/** Small enough that rows pass through every stage. */
const limits = {
  fileBytes: 16_384,
  journalBytes: 65_536,
  chunkBytes: 4096,
  lagBytes: 2048,
  stateLagBytes: 8192,
};

engineConformance("CachedEngine over reclamation over MemoryEngine", () => {
  const options = { clock: new VirtualClock(), logger: silentLogger };
  const disk = new MemoryDisk();
  return subjectOf(
    () =>
      new Promise((resolve) =>
        resolve(new CachedEngine(withReclamation(openMemory(disk), options), { bytes: 4096, rows: 16 })),
      ),
    () => {},
  );
});

engineConformance("JournaledEngine over MemoryEngine", () => {
  const disk = new MemoryDisk();
  return subjectOf(
    () =>
      new Promise((resolve) => {
        const base = openMemory(disk);
        const files = new MemoryFiles(disk);
        resolve(new JournaledEngine(base, { files, clock: realClock(), random: seededRandom(1), limits }));
      }),
    () => {},
  );
});

engineConformance("JournaledEngine over RocksEngine", () => {
  const dir = mkdtempSync(join(tmpdir(), "kvorum-storage-"));
  return subjectOf(
    async () => {
      const clock = realClock();
      const base = await openRocks(dir, { logger: silentLogger, clock });
      const files = await openJournalFiles(join(dir, "journal"));
      return new JournaledEngine(base, { files, clock, random: seededRandom(1), limits });
    },
    () => rmSync(dir, { recursive: true }),
  );
});

engineConformance("RocksEngine", () => {
  const dir = mkdtempSync(join(tmpdir(), "kvorum-storage-"));
  return subjectOf(
    () => openRocks(dir, { logger: silentLogger, clock: new VirtualClock() }),
    () => rmSync(dir, { recursive: true }),
  );
});
