import { expect, it } from "vitest";
import { groupRow, metaTags, noBytes } from "#proto";
import { seededRandom, VirtualClock } from "#runtime";
import type { Engine, Family } from "../contract/engine.ts";
import { noPressure, pressureOf } from "../limits/write-pressure.ts";
import { MemoryDisk } from "../testing/memory-disk.ts";
import { openMemory } from "../testing/memory-engine.ts";
import { MemoryFiles } from "../testing/memory-files.ts";
import { JournaledEngine } from "./journaled-engine.ts";

function open(clock = new VirtualClock()): { readonly engine: Engine; readonly base: Engine } {
  const disk = new MemoryDisk();
  const base = openMemory(disk);
  const options = { files: new MemoryFiles(disk), clock, random: seededRandom(1) };
  return { base, engine: new JournaledEngine(base, options) };
}

/** Writes a data row and a state row for each group, with a hundred groups per batch. */
function writeRound(engine: Engine, groups: number, valueBytes: number): void {
  for (let first = 0; first < groups; first += 100) {
    const batch = engine.batch();
    for (let group = first; group < first + 100; group++) {
      batch.put("data", groupRow(0, group), Buffer.alloc(valueBytes));
      batch.put("meta", groupRow(metaTags.hostApplied, group), Buffer.alloc(20));
    }
    engine.write(batch, { sync: true }, (error) => expect(error).toBeUndefined());
  }
}

function rows(engine: Engine, family: Family): number {
  return engine.scan({ family, start: noBytes }, { limit: 100_000 }).rows.length / 2;
}

it("state rows of a thousand groups stay out of the base while they change, and reach it afterwards", () => {
  const { engine, base } = open();
  for (let round = 0; round < 10; round++) writeRound(engine, 1_000, 500);
  expect([rows(base, "data"), rows(base, "meta"), rows(engine, "meta")]).toEqual([1_000, 0, 1_000]);
  for (let round = 0; round < 100; round++) writeRound(engine, 100, 500);
  expect([rows(base, "meta"), rows(engine, "meta")]).toEqual([900, 1_000]);
});

it("with very many groups, only a few thousand state rows wait", () => {
  const { engine, base } = open();
  writeRound(engine, 30_000, 20);
  expect(rows(engine, "meta")).toBe(30_000);
  expect(rows(base, "meta")).toBeGreaterThan(21_000);
});

it("the size of a large range includes the waiting state rows", () => {
  const { engine } = open();
  const mebibyte = 2 ** 20;
  for (let group = 0; group < 256; group++) {
    const batch = engine.batch();
    batch.put("meta", groupRow(metaTags.shardState, group), Buffer.alloc(mebibyte / 16));
    engine.write(batch, { sync: true }, () => {});
  }
  expect(engine.approximateSize({ family: "meta", start: noBytes }).bytes / mebibyte).toBeCloseTo(16, 0);
});

it("R90: many deletes reach the base in several steps, without another write", () => {
  const clock = new VirtualClock();
  const { engine, base } = open(clock);
  const [puts, deletes] = [base.batch(), engine.batch()];
  for (let i = 0; i < 1_000; i++) {
    puts.put("data", groupRow(0, i), Buffer.of());
    deletes.delete("data", groupRow(0, i));
  }
  base.write(puts, { sync: true }, () => {});
  engine.write(deletes, { sync: true }, () => {});
  expect([rows(engine, "data"), rows(base, "data")]).toEqual([0, 745]);
  clock.advance(10);
  expect(rows(base, "data")).toBe(233);
});

it("estimates a range whose waiting deletes leave too many rows to count", () => {
  const { engine } = open();
  const batch = engine.batch();
  for (let i = 0; i < 4300; i++) {
    if (i < 300) batch.put("data", groupRow(0, i), Buffer.of());
    else batch.delete("data", groupRow(0, i));
  }
  engine.write(batch, { sync: false }, () => {});
  const { keys } = engine.approximateSize({ family: "data", start: noBytes });
  expect(Math.abs(keys - 300)).toBeLessThan(100);
});

it("R102: while the base is stalled, writes are synced and read, and a flush waits", () => {
  const disk = new MemoryDisk();
  const clock = new VirtualClock();
  const base = openMemory(disk, { clock });
  const engine = new JournaledEngine(base, { files: new MemoryFiles(disk), clock, random: seededRandom(1) });
  disk.faults.slowTables = { bytesPerS: 0, debtBytesMax: 1 };
  writeRound(engine, 1_000, 20_000);
  const flushes: unknown[] = [];
  engine.maintenance.flush((error) => flushes.push(error));
  clock.advance(5000);
  expect(engine.syncs).toBeGreaterThanOrEqual(10);
  expect(rows(base, "data")).toBeLessThan(10);
  expect([rows(engine, "data"), pressureOf(engine).isFull, flushes]).toEqual([1_000, true, []]);
  disk.faults.slowTables = undefined;
  clock.advance(5000);
  expect([rows(base, "data"), pressureOf(engine), flushes]).toEqual([1_000, noPressure, [undefined]]);
});
