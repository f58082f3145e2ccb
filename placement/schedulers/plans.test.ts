import { expect, it } from "vitest";
import { modelOf } from "../testing/model-fixture.ts";
import { planScatter } from "./plans.ts";

it("a scatter transfers no leader to a drained node, although that node has the fewest", () => {
  const shards = [1, 2, 3].map((id) => ({ id, on: [1, 2, 3] }));
  const model = modelOf(3, [...shards, { id: 4, on: [2, 1, 3] }]);
  const node = model.nodes.get(3)!;
  const drained = { ...node, row: { ...node.row, membership: "draining" as const }, usable: false };
  const nodes = new Map([...model.nodes, [3, drained]]);
  const shard = model.shards.get(1)!;
  expect(planScatter(model, shard)).toMatchObject([{ action: "transfer_leader", to: 3 }]);
  expect(planScatter({ ...model, nodes }, shard)).toMatchObject([{ action: "transfer_leader", to: 2 }]);
});
