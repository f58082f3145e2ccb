import { describe, expect, it } from "vitest";
import { metaTags } from "#proto";
import { seededRandom, VirtualClock } from "#runtime";
import type { Engine, Family } from "../contract/engine.ts";
import { StorageError } from "../contract/errors.ts";
import { MemoryDisk } from "../testing/memory-disk.ts";
import { openMemory } from "../testing/memory-engine.ts";
import { MemoryFiles } from "../testing/memory-files.ts";
import { JournaledEngine } from "./journaled-engine.ts";

const limits = {
  fileBytes: 2048,
  journalBytes: 6144,
  chunkBytes: 1024,
  lagBytes: 256,
  stateLagBytes: 1536,
  hotLagBytes: 1536,
};

function open(disk: MemoryDisk): Engine {
  const files = new MemoryFiles(disk);
  const random = seededRandom(disk.crashes);
  return new JournaledEngine(openMemory(disk), { files, clock: new VirtualClock(), random, limits });
}

const name = (at: number): string => `key ${String(at).padStart(3, "0")}`;

/** Writes rows `from` to `to`, each synced, and returns the outcome of each write. */
function write(engine: Engine, from: number, to: number): string[] {
  const outcomes: string[] = [];
  for (let i = from; i < to; i++) {
    const batch = engine.batch();
    batch.put("data", Buffer.from(name(i)), Buffer.alloc(40, i));
    batch.put("meta", Buffer.from("last"), Buffer.of(i));
    batch.put("meta", Buffer.of(metaTags.hostApplied, i), Buffer.of(i));
    // Log entries that are never deleted, so that retiring a file has something to move.
    batch.put("raft", Buffer.from([0, 0, 0, 0, 0, 0, 0, 1, 2, 0, 0, 0, 0, 0, 0, 0, i]), Buffer.alloc(40, i));
    engine.write(batch, { sync: true }, (error) =>
      outcomes.push(StorageError.is(error) ? error.code : "durable"),
    );
  }
  return outcomes;
}

function rows(engine: Engine, family: Family): number {
  return engine.scan({ family, start: Buffer.of() }, { limit: 1000 }).rows.length / 2;
}

/** Injects the fault at the `nth` time that the disk checks for it. @returns the number of checks */
function failAt(disk: MemoryDisk, fault: "failWrites" | "failSyncs", nth: number): () => number {
  let checks = 0;
  Object.defineProperty(disk.faults, fault, {
    get: () => {
      checks += 1;
      return checks === nth;
    },
  });
  return () => checks;
}

const puts = 120;

describe.each(["failWrites", "failSyncs"] as const)("%s", (fault) => {
  const healthy = new MemoryDisk();
  const checks = failAt(healthy, fault, Number.POSITIVE_INFINITY);
  write(open(healthy), 0, puts);
  const operations = checks();

  /** Fails every `stride`th operation of journal and base, each in a run of its own. */
  function failInTurn(stride: number): void {
    expect(operations).toBeGreaterThan(puts);
    let failed = 0;
    for (let nth = 1; nth <= operations; nth += stride) {
      const disk = new MemoryDisk();
      failAt(disk, fault, nth);
      const broken = open(disk);
      const outcomes = write(broken, 0, puts);
      const durable = outcomes.filter((word) => word === "durable").length;
      // A waiting write gets the error; otherwise the next write does. Failing to prepare a spare file may be
      // harmless.
      const [first, ...others] = outcomes.slice(durable);
      expect(["write_failed", "stopped", undefined], `operation ${nth}`).toContain(first);
      expect(others.every((word) => word === "stopped")).toBe(true);
      failed += first === undefined ? 0 : 1;
      // Reads continue and see all writes, including rows that were being written to the base.
      expect(rows(broken, "data")).toBeGreaterThanOrEqual(durable);
      expect(broken.get("meta", Buffer.from("last"))?.[0]).toBe(rows(broken, "data") - 1);
      expect(rows(broken, "meta")).toBe(rows(broken, "data") + 1);
      disk.crash(seededRandom(nth));
      const engine = open(disk);
      const found = rows(engine, "data");
      expect(found, `operation ${nth}`).toBeGreaterThanOrEqual(durable);
      expect(rows(engine, "raft")).toBe(found);
      expect(rows(engine, "meta")).toBe(found === 0 ? 0 : found + 1);
    }
    expect(failed).toBeGreaterThan((operations / stride) * 0.9);
  }

  const outcome = "no later write succeeds, and all durable data is recovered (R8)";
  it(`every 13th of ${operations}: ${outcome}`, () => failInTurn(13));
  it(`each of ${operations}: ${outcome}`, { tags: ["slow"] }, () => failInTurn(1));
});

it("fails to open on a full disk and gives advice, then recovers everything once space is free (R36)", () => {
  const disk = new MemoryDisk();
  write(open(disk), 0, puts);
  disk.crash(seededRandom(1));
  disk.faults.occupiedBytes = disk.freeBytes;
  expect(() => open(disk)).toThrow(/its disk is full \(0 MiB free\): free some space, then start again/);
  disk.crash(seededRandom(2));
  disk.faults.occupiedBytes = 0;
  expect(rows(open(disk), "data")).toBe(puts);
});
