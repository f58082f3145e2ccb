// @module-tag slow
import { expect, it } from "vitest";
import { noBytes } from "#proto";
import { seededRandom, silentLogger, VirtualClock } from "#runtime";
import type { Engine } from "../contract/engine.ts";
import { reclaimLimits } from "../limits/reclaim.ts";
import { MemoryDisk } from "../testing/memory-disk.ts";
import { openMemory } from "../testing/memory-engine.ts";
import { TombstoneEngine } from "../testing/tombstone-engine.ts";
import { Gaps } from "./gaps.ts";
import { ReclaimingEngine } from "./reclaiming-engine.ts";

const all = { family: "data", start: noBytes } as const;

/** The clock never advances, so no compaction starts by itself. */
function open(base: Engine): Engine {
  return new ReclaimingEngine(base, {
    clock: new VirtualClock(),
    logger: silentLogger,
    limits: reclaimLimits,
  });
}

function keyOf(i: number): Buffer {
  return Buffer.from(String(i).padStart(7, "0"));
}

function change(engine: Engine, from: number, to: number, exists: boolean): void {
  const batch = engine.batch();
  for (let i = from; i < to; i++) {
    if (exists) batch.put("data", keyOf(i), keyOf(i));
    else batch.delete("data", keyOf(i));
  }
  engine.write(batch, { sync: true }, () => {});
}

it.each([
  // Enough deletes that the samples are thinned.
  { items: 80_000, backlog: 0, reverse: false },
  { items: 8000, backlog: 50, reverse: false },
  { items: 8000, backlog: 0, reverse: true },
])("scanning a queue costs the same however many items it has had: %j", ({ items, backlog, reverse }) => {
  const base = new TombstoneEngine(openMemory(new MemoryDisk()));
  const engine = open(base);
  change(engine, 0, backlog, true);
  let stepsMax = 0;
  for (let head = 0; head < items; head += 40) {
    change(engine, head + backlog, head + backlog + 40, true);
    base.steps = 0;
    const { rows } = engine.scan(all, { limit: 100, reverse });
    stepsMax = Math.max(stepsMax, base.steps);
    expect(rows).toHaveLength(2 * (backlog + 40));
    change(engine, head, head + 40, false);
  }
  expect(base.dead.size).toBe(items);
  expect(stepsMax).toBeLessThan(256);
});

it("only the first scan pays for the tombstones between two rows", () => {
  const base = new TombstoneEngine(openMemory(new MemoryDisk()));
  const engine = open(base);
  change(engine, 0, 3000, true);
  for (const from of [1, 1001, 2001]) change(engine, from, from + 999, false);
  for (let i = 0; i < 5; i++) expect(engine.scan(all, { limit: 10 }).rows).toHaveLength(6);
  expect(base.steps).toBe(2997);
});

it.each([1, 2, 3])("returns what the base returns, under any changes: seed %i", (seed) => {
  const base = openMemory(new MemoryDisk());
  const engine = open(base);
  const random = seededRandom(seed);
  for (let round = 0; round < 1500; round++) {
    const from = random.below(2000);
    const exists = random.chance(0.8);
    change(engine, from, from + 1 + random.below(exists ? 3 : 200), exists);
    const range = {
      ...all,
      start: keyOf(random.below(1000)),
      ...(random.chance(0.7) && { end: keyOf(random.below(2300)) }),
    };
    const options = { limit: random.below(12), maxBytes: 1 + random.below(300), reverse: random.chance(0.5) };
    const text = ({ rows, finished }: ReturnType<Engine["scan"]>): string => `${rows.join()} ${finished}`;
    expect(text(engine.scan(range, options))).toBe(text(base.scan(range, options)));
    if (random.chance(0.01)) engine.maintenance.compact(range, () => {});
  }
});

it("returns every row when there are more gaps than it can remember", () => {
  const base = openMemory(new MemoryDisk());
  const gaps = new Gaps();
  const rowCount = (limit: number): number => gaps.scan(base, all, { limit }).rows.length / 2;
  change(base, 0, 1100, true);
  for (let i = 0; i < 1100; i++)
    for (const suffix of "az") gaps.seed({ start: `${keyOf(i)}${suffix}`, end: `${keyOf(i)}~` }, 64);
  // 1,024 gaps are the limit, which this put exceeds by dividing one.
  expect(rowCount(1025)).toBe(1025);
  const [batch, key] = [base.batch(), Buffer.from(`${keyOf(5)}m`)];
  batch.put("data", key, key);
  base.write(batch, { sync: false }, () => {});
  gaps.written(key);
  expect([rowCount(2000), rowCount(2000)]).toEqual([1101, 1101]);
});
