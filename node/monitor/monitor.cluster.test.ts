// @module-tag slow

import { describe, expect, it } from "vitest";
import type { ApiType } from "#proto";
import { latencyBoundsMs } from "#router/http";
import { silentLogger } from "#runtime";
import { localView } from "../assembly/local-view.ts";
import { type AssembledRouter, assembleRouter } from "../mod.ts";
import { createMonitor } from "../server/monitor.ts";
import { TestCluster } from "../testing/cluster.ts";
import { idleSample } from "../testing/samples.ts";
import { sumSamples } from "./activity.ts";
import type { Monitor } from "./monitor.ts";

const names = ["n1", "n2", "n3"];
const bootstrap = { shards: 6, replicas: 3, partition: "hash" } as const;

function monitorOf(cluster: TestCluster, name: string): Monitor {
  const { clock } = cluster;
  const service = cluster.node(name);
  const monitor = createMonitor({ name, service, clock, localView: () => localView(service, name, clock) });
  monitor.start(() => []);
  return monitor;
}

/** The monitors of one node and of the stateless router `edge`. */
function withRouter() {
  const cluster = new TestCluster(["n1"], { shards: 1, replicas: 1, partition: "hash" });
  const { clock, random } = cluster;
  const options = { cluster: "test", wire: cluster.network.wire("r"), clock, random, logger: silentLogger };
  const service = cluster.wait<AssembledRouter>("joined", (done) => assembleRouter(options, done));
  const router = createMonitor({ name: "edge", service, clock, localView: () => undefined });
  const node = monitorOf(cluster, "n1");
  clock.advance(5_000);
  return { cluster, router, node };
}

function body<Name extends "Plan" | "Operation" | "ShardMap" | "LoadHistory">(
  cluster: TestCluster,
  operation: string,
  parameters: Record<string, unknown> = {},
): ApiType<Name> {
  const result = cluster.admin(operation, parameters);
  expect(result).toMatchObject({ kind: "ok" });
  return result.body as ApiType<Name>;
}

describe("the monitor", () => {
  it("adds up the rates of all nodes, and reports their views without a quorum", () => {
    const cluster = new TestCluster([...names, "n4", "n5"], bootstrap);
    const monitors = new Map([...cluster.nodes.keys()].map((name) => [name, monitorOf(cluster, name)]));
    cluster.clock.advance(10_000);
    for (const name of names) for (let i = 0; i < 10; i++) cluster.put(`k${i}`, "v", cluster.node(name));
    cluster.clock.advance(10_000);
    const activity = cluster.wait<ApiType<"Activity">>("activity", (done) =>
      monitors.get("n4")!.activity({ afterMs: 0 }, (found) => done(found!)),
    );
    expect([activity.sources.length, activity.missing]).toEqual([5, []]);
    expect(activity.samples.reduce((sum, sample) => sum + sample.writes_per_s * 5, 0)).toBeCloseTo(30, 1);

    const lost = [...cluster.nodes]
      .filter(([, node]) => node.placement.ownReplicas.length > 0)
      .map(([name]) => name)
      .slice(0, 2)
      .sort();
    for (const name of lost) cluster.crash(name);
    cluster.clock.advance(5_000);
    const [survivor = ""] = cluster.nodes.keys();
    const { views, missing } = cluster.wait<ApiType<"Views">>("views", (done) =>
      monitors.get(survivor)!.views(done),
    );
    expect([views.length, missing]).toEqual([3, lost]);
    expect(views.map((view) => view.placement_has_quorum).filter((has) => has !== null)).toEqual([false]);
  });

  it("includes the routers in a request that arrives while it lists them", () => {
    const { cluster, node } = withRouter();
    node.slowRequests(() => {});
    const activity = cluster.wait<ApiType<"Activity">>("activity", (done) =>
      node.activity({ afterMs: 0 }, (found) => done(found!)),
    );
    expect(activity.sources).toHaveLength(2);
  });

  it("selects a router by the name under which it lists itself", () => {
    const { cluster, router } = withRouter();
    const sources = cluster.wait<readonly unknown[]>("activity", (done) =>
      router.activity({ afterMs: 0, only: "edge" }, (found) => done(found?.sources ?? [])),
    );
    expect(sources).toMatchObject([{ name: "edge" }]);
  });

  it("takes percentiles from the sum of the histograms", () => {
    const idle = idleSample(5_000);
    const fast = { ...idle, cacheHits: 3, latencies: [0, 98] };
    const slow = { ...idle, cacheMisses: 1, latencies: [0, 0, 0, 0, 2] };
    expect(sumSamples([{ ...idle, atMs: 10_000 }, fast, slow], latencyBoundsMs)).toMatchObject([
      { at_ms: 5_000, p50_ms: 0.755, p99_ms: 7.5, cache_hit_rate: 0.75 },
      { at_ms: 10_000, p50_ms: null, cache_hit_rate: null },
    ]);
  });
});

describe("what placement gives the dashboard", () => {
  it("the shard map agrees with the listing, and the history has the load of a key at its shard", () => {
    const cluster = new TestCluster(names, bootstrap);
    for (let i = 0; i < 300; i++) {
      cluster.put("hot");
      cluster.clock.advance(50);
    }
    const { items } = cluster.admin("shards.list").body as { items: ApiType<"Shard">[] };
    const map = body<"ShardMap">(cluster, "shardMap.get");
    const leaderAt = (i: number): string | undefined =>
      map.nodes[map.replicas[i]![map.states[i]!.indexOf("L")]!];
    expect(map.ids.map((id, i) => [id, map.starts[i], leaderAt(i)])).toEqual(
      items.map(({ id, start, leader }) => [id, start, leader]),
    );

    const { shard } = cluster.admin("locate", { key: Buffer.from("hot") }).body as ApiType<"Location">;
    const { bounds, samples } = body<"LoadHistory">(cluster, "loadHistory.get");
    const last = samples.at(-1)!;
    const { start, end } = items.find(({ id }) => id === shard)!;
    expect(last.ranges.map(([from, to, , writes]) => [bounds[from!], bounds[to!], writes! > 5])).toEqual([
      [start, end, true],
    ]);
    expect(body<"LoadHistory">(cluster, "loadHistory.get", { after: last.at_ms }).samples).toEqual([]);
    expect(cluster.admin("shards.why", { id: shard }).body).toMatchObject({ shard });
  });

  it("a drain gives each leader to the node that its plan names, and rejects an outdated plan", () => {
    const cluster = new TestCluster(names, { ...bootstrap, shards: 36 });
    cluster.admin("config.set", { changes: { rebalance_enabled: false } });
    cluster.clock.advance(5_000);
    const preview = (): ApiType<"Plan"> =>
      body<"Plan">(cluster, "nodes.drain", { name: "n1", dry_run: true });
    const outdated = preview();
    cluster.admin("nodes.patch", { name: "n2", labels: { rack: "a" } });
    expect(cluster.admin("nodes.drain", { name: "n1", plan: outdated.plan }).code).toBe("conflict");
    expect(cluster.node("n1").placement.status.membership).toBe("active");

    const { plan, steps, distribution = [] } = preview();
    expect(steps.length).toBeGreaterThan(8);
    const { operation: id } = body<"Plan">(cluster, "nodes.drain", { name: "n1", plan });
    cluster.until("drained", () => body<"Operation">(cluster, "operations.get", { id }).state === "done");
    const leaderOf = (shard: number): unknown =>
      (cluster.admin("shards.get", { id: shard }).body as ApiType<"Shard">).leader;
    expect(steps.map(({ shard }) => leaderOf(shard))).toEqual(steps.map(({ to }) => to));
    expect(distribution.map(({ node }) => cluster.node(node).shards.ledShards().length)).toEqual(
      distribution.map(({ leaders }) => leaders.after),
    );
    cluster.until("n1 knows", () => cluster.node("n1").placement.status.membership === "draining");
  });
});
