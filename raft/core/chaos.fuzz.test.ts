import { describe, expect, it } from "vitest";
import { InvariantError, seededRandom } from "#runtime";
import { type ChaosReport, type Mutant, runChaos } from "./testing/chaos.ts";

const fixed = process.env["SEED"];
const seeds = fixed === undefined ? Array.from({ length: 60 }, (_, at) => at + 1) : [Number(fixed)];
const events = 6000;

describe("a group under random faults", () => {
  // A run depends only on its seed, so the cache saves time without making one test depend on another.
  const reports = new Map<number, ChaosReport>();
  function run(seed: number): ChaosReport {
    const report = reports.get(seed) ?? runChaos({ random: seededRandom(seed), events });
    reports.set(seed, report);
    return report;
  }

  it.each(seeds)("keeps its invariants and recovers: SEED=%i", (seed) => {
    run(seed);
  });

  it.skipIf(fixed !== undefined)("covers every kind of event", () => {
    const counts = seeds.flatMap((seed) => Object.entries(run(seed)));
    for (const kind of new Set(counts.map(([name]) => name))) {
      const total = counts.reduce((sum, [name, count]) => (name === kind ? sum + count : sum), 0);
      expect(total, kind).toBeGreaterThan(seeds.length / 2);
    }
  });
});

describe("a deliberate bug is caught (R12)", () => {
  const mutants: readonly Mutant[] = ["voteForgotten", "ackBeforeSync", "clockStops", "readUnconfirmed"];

  it.each(mutants)("%s", (mutant) => {
    let caught = 0;
    for (let seed = 1; seed <= 1000 && caught === 0; seed++) {
      try {
        runChaos({ random: seededRandom(`${mutant}/${seed}`), events, mutant });
      } catch (error) {
        expect(error).toBeInstanceOf(InvariantError);
        caught = seed;
      }
    }
    expect(caught).toBeGreaterThan(0);
  });
});
