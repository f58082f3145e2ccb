import { expect, it } from "vitest";
import { ModelledCluster } from "./cluster.ts";

it("placement repairs the replicas of its own dead leader, at the rate of move_bytes_per_s", () => {
  const cluster = new ModelledCluster({ nodes: 4, shards: [[2, 1, 3]], settings: { down_after_ms: 5_000 } });
  cluster.node(1).kill();
  cluster.until("a learner", () => cluster.group(1).on.includes(4));
  cluster.run(1_000);
  expect(cluster.node(4).bytes / 2 ** 20).toBeCloseTo(32, -1);
  cluster.until("the repair", () => [...cluster.groups.values()].every(({ on }) => !on.includes(1)));
  expect(cluster.node(4).bytes).toBe(64 * 2 ** 20);
});

it("a split and a merge keep the bytes of each node", () => {
  const cluster = new ModelledCluster({ nodes: 3, shards: 1, bytesOf: () => 300e6 });
  cluster.run(5_000);
  expect(cluster.shards.map(({ bytes }) => bytes)).toEqual([150e6, 150e6]);
  cluster.admin("config.set", { changes: { split_bytes: 1e9 } });
  expect(cluster.admin("shards.merge", { id: 1, with: 2 })).toMatchObject({ kind: "ok" });
  cluster.until("the merge", () => cluster.log.state.shards.size === 1);
  expect([...cluster.nodes.values()].map(({ bytes }) => bytes)).toEqual([300e6, 300e6, 300e6]);
});
