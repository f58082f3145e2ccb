import { expect, it } from "vitest";
import { metaTags, noBytes } from "#proto";
import { seededRandom, silentLogger, VirtualClock } from "#runtime";
import { lowSpaceThresholdBytes, reservedBytes } from "../limits/free-space.ts";
import { reclaimLimits } from "../limits/reclaim.ts";
import { MemoryDisk } from "../testing/memory-disk.ts";
import { openMemory } from "../testing/memory-engine.ts";
import { TombstoneEngine } from "../testing/tombstone-engine.ts";
import { compactAll } from "./full-compaction.ts";
import { decodeGarbage, encodeGarbage, GarbageMap, spansMax, sumOf } from "./garbage-map.ts";
import { firstSlice } from "./plan.ts";
import { ReclaimingEngine } from "./reclaiming-engine.ts";

const limits = {
  garbageBytesMin: 4096,
  garbageBytesMax: 32_768,
  sliceBytes: 200_000,
  pauseMs: 3000,
  intervalMs: 30_000,
};
const rowBytes = 1000;

function keyOf(i: number): Buffer {
  return Buffer.from(String(i).padStart(6, "0"));
}

/** A store with rows 0 to `rows`. */
function open(rows: number, disk: MemoryDisk = new MemoryDisk(20 * 2 ** 20)) {
  const clock = new VirtualClock();
  const base = new TombstoneEngine(openMemory(disk, { clock }));
  const engine = new ReclaimingEngine(base, { clock, logger: silentLogger, limits });
  const change = (from: number, to: number, bytes?: number, step = 1): void => {
    const batch = engine.batch();
    for (let i = from; i < to; i += step) {
      if (bytes === undefined) batch.delete("data", keyOf(i));
      else batch.put("data", keyOf(i), Buffer.alloc(bytes - 6));
    }
    engine.write(batch, { sync: true }, (error) => expect(error).toBeUndefined());
  };
  change(0, rows, rowBytes);
  return { disk, clock, base, engine, change };
}

it.each([
  ["deleted", undefined],
  ["replaced by small ones", 20],
])("compacts rows that were %s once, after the writes pause, and leaves the other rows alone", (_, bytes) => {
  const { clock, base, engine, change } = open(2000);
  for (let i = 500; i < 1000; i += 100) {
    change(i, i + 100, bytes);
    clock.advance(1000);
  }
  expect(base.compacted).toEqual([]);
  expect(engine.maintenance.reclamation().garbageBytes).toBeGreaterThanOrEqual(500 * rowBytes);
  clock.advance(600_000);
  expect(base.dead.weight).toBe(0);
  expect(base.rewrittenBytes).toBe(500 * (bytes ?? 0));
  expect(engine.maintenance.reclamation()).toEqual({ garbageBytes: 0, compactions: 1 });
});

it("finds an emptied range among scattered deletes, which are not worth a compaction", () => {
  const { clock, base, change } = open(8000);
  change(0, 8000, undefined, 16);
  clock.advance(60_000);
  expect(base.compacted).toEqual([]);
  change(3000, 3300);
  clock.advance(60_000);
  expect(base.dead.measure("003000", "003300").count).toBeLessThan(30);
  expect(base.rewrittenBytes).toBeLessThan(2 * 400 * rowBytes);
});

it("bounds garbage and write amplification under deletes that never pause", () => {
  const { clock, base, change } = open(2000);
  const random = seededRandom(1);
  const gone = new Set<number>();
  while (gone.size < 1800) {
    const i = random.below(2000);
    if (gone.has(i)) continue;
    gone.add(i);
    change(i, i + 1);
    clock.advance(200);
  }
  expect(base.dead.weight).toBeLessThan(400 * rowBytes);
  expect(base.rewrittenBytes).toBeLessThan(2.3 * 1800 * rowBytes);
});

it("rewrites no rows during a mass deletion that is about to delete them", () => {
  const { clock, base, change } = open(2000, new MemoryDisk(20 * 2 ** 30));
  // As in a hash keyspace, each step deletes rows all over the range.
  for (let i = 0; i < 100; i++) {
    change(i, 2000, undefined, 100);
    clock.advance(1000);
  }
  expect(base.compacted).toEqual([]);
  clock.advance(10_000);
  expect([base.dead.weight, base.rewrittenBytes]).toEqual([0, 0]);
});

it("remembers garbage through a power loss", () => {
  const { disk, change } = open(1000);
  change(0, 500);
  disk.crash(seededRandom(1), { keep: "none" });
  const { clock, base, engine } = open(0, disk);
  clock.advance(10_000);
  expect(base.compacted).toEqual([{ family: "data", start: keyOf(0), end: Buffer.from("000499\0") }]);
  expect(engine.scan({ family: "meta", start: noBytes }, { limit: 9 }).rows).toEqual([]);
});

it("waits for a cursor that can see the deleted rows", () => {
  const { clock, base, engine, change } = open(1000);
  const cursor = engine.cursor([{ family: "data", start: noBytes }]);
  change(0, 1000);
  clock.advance(120_000);
  expect(base.compacted).toEqual([]);
  cursor.close();
  clock.advance(10_000);
  expect(base.dead.weight).toBe(0);
});

it("R36: starts no compaction that could fill the disk, but one that writes nothing", () => {
  const { disk, clock, base, engine, change } = open(1000);
  change(0, 1000, undefined, 2);
  disk.faults.occupiedBytes = disk.freeBytes - 50_000;
  clock.advance(120_000);
  const failures: unknown[] = [];
  compactAll(engine, { onSlice: () => true, done: (failure) => failures.push(failure) }, limits);
  expect(failures).toEqual(["the disk needs 1 MiB more free space to compact"]);
  expect(base.compacted).toEqual([]);
  change(1, 1000, undefined, 2);
  disk.faults.occupiedBytes += disk.freeBytes - 50_000;
  clock.advance(10_000);
  expect(base.dead.weight).toBe(0);
});

it("R36: a compaction of live rows leaves the disk above the low-space threshold", () => {
  const { disk, clock, base, change } = open(1000);
  change(0, 1000, undefined, 2);
  const lowBytes = lowSpaceThresholdBytes(disk.totalBytes);
  disk.faults.occupiedBytes = disk.freeBytes - (lowBytes + limits.sliceBytes / 2);
  clock.advance(120_000);
  expect(base.compacted).toEqual([]);
  disk.faults.occupiedBytes -= limits.sliceBytes;
  clock.advance(10_000);
  expect(base.dead.weight).toBe(0);
});

it("R36: a low disk compacts an emptied range among other garbage, but not into its reserve", () => {
  const { disk, clock, base, change } = open(2000);
  change(0, 500);
  change(1000, 1200, undefined, 2);
  disk.faults.occupiedBytes = disk.freeBytes - (reservedBytes(disk.totalBytes) + limits.sliceBytes / 4);
  clock.advance(120_000);
  expect(base.compacted).toEqual([]);
  disk.faults.occupiedBytes -= limits.sliceBytes;
  expect(disk.freeBytes).toBeLessThan(lowSpaceThresholdBytes(disk.totalBytes));
  clock.advance(120_000);
  expect(base.dead.measure("000000", "000500").count).toBeLessThan(30);
  expect(base.rewrittenBytes).toBeLessThan(100 * rowBytes);
});

it("R36: live blobs outside an emptied range count as output", () => {
  const { disk, clock, base, change } = open(2000);
  change(0, 1000);
  base.blobs = { total: 1000 * rowBytes, garbage: 0 };
  disk.faults.occupiedBytes = disk.freeBytes - 1200 * rowBytes;
  clock.advance(120_000);
  expect(base.compacted).toEqual([]);
  disk.faults.occupiedBytes -= 400 * rowBytes;
  clock.advance(10_000);
  expect(base.dead.weight).toBe(0);
});

it.each([0, 250])("after a restart, only the first scan from row %i steps over old tombstones", (from) => {
  const { base, change } = open(1000);
  change(0, 500);
  const engine = new ReclaimingEngine(base, { clock: new VirtualClock(), logger: silentLogger, limits });
  for (let i = 0; i < 5; i++) {
    const { rows } = engine.scan({ family: "data", start: keyOf(from) }, { limit: 1 });
    expect(String(rows[0])).toBe("000500");
  }
  expect(base.steps).toBe(500 - from);
});

it("compacts the whole family if blob files keep the garbage of a range", () => {
  const { clock, base, change } = open(1000);
  change(0, 500);
  base.blobs = { total: 1000 * rowBytes, garbage: 500 * rowBytes };
  clock.advance(600_000);
  expect(base.compacted.map(({ start }) => start.length)).toEqual([6, 0]);
});

it("a full compaction covers every key in slices of bounded size, and takes turns with an automatic one", () => {
  const { disk, clock, base, engine, change } = open(2000);
  change(0, 2000, undefined, 2);
  disk.faults.syncDelayMs = () => 1000;
  const slices: number[] = [];
  const failures: unknown[] = [];
  compactAll(
    engine,
    { onSlice: (bytes) => slices.push(bytes) > 0, done: (why) => failures.push(why) },
    limits,
  );
  clock.advance(600_000);
  expect(failures).toEqual([undefined]);
  expect(base.dead.weight).toBe(0);
  expect(Math.max(...slices)).toBeLessThanOrEqual(limits.sliceBytes);
  expect(slices.reduce((sum, bytes) => sum + bytes)).toBeGreaterThanOrEqual(1000 * rowBytes);
  expect(engine.maintenance.reclamation().garbageBytes).toBe(0);
});

it("R8: stops compacting after an error, and later writes fail", () => {
  const { disk, clock, base, engine, change } = open(1000);
  change(0, 1000);
  disk.faults.failSyncs = true;
  clock.advance(600_000);
  expect(base.compacted).toHaveLength(1);
  const errors: unknown[] = [];
  engine.write(engine.batch(), { sync: false }, (error) => errors.push(error));
  expect(errors).toMatchObject([{ code: "stopped" }]);
});

it("keeps the garbage map small for any keys, and its row readable", () => {
  const map = new GarbageMap(() => 0);
  const random = seededRandom(1);
  const addRow = (key: Uint8Array) => map.addRows(key, key, 10, 0);
  for (let i = 0; i < 2000; i++) addRow(Buffer.alloc(random.below(4000), random.below(256)));
  addRow(Buffer.alloc(200, 255));
  expect(map.spans.length).toBeLessThanOrEqual(spansMax);
  expect(sumOf(map.spans)).toBe(20_010);
  expect(decodeGarbage(encodeGarbage(map.spans))).toEqual(map.spans);
});

it("opens with a damaged garbage row", () => {
  const { disk, engine } = open(0);
  const batch = engine.batch();
  batch.put("meta", Buffer.of(metaTags.storageGarbage, 1), Buffer.from("damaged"));
  engine.write(batch, { sync: true }, () => {});
  disk.crash(seededRandom(1));
  expect(open(0, disk).engine.maintenance.reclamation().garbageBytes).toBe(0);
});

it.each([
  { name: "its caller declines the next slice", failSyncs: false, failures: [] },
  { name: "a slice fails (R8)", failSyncs: true, failures: ["input/output error at sync"] },
])("a full compaction ends when $name", ({ failSyncs, failures }) => {
  const { disk, base, engine } = open(1000);
  disk.faults.failSyncs = failSyncs;
  const seen: unknown[] = [];
  compactAll(engine, { onSlice: () => false, done: (failure) => seen.push(failure) }, limits);
  expect([seen, base.compacted.length]).toEqual([failures, 1]);
});

it("R8: starts no further compaction after it has failed to store its estimate", () => {
  const { disk, clock, base, engine, change } = open(1000);
  change(0, 1000);
  disk.faults.syncDelayMs = () => 10;
  const errors: unknown[] = [];
  for (let i = 0; i < 2; i++)
    engine.maintenance.compact({ family: "data", start: noBytes }, (error) => errors.push(error));
  disk.faults.failWrites = true;
  clock.advance(600_000);
  expect(errors).toMatchObject([undefined, { code: "stopped" }]);
  expect(base.compacted).toHaveLength(1);
});

it("keeps rows in one slice if they differ only after a very long prefix", () => {
  const { engine } = open(0);
  const batch = engine.batch();
  for (let i = 0; i < 10; i++) batch.put("data", Buffer.alloc(200, 7).fill(i, 199), Buffer.alloc(50_000));
  engine.write(batch, { sync: true }, () => {});
  const slice = firstSlice(engine, { family: "data", start: noBytes }, limits);
  expect(slice).toMatchObject({ rest: undefined, liveBytes: 502_000 });
});

it("joins a span of garbage with those that it covers", () => {
  const map = new GarbageMap(() => 0);
  map.addRows(Buffer.from("b"), Buffer.from("b"), 1, 0);
  map.add({ start: "a", end: "z", bytes: 2, cursors: 0 });
  expect(map.spans).toEqual([{ start: "a", end: "z", bytes: 3, cursors: 0 }]);
});

it("R36: a slice that exceeds the margin makes no disk low, but runs on one that is", () => {
  const { maintenance } = open(2000).engine;
  const missingBytes = (marginBytes: number): number => {
    const diskSpace = () => ({ totalBytes: 1_000_000, freeBytes: 300_000, marginBytes });
    return firstSlice({ maintenance, diskSpace }, { family: "data", start: noBytes }, limits).missingBytes;
  };
  expect(missingBytes(200_000)).toBe(0);
  expect(missingBytes(140_000)).toBe(0);
  expect(missingBytes(100_000)).toBeGreaterThan(0);
});

it("R119: a small family is compacted on a disk that another has filled", () => {
  const mebibyte = 2 ** 20;
  const maintenance = {
    ...open(1).engine.maintenance,
    sampledBytes: ({ family }: { family: string }) => (family === "data" ? 500 : 10) * mebibyte,
  };
  const diskSpace = () => ({
    totalBytes: 1_024 * mebibyte,
    freeBytes: 150 * mebibyte,
    marginBytes: 125 * mebibyte,
  });
  const missingBytes = (family: "data" | "meta") =>
    firstSlice({ maintenance, diskSpace }, { family, start: noBytes }, reclaimLimits).missingBytes;
  expect([missingBytes("meta"), missingBytes("data") > 0]).toEqual([0, true]);
});
