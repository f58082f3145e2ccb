import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import { realClock, seededRandom, silentLogger, VirtualClock } from "#runtime";
import type { Engine } from "../contract/engine.ts";
import { reclaimLimits } from "../limits/reclaim.ts";
import { RocksDatabase } from "../rocks/rocks-database.ts";
import { PackedRows } from "../rows/packed-rows.ts";
import { ColdEngine } from "../testing/cold-engine.ts";
import { MemoryDisk } from "../testing/memory-disk.ts";
import { openMemory } from "../testing/memory-engine.ts";
import { MemoryFiles } from "../testing/memory-files.ts";
import { openDataDirectory } from "./data-directory.ts";
import { openStack } from "./stack.ts";

const all = { family: "data", start: new Uint8Array(0) } as const;
const keyOf = (at: number) => Buffer.from(`key${100_000 + at}`);
const count = (engine: Engine) => engine.scan(all, { limit: 100_000 }).rows.length / 2;
const succeeds = (error?: Error) => expect(error).toBeUndefined();

/** Puts the first `rows` keys, or deletes them without a value. */
function batchOf(engine: Engine, rows: number, value?: string) {
  const batch = engine.batch();
  for (let at = 0; at < rows; at++) {
    if (value === undefined) batch.delete("data", keyOf(at));
    else batch.put("data", keyOf(at), Buffer.from(value));
  }
  return batch;
}

function pageOf(rows: number, value: string): PackedRows {
  const fields = Array.from({ length: rows }, (_, at) => [keyOf(at), Buffer.from(value)]);
  return PackedRows.of({ family: "data", rows: fields.flat() });
}

describe("an ingest on a simulated disk", () => {
  const journal = {
    fileBytes: 2 ** 20,
    journalBytes: 2 ** 22,
    chunkBytes: 4096,
    lagBytes: 2048,
    stateLagBytes: 8192,
    hotLagBytes: 8192,
  };

  function open(disk: MemoryDisk, seed = 1, fileBytes = journal.fileBytes) {
    const clock = new VirtualClock();
    const random = seededRandom(seed);
    const base = new ColdEngine(openMemory(disk, { clock }), { missShare: 1, delayMsMax: 10 }, clock, random);
    const files = new MemoryFiles(disk, clock);
    const limits = {
      journal: { ...journal, fileBytes },
      cache: { bytes: 4096, rows: 16 },
      reclaim: reclaimLimits,
    };
    const engine = openStack({ base, reader: base, files, limits, clock, random, logger: silentLogger });
    const result = (start: (done: (value?: unknown) => void) => void) => {
      const results: unknown[] = [];
      start((value) => results.push(value));
      for (let ms = 0; ms < 1000 && results.length === 0; ms++) clock.advance(1);
      expect(results).toHaveLength(1);
      return results[0];
    };
    return { engine, clock, files, result };
  }

  it.each([0, 1, 3])(
    "R14: survives a crash, although the journal deletes its keys: syncs of %i ms",
    (syncMs) => {
      const disk = new MemoryDisk();
      disk.faults.syncDelayMs = () => syncMs;
      const { engine, result } = open(disk, syncMs);
      engine.write(batchOf(engine, 200, "old"), { sync: true }, succeeds);
      engine.write(batchOf(engine, 200), { sync: false }, succeeds);
      expect(result((done) => engine.prepareIngest(done))).toBe(true);
      engine.ingest(pageOf(200, "new"), { sync: false }, succeeds);
      result((done) => engine.ingest(pageOf(0, ""), { sync: true }, done));
      result((done) => engine.write(batchOf(engine, 1, "later"), { sync: true }, done));
      disk.crash(seededRandom(1), { keep: "none" });
      const reopened = open(disk).engine;
      expect(count(reopened)).toBe(200);
      expect([0, 1].map((at) => `${Buffer.from(reopened.get("data", keyOf(at))!)}`)).toEqual([
        "later",
        "new",
      ]);
    },
  );

  it("is not hidden by a scan or a fetch that has found its keys absent meanwhile", () => {
    const { engine, result } = open(new MemoryDisk());
    engine.write(batchOf(engine, 500), { sync: true }, succeeds);
    result((done) => engine.prepareIngest(done));
    const rowFetch = engine.fetches.begin();
    rowFetch.attempt(() => engine.get("data", keyOf(7)));
    result((done) => rowFetch.wait("test", done));
    result((done) => {
      engine.ingest(pageOf(500, "new"), { sync: false }, done);
      expect(count(engine)).toBe(0);
    });
    expect(count(engine)).toBe(500);
    expect(engine.get("data", keyOf(7))).toBeDefined();
  });

  it("R101: an erase is not hidden by a fetch that has found its rows", () => {
    const { engine, result } = open(new MemoryDisk());
    engine.write(batchOf(engine, 50, "old"), { sync: true }, succeeds);
    result((done) => engine.prepareIngest(done));
    const rowFetch = engine.fetches.begin();
    for (const read of [() => engine.get("data", keyOf(7)), () => count(engine)]) {
      rowFetch.attempt<unknown>(read);
      result((done) => rowFetch.wait("test", done));
    }
    result((done) => engine.erase(all, 20, done));
    expect(rowFetch.attempt(() => [engine.get("data", keyOf(7)), count(engine)])).toEqual([undefined, 30]);
  });

  it("R126: an erase spares the rows that are written after its call", () => {
    for (let seed = 0; seed < 20; seed++) {
      const { engine, clock, result } = open(new MemoryDisk(), seed);
      engine.write(batchOf(engine, 500, "old"), { sync: true }, succeeds);
      result((done) => engine.prepareIngest(done));
      result((done) => {
        engine.erase(all, 1_000, done);
        engine.write(batchOf(engine, 400, "new"), { sync: true }, succeeds);
      });
      clock.advance(5_000);
      expect(count(engine)).toBe(400);
    }
  });

  it("is prepared while other writes take each journal file as soon as it is ready", () => {
    const disk = new MemoryDisk();
    const { engine, clock, files, result } = open(disk, 1, 256);
    const create = files.create.bind(files);
    files.create = (...args) => void clock.after(10, () => create(...args));
    const rename = files.rename.bind(files);
    files.rename = (...args) => void clock.after(10, () => rename(...args));
    const write = (): void => {
      engine.write(batchOf(engine, 10, "load"), { sync: true }, succeeds);
      clock.after(1, write);
    };
    write();
    expect(result((done) => engine.prepareIngest(done))).toBe(true);
  });

  it("R36: is not prepared without space for a journal file, and writes continue", () => {
    const disk = new MemoryDisk();
    const { engine, result } = open(disk);
    result((done) => engine.write(batchOf(engine, 1, "a"), { sync: true }, done));
    disk.faults.occupiedBytes = disk.freeBytes - 4096;
    expect(result((done) => engine.prepareIngest(done))).toBe(false);
    expect(result((done) => engine.write(batchOf(engine, 1, "b"), { sync: true }, done))).toBeUndefined();
  });

  it("R8: stops all writes when it fails", () => {
    const disk = new MemoryDisk();
    const { engine, result } = open(disk);
    result((done) => engine.prepareIngest(done));
    disk.faults.failWrites = true;
    const error = result((done) => engine.ingest(pageOf(1, "a"), { sync: false }, done));
    expect(error).toMatchObject({ code: "write_failed" });
    disk.faults.failWrites = false;
    expect(result((done) => engine.write(engine.batch(), { sync: true }, done))).toMatchObject({
      code: "stopped",
    });
  });
});

describe("an ingest into RocksDB", () => {
  function directory(): string {
    const path = mkdtempSync(join(tmpdir(), "kvorum-ingest-"));
    onTestFinished(() => rmSync(path, { recursive: true }));
    return path;
  }

  it("keeps its rows and their size estimate over a restart", async () => {
    const path = directory();
    const options = { logger: silentLogger, clock: realClock() };
    const engine = await openDataDirectory(path, options);
    engine.write(batchOf(engine, 100), { sync: false }, succeeds);
    expect(await new Promise((resolve) => engine.prepareIngest(resolve))).toBe(true);
    engine.ingest(pageOf(5000, ""), { sync: false }, succeeds);
    succeeds(await new Promise((resolve) => engine.ingest(pageOf(0, ""), { sync: true }, resolve)));
    engine.write(batchOf(engine, 1, "later"), { sync: true }, succeeds);
    await engine.close();
    const reopened = await openDataDirectory(path, options);
    const found = { rows: count(reopened), estimate: reopened.approximateSize(all).keys };
    await reopened.close();
    expect(found.rows).toBe(5000);
    expect(found.estimate).toBeGreaterThan(3500);
  });

  it("does not fail a transaction during which its rows are flushed", () => {
    const db = new RocksDatabase(directory(), 2 ** 25);
    const { native } = db.columns.data;
    let attempts = 0;
    db.write((transaction) => {
      native.putSync(keyOf(0), keyOf(0), transaction);
      attempts += 1;
      for (let flushes = 0; attempts === 1 && flushes < 3; flushes++) {
        db.write((other) => native.putSync(keyOf(1), keyOf(1), other));
        (native as unknown as { flushSync(): void }).flushSync();
      }
    });
    const isStored = db.columns.data.get(keyOf(0)) !== undefined;
    db.close();
    expect({ attempts, isStored }).toEqual({ attempts: 2, isStored: true });
  });
});
