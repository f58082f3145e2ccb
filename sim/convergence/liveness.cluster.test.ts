import { expect, it, vi } from "vitest";
import { type ApiType, placementMethods } from "#proto";
import { ModelledCluster } from "./model/cluster.ts";

it.each([1_500, 20_000])(
  "R32: a node that joins %i ms into a term is down only after its own silence",
  (ms) => {
    const cluster = new ModelledCluster({ nodes: 3, shards: 1, settings: { down_after_ms: 15_000 } });
    cluster.run(ms);
    const eventsAfter = (since: number): ApiType<"Event">[] => {
      const response = cluster.admin("events.list", { since });
      return response.kind === "ok" ? (response.body as { items: ApiType<"Event">[] }).items : [];
    };
    const since = eventsAfter(0).at(-1)?.id ?? 0;
    const events = (): string[] =>
      eventsAfter(since).flatMap(({ kind, node }) => (kind.startsWith("node_") ? `${kind} ${node}` : []));
    const slow = cluster.join();
    slow.kill();
    cluster.join().kill();
    // Their first reports are already in flight, and are lost.
    const lostUntilMs = cluster.clock.nowMs() + 1;
    cluster.network.around = (_at, cause, run) => {
      if (cause !== placementMethods.report || cluster.clock.nowMs() > lostUntilMs) run();
    };
    cluster.run(3_000);
    slow.start();
    cluster.run(3_000);
    expect(events()).toEqual(["node_joined n4", "node_joined n5"]);
    cluster.run(10_000);
    expect(events().slice(2)).toEqual(["node_suspect n5", "node_down n5"]);
  },
);

it("R13: a report visits no shard while a node is down", () => {
  const cluster = new ModelledCluster({ nodes: 3, shards: 8, settings: { down_after_ms: 5_000 } });
  cluster.node(3).kill();
  cluster.until("n3 is down", () => cluster.model?.nodes.get(3)?.liveness === "down");
  expect(cluster.model?.shards.unsteady).toEqual([]);
  const walks = vi.spyOn(cluster.log.state.shards, "values");
  const walksPerReport = new Set<number>();
  cluster.network.around = (_at, cause, run) => {
    walks.mockClear();
    run();
    if (cause === placementMethods.report) walksPerReport.add(walks.mock.calls.length);
  };
  cluster.run(2_000);
  expect([...walksPerReport]).toEqual([0]);
});

it("the steps of a repair do not wait for the full passes of a large cluster", { tags: ["slow"] }, () => {
  const shards = [[1, 2, 4], ...Array.from({ length: 3_000 }, () => [1, 2, 3])];
  const settings = { down_after_ms: 5_000, rebalance_enabled: false };
  const cluster = new ModelledCluster({ nodes: 4, shards, settings, bytesOf: () => 2 ** 20 });
  cluster.node(4).kill();
  cluster.until("a learner", () => cluster.group(1).on.includes(3));
  // Three full passes fit this virtual time, and the remaining steps take more.
  cluster.run(2_500);
  expect(cluster.group(1).on).toEqual([1, 2, 3]);
});

it("R13: a large keyspace changes its tier without a row for each shard, and then gains quiet time", {
  tags: ["slow"],
}, () => {
  const cluster = new ModelledCluster({ nodes: 3, shards: 2_001, settings: { cold_after_ms: 60_000 } });
  expect(cluster.admin("keyspaces.patch", { name: "default", tier: "auto" }).kind).toBe("ok");
  const { decisions, shards } = cluster.log.state;
  expect(decisions.get(1)?.at(-1)?.kind).not.toBe("keyspace_changed");
  cluster.until("the last shard's quiet time is logged", () => shards.get(2_001)?.quietMs !== undefined);
});
