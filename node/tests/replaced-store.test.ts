import { expect, it } from "vitest";
import { type Member, readIdentity, writeIdentity } from "../identity/identity.ts";
import { TestCluster } from "../testing/cluster.ts";

it("R105: an order creates no replica that a replaced store may have had", { tags: ["slow"] }, () => {
  const cluster = new TestCluster(["n1", "n2", "n3"], { shards: 1, replicas: 3, partition: "range" });
  cluster.until("healthy", () => cluster.isHealthy);
  // With this limit, the current leader's orders are as old as those of a deposed one.
  const resets = { count: 1, replicaIdMin: 1_000 };
  const { engine } = cluster.node("n3");
  const identity = { ...(readIdentity(engine) as Member), resets };
  cluster.wait("stored", (done) => writeIdentity(engine, identity, () => done(true)));
  cluster.crash("n3");
  cluster.start("n3");
  cluster.until("n3 is back", () => cluster.model?.nodes.get(3)?.settled === true && cluster.isHealthy);

  const shard = cluster.model!.state.counters.shard;
  const parameters = { name: "old", shards: 1, replicas: 3 };
  cluster.node("n1").router.admin({ operation: "keyspaces.create", parameters }, 5_000, () => {});
  cluster.until("the shard has a leader", () => cluster.model?.shards.get(shard)?.leader !== undefined);
  cluster.clock.advance(2_000);
  expect(cluster.node("n3").host.groups()).not.toContain(shard);
});
