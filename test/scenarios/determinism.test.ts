import { beforeAll, describe, expect, it } from "vitest";
import { planRun, productAssembly, runSeed } from "#sim";

/** A seed with many kinds of fault, which gives nondeterminism the most chances to show. */
function busySeed(): number {
  for (let seed = 1; ; seed++) {
    const { faultKinds, nodes } = planRun(seed);
    if (faultKinds.length >= 10 && nodes <= 4) return seed;
  }
}

const seed = busySeed();

it("a short run with faults has the same trace hash each time", () => {
  const whole = planRun(seed);
  const faultMs = 1_000;
  const plan = { ...whole, faultMs, faults: whole.faults.filter(({ atMs }) => atMs < faultMs) };
  const run = () => runSeed(seed, { assembly: productAssembly, hashing: true, adjust: () => plan });
  const first = run();
  expect(plan.faults.length).toBeGreaterThan(0);
  expect(first.trace).toMatch(/^[0-9a-f]{16}$/);
  expect(run().trace).toBe(first.trace);
});

describe("a run is a function of its seed", { tags: ["slow"] }, () => {
  const run = (seed: number, hashing: boolean) => runSeed(seed, { assembly: productAssembly, hashing });
  let first: ReturnType<typeof run>;

  beforeAll(() => {
    first = run(seed, true);
  });

  it("has the same trace hash each time", () => {
    expect(first.trace).toMatch(/^[0-9a-f]{16}$/);
    expect(run(seed, true).trace).toBe(first.trace);
  });

  it("has another trace hash with another seed", () => {
    expect(run(seed + 1, true).trace).not.toBe(first.trace);
  });

  it("is not changed by computing the hash", () => {
    expect(run(seed, false)).toMatchObject({ events: first.events, operations: first.operations });
  });
});
