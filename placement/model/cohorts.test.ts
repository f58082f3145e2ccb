import { expect, it, vi } from "vitest";
import { distributionOf } from "../admin/shards/distribution.ts";
import { planView } from "../admin/shards/rebalance.ts";
import { clusterView, whyView } from "../admin/views/views.ts";
import { PlanCache } from "../schedulers/plan-cache.ts";
import { planDecommission } from "../schedulers/plans.ts";
import { neverScrubbed } from "../state/scrubs.ts";
import { modelOf } from "../testing/model-fixture.ts";
import { CohortIndex, isOn, selectSample } from "./cohorts.ts";
import type { Model } from "./model.ts";

function indexed(count: number, health = {}): Model {
  const specs = Array.from({ length: count }, (_, at) => ({
    id: at + 1,
    on: [1, 2, 3],
    bytes: at === 900 ? 1 : 9,
  }));
  const model = modelOf(4, specs);
  const index = new CohortIndex();
  for (const shard of model.shards.values()) index.add(Object.assign(shard, health));
  Object.assign(model.shards, { cohorts: index.cohorts() });
  return model;
}

it("R106: a sample has its cohort's smallest shard, and passes over pinned ones", () => {
  const model = indexed(2_001);
  for (let id = 1; id <= 2_000; id++)
    model.state.scrubs.set(id, { ...neverScrubbed(id, 0), state: "mismatch" });
  expect(selectSample(model).shards.map(({ id }) => id)).toEqual([901, 2_001]);
});

it("R13: shards that have all lost a replica are planned from a sample", () => {
  const model = indexed(2_001, { health: "under_replicated", trouble: { unhealthySinceMs: 5 } });
  expect(selectSample(model, isOn([3])).shards).toHaveLength(128);
});

it("R13: the status, an explanation and the plan of a decommission do not list all shards", () => {
  const model = indexed(5);
  const walks = [vi.spyOn(model.shards, "values"), vi.spyOn(model.state.shards, "keys")];
  clusterView(model);
  whyView(model, model.shards.get(1)!);
  const plan = planDecommission(model, 3);
  planView(model, new PlanCache(1, () => "a").remember(plan, model), plan);
  distributionOf(model, plan);
  for (const walk of walks) expect(walk).not.toHaveBeenCalled();
});
