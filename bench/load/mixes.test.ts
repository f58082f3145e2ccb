import { describe, expect, it } from "vitest";
import { seededRandom } from "#runtime";
import { drawOperation, KeyChooser, mixes, type Workload } from "./mixes.ts";

const draws = 20_000;
const keys = 10_000;

/** How often each key was drawn, the most popular first. */
function countsOf(workload: Workload, inserted = 0): [key: number, count: number][] {
  const chooser = new KeyChooser(mixes[workload], keys);
  const random = seededRandom(1);
  const counts = new Map<number, number>();
  for (let i = 0; i < draws; i++) {
    const key = chooser.draw(random, inserted);
    counts.set(key, (counts.get(key) ?? 0) + 1);
  }
  return [...counts].toSorted(([, a], [, b]) => b - a);
}

describe("keys", () => {
  it("Zipfian: the second key is drawn half as often as the first, and any key may be drawn", () => {
    const counts = countsOf("ycsb-a");
    const share = (rank: number): number => (counts[rank]?.[1] ?? 0) / draws;
    expect(share(0)).toBeGreaterThan(0.09);
    expect(share(0)).toBeLessThan(0.11);
    expect(share(1) / share(0)).toBeCloseTo(0.5, 1);
    expect(counts.length).toBeGreaterThan(keys / 4);
    expect(counts.every(([key]) => Number.isInteger(key) && key >= 0 && key < keys)).toBe(true);
    const popular = counts.slice(0, 10).map(([key]) => key);
    expect(Math.max(...popular) - Math.min(...popular)).toBeGreaterThan(keys / 2);
  });

  it("latest: recently inserted keys are the most popular", () => {
    expect(
      countsOf("ycsb-d", 50)
        .slice(0, 3)
        .map(([key]) => key),
    ).toEqual([keys + 49, keys + 48, keys + 47]);
  });

  it("uniform", () => {
    expect(countsOf("get")[0]?.[1]).toBeLessThan(15);
  });
});

it.each<[Workload, string, number]>([
  ["ycsb-a", "put", 0.5],
  ["ycsb-b", "put", 0.05],
  ["ycsb-c", "get", 1],
  ["ycsb-d", "get", 0.95],
  ["ycsb-e", "scan", 0.95],
  ["ycsb-f", "get,put", 0.5],
])("%s: %s is its share of all operations", (workload, requests, share) => {
  const random = seededRandom(2);
  const drawn = Array.from({ length: draws }, () => drawOperation(mixes[workload], random).requests.join());
  expect(drawn.filter((each) => each === requests).length / draws).toBeCloseTo(share, 1);
});
