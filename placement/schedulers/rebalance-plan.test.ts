import { describe, expect, it } from "vitest";
import { systemKeyspace } from "#proto";
import type { GroupModel, Model, NodeModel } from "../model/model.ts";
import type { ReportedNode } from "../model/reports.ts";
import { complete } from "../model/steps.ts";
import { modelOf, operationOf } from "../testing/model-fixture.ts";
import { emptyNodes } from "./empty-nodes.ts";
import { planRequestedRebalance } from "./rebalance-plan.ts";

const disk = (freeShare: number, more = {}) =>
  ({
    diskTotalBytes: 1e12,
    diskFreeBytes: freeShare * 1e12,
    replicas: new Map(),
    ...more,
  }) as unknown as ReportedNode;

/** Equal hash shards on the first three nodes. */
function grown(nodes: number, shards: number, parts: Parameters<typeof modelOf>[2] = {}, slots = 256): Model {
  const specs = Array.from({ length: shards }, (_, i) => {
    const on = [0, 1, 2].map((at) => ((i + at) % 3) + 1);
    return { id: i + 1, on, bytes: 1e7, slots };
  });
  const model = modelOf(nodes, specs, parts);
  model.state.counters = { ...model.state.counters, shard: shards + 1 };
  return [...model.nodes.keys()].reduce((all, id) => withNode(all, id, { reported: disk(0.9) }), model);
}

function withNode(model: Model, id: number, change: Partial<NodeModel>): Model {
  return { ...model, nodes: new Map(model.nodes).set(id, { ...model.nodes.get(id)!, ...change }) };
}

function withShards(model: Model, change: (shard: GroupModel) => GroupModel): Model {
  return { ...model, shards: new Map([...model.shards].map(([id, shard]) => [id, change(shard)])) };
}

describe("an empty node", () => {
  const base = grown(4, 6);
  const { row } = base.nodes.get(4)!;
  const move = { kind: "move_replica", move: { from: 1, to: 4, bytes: 0 } } as const;
  const zoned = grown(4, 6, { labels: (id) => ({ zone: "abca".charAt(id - 1) }) });

  it.each<[string, string, Model]>([
    ["too_few_shards", "or now with kvorum rebalance --split", grown(4, 1)],
    ["too_few_shards", "no shard has enough keys", grown(4, 1, {}, 0)],
    ["no_shards", "once a shard is", grown(4, 0)],
    ["weight", "raise it", withNode(base, 4, { row: { ...row, weight: 0.01 } })],
    ["balancing_off", "rebalance_enabled", grown(4, 6, { settings: { rebalance_enabled: false } })],
    ["unusable", "n4 is down", withNode(base, 4, { usable: false, liveness: "down" })],
    ["unusable", "undrain n4", withNode(base, 4, { usable: false, row: { ...row, membership: "draining" } })],
    ["disk", "slow_disk", withNode(base, 4, { reported: disk(0.9, { ailment: "slow_disk" }) })],
    ["disk", "nearly full", withNode(base, 4, { reported: disk(0.13) })],
    ["failure_domains", "zone", withNode(zoned, 1, { usable: false, clockBad: true })],
    [
      "unhealthy_shards",
      "quorum",
      withShards(base, ({ leader: _, ...rest }) => ({ ...rest, working: new Set() })),
    ],
    [
      "move_failed",
      "late",
      grown(4, 6, { operations: [operationOf({ ...move, state: "failed", detail: "late" })] }),
    ],
    ["pending", "operation 5", grown(4, 6, { operations: [operationOf(move)] })],
    ["pending", "repairs", grown(4, 6, { operations: [operationOf({ kind: "repair" })] })],
    ["pending", "n2, which is suspect", withNode(base, 2, { usable: false, liveness: "suspect" })],
    ["pending", "now with kvorum rebalance", base],
  ])("has the cause %s: %s", (cause, text, model) => {
    const nodes = expect.arrayContaining(["n4"]);
    expect(emptyNodes(model)).toEqual([{ nodes, cause, reason: expect.stringContaining(text) }]);
  });

  it("may hold the internal shard, which a rebalance does not split", () => {
    const { descriptor } = modelOf(5, [{ id: 2, on: [2, 4, 5] }]).shards.get(2)!;
    const model = withShards(grown(5, 2), (shard) =>
      shard.id === 1
        ? shard
        : { ...shard, descriptor, keyspace: { ...shard.keyspace!, name: systemKeyspace } },
    );
    expect(emptyNodes(model)).toMatchObject([{ nodes: ["n4", "n5"], cause: "too_few_shards" }]);
    expect(complete(planRequestedRebalance(model, true))).toMatchObject({
      splits: [{ shard: 1 }],
      emptyNodes: [],
    });
  });
});

describe("a requested rebalance", () => {
  it.each<[string, Model]>([
    ["are balanced across 3 nodes", grown(3, 6)],
    ["2 nodes stay empty; kvorum rebalance --split", grown(5, 1)],
    ["no possible split would help", grown(3, 1, {}, 1)],
    ["shard 1 is changing its leader", withShards(grown(4, 1), ({ leader: _, lead: __, ...rest }) => rest)],
    ["kept in different zones", grown(4, 24, { labels: (id) => ({ zone: "abca".charAt(id - 1) }) })],
    ["too little disk space; 1 node stays empty", withNode(grown(4, 24), 4, { reported: disk(0.13) })],
  ])("says: %s", (text, model) => {
    const { reason, imbalance } = complete(planRequestedRebalance(model, false));
    expect(reason).toContain(text);
    expect(reason.includes("balanced")).toBe(imbalance.after === 0);
  });

  it.each([
    [3, 1],
    [4, 3],
    [5, 1],
    [7, 2],
    [9, 4],
    [12, 16],
  ])("with splits balances %i nodes that have %i shards", (nodes, shards) => {
    const plan = complete(planRequestedRebalance(grown(nodes, shards), true));
    expect(plan).toMatchObject({ emptyNodes: [], needsSplits: false });
    expect(plan.imbalance.after).toBeLessThanOrEqual(0.25);
  });

  it("shows the imbalance of what it balances", () => {
    const planOf = (model: Model) => complete(planRequestedRebalance(model, false));
    const grownPlan = planOf(grown(4, 8));
    expect(grownPlan.imbalance).toEqual({ of: "replicas", before: expect.closeTo(4 / 3), after: 0 });
    expect(grownPlan.steps[0]?.reason).toMatch(/holds 133 % of its share, and n4 0 %$/);
    const ledByOne = modelOf(
      3,
      [1, 2, 3].map((id) => ({ id, on: [1, 2, 3] })),
    );
    expect(planOf(ledByOne).imbalance).toEqual({ of: "leaders", before: 3, after: 0 });
  });

  it("does not call equally busy nodes unbalanced (R124)", () => {
    const reported = disk(0.9, { cpu: { cores: 0.6, capacityCores: 1 } });
    const model = [1, 2, 3].reduce((all, id) => withNode(all, id, { reported }), grown(3, 1, {}, 1));
    expect(complete(planRequestedRebalance(model, false))).toMatchObject({
      imbalance: { of: "load", before: 0, after: 0 },
      reason: expect.stringContaining("equally busy"),
    });
  });

  it("splits nothing if moves suffice, and no shard into more parts than it has slots", () => {
    expect(complete(planRequestedRebalance(grown(5, 21), true)).splits).toEqual([]);
    expect(complete(planRequestedRebalance(grown(9, 1, {}, 4), true)).splits).toMatchObject([{ ways: 4 }]);
  });
});
