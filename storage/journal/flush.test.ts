import { expect, it, vi } from "vitest";
import { noBytes } from "#proto";
import { seededRandom, VirtualClock } from "#runtime";
import type { Engine } from "../contract/engine.ts";
import { StorageError } from "../contract/errors.ts";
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
  hotLagBytes: 8192,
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
  expect(flush()).toMatchObject([{ code: "stopped" }]);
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

it("R8: a flush ends once, and in order with the writes, whenever a slow disk starts to fail", () => {
  const results = new Set<unknown>();
  for (const fault of ["failSyncs", "failWrites"] as const) {
    for (let failsAtMs = 0; failsAtMs < 45; failsAtMs++) {
      const { disk, clock, engine, write } = open();
      write(0, 20);
      disk.faults.syncDelayMs = () => 4;
      const flushes: unknown[] = [];
      const writes: unknown[] = [];
      engine.maintenance.flush((error) => flushes.push(error));
      for (let ms = 0; ms < 50; ms++) {
        disk.faults[fault] = ms >= failsAtMs;
        const batch = engine.batch();
        batch.put("data", Buffer.of(ms), Buffer.alloc(300));
        engine.write(batch, { sync: true }, (error) => writes.push(error !== undefined));
        clock.advance(1);
      }
      clock.advance(100);
      expect(flushes).toHaveLength(1);
      expect(writes).toHaveLength(50);
      expect(writes).toEqual(writes.toSorted());
      results.add(StorageError.is(flushes[0]) ? flushes[0].code : flushes[0]);
    }
  }
  expect(results).toContain("write_failed");
});

it("closing at any moment of a flush ends it without an error, and loses no entry", async () => {
  const flushes: unknown[] = [];
  const moments = 20;
  for (let closesAtMs = 0; closesAtMs < moments; closesAtMs++) {
    const { disk, clock, engine, write } = open();
    write(0, 20);
    disk.faults.syncDelayMs = () => 1;
    engine.maintenance.flush((error) => flushes.push(error));
    clock.advance(closesAtMs);
    const closed = engine.close();
    clock.advance(100);
    await closed;
    disk.faults.syncDelayMs = () => 0;
    expect(entries(open(disk).engine)).toBe(20);
  }
  expect(new Set(flushes)).toEqual(new Set([undefined]));
  expect(flushes.length).toBeLessThan(moments);
});

it("an entry that is deleted while its file is being retired stays deleted", () => {
  const { clock, base, engine } = open();
  const change = (value: Buffer | undefined): void => {
    const batch = engine.batch();
    for (let counter = 0; counter < 3000; counter++) {
      const key = writeLogKey({ log: 258, counter });
      if (value === undefined) batch.delete("raft", key);
      else batch.put("raft", key, value);
    }
    engine.write(batch, { sync: true }, () => {});
  };
  change(Buffer.of(1));
  const written = base.write.bind(base);
  let moved = 0;
  base.write = (batch, options, done) => {
    if (moved === 0 && batch.size > 0) clock.after(0, () => change(undefined));
    moved ||= batch.size;
    written(batch, options, done);
  };
  engine.maintenance.flush(() => {});
  clock.advance(5000);
  expect(moved).toBeGreaterThan(0);
  expect(moved).toBeLessThan(3000);
  expect([entries(engine), entries(base)]).toEqual([0, 0]);
});

it("a file that shrinks under a running engine causes a read error, not a failed assertion", () => {
  const { disk, engine, write } = open();
  write(0, 100);
  for (const file of disk.folder.files.values())
    vi.spyOn(file, "content", "get").mockReturnValue(Buffer.of());
  expect(() => engine.get("raft", writeLogKey({ log: 258, counter: 0 }))).toThrow(
    expect.objectContaining({ code: "read_failed" }),
  );
});

it("finds the log entries in the base if another key follows them, and none in an unknown log", () => {
  const disk = new MemoryDisk();
  const base = openMemory(disk);
  const batch = base.batch();
  const keys = [1, 2].map((counter) => writeLogKey({ log: 258, counter }));
  const beyondAllCounters = writeLogKey({ log: 258, counter: 0 }).fill(255, 9);
  for (const key of [...keys, beyondAllCounters]) batch.put("raft", key, key);
  base.write(batch, { sync: true }, () => {});
  disk.crash(seededRandom(1));
  const { engine, write } = open(disk);
  write(3, 4);
  expect(engine.getMany("raft", [...keys, writeLogKey({ log: 514, counter: 1 })])).toEqual([
    ...keys,
    undefined,
  ]);
  const range = { family: "raft", start: noBytes, end: beyondAllCounters } as const;
  expect(engine.scan(range, { limit: 9 }).rows).toHaveLength(2 * 3);
});

it.each([
  { event: "has failed (R8)", results: [{ code: "write_failed" }] },
  { event: "was closed", results: [] },
])("a compaction that the base ends after the engine $event reports no success", async ({ results }) => {
  const { disk, base, engine } = open();
  const compact = vi.spyOn(base.maintenance, "compact").mockImplementation(() => {});
  const seen: unknown[] = [];
  engine.maintenance.compact({ family: "data", start: noBytes }, (error) => seen.push(error));
  disk.faults.failSyncs = true;
  if (results.length > 0) engine.write(engine.batch(), { sync: true }, () => {});
  else await engine.close();
  compact.mock.calls[0]![1]();
  expect(seen).toMatchObject(results);
});

it("R36: a journal takes at most a sixteenth of a small disk, and its open files", () => {
  const { disk, write } = open(new MemoryDisk(16 * 2 * limits.fileBytes));
  write(0, 6_000, false);
  expect(disk.folder.bytes).toBeLessThanOrEqual(5 * limits.fileBytes);
});
