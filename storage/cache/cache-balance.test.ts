import fc from "fast-check";
import { expect, it } from "vitest";
import type { CacheUsage } from "../contract/engine.ts";
import {
  type MemoryPlan,
  memoryBytesMin,
  planMemory,
  writeBufferBytesFor,
  writeBuffersMax,
} from "../limits/memory-plan.ts";
import { nextRowCapacity, shareMin } from "./cache-balance.ts";

const full = (capacityBytes: number, hits: number, misses = 1_000): CacheUsage => ({
  hits,
  misses,
  usedBytes: capacityBytes,
  capacityBytes,
});

it.each([
  { when: "it has more hits per byte", row: full(500, 900), block: full(500, 100), next: 550 },
  { when: "it has fewer", row: full(500, 100), block: full(500, 900), next: 450 },
  { when: "both have about the same", row: full(500, 110), block: full(500, 100), next: 500 },
  { when: "it has more but never misses", row: full(500, 900, 0), block: full(500, 100), next: 500 },
  { when: "it is not full", row: { ...full(500, 900), usedBytes: 99 }, block: full(500, 9, 0), next: 500 },
  { when: "the other is empty", row: full(500, 9), block: { ...full(500, 900), usedBytes: 9 }, next: 550 },
  { when: "it has the largest share", row: full(800, 900), block: full(200, 0), next: 800 },
])("the row cache's capacity becomes $next if $when", ({ row, block, next }) => {
  expect(nextRowCapacity(row, block)).toBe(next);
});

it("settles under a steady load, near the ratio of the hits", () => {
  fc.assert(
    fc.property(fc.integer({ min: 1, max: 999 }), (rowHits) => {
      const step = (bytes: number): number =>
        nextRowCapacity(full(bytes, rowHits), full(1_000 - bytes, 1_000 - rowHits));
      let bytes = 500;
      for (let period = 0; period < 10; period++) bytes = step(bytes);
      expect(step(bytes)).toBe(bytes);
      const ideal = Math.min(Math.max(rowHits, 1_000 * shareMin), 1_000 * (1 - shareMin));
      expect(Math.abs(bytes - ideal)).toBeLessThanOrEqual(60);
    }),
  );
});

it("a budget leaves room for the runtime, and a larger one gives storage no less", () => {
  let before = 0;
  for (let budget = memoryBytesMin; budget < 2 ** 41; budget *= 1.1) {
    const { cacheBytes, writeBufferBytes, journal } = planMemory(budget);
    const bytes = cacheBytes + writeBuffersMax * writeBufferBytes + journal.stateLagBytes;
    expect(Math.min(cacheBytes, writeBufferBytes)).toBeGreaterThanOrEqual(4 * 2 ** 20);
    expect(bytes).toBeGreaterThanOrEqual(before);
    expect(bytes).toBeLessThan(0.7 * budget);
    before = bytes;
  }
});

it("the write buffer grows with the store, up to its limit", () => {
  const mebibytes = [0, 1_200, 10_240].map(
    (stored) => writeBufferBytesFor(stored * 2 ** 20, 2 ** 29) / 2 ** 20,
  );
  expect(mebibytes).toEqual([32, 100, 512]);
  expect(writeBufferBytesFor(0, 2 ** 23)).toBe(2 ** 23);
});

it("R102: buffers and caches make room for indexes up to their limit, and keep some memory beyond it", () => {
  const sumOf = (plan: MemoryPlan): number => plan.cacheBytes + writeBuffersMax * plan.writeBufferBytes;
  for (let budget = memoryBytesMin; budget < 2 ** 41; budget *= 1.1) {
    const empty = planMemory(budget);
    const full = planMemory(budget, empty.indexBytesMax);
    expect(sumOf(full) + empty.indexBytesMax).toBeLessThanOrEqual(sumOf(empty));
    expect(Math.min(full.cacheBytes, full.writeBufferBytes)).toBeGreaterThanOrEqual(4 * 2 ** 20);
    expect(planMemory(budget, budget)).toEqual(full);
  }
});
