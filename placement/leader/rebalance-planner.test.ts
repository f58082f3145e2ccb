import { expect, it } from "vitest";
import { distributionOf } from "../admin/shards/distribution.ts";
import { CohortIndex } from "../model/cohorts.ts";
import type { GroupModel, Model } from "../model/model.ts";
import { PlanCache } from "../schedulers/plan-cache.ts";
import { planDecommission } from "../schedulers/plans.ts";
import { modelOf } from "../testing/model-fixture.ts";
import { planRebalance } from "../testing/plan-rebalance.ts";
import { RebalancePlanner } from "./rebalance-planner.ts";

/** Twelve shards on six of seven nodes. */
function grown(): Model {
  const shards = Array.from({ length: 12 }, (_, i) => ({
    id: i + 1,
    on: i < 6 ? [1, 2, 3] : [4, 5, 6],
    bytes: i * 1e7,
  }));
  const model = modelOf(7, shards);
  for (const node of model.nodes.values())
    Object.assign(node, { reported: { diskFreeBytes: 1e12, diskTotalBytes: 1e12, replicas: new Map() } });
  return model;
}

/** A planner that has begun a plan, on a clock that advances by 1 ms whenever it is read. */
function planning(model: Model) {
  const timers: (() => void)[] = [];
  const clock = {
    timeMs: 0,
    nowMs: (): number => clock.timeMs++,
    after: (_ms: number, run: () => void) => {
      timers.push(run);
      return () => {};
    },
  };
  const plans = new PlanCache(1, () => "a");
  const planner = new RebalancePlanner(clock, plans);
  expect(planner.take(model, false)).toBeUndefined();
  const finish = (): void => {
    while (timers.length > 0) timers.shift()?.();
  };
  return { clock, plans, planner, finish };
}

it("a repeated request receives the plan of the cluster as it was at the first (R13)", () => {
  const { plans, planner, finish } = planning(grown());
  const model = grown();
  (model.shards as Map<number, GroupModel>).delete(1);
  expect(planner.take(model, true)).toBeUndefined();
  finish();
  expect(planner.isBusy).toBe(true);
  const { id, plan } = planner.take(model, false)!;
  expect(plan.steps).toEqual(planRebalance(grown()).steps);
  expect(plans.find(id, model).kind).toBe("changed");
  expect(planner.isBusy).toBe(false);
});

it("a plan that no request takes stops delaying background moves", () => {
  const { clock, planner, finish } = planning(grown());
  finish();
  clock.timeMs += 3_000;
  expect(planner.isBusy).toBe(false);
});

it.each([
  { cluster: "the same", isReused: true },
  { cluster: "a changed", isReused: false },
])("a later request for $cluster cluster receives an abandoned plan: $isReused", ({ isReused }) => {
  const { clock, planner, finish } = planning(grown());
  finish();
  clock.timeMs += 3_000;
  const model = grown();
  if (!isReused) (model.shards as Map<number, GroupModel>).delete(1);
  expect(planner.take(model, false) !== undefined).toBe(isReused);
});

it("plans and their distributions are the same from cohorts as from all shards", () => {
  const model = grown();
  const index = new CohortIndex();
  for (const shard of model.shards.values()) index.add(shard);
  Object.assign(model.shards, { unsteady: [], cohorts: index.cohorts() });
  expect(planDecommission(model, 1)).toEqual(planDecommission(grown(), 1));
  const plan = planRebalance(model);
  expect(distributionOf(model, plan)).toEqual(distributionOf(grown(), plan));
});

it("a large cluster plans a decommission in slices, and again after the loss of a target (R13)", () => {
  const { planner, finish } = planning(grown());
  finish();
  const model = grown();
  Object.defineProperty(model.shards, "size", { value: 50_000 });
  expect(planner.takeDecommission(model, 1)).toBeUndefined();
  finish();
  Object.assign(model.nodes.get(7)!, { usable: false, clockBad: true });
  expect(planner.takeDecommission(model, 1)).toBeUndefined();
  finish();
  expect(planner.takeDecommission(model, 1)?.plan).toEqual(planDecommission(model, 1));
});
