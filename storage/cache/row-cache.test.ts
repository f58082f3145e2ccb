import { expect, it } from "vitest";
import { seededRandom } from "#runtime";
import { RowCache } from "./row-cache.ts";

const keyOf = (number: number): Buffer => Buffer.from(`key-${number}`);

it("returns the latest row of a key or nothing, however often the buffer wraps", () => {
  const cache = new RowCache(4096, 64);
  const random = seededRandom("row cache");
  const rows = new Map<number, Buffer>();
  let found = 0;
  for (let i = 0; i < 50_000; i++) {
    const number = random.below(100);
    const key = keyOf(number);
    if (i % 500 === 0) cache.resize(random.below(8192));
    if (random.below(3) === 0) {
      const row = Buffer.from(random.hex(random.below(40)), "hex");
      rows.set(number, row);
      cache.put(key, row);
    } else if (random.below(5) === 0) {
      const row = random.below(2) === 0 ? undefined : Buffer.from(random.hex(random.below(40)), "hex");
      if (row === undefined) rows.delete(number);
      else rows.set(number, row);
      cache.update(key, row);
    } else {
      const row = cache.get(key);
      if (row === undefined) continue;
      found += 1;
      expect(row).toEqual(rows.get(number));
    }
  }
  expect(found).toBeGreaterThan(5_000);
});

it("returns copies that later writes do not affect", () => {
  const cache = new RowCache(1024, 8);
  cache.put(keyOf(1), Buffer.from("first"));
  const first = cache.get(keyOf(1));
  for (let i = 2; i < 1000; i++) cache.put(keyOf(i), Buffer.from("another"));
  expect(first?.toString()).toBe("first");
  expect(cache.get(keyOf(1))).toBeUndefined();
});

it("does not cache a row that would evict many others", () => {
  const cache = new RowCache(1024, 8);
  cache.put(keyOf(1), Buffer.alloc(100));
  expect(cache.get(keyOf(1))).toBeUndefined();
});

it("updates an overwritten row in place if the new value fits", () => {
  const cache = new RowCache(1024, 8);
  cache.update(keyOf(1), Buffer.from("not read before"));
  expect(cache.get(keyOf(1))).toBeUndefined();
  cache.put(keyOf(1), Buffer.from("first"));
  cache.update(keyOf(1), Buffer.from("next"));
  expect(cache.get(keyOf(1))?.toString()).toBe("next");
  cache.update(keyOf(1), Buffer.from("longer"));
  expect(cache.get(keyOf(1))).toBeUndefined();
});

it("keeps its rows while it grows, and stays within a smaller capacity", () => {
  const cache = new RowCache(2 ** 20, 2 ** 14);
  const found = (from: number, to: number): number => {
    let count = 0;
    for (let i = from; i < to; i++) if (cache.get(keyOf(i))?.toString() === String(i).padEnd(200)) count += 1;
    return count;
  };
  expect(cache.usedBytes).toBeLessThan(2 ** 17);
  cache.resize(2 ** 21);
  for (let i = 0; i < 7_000; i++) cache.put(keyOf(i), Buffer.from(String(i).padEnd(200)));
  expect(found(0, 1_000)).toBeGreaterThan(400);
  expect(cache.usedBytes).toBeGreaterThan(2 ** 20);
  cache.resize(2 ** 20);
  expect(cache.usedBytes).toBeLessThanOrEqual(2 ** 20);
  expect(found(0, 1_000)).toBe(0);
  expect(found(6_000, 7_000)).toBeGreaterThan(900);
});
