// @module-tag slow
import { describe, expect, it } from "vitest";
import { faultKinds } from "./faults/schedule.ts";
import { focuses } from "./focused/mod.ts";
import { foundingPartition } from "./founding/run.ts";
import { planRun } from "./plan.ts";
import { planMixedRun, planStoreRun } from "./store-plan.ts";

const plans = Array.from({ length: 400 }, (_, i) => planRun(i + 1));

describe("plans", () => {
  it("are a function of the seed", () => {
    expect(planRun(7)).toEqual(planRun(7));
    expect(planRun(7)).not.toEqual(planRun(8));
  });

  it("cover all numbers of nodes, and shards from 1 to 32", () => {
    expect(new Set(plans.map((plan) => plan.nodes))).toEqual(new Set([3, 4, 5, 6, 7]));
    const shards = plans.map((plan) => plan.shards);
    expect(Math.min(...shards)).toBe(1);
    expect(Math.max(...shards)).toBe(32);
  });

  it.each([
    { name: "mixed", plan: planMixedRun },
    { name: "transactions", plan: planStoreRun },
    { name: "founding", plan: (seed: number) => ({ partition: foundingPartition(seed) }) },
    // These runs arrange which keys a shard has, which needs them in order.
    ...focuses.filter(({ name }) => !["split-quorum", "empty-shards", "dead-shard"].includes(name)),
  ])("of the $name runs have a range keyspace as often as a hash keyspace", ({ plan }) => {
    const ranges = plans.filter(({ seed }) => plan(seed).partition === "range");
    expect(ranges.length / plans.length).toBeCloseTo(0.5, 1);
  });

  it("enable each kind of fault in some runs but not in others, and include runs without faults", () => {
    for (const kind of faultKinds) {
      const on = plans.filter((plan) => plan.faultKinds.includes(kind)).length;
      expect(on, kind).toBeGreaterThan(40);
      expect(on, kind).toBeLessThan(360);
    }
    expect(plans.some((plan) => plan.faultKinds.length === 0)).toBe(true);
  });

  it("never have more replicas than nodes, or a fault outside the fault phase", () => {
    for (const plan of plans) {
      expect(plan.replicas).toBeLessThanOrEqual(plan.nodes);
      expect(plan.replicas % 2).toBe(1);
      expect(plan.timing.leaseMs).toBeLessThan(plan.timing.electionMinMs);
      for (const fault of plan.faults) expect(fault.atMs).toBeLessThan(plan.faultMs);
    }
  });
});
