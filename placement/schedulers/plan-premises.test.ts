import { describe, expect, it } from "vitest";
import type { Model } from "../model/model.ts";
import type { NodeRow } from "../state/records.ts";
import { modelOf, operationOf, type ShardSpec } from "../testing/model-fixture.ts";
import { changeSince, premisesOf } from "./plan-premises.ts";

type Planned = Parameters<typeof premisesOf>[1];

const shards = [1, 2, 3].map((id) => ({ id, on: [1, 2, 3] }));
const imbalance = { of: "leaders", after: 0 };
const move = { action: "move", shard: 1, from: 3, to: 4 } as const;
const transfer = { action: "transfer_leader", shard: 2, from: 1, to: 2 } as const;
const rebalance: Planned = { kind: "rebalance", steps: [move, transfer], imbalance };

function withShard(shard: ShardSpec, nodes = 5): Model {
  return modelOf(nodes, [...shards.filter(({ id }) => id !== shard.id), shard]);
}

function withRow(change: Partial<NodeRow>): Model {
  const model = modelOf(5, shards);
  Object.assign(model.nodes.get(4)!.row, change);
  return model;
}

function withMove(group: number, from: number, to: number): Model {
  const operation = operationOf({ kind: "move_replica", group, move: { from, to, bytes: 0 } });
  return modelOf(5, shards, { operations: [operation] });
}

function withSplit(id: number): Model {
  const model = withShard({ id: 4, on: [1, 2, 3] });
  Object.assign(model.shards.get(id)!.descriptor.epoch, { version: 2 });
  return model;
}

const changeOf = (plan: Planned, now: Model, before = modelOf(5, shards)) =>
  changeSince(premisesOf(before, plan), now, "p1");

describe("a plan is outdated only by a change that affects it, which is named", () => {
  it.each<[string, Model]>([
    ["n4 is draining now", withRow({ membership: "draining" })],
    ["n4 has the weight 2 now", withRow({ weight: 2 })],
    ["n4 has the labels zone=a now", withRow({ labels: { zone: "a" } })],
    ["n6 has joined, or has returned to service", modelOf(6, shards)],
    ["shard 1 has been split or merged", withSplit(1)],
    ["shard 1 has been merged or deleted", modelOf(5, shards.slice(1))],
    ["shard 1 has moved from n1, n2, n3 to n1, n2, n5", withShard({ id: 1, on: [1, 2, 5] })],
    ["operation 5 is moving a replica of shard 3 to n4", withMove(3, 2, 4)],
    ["operation 5 is moving a replica of shard 3 off n3", withMove(3, 3, 5)],
  ])("%s", (change, model) => {
    expect(changeOf(rebalance, model)).toBe(change);
  });

  it.each<[string, Model]>([
    ["a split of another shard", withSplit(3)],
    ["a move between other nodes", withMove(3, 2, 5)],
    ["a move that the plan has too", withShard({ id: 1, on: [1, 2, 4] })],
    ["an election", withShard({ id: 2, on: [3, 1, 2] })],
  ])("not by %s", (_, model) => {
    expect(changeOf(rebalance, model)).toBeUndefined();
  });

  it("not by the end of a move that it has counted as done", () => {
    const before = modelOf(5, shards);
    const steps = [{ kind: "caughtUp", replicas: [9] }] as const;
    const operation = operationOf({ kind: "move_replica", steps, move: { from: 2, to: 5, bytes: 0 } });
    Object.assign(before.shards.get(1)!, { operation });
    expect(changeOf(rebalance, withShard({ id: 1, on: [1, 5, 3] }), before)).toBeUndefined();
  });

  it("transfers alone are outdated if others have balanced the leaders", () => {
    const plan = { ...rebalance, steps: [transfer] };
    const balanced = modelOf(3, [
      { id: 1, on: [2, 1, 3] },
      { id: 2, on: [1, 2, 3] },
      { id: 3, on: [3, 1, 2] },
    ]);
    expect(changeOf(plan, balanced, modelOf(3, shards))).toContain("other leaders have moved");
    expect(changeOf(plan, withShard({ id: 3, on: [3, 1, 2] }, 3), modelOf(3, shards))).toBeUndefined();
  });

  it("a drain ignores a new node, and a decommission notices a new replica on its node", () => {
    expect(
      changeOf({ kind: "drain", node: 1, steps: [transfer], imbalance }, modelOf(6, shards)),
    ).toBeUndefined();
    expect(changeOf({ kind: "decommission", node: 3, steps: [move], imbalance }, withSplit(2))).toBe(
      "the node has gained a replica of shard 4",
    );
  });
});
