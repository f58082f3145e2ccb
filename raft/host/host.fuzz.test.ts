import { describe, expect, it } from "vitest";
import { type FuzzReport, HostFuzz } from "./testing/fuzz.ts";

const fixed = process.env["SEED"];
// Seed 24 drops proposals. That is rare, because a group without a leader ends them first (R111).
const seeds = fixed === undefined ? [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 24] : [Number(fixed)];
const steps = 800;

describe("hosts with many groups under random faults", () => {
  // A run depends only on its seed, so the cache saves time without making one test depend on another.
  const reports = new Map<number, FuzzReport>();
  function run(seed: number): FuzzReport {
    const report = reports.get(seed) ?? new HostFuzz(seed, seed % 3 === 0).run(steps);
    reports.set(seed, report);
    return report;
  }

  for (const seed of seeds) {
    it(`lose, duplicate and reorder nothing, and converge: SEED=${seed}`, {
      tags: seed > 3 ? ["slow"] : [],
    }, () => {
      run(seed);
    });
  }

  it.skipIf(fixed !== undefined)("cover every kind of event", { tags: ["slow"] }, () => {
    const counts = seeds.flatMap((seed) => Object.entries(run(seed)));
    const missing = new Set(counts.map(([name]) => name));
    for (const [name, count] of counts) if (count > 0) missing.delete(name);
    expect([...missing]).toEqual([]);
  });
});
