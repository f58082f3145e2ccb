import { describe, expect, it } from "vitest";
import { coreLabel, type NodeId } from "#proto";
import { planKeyspace } from "../checkers/keyspaces.ts";
import { checkRepair } from "../checkers/repair.ts";
import { checkReplicaCount } from "../checkers/replica-count.ts";
import type { Model } from "../model/model.ts";
import { complete } from "../model/steps.ts";
import { balanceReplicas, evacuateFullDisks, separateReplicas } from "../schedulers/balance-replicas.ts";
import { planDecommission, planScatter } from "../schedulers/plans.ts";
import type { Command } from "../state/commands.ts";
import { modelOf, type ShardSpec } from "../testing/model-fixture.ts";
import { planRebalance } from "../testing/plan-rebalance.ts";
import { buildLayout } from "./build-layout.ts";
import { balanceInSteps } from "./replica-moves.ts";

const terabyte = 1e12;
const shardsOn = (on: readonly NodeId[], count = 6, bytes = 1e6): ShardSpec[] =>
  Array.from({ length: count }, (_, i) => ({ id: i + 1, on, bytes }));

/** One node for each percentage of used space, with the fields that release 0.7.0 reports. */
function filled(percents: readonly number[], shards: readonly ShardSpec[], zones = ""): Model {
  const labels = (id: NodeId) => (zones === "" ? {} : { zone: zones.charAt(id - 1) });
  const model = modelOf(percents.length, shards, { labels });
  for (const [id, node] of model.nodes) {
    const diskFreeBytes = terabyte * (1 - percents[id - 1]! / 100);
    const bytes = shards.reduce((sum, shard) => sum + (shard.on.includes(id) ? shard.bytes! : 0), 0);
    Object.assign(node, {
      reported: { diskFreeBytes, diskTotalBytes: terabyte, bytes, replicas: new Map() },
    });
  }
  return model;
}

const targetsOf = (commands: readonly Command[]): NodeId[] =>
  commands.flatMap((c) => (c.name === "operation.begin" ? (c.move?.to ?? []) : []));

describe("a nearly full disk (R39)", () => {
  const whole = (percents: readonly number[]): Model => filled(percents, shardsOn([1, 2, 3]));
  const paths: Record<string, (percents: readonly number[]) => readonly NodeId[]> = {
    balancing: (percents) => targetsOf(complete(balanceReplicas(whole(percents)))),
    "a rebalance": (percents) => planRebalance(whole(percents)).steps.map(({ to }) => to),
    "a decommission": (percents) => planDecommission(whole(percents), 3).steps.map(({ to }) => to),
    "a repair": (percents) => targetsOf(complete(checkRepair(filled(percents, shardsOn([1, 2, 9]))))),
    "a separation": (percents) => targetsOf(separateReplicas(filled(percents, shardsOn([1, 2, 3]), "aabcc"))),
    "a scatter": (percents) => {
      const model = whole(percents);
      return planScatter(model, model.shards.get(1)!).map(({ to }) => to);
    },
    "a higher replica count": (percents) => {
      const model = filled(percents, [...shardsOn([1, 2, 3]), { id: 7, on: [1], bytes: 0 }]);
      Object.assign(model.shards.get(7)!.keyspace!, { replicas: 3 });
      return targetsOf(complete(checkReplicaCount(model)));
    },
    "a new keyspace": (percents) => {
      const spec = { keyspace: "k", partition: "range", slots: 0, shards: 4, replicas: 3 } as const;
      const command = planKeyspace(whole(percents), spec) as Extract<Command, { name: "keyspace.create" }>;
      return command.placements.flat();
    },
  };

  it("gets nothing from a scatter that has no other target", () => {
    expect(paths["a scatter"]!([50, 50, 50, 86])).not.toContain(4);
  });

  it("is a blocker of a rebalance", () => {
    expect(planRebalance(whole([50, 50, 50, 86, 50])).blockers).toMatchObject([{ node: 4 }]);
  });

  it.each(Object.entries(paths))("gets nothing from %s, unless all nodes share it", (_, targets) => {
    const chosen = targets([50, 50, 50, 86, 50]);
    expect(chosen).toContain(5);
    expect(chosen).not.toContain(4);
    expect(targets([92, 92, 92, 92.1, 92])).toEqual(targets([50, 50, 50, 50, 50]));
  });

  it.each([
    { name: "the emptiest, if all are nearly full", percents: [96, 92, 96], zones: "", want: 4 },
    { name: "a nearly full disk, to keep a zone", percents: [10, 87, 10], zones: "abaca", want: 4 },
    { name: "a shared zone before a full disk", percents: [10, 92, 10], zones: "abaca", want: 3 },
  ])("a repair takes $name", ({ percents, zones, want }) => {
    const model = filled([50, 50, ...percents], shardsOn([1, 2, 9], 1), zones);
    expect(targetsOf(complete(checkRepair(model)))).toEqual([want]);
  });

  it("a plan counts its own moves", () => {
    const { steps } = planDecommission(filled([50, 50, 50, 82.5, 10], shardsOn([1, 2, 3], 20, 1e10)), 3);
    expect(steps.filter(({ to }) => to === 4)).toHaveLength(2);
  });

  it.each([
    { name: "passes a replica on above 90 %", percents: [91, 50], bytes: 1e10, want: [4] },
    { name: "keeps its replicas below that", percents: [89, 50], bytes: 1e10, want: [] },
    { name: "makes no other disk nearly full", percents: [91, 84.5], bytes: 1e10, want: [] },
    { name: "passes nothing to itself", percents: [91, 91], bytes: 1e10, want: [] },
    { name: "keeps replicas that are not the cause", percents: [91, 50], bytes: 1e6, want: [] },
  ])("$name", ({ percents, bytes, want }) => {
    const model = filled([50, 50, ...percents], shardsOn([1, 2, 3], 6, bytes));
    expect(targetsOf(evacuateFullDisks(model))).toEqual(want);
  });
});

describe("60 replicas on disks of 4, 1 and 1 TB", () => {
  const sharing = { labels: { host: "h", [coreLabel]: "1" } };
  it.each([
    { name: "are even while every disk has room", terabytes: 1.2, row: {}, want: [20, 20, 20] },
    { name: "fill no disk beyond half", terabytes: 2, row: {}, want: [30, 15, 15] },
    { name: "fill all disks equally beyond that", terabytes: 3.6, row: {}, want: [40, 10, 10] },
    { name: "follow an operator's weights", terabytes: 2, row: { weight: 2 }, want: [12, 24, 24] },
    { name: "count a shared disk once", terabytes: 3, row: sharing, want: [48, 6, 6] },
  ])("$name", ({ terabytes, row, want }) => {
    const model = filled([0, 0, 0], shardsOn([1], 60, (terabytes * terabyte) / 60));
    Object.assign(model.nodes.get(1)!.reported!, { diskTotalBytes: 4 * terabyte });
    for (const id of [2, 3]) Object.assign(model.nodes.get(id)!.row, row);
    const layout = buildLayout(model, { background: true });
    complete(balanceInSteps(layout, 0, Number.POSITIVE_INFINITY));
    expect([1, 2, 3].map((id) => layout.held(id).size)).toEqual(want);
  });
});
