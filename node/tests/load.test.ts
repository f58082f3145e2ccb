// @module-tag slow
import { describe, expect, it, vi } from "vitest";
import { type ApiType, type Consistency, encodeKey, inRange } from "#proto";
import { modelledCpu } from "../load/cpu-source.ts";
import type { AssembledNode } from "../mod.ts";
import { TestCluster } from "../testing/cluster.ts";

/** About 400 reads or 85 writes a second saturate a leader. */
const cpu = modelledCpu(0.005);
const stepMs = 50;

function clusterOf(names: string[], shards: number, partition: "hash" | "range" = "range"): TestCluster {
  const cluster = new TestCluster(names, { shards, replicas: 3, partition }, { cpu });
  cluster.run(20_000);
  return cluster;
}

const changesOf = ({ model }: TestCluster, kind: string): number =>
  [...model!.state.operations.values()].filter((row) => row.kind === kind && row.state === "done").length;

const nodesOf = (cluster: TestCluster): ApiType<"Node">[] =>
  (cluster.admin("nodes.list") as { body: { items: ApiType<"Node">[] } }).body.items;

/** Calls `send` at this rate, in virtual time. */
function offer(
  cluster: TestCluster,
  seconds: number,
  perSecond: number,
  send: (number: number) => void,
): void {
  for (let [ms, sent] = [0, 0]; ms < 1000 * seconds; ms += stepMs) {
    for (; sent < (perSecond * ms) / 1000; sent++) send(sent);
    cluster.run(stepMs);
  }
}

describe("load leaves a saturated node (R124)", () => {
  function readThrough(cluster: TestCluster, name: string, consistency: Consistency): void {
    const { router, nodeId } = cluster.node(name);
    const candidates = Array.from({ length: 100 }, (_, i) => Buffer.from(`key${i}`));
    const keys = [...cluster.model!.shards.values()]
      .filter(({ leader }) => leader?.nodeId === nodeId)
      .map(({ descriptor: { start, end }, keyspace }) =>
        candidates.find((key) => inRange(encodeKey(key, "hash", keyspace!.slots), start, end)),
      );
    offer(cluster, 40, 120, (number) =>
      router.read(
        { keyspace: "default", key: keys[number % keys.length]!, consistency, timeoutMs: 5_000 },
        () => {},
      ),
    );
  }

  it("the work of a router with one address moves no leader, and the node says so", () => {
    const cluster = clusterOf(["n1", "n2", "n3"], 6, "hash");
    const before = changesOf(cluster, "transfer_leader");
    readThrough(cluster, "n1", "linearizable");
    expect(changesOf(cluster, "transfer_leader")).toBe(before);
    expect(nodesOf(cluster)[0]?.saturation?.cause).toBe("other_work");
  });

  it("reads that need the leader move leaders", () => {
    const cluster = clusterOf(["n1", "n2", "n3"], 6, "hash");
    const before = changesOf(cluster, "transfer_leader");
    readThrough(cluster, "n1", "leader");
    expect(changesOf(cluster, "transfer_leader")).toBeGreaterThan(before);
  });

  const value = Buffer.from("v");
  function write(cluster: TestCluster, keyOf: (number: number) => string, perSecond = 85): void {
    const names = [...cluster.nodes.keys()];
    offer(cluster, 45, perSecond, (number) => {
      const op = { kind: "put", key: Buffer.from(keyOf(number)), value, contentType: "text/plain" } as const;
      const txn = { mode: "atomic", if: [], then: [op], else: [] } as const;
      cluster
        .node(names[number % names.length]!)
        .router.execute({ keyspace: "default", txn, timeoutMs: 5_000 }, () => {});
    });
  }

  it("writes far below split_qps split a shard, but only once further nodes can share them (R145)", () => {
    const cluster = clusterOf(["n1", "n2", "n3"], 1);
    const keyOf = (number: number): string => `key/${(number * 7919) % 1000}`;
    write(cluster, keyOf);
    expect(changesOf(cluster, "split")).toBe(0);
    expect(nodesOf(cluster).map(({ saturation }) => saturation?.cause)).toContain("no_room");
    for (const name of ["n4", "n5"]) cluster.start(name, { cpu });
    // No node could lead the whole shard at this rate.
    write(cluster, keyOf, 130);
    expect(changesOf(cluster, "split")).toBeGreaterThan(0);
    for (const { replicas } of nodesOf(cluster)) expect(replicas).toBeGreaterThan(0);
  });

  it.each([
    { cause: "one_key", keyOf: () => "key" },
    { cause: "ascending_keys", keyOf: (number: number) => `key/${1e6 + number}` },
  ])("nothing is split or moved for $cause", ({ cause, keyOf }) => {
    const cluster = clusterOf(["n1", "n2", "n3"], 1);
    const before = cluster.model!.state.counters.operation;
    write(cluster, keyOf);
    expect(cluster.model!.state.counters.operation).toBe(before);
    expect(nodesOf(cluster).map(({ saturation }) => saturation?.cause)).toContain(cause);
  });
});

it("a router spreads the reads of a saturated leader's one key, and they stay linearizable (R125)", () => {
  const cluster = clusterOf(["n1", "n2", "n3"], 1);
  cluster.admin("config.set", { changes: { rebalance_enabled: false } });
  cluster.start("n4");
  cluster.until("n4 has routes", () => cluster.nodes.get("n4")?.routes.loaded === true);
  const { router } = cluster.node("n4");
  const key = Buffer.from("key");
  const servers = new Set<number | undefined>();
  const outdated: number[] = [];
  for (let written = 0; written < 20; written++) {
    cluster.put("key", `${written}`);
    offer(cluster, 0.5, 800, () =>
      router.read({ keyspace: "default", key, consistency: "linearizable", timeoutMs: 5_000 }, (outcome) => {
        servers.add(outcome.servedBy);
        if (outcome.kind !== "found" || Number(`${Buffer.from(outcome.stored.value)}`) < written)
          outdated.push(written);
      }),
    );
  }
  expect(outdated).toEqual([]);
  expect(servers.size).toBe(3);
});

it("a slow follower gets no reads while another replica can take them (R125)", () => {
  const cluster = clusterOf(["n1", "n2", "n3"], 1);
  cluster.admin("config.set", { changes: { rebalance_enabled: false } });
  const leader = [...cluster.model!.shards.values()][0]!.leader!.nodeId;
  const [slow, healthy] = [...cluster.nodes.values()].filter(({ nodeId }) => nodeId !== leader);
  vi.spyOn(slow!.host, "slowness", "get").mockReturnValue({ roundTripMs: 200, peersRoundTripMs: 1 });
  cluster.start("n4");
  cluster.until("n4 has routes", () => cluster.nodes.get("n4")?.routes.loaded === true);
  cluster.run(3_000);
  const serversOf = ({ router }: AssembledNode, consistency: Consistency, perSecond: number) => {
    const servers = new Set<number | undefined>();
    const intent = { keyspace: "default", key: Buffer.from("key"), consistency, timeoutMs: 5_000 };
    offer(cluster, 6, perSecond, () => router.read(intent, ({ servedBy }) => servers.add(servedBy)));
    return servers;
  };
  expect(serversOf(cluster.node("n4"), "stale", 10)).not.toContain(slow!.nodeId);
  expect(serversOf(slow!, "linearizable", 10)).toEqual(new Set([leader]));
  expect(serversOf(cluster.node("n4"), "linearizable", 800)).toEqual(new Set([leader, healthy!.nodeId]));
  vi.restoreAllMocks();
  cluster.run(3_000);
  expect(cluster.node("n4").routes.node(slow!.nodeId)).not.toHaveProperty("isUnhealthy");
});
