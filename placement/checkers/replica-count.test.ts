import { expect, it, vi } from "vitest";
import { Layout } from "../planner/layout.ts";
import { modelOf } from "../testing/model-fixture.ts";
import { checkReplicaCount } from "./replica-count.ts";

function ranksOfOnePass(count: number): number {
  const shards = Array.from({ length: count }, (_, at) => ({ id: at + 1, on: [1, 2, 3] }));
  const model = modelOf(7, shards);
  for (const shard of model.shards.values()) Object.assign(shard, { keyspace: { replicas: 5 } });
  for (const node of model.nodes.values())
    Object.assign(node, { reported: { diskFreeBytes: 1e12, diskTotalBytes: 1e12, replicas: new Map() } });
  using rankOf = vi.spyOn(Layout.prototype, "rankOf");
  expect(checkReplicaCount(model)).not.toEqual([]);
  return rankOf.mock.calls.length;
}

it("R13: a pass ranks no more nodes if more shards wait for their replicas", () => {
  expect(ranksOfOnePass(500)).toBe(ranksOfOnePass(50));
});
