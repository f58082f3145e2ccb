import { describe, expect, it } from "vitest";
import type { Model, NodeModel } from "../model/model.ts";
import { modelOf } from "../testing/model-fixture.ts";
import { planRebalance } from "../testing/plan-rebalance.ts";
import { planDecommission, tasksOf } from "./plans.ts";

const shards = [
  { id: 1, on: [1, 2, 3] },
  { id: 2, on: [2, 3, 4] },
];

/** All nodes are up and have free disk space. */
function roomy(nodes: number): Model {
  const model = modelOf(nodes, shards);
  for (const node of model.nodes.values())
    Object.assign(node, { reported: { diskFreeBytes: 1e12, diskTotalBytes: 1e12, replicas: new Map() } });
  return model;
}

/** Removes a shard's leader, as during an election. */
function leaderless(model: Model, id: number): Model {
  const shard = model.shards.get(id);
  if (shard === undefined) throw new Error("no such shard");
  const { leader: _leader, lead: _lead, ...rest } = shard;
  const between = { ...rest, health: "leaderless" as const };
  return { ...model, shards: new Map([...model.shards, [id, between]]) };
}

function silent(model: Model, ...ids: readonly number[]): Model {
  const nodes = new Map(model.nodes);
  for (const id of ids)
    nodes.set(id, { ...(nodes.get(id) as NodeModel), liveness: "suspect", usable: false });
  return { ...model, nodes };
}

describe("planDecommission", () => {
  it("avoids the targets of a concurrent decommission", () => {
    const model = roomy(6);
    const { steps } = planDecommission(model, 1);
    const job = { id: 7, node: 1, reason: "", shards: [], total: 1, startedMicros: 0, tasks: tasksOf(steps) };
    const target = () => planDecommission(model, 2).steps[0]?.to;
    expect(target()).toBe(steps[0]?.to);
    model.state.jobs.set(7, { ...job, kind: "decommission", state: "running" });
    expect(target()).not.toBe(steps[0]?.to);
  });

  it("judges the resulting balance without the node", () => {
    expect(planDecommission(roomy(4), 1).imbalance).toMatchObject({ of: "replicas", after: 0 });
  });

  it("includes a shard that is electing a leader", () => {
    const { blockers, steps } = planDecommission(leaderless(roomy(4), 1), 1);
    expect(blockers).toEqual([]);
    expect(steps.map(({ shard, from, to }) => ({ shard, from, to }))).toEqual([{ shard: 1, from: 1, to: 4 }]);
  });

  it("names a suspect node as the cause, and asks for another node only if that would not do", () => {
    const reasons = (model: Model): string[] =>
      planDecommission(model, 1).blockers.map(({ reason }) => reason);
    expect(reasons(silent(roomy(4), 4))).toEqual([
      "1 shard on n1 has 3 replicas, but only 2 other nodes can hold them, because n4 is suspect: try again when n4 is up",
    ]);
    expect(reasons(modelOf(3, [{ id: 1, on: [1, 2, 3] }]))[0]).toMatch(/hold them: start another node$/);
    const labels = (node: number) => ({ host: `h${node === 4 ? 3 : node}` });
    expect(reasons(silent(modelOf(5, [{ id: 1, on: [1, 2, 3] }], { labels, voters: [1, 2, 4] }), 5))[0]).toBe(
      "no node can take shard 1 now, because n5 is suspect: try again when n5 is up",
    );
  });

  it("is blocked by a shard without a quorum", () => {
    const { blockers } = planDecommission(silent(leaderless(roomy(5), 1), 2, 3), 1);
    expect(blockers).toMatchObject([{ shard: 1, reason: expect.stringContaining("no leader") }]);
  });
});

describe("planRebalance", () => {
  it("lists a leaderless shard as a blocker only if it has no quorum", () => {
    const between = leaderless(roomy(4), 1);
    expect(planRebalance(between).blockers).toEqual([]);
    expect(planRebalance(silent(between, 2, 3)).blockers).toContainEqual(
      expect.objectContaining({ shard: 1, reason: expect.stringContaining("no leader") }),
    );
  });
});
