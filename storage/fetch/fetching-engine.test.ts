import * as fc from "fast-check";
import { describe, expect, it, vi } from "vitest";
import { seededRandom, silentLogger, VirtualClock } from "#runtime";
import type { Engine } from "../contract/engine.ts";
import { missed, readEach, whenFetched } from "../contract/fetch.ts";
import { JournaledEngine } from "../journal/journaled-engine.ts";
import { type FetchLimits, fetchLimits } from "../limits/fetch.ts";
import { scannedRows } from "../rows/merged-rows.ts";
import { OverlayBatch } from "../rows/overlay.ts";
import { ColdEngine, MemoryDisk, MemoryFiles, openMemory } from "../testing/mod.ts";
import { FetchingEngine } from "./fetching-engine.ts";

const keyOf = (i: number) => Buffer.from(String(i).padStart(5, "0"));
const keysOf = (from: number, count: number) => Array.from({ length: count }, (_, i) => keyOf(from + i));
const everything = { family: "data", start: Buffer.of() } as const;

function fixture(rows: number, limits: Partial<FetchLimits> = {}, seed = 1) {
  const clock = new VirtualClock();
  const base = openMemory(new MemoryDisk());
  const reader = new ColdEngine(base, { missShare: 1, delayMsMax: 20 }, clock, seededRandom(seed));
  const engine = new FetchingEngine(reader, {
    reader,
    clock,
    logger: silentLogger,
    limits: { ...fetchLimits, ...limits },
  });
  const write = (key: Uint8Array, value: Uint8Array | undefined) => {
    const batch = engine.batch();
    if (value === undefined) batch.delete("data", key);
    else batch.put("data", key, value);
    engine.write(batch, { sync: false }, () => {});
  };
  for (const key of keysOf(0, rows)) write(key, Buffer.alloc(20));
  const fetched = <T>(queue: string, read: () => T) => {
    const done = vi.fn<(result: T) => void>();
    whenFetched(engine.fetches, queue, read, done);
    return done;
  };
  return { clock, base, reader, engine, write, fetched };
}

it("R101: fetched reads equal the base at their end, whatever is written meanwhile, and none blocks", async () => {
  const key = fc.nat(15).map(keyOf);
  const scan = fc.record(
    { start: key, end: key, limit: fc.nat(8), maxBytes: fc.nat(200), reverse: fc.boolean() },
    { requiredKeys: ["start", "limit"] },
  );
  const step = fc.oneof(
    fc.record({ reads: fc.array(fc.oneof(key, scan), { minLength: 1, maxLength: 4 }) }),
    fc.record({ key, value: fc.option(fc.uint8Array(), { nil: undefined, freq: 2 }), waitMs: fc.nat(2) }),
  );
  const property = fc.property(fc.nat(), fc.array(step, { minLength: 30, maxLength: 60 }), (seed, steps) => {
    const { clock, base, engine, write } = fixture(12, { aheadBytesMin: 8 }, seed);
    let open = 0;
    for (const next of steps) {
      if ("key" in next) {
        write(next.key, next.value);
        clock.advance(next.waitMs);
        continue;
      }
      const readFrom = (source: Engine) =>
        next.reads.map((read) =>
          "start" in read ? source.scan({ family: "data", ...read }, read) : source.get("data", read),
        );
      open += 1;
      whenFetched(
        engine.fetches,
        `${open % 2}`,
        () => readFrom(engine),
        (result) => {
          expect(result).toEqual(readFrom(base));
          open -= 1;
        },
      );
    }
    clock.advance(10_000);
    expect([open, engine.fetches.reads.blocking]).toEqual([0, 0]);
    // Nothing is held any more.
    for (const key of keysOf(0, 16))
      expect(engine.fetches.begin().attempt(() => engine.get("data", key))).toBe(missed);
  });
  await fc.assert(property, { numRuns: 100 });
});

describe("R101: a fetch", () => {
  it("does not wait behind the ten thousand reads of another queue", () => {
    const { clock, engine, fetched } = fixture(0);
    const many = fetched("a", () => engine.getMany("data", keysOf(1, 10_000)));
    const one = fetched("b", () => engine.get("data", keyOf(0)));
    while (one.mock.calls.length === 0) clock.advance(1);
    expect(many).not.toHaveBeenCalled();
    clock.advance(10_000);
    expect(many).toHaveBeenCalledOnce();
  });

  it("waits once for independent reads, and a few times for a thousand pages", () => {
    const { clock, engine, fetched } = fixture(2_000);
    const independent = vi.fn(() =>
      readEach(keysOf(0, 100), (start) => engine.scan({ ...everything, start }, { limit: 1 })),
    );
    const paged = vi.fn(() => [...scannedRows(engine, everything, 2, false)].length);
    fetched("a", independent);
    const done = fetched("b", paged);
    clock.advance(10_000);
    expect(independent).toHaveBeenCalledTimes(2);
    expect(done).toHaveBeenCalledWith(2_000);
    expect(paged.mock.calls.length).toBeLessThan(10);
  });

  it("ends without blocking although all fetches together exceed the limit of bytes", () => {
    const { clock, engine, fetched } = fixture(2_000, { heldBytesMax: 20_000 });
    const all = Array.from({ length: 20 }, (_, i) =>
      fetched(`${i}`, () => engine.getMany("data", keysOf(100 * i, 100))),
    );
    clock.advance(10_000);
    for (const done of all) expect(done).toHaveBeenCalledOnce();
    expect(engine.fetches.reads).toEqual({ background: 2_000, blocking: 0 });
  });

  it("that exceeds the limit of bytes alone reads its other rows itself, and counts them", () => {
    const { clock, base, engine, fetched } = fixture(2_000, { heldBytesMax: 20_000 });
    const done = fetched("a", () => engine.getMany("data", keysOf(0, 2_000)));
    clock.advance(10_000);
    expect(done).toHaveBeenCalledWith(base.getMany("data", keysOf(0, 2_000)));
    expect(engine.fetches.reads.blocking).toBeGreaterThan(1_000);
  });

  it("ends although each attempt needs another row", () => {
    const { clock, engine, fetched } = fixture(0, { waitsMax: 5 });
    let next = 0;
    const done = fetched("a", () => engine.get("data", keyOf(next++)));
    clock.advance(10_000);
    expect(done).toHaveBeenCalledOnce();
    expect(engine.fetches.reads).toEqual({ background: 5, blocking: 1 });
  });

  it("skips the reads that have not started by its timeout", () => {
    const { clock, engine, reader } = fixture(0);
    const start = vi.spyOn(reader, "start");
    const fetch = engine.fetches.begin();
    const ready = vi.fn();
    fetch.attempt(() => engine.getMany("data", keysOf(0, 10_000)));
    fetch.wait("a", ready, 5);
    clock.advance(10_000);
    expect(ready).toHaveBeenCalledOnce();
    expect(start.mock.calls.flatMap(([reads]) => reads).length).toBeLessThan(2_000);
  });

  it("never reports a row whose read has failed as absent", () => {
    const { clock, engine, reader, fetched } = fixture(1);
    reader.start = (_reads, done) => clock.soon(() => done(new Error("input/output error")));
    const done = fetched("a", () => engine.get("data", keyOf(0)));
    clock.advance(100);
    expect(done).toHaveBeenCalledWith(Buffer.alloc(20));
  });

  it.each(["released", "closed"])("does not call back after it was %s", (how) => {
    const { clock, engine } = fixture(1);
    const done = vi.fn();
    const cancel = whenFetched(engine.fetches, "a", () => engine.getMany("data", keysOf(0, 1_000)), done);
    clock.advance(1);
    if (how === "released") cancel();
    else void engine.close();
    clock.advance(10_000);
    expect(done).not.toHaveBeenCalled();
  });
});

it("R101: a preload reads a repeated key once, and no more than its limit of bytes", () => {
  const { base, write } = fixture(0);
  const large = Buffer.alloc(2 ** 20);
  for (const key of keysOf(0, 1_000)) write(key, large);
  const get = vi.spyOn(base, "get");
  new OverlayBatch(base).preload("data", Array(1_000).fill(keyOf(0)));
  expect(get).toHaveBeenCalledOnce();
  new OverlayBatch(base).preload("data", keysOf(0, 1_000));
  expect(get.mock.calls.length).toBeLessThan(64);
});

it("no fetch ends while the journal closes, when reads already throw", () => {
  const { clock, engine } = fixture(1);
  const disk = new MemoryDisk();
  disk.faults.syncDelayMs = () => 1_000;
  const journaled = new JournaledEngine(engine, {
    files: new MemoryFiles(disk, clock),
    clock,
    random: seededRandom(1),
  });
  const batch = journaled.batch();
  batch.delete("data", keyOf(9));
  journaled.write(batch, { sync: true }, () => {});
  const read = vi.fn(() => journaled.get("data", keyOf(0)));
  whenFetched(journaled.fetches, "a", read, () => {});
  void journaled.close();
  clock.advance(10_000);
  expect(read).toHaveBeenCalledOnce();
});
