// @module-tag slow
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as fc from "fast-check";
import { expect, it, onTestFinished, vi } from "vitest";
import { silentLogger, VirtualClock } from "#runtime";
import type { Engine, Range } from "../contract/engine.ts";
import { countedRowsMax } from "../rows/counted-size.ts";
import { MemoryDisk, openMemory } from "../testing/mod.ts";
import { CountedRanges } from "./counted-ranges.ts";
import { openRocks } from "./rocks.ts";

const keyOf = (i: number): Uint8Array => Buffer.from(String(i).padStart(5, "0"));
const rangeOf = (from: number, to?: number): Range => ({
  family: "data",
  start: keyOf(from),
  ...(to !== undefined && { end: keyOf(to) }),
});

/** Puts the rows [from, to), or deletes them. */
function write(engine: Engine, from: number, to: number, value: Uint8Array | undefined): void {
  const batch = engine.batch();
  for (let i = from; i < to; i++) {
    if (value === undefined) batch.delete("data", keyOf(i));
    else batch.put("data", keyOf(i), value);
  }
  engine.write(batch, { sync: false }, () => {});
}

it("counts what a scan finds, whatever is written and counted in between", async () => {
  const step = fc.record({
    kind: fc.constantFrom("put", "delete", "count", "count to the end"),
    from: fc.nat(1_500),
    length: fc.constantFrom(0, 1, 30, 256, 1_100),
  });
  const property = fc.property(fc.array(step, { minLength: 10, maxLength: 20 }), (steps) => {
    const engine = openMemory(new MemoryDisk());
    const counted = new CountedRanges("data");
    for (const [n, { kind, from, length }] of steps.entries()) {
      if (kind === "put" || kind === "delete") {
        write(engine, from, from + length, kind === "put" ? Buffer.alloc(n) : undefined);
        for (let i = from; i < from + length; i++)
          counted.change(keyOf(i), kind === "put" ? 5 + n : undefined);
        continue;
      }
      const range = rangeOf(from, kind === "count" ? from + length : undefined);
      const { bytes, keys, finished } = counted.count(engine, range);
      const { rows } = engine.scan(range, { limit: finished ? 10_000 : keys });
      expect([keys, bytes]).toEqual([rows.length / 2, rows.reduce((sum, row) => sum + row.length, 0)]);
      if (!finished) expect(keys).toBeGreaterThanOrEqual(countedRowsMax);
    }
  });
  await fc.assert(property, { numRuns: 40 });
});

it("R13: after a mass deletion RocksDB's tombstones are walked once, and sizes stay exact", () => {
  const dir = mkdtempSync(join(tmpdir(), "kvorum-counted-"));
  const engine = openRocks(dir, { logger: silentLogger, clock: new VirtualClock() });
  const query = vi.spyOn(engine, "scan");
  onTestFinished(async () => {
    query.mockRestore();
    await engine.close();
    rmSync(dir, { recursive: true });
  });
  write(engine, 0, 5_000, Buffer.alloc(10));
  write(engine, 3, 5_000, undefined);
  const keys = (): number[] =>
    [rangeOf(0, 2_500), rangeOf(2_500), rangeOf(0)].map((range) => engine.approximateSize(range).keys);
  expect(keys()).toEqual([3, 0, 3]);
  expect(query).toHaveBeenCalledTimes(2);
  write(engine, 4_000, 4_002, Buffer.alloc(10));
  write(engine, 0, 1, undefined);
  expect(keys()).toEqual([2, 2, 4]);
  expect(query).toHaveBeenCalledTimes(2);
});

it("forgets its spans beyond 16,384, and remembers none beyond 65,536 rows", () => {
  const engine = openMemory(new MemoryDisk());
  let scans = 0;
  const scan: Engine["scan"] = (...query) => {
    scans += 1;
    return engine.scan(...query);
  };
  const scansFor = (counted: CountedRanges, range: Range): number => {
    scans = 0;
    counted.count({ scan }, range);
    return scans;
  };
  const empty = new CountedRanges("data");
  for (let i = 0; i < 16_384; i++) empty.count({ scan }, rangeOf(i, i + 1));
  expect([0, 16_384, 0].map((i) => scansFor(empty, rangeOf(i, i + 1)))).toEqual([0, 1, 1]);

  write(engine, 0, 65_750, Buffer.of());
  const full = new CountedRanges("data");
  for (let i = 0; i < 65_750; i += 250) full.count({ scan }, rangeOf(i, i + 250));
  expect([65_250, 65_500].map((i) => scansFor(full, rangeOf(i, i + 250)))).toEqual([0, 1]);
});
