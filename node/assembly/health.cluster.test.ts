import { expect, it } from "vitest";
import { TestCluster } from "../testing/cluster.ts";
import { healthValues } from "./health.ts";

it("only placement's leader exports the cluster's health, which follows a failure", () => {
  const cluster = new TestCluster(["n1", "n2", "n3"], { shards: 4, replicas: 3, partition: "hash" });
  const reports = () =>
    [...cluster.nodes.values()]
      .map((node) => healthValues(node, node.ready()))
      .filter((values) => typeof values.kvorum_cluster_can_lose_nodes === "number");
  cluster.until("a node may fail", () => reports()[0]?.kvorum_cluster_can_lose_nodes === 1);
  expect(reports()).toMatchObject([{ kvorum_node_ready: 1, kvorum_cluster_shards: { healthy: 4 } }]);
  cluster.crash("n3");
  cluster.clock.advance(10_000);
  expect(reports()).toMatchObject([
    {
      kvorum_cluster_nodes: { up: 2, suspect: 1, down: 0 },
      kvorum_cluster_shards: { healthy: 0, under_replicated: 4, leaderless: 0 },
      kvorum_cluster_can_lose_nodes: 0,
      kvorum_cluster_survives_loss: {},
    },
  ]);
  cluster.crash("n2");
  expect(cluster.put("a")).not.toMatchObject({ kind: "put" });
  cluster.until("no node leads placement", () => reports().length === 0);
  expect(healthValues(cluster.any, cluster.any.ready()).kvorum_node_ready).toBe(1);
});
