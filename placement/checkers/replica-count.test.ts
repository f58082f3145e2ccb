import { expect, it, vi } from "vitest";
import { receiversOf } from "../model/priority.ts";
import { complete } from "../model/steps.ts";
import { Layout } from "../planner/layout.ts";
import { modelOf, operationOf } from "../testing/model-fixture.ts";
import { checkReplicaCount } from "./replica-count.ts";

function growing(count: number) {
  const shards = Array.from({ length: count }, (_, at) => ({ id: at + 1, on: [1, 2, 3] }));
  const model = modelOf(7, shards);
  for (const shard of model.shards.values()) Object.assign(shard, { keyspace: { replicas: 5 } });
  for (const node of model.nodes.values())
    Object.assign(node, { reported: { diskFreeBytes: 1e12, diskTotalBytes: 1e12, replicas: new Map() } });
  return model;
}

function ranksOfOnePass(count: number): number {
  const model = growing(count);
  using rankOf = vi.spyOn(Layout.prototype, "rankOf");
  expect(complete(checkReplicaCount(model))).not.toEqual([]);
  return rankOf.mock.calls.length;
}

it("R13: a pass ranks no more nodes if more shards wait for their replicas", () => {
  expect(ranksOfOnePass(500)).toBe(ranksOfOnePass(50));
});

it("R107: a higher replica count uses every node, and both of a shard's targets count as busy", () => {
  const model = growing(20);
  const rows = complete(checkReplicaCount(model)).flatMap((command, id) =>
    command.name === "operation.begin" ? operationOf({ ...command, id }) : [],
  );
  expect(rows.flatMap(receiversOf).sort()).toEqual([4, 4, 5, 5, 6, 6, 7, 7]);
  for (const operation of rows) {
    model.state.operations.set(operation.id, operation);
    Object.assign(model.shards.get(operation.group)!, { operation });
  }
  expect(complete(checkReplicaCount(model))).toEqual([]);
});
