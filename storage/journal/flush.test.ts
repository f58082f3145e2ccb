import { expect, it } from "vitest";
import { noBytes } from "#proto";
import { seededRandom, VirtualClock } from "#runtime";
import type { Engine } from "../engine.ts";
import { MemoryDisk } from "../testing/memory-disk.ts";
import { openMemory } from "../testing/memory-engine.ts";
import { MemoryFiles } from "../testing/memory-files.ts";
import { JournaledEngine } from "./journaled-engine.ts";
import { writeLogKey } from "./log-rows.ts";

const limits = {
  fileBytes: 16_384,
  journalBytes: 131_072,
  chunkBytes: 4096,
  lagBytes: 2048,
  stateLagBytes: 8192,
};
const smallFileBytes = limits.fileBytes / 16;

function open(disk: MemoryDisk = new MemoryDisk()) {
  const clock = new VirtualClock();
  const base = openMemory(disk, { clock });
  const files = new MemoryFiles(disk, clock);
  const engine = new JournaledEngine(base, { files, clock, random: seededRandom(1), limits });
  /** Writes log entries and overwrites one data row. */
  const write = (from: number, to: number, withEntries = true): void => {
    for (let counter = from; counter < to; counter++) {
      const batch = engine.batch();
      if (withEntries) batch.put("raft", writeLogKey({ log: 258, counter }), Buffer.alloc(100));
      batch.put("data", Buffer.from("a"), Buffer.alloc(200, counter));
      engine.write(batch, { sync: true }, (error) => expect(error).toBeUndefined());
      clock.advance(1);
    }
  };
  const flush = (): (Error | undefined)[] => {
    const results: (Error | undefined)[] = [];
    engine.maintenance.flush((error) => results.push(error));
    clock.advance(1000);
    return results;
  };
  return { disk, clock, base, engine, write, flush };
}

function entries(engine: Engine): number {
  return engine.scan({ family: "raft", start: noBytes }, { limit: 10_000 }).rows.length / 2;
}

it.each([0, 3])("a flush leaves one small file, each time, and loses no entry: syncs of %i ms", (syncMs) => {
  const { disk, base, write, flush } = open();
  disk.faults.syncDelayMs = () => syncMs;
  for (const round of [1, 2]) {
    write(500 * (round - 1), 500 * round);
    expect(disk.folder.bytes).toBeGreaterThan(limits.journalBytes / 2);
    expect(flush()).toEqual([undefined]);
    expect(entries(base)).toBe(500 * round);
    // The pending writes of a slow disk may start the file after it.
    expect(disk.folder.bytes).toBeLessThanOrEqual(syncMs === 0 ? smallFileBytes : 6 * smallFileBytes);
  }
  disk.crash(seededRandom(1), { keep: "none" });
  disk.faults.syncDelayMs = () => 0;
  expect(entries(open(disk).engine)).toBe(1000);
});

it("R36: a flush that cannot create the small file frees the old files, and writes continue", () => {
  const { disk, write, flush } = open();
  write(0, 600, false);
  disk.faults.occupiedBytes = disk.freeBytes - smallFileBytes / 2;
  expect(flush()).toEqual([undefined]);
  expect(disk.folder.bytes).toBeLessThanOrEqual(2 * limits.fileBytes);
  write(0, 100, false);
});

it("R36: a journal that has shrunk reuses its files if the disk has no space for more", () => {
  const { disk, write, flush } = open();
  write(0, 600, false);
  flush();
  disk.faults.occupiedBytes = disk.freeBytes - 4 * limits.fileBytes;
  write(0, 2000, false);
  expect(disk.freeBytes).toBeGreaterThan(0);
});

it("R8: a flush reports a failed sync, and no write succeeds afterwards", () => {
  const { disk, engine, write, flush } = open();
  write(0, 10);
  disk.faults.failSyncs = true;
  expect(flush()).toMatchObject([{ code: "write_failed" }]);
  disk.faults.failSyncs = false;
  const errors: unknown[] = [];
  engine.write(engine.batch(), { sync: true }, (error) => errors.push(error));
  expect(errors).toMatchObject([{ code: "stopped" }]);
});

it("the last deletes reach the base although no write follows them", () => {
  const { clock, base, engine, write, flush } = open();
  write(0, 1);
  flush();
  const batch = engine.batch();
  batch.delete("data", Buffer.from("a"));
  engine.write(batch, { sync: false }, () => {});
  expect(base.get("data", Buffer.from("a"))).toBeDefined();
  clock.advance(4100);
  expect(base.get("data", Buffer.from("a"))).toBeUndefined();
});
