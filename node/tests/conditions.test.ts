// @module-tag slow
import { describe, expect, it } from "vitest";
import { clusterView } from "#placement";
import type { ApiType } from "#proto";
import { TestCluster } from "../testing/cluster.ts";
import { hourMs, keysOf, LeaseCluster, timeoutMs } from "../testing/leases.ts";

const statusOf = (cluster: TestCluster): ApiType<"Cluster"> => clusterView(cluster.model!);

describe("the conditions of shards", () => {
  it("adding a node degrades nothing, and its moves are routine events", () => {
    const cluster = new TestCluster(["n1", "n2", "n3"], { shards: 6, replicas: 3, partition: "hash" });
    cluster.start("n4");
    const seen = { notHealthy: 0, changing: 0, worse: 0 };
    for (let ms = 0; ms < 20_000; ms += 5) {
      cluster.clock.advance(5);
      if (cluster.model === undefined) continue;
      const { shards, shard_conditions: conditions } = statusOf(cluster);
      seen.notHealthy += shards.total - shards.healthy;
      seen.changing += conditions!.user.changing;
      seen.worse += conditions!.user.degraded + conditions!.user.unavailable;
    }
    expect(seen.notHealthy).toBeGreaterThan(0);
    expect(seen).toEqual({ notHealthy: seen.changing, changing: seen.changing, worse: 0 });

    const kinds = (parameters: Record<string, unknown>): string[] =>
      (cluster.admin("events.list", parameters).body as { items: ApiType<"Event">[] }).items.map(
        ({ kind }) => kind,
      );
    expect(kinds({})).toContain("move_replica_progress");
    expect(kinds({ routine: false })).toContain("node_joined");
    expect(kinds({ routine: false }).filter((kind) => /move|leader|suspect/.test(kind))).toEqual([]);
  });

  it("an outage is dated by the loss of the quorum, not by the earlier degradation", () => {
    const names = ["n1", "n2", "n3", "n4", "n5"];
    const cluster = new TestCluster(names, { shards: 10, replicas: 3, partition: "hash" });
    const model = cluster.model!;
    const voters = model.placement.descriptor.replicas.map(({ nodeId }) => nodeId);
    const [first = "", second = ""] = [...model.shards.values()]
      .map(({ descriptor }) =>
        descriptor.replicas.map(({ nodeId }) => nodeId).filter((id) => id !== model.self),
      )
      .map((ids) => ids.sort((a, b) => Number(voters.includes(a)) - Number(voters.includes(b))))
      .find(([id]) => !voters.includes(id!))!
      .map((id) => model.nodes.get(id)!.row.name);
    cluster.crash(first);
    cluster.clock.advance(20_000);
    expect(statusOf(cluster).shard_conditions).not.toHaveProperty("outage");
    const lostMs = cluster.clock.wallMicros() / 1_000;
    cluster.crash(second);
    cluster.clock.advance(10_000);
    const { outage } = statusOf(cluster).shard_conditions!;
    expect(outage!.or_earlier).toBe(false);
    expect(Date.parse(outage!.since) - lostMs).toSatisfy((ms: number) => ms >= 0 && ms < 3_000);
  });
});

it("leases are listed with the number of their keys, and their keyspace is counted by itself", () => {
  const cluster = new LeaseCluster();
  const counts = new Map([0, 1, 5].map((count) => [cluster.grant(hourMs), count]));
  for (const [lease, count] of counts)
    if (count > 0)
      cluster.attach(
        lease,
        keysOf(count).map((key) => key + lease),
      );
  const { leases } = cluster.any.services;
  const list = () =>
    cluster.wait("the list", (done) => leases.list({ limit: 9, countsKeys: true, timeoutMs }, done));
  const expected = [...counts]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([lease, keyCount]) => ({ lease, keyCount }));
  expect(list()).toMatchObject({ leases: expected });

  const { total } = statusOf(cluster).shards;
  const lost = [...cluster.nodes].find(([, node]) => !node.placement.leads)![0];
  cluster.crash(lost);
  cluster.clock.advance(4_000);
  expect(statusOf(cluster).shard_conditions).toMatchObject({
    user: { total, degraded: total },
    internal: { total: 1, degraded: 1 },
  });
  expect(cluster.admin("nodes.get", { name: lost }).body).toMatchObject({ internal: { replicas: 1 } });
});
