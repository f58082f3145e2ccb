import { expect, it } from "vitest";
import { silentLogger } from "#runtime";
import { MemoryDisk, openMemory } from "#storage/testing";
import { type Member, putIdentity, readIdentity } from "../identity/identity.ts";
import { putFirstSequence } from "../lineage/history.ts";
import { TestCluster } from "../testing/cluster.ts";
import { awaitRelease, type Release } from "./release.ts";

const slow = { tags: ["slow"] };
const reason = "Corruption: block checksum mismatch";

function fixture() {
  const cluster = new TestCluster(["n1", "n2", "n3"], { shards: 1, replicas: 3, partition: "range" });
  const untilWhole = () =>
    cluster.until(
      "whole",
      () =>
        cluster.isHealthy &&
        cluster.model?.placement.working.size === 3 &&
        !cluster.model.placement.operation,
    );
  untilWhole();
  const identity = readIdentity(cluster.node("n1").engine) as Member;
  const { clock, random } = cluster;
  const parts = { identity, reason, clock, random, logger: silentLogger, wire: cluster.network.wire("x") };
  const restartWith = (fill: Extract<Release, { ok: true }>["fill"]) => {
    cluster.disks.set("n1", new MemoryDisk());
    const engine = openMemory(cluster.disk("n1"), { clock });
    const batch = engine.batch();
    fill(batch);
    engine.write(batch, { sync: true }, () => {});
    cluster.start("n1", { engine, bootstrap: identity.charter!.terms });
  };
  return { cluster, untilWhole, identity, parts, restartWith };
}

it("R104, R105: a damaged node counts for nothing, routes requests, and keeps a last copy", () => {
  const { cluster } = fixture();
  cluster.admin("keyspaces.create", { name: "single", shards: 1, replicas: 1 });
  cluster.put("a");
  const single = [...cluster.model!.shards.values()].find(({ keyspace }) => keyspace?.name === "single")!;
  const [name, node] = [...cluster.nodes].find(
    ([, { nodeId }]) => nodeId === single.descriptor.replicas[0]!.nodeId,
  )!;
  node.noteDamage(reason);
  cluster.until("it says why", () => `${node.notReadyReasons()}`.includes("has no other replica"));
  expect(cluster.get("a", node).kind).toBe("found");
  expect(cluster.put("b", "b", node).kind).toBe("put");
  expect(cluster.admin("nodes.get", { name }, node)).toMatchObject({
    body: { state: "down", damage: expect.stringContaining(reason) },
  });
  expect(cluster.admin("cluster.get")).toMatchObject({
    body: { nodes: { damaged: 1 }, shards: { healthy: 0 }, can_lose: { nodes: 0 } },
  });
  expect(cluster.admin("nodes.canStop", { name: name === "n1" ? "n2" : "n1" })).toMatchObject({
    code: "blocked",
  });
  cluster.admin("keyspaces.delete", { name: "single" });
  cluster.until("it is released", () => cluster.fatal.has(name));
  expect(cluster.fatal.get(name)).toMatchObject({ code: "damaged" });
});

it("R1, R105: the first node returns under its id, and a copy of its old store is rejected", slow, () => {
  const { cluster, untilWhole, identity, parts, restartWith } = fixture();
  const old = cluster.disk("n1");
  cluster.crash("n1");
  const release = cluster.wait<Release>("released", (done) => awaitRelease(parts, done));
  if (release.ok) restartWith(release.fill);
  untilWhole();
  expect(cluster.node("n1")).toMatchObject({ nodeId: 1, clusterId: identity.clusterId, resets: 1 });
  cluster.crash("n1");
  cluster.disks.set("n1", old);
  cluster.start("n1");
  cluster.until("rejected", () => cluster.rejections.has("n1"));
  expect(cluster.rejections.get("n1")).toContain("out of date");
});

it("R105: a leader's message creates no replica that the replaced store may have had", slow, () => {
  const { cluster, identity, restartWith } = fixture();
  const { charter: _, ...member } = identity;
  const resets = { count: 1, replicaIdMin: cluster.model!.state.counters.replica };
  cluster.crash("n1");
  restartWith((batch) => {
    putIdentity(batch, { ...member, resets });
    putFirstSequence(batch, 1);
  });
  const { host, routes } = cluster.node("n1");
  cluster.until("it has routes", () => routes.loaded);
  const before = host.stats.messagesToUnknown;
  cluster.until(
    "messages arrive",
    () => cluster.put("a").kind === "put" && host.stats.messagesToUnknown > before,
    5_000,
  );
  expect(host.groups()).toEqual([]);
});

it("R105: a notice does not affect a running node, another node or another cluster", slow, () => {
  const { cluster, identity, parts } = fixture();
  const outcomeOf = (change: Partial<Member>) => {
    let cancel = () => {};
    const outcome = cluster.wait("an outcome", (done) => {
      cancel = awaitRelease({ ...parts, identity: { ...identity, ...change }, onWaiting: done }, done);
    });
    cancel();
    return outcome;
  };
  expect(outcomeOf({})).toContain("as up");
  expect(outcomeOf({ nodeId: 2 })).toMatchObject({ ok: false });
  expect(outcomeOf({ clusterId: "other" })).toContain("no other node");
  expect(cluster.isHealthy).toBe(true);
});

it("R118: the advice for a shard without a quorum lets the repair continue", slow, () => {
  const cluster = new TestCluster(["n1", "n2", "n3", "n4", "n5"], {
    shards: 1,
    replicas: 3,
    partition: "range",
  });
  cluster.until("healthy", () => cluster.isHealthy);
  cluster.admin("config.set", { changes: { placement_replicas: 5 } });
  cluster.until(
    "five voters",
    () => cluster.model?.placement.working.size === 5 && !cluster.model.placement.operation,
  );
  const holders = [...cluster.model!.shards.values()][0]!.descriptor.replicas.map(({ nodeId }) => nodeId);
  const [[name, node], [down]] = [...cluster.nodes].filter(([, { nodeId }]) => holders.includes(nodeId)) as [
    [string, ReturnType<TestCluster["node"]>],
    [string, unknown],
  ];
  cluster.crash(down);
  node.noteDamage(reason);
  // The node is needed, so it stops its replicas only because one cannot continue (R117).
  node.withdraw();
  cluster.until("it says why", () => `${node.notReadyReasons()}`.includes("start the nodes that are down"));
  cluster.start(down);
  cluster.until("it is released", () => cluster.fatal.has(name));
  expect(cluster.fatal.get(name)).toMatchObject({ code: "damaged" });
});
