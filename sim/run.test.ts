// @module-tag slow
import { expect, it } from "vitest";
import { type Mutant, noCalls, type Plan, planStoreRun, productAssembly, runSeed } from "./mod.ts";
import { withLargeResults } from "./mutants/store-plans.ts";

/** No faults and little load, so that only the mutant's behaviour shows. */
const quiet = (plan: Plan): Plan => ({ ...plan, nodes: 3, statelessRouters: 0, faults: [], faultMs: 100 });

function spinning(stepMs: number): Mutant {
  return {
    name: "spins",
    about: "a timer reschedules itself forever",
    clock: (clock, { node }) => {
      const spin = (): void => void clock.after(stepMs, spin);
      if (node === "n1") spin();
      return clock;
    },
  };
}

it("fails a run in which time stops advancing", () => {
  const { violation } = runSeed(1, { assembly: productAssembly, adjust: quiet, mutant: spinning(0) });
  expect(violation?.message).toMatch(/^time advances/);
});

it("fails a run that advances forever in tiny steps", () => {
  const { violation } = runSeed(1, { assembly: productAssembly, adjust: quiet, mutant: spinning(0.0001) });
  expect(violation?.message).toMatch(/^the run terminates/);
});

it("R69: evicts idempotency records only after the last copy of a write", () => {
  const lateCopies = { clients: 8, idShare: 1, sessionShare: 0, callTimeoutMs: 5000 };
  const adjust = (plan: Plan): Plan => ({
    ...withLargeResults(plan),
    ...lateCopies,
    mix: { ...noCalls, put: 1 },
  });
  expect(runSeed(1, { assembly: productAssembly, adjust }).violation).toBeUndefined();
});

it("does not call a listing too large whose slices have waited for their shards", () => {
  const seed = 670_629_221;
  expect(
    runSeed(seed, { assembly: productAssembly, adjust: () => planStoreRun(seed) }).violation,
  ).toBeUndefined();
});

it("does not call a cluster healed while a drain request is in flight", () => {
  const seed = 1_047_484_532;
  expect(
    runSeed(seed, { assembly: productAssembly, adjust: () => planStoreRun(seed) }).violation,
  ).toBeUndefined();
});
