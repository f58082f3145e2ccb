import { expect, it, vi } from "vitest";
import { seededRandom, silentLogger, VirtualClock } from "#runtime";
import { type Engine, openStack, type Range } from "#storage";
import { ColdEngine, MemoryDisk, MemoryFiles, openMemory } from "#storage/testing";
import { defaultLimits, defaultTiming } from "../config.ts";
import { FailStop } from "../io/fail-stop.ts";
import { subtract } from "../io/ranges.ts";
import { Writer } from "../io/writer.ts";
import { stagingRange } from "../snapshots/rows.ts";
import { withLeaders } from "../testing/harness.ts";
import { RangeEraser } from "./range-eraser.ts";

const keyOf = (at: number) => Uint8Array.of(at);
const rangeOf = (from: number, to: number): Range => ({ family: "data", start: keyOf(from), end: keyOf(to) });
const count = (engine: Engine, range: Range) => engine.scan(range, { limit: 1_000 }).rows.length / 2;
const removed = rangeOf(10, 90);
const limits = { ...defaultLimits, snapshotChunkBytes: 20, sliceRows: 7 };
const stackLimits = {
  journal: {
    fileBytes: 2 ** 20,
    journalBytes: 2 ** 22,
    chunkBytes: 4096,
    lagBytes: 512,
    stateLagBytes: 8192,
    hotLagBytes: 8192,
  },
  cache: { bytes: 4096, rows: 16 },
  reclaim: {
    garbageBytesMin: 2 ** 20,
    garbageBytesMax: 2 ** 20,
    sliceBytes: 2 ** 20,
    pauseMs: 1e6,
    intervalMs: 1e6,
  },
};

/** The whole storage stack on a simulated disk, whose erases take time. */
function open(disk: MemoryDisk, seed: number) {
  const clock = new VirtualClock();
  const random = seededRandom(seed);
  const base = new ColdEngine(openMemory(disk, { clock }), { missShare: 0, delayMsMax: 10 }, clock, random);
  const files = new MemoryFiles(disk, clock);
  const engine = openStack({
    base,
    reader: base,
    files,
    limits: stackLimits,
    clock,
    random,
    logger: silentLogger,
  });
  return { clock, engine };
}

/** Starts to erase `removed`, of whose rows the base has some and the journal all. */
function fixture(seed: number) {
  const disk = new MemoryDisk();
  disk.faults.syncDelayMs = () => 2;
  const { clock, engine } = open(disk, seed);
  const put = (from: number, to: number, done = (): void => {}): void => {
    const batch = engine.batch();
    for (let at = from; at < to; at++) batch.put("data", keyOf(at), new Uint8Array(20));
    engine.write(batch, { sync: true }, done);
  };
  for (let at = 0; at < 100; at += 10) put(at, at + 10);
  clock.advance(100);
  const failStop = new FailStop(silentLogger, (error) => expect.unreachable(error.message), vi.fn());
  const writer = new Writer({ engine, clock, timing: defaultTiming, failStop, stats: { syncedTurns: 0 } });
  const reserved: Range[] = [];
  const eraser = new RangeEraser({ engine, clock, limits, writer, failStop, reservedRanges: () => reserved });
  const [ranges, done] = [[removed], vi.fn()];
  eraser.run(ranges, done);
  const until = (holds: () => boolean): void => {
    const endMs = clock.nowMs() + 10_000;
    while (!holds()) expect(clock.step(endMs)).toBe(true);
  };
  return { disk, clock, engine, eraser, put, reserved, ranges, done, until };
}

it("R126: a range that has left its job is empty after a power loss at any step", () => {
  for (let steps = 0, isDone = false; !isDone; steps++) {
    const { disk, clock, put, ranges, done, until } = fixture(steps);
    for (let step = 0; step < steps; step++) clock.step();
    isDone = done.mock.calls.length > 0;
    const released = subtract(removed, ranges);
    // A new owner of the released ranges makes a durable write.
    const owned = vi.fn();
    put(200, 201, owned);
    until(() => owned.mock.calls.length > 0);
    disk.crash(seededRandom(steps), { keep: steps % 2 === 0 || isDone ? "none" : "random" });
    const { engine } = open(disk, steps);
    expect(released).toEqual(isDone ? [removed] : []);
    for (const range of released) expect(count(engine, range)).toBe(0);
    expect(count(engine, rangeOf(0, 10)) + count(engine, rangeOf(90, 100))).toBe(20);
  }
});

it("R34: an erase stops before rows that have found an owner, and leaves them to the job", () => {
  const { engine, reserved, ranges, done, until } = fixture(1);
  until(() => count(engine, removed) < 80);
  reserved.push(rangeOf(50, 60));
  until(() => done.mock.calls.length > 0);
  expect(count(engine, rangeOf(50, 60))).toBe(10);
  expect(subtract(rangeOf(50, 90), ranges)).toEqual([]);
  for (const range of subtract(removed, ranges)) expect(count(engine, range)).toBe(0);
});

it("R34: a range that has an owner at the start is not erased", () => {
  const { engine, reserved, ranges, done, until } = fixture(1);
  reserved.push(rangeOf(89, 95));
  until(() => done.mock.calls.length > 0);
  expect([ranges, count(engine, removed)]).toEqual([[removed], 80]);
});

it.each([
  { rows: "a log", kept: { ...removed, family: "raft" } as const },
  { rows: "staged chunks", kept: stagingRange(1) },
])("R4: the rows of $rows are left to the job", ({ kept }) => {
  const { engine, eraser, ranges, done, until } = fixture(1);
  const batch = engine.batch();
  batch.put(kept.family, kept.start, new Uint8Array(1_000));
  engine.write(batch, { sync: true }, () => {});
  const flushed = vi.fn();
  engine.maintenance.flush(flushed);
  until(() => flushed.mock.calls.length > 0 && done.mock.calls.length > 0);
  const more = [kept];
  eraser.run(more, done);
  until(() => done.mock.calls.length > 1);
  expect([ranges, more, count(engine, kept)]).toEqual([[], [kept], 1]);
});

it("R36: a disk without space for a journal file leaves all rows to the job", () => {
  const { disk, engine, ranges, done, until } = fixture(1);
  disk.faults.occupiedBytes = disk.freeBytes - 8192;
  until(() => done.mock.calls.length > 0);
  expect([ranges, count(engine, removed)]).toEqual([[removed], 80]);
});

it("R126: a large replica is removed by erases, and a crash resumes that", () => {
  const h = withLeaders({ nodes: 1, limits }, [1]);
  for (let i = 0; i < 100; i++) h.put(1, `value ${i}`);
  const rows = h.machine(1, 1).snapshotRanges()[0] as Range;
  const engine = () => h.engines.get(1) as Engine;
  h.host(1).destroy(1, () => {});
  h.until("some rows are deleted", () => count(engine(), rows) < 100);
  h.crash(1, "none");
  h.boot(1);
  const erase = vi.spyOn(engine(), "erase");
  h.wait("removed", (done) => h.host(1).destroy(1, () => done(true)));
  expect(count(engine(), rows)).toBe(0);
  expect(erase.mock.calls.length).toBeGreaterThan(100 / limits.sliceRows);
});
