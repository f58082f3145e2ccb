// @module-tag slow
import { expect, it } from "vitest";
import { TestCluster } from "../testing/cluster.ts";

const shards = 700;

it("creates many shards in steps, keeps placement's work per change small, and fails over (R20)", () => {
  const cluster = new TestCluster();
  cluster.start("n1", { bootstrap: { partition: "hash", shards, replicas: 3 } });
  for (const name of ["n2", "n3"]) cluster.start(name);
  let leaderless = 0;
  cluster.until("all shards are healthy", () => {
    for (const { host } of cluster.nodes.values()) {
      const waiting = host.groups().filter((group) => host.view(group)?.leaderReplica === undefined);
      leaderless = Math.max(leaderless, waiting.length);
    }
    return cluster.nodes.size === 3 && cluster.isHealthy;
  });
  expect(leaderless).toBeLessThanOrEqual(501);
  cluster.run(2_000);

  const before = cluster.model?.shards;
  expect(cluster.put("a").kind).not.toBe("failed");
  cluster.run(1_000);
  const rebuilt = [...(cluster.model?.shards.values() ?? [])].filter(
    (shard) => before?.get(shard.id) !== shard,
  );
  expect(rebuilt.map(({ lead }) => (lead?.writesPerSecond ?? 0) > 0)).toEqual([true]);

  cluster.crash("n3");
  const led = (): number =>
    [...cluster.nodes.values()].reduce((sum, node) => sum + node.shards.ledShards().length, 0);
  cluster.until("every shard has a leader", () => led() === shards);
  // Although a follower is missing, a new leader sends no heartbeats for the usual half second.
  cluster.run(300);
  for (const { host } of cluster.nodes.values()) expect(host.size.awake).toBeLessThan(10);
});
