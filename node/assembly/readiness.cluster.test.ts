// @module-tag slow
import { describe, expect, it, vi } from "vitest";
import { type AdminResult, TestCluster } from "../testing/cluster.ts";

const spec = { shards: 4, replicas: 3, partition: "hash" } as const;

const canStop = (cluster: TestCluster, name: string): AdminResult => cluster.admin("nodes.canStop", { name });
const untilCanStop = (cluster: TestCluster, name: string): void =>
  cluster.until(`${name} can be stopped`, () => canStop(cluster, name).kind === "ok");
const blockedBy = (reason: string): object => ({
  code: "blocked",
  extra: {
    blockers: expect.arrayContaining([
      { shard: 1, reason: expect.stringContaining(reason), too_few_replicas: false },
    ]),
  },
});

/** Writes enough that a replica takes seconds to copy. */
function fillSlowly(cluster: TestCluster): void {
  expect(cluster.admin("config.set", { changes: { move_bytes_per_s: 2 ** 20 } }).kind).toBe("ok");
  for (let i = 0; i < 32; i++) cluster.put(`key${i}`, Buffer.alloc(128 * 1024, i));
}

function votesIn(cluster: TestCluster, name: string): number {
  const { host } = cluster.node(name);
  const views = host.groups().map((group) => host.view(group));
  return views.filter((view) => view?.conf.voters.includes(view.replica) && !view.installing).length;
}

describe("R72: ready means joined and caught up", () => {
  it("with two of four nodes out, the others stay ready, and become ready after a restart", () => {
    const cluster = new TestCluster(["n1", "n2", "n3", "n4"], { ...spec, shards: 8 });
    const isOnBoth = ({ replicas }: { replicas: readonly { nodeId: number }[] }): boolean =>
      ["n3", "n4"].every((name) => replicas.some(({ nodeId }) => nodeId === cluster.node(name).nodeId));
    cluster.until("a shard is on n3 and n4", () => cluster.isHealthy && cluster.shards().some(isOnBoth));
    for (const name of ["n3", "n4"]) cluster.crash(name);
    cluster.clock.advance(10_000);
    expect(["n1", "n2"].map((name) => cluster.node(name).isSettled)).toContain(false);
    expect(["n1", "n2"].map((name) => cluster.node(name).notReadyReasons())).toEqual([[], []]);
    for (const name of ["n1", "n2"]) {
      cluster.crash(name);
      cluster.start(name);
      cluster.until(`${name} is ready`, () => cluster.node(name).ready());
    }
  });

  it("a restarted member of placement gets the routes from the only other node, which is no member", () => {
    const cluster = new TestCluster(["n1", "n2", "n3", "n4"], spec);
    const names = [...cluster.nodes.keys()];
    const [restarted = "", ...out] = names.filter((name) => cluster.node(name).host.view(0) !== undefined);
    expect(out).toHaveLength(2);
    for (const name of [restarted, ...out]) cluster.crash(name);
    cluster.start(restarted);
    cluster.until(`${restarted} is ready`, () => cluster.node(restarted).ready());
  });

  it("a restarted node is not ready, and the next cannot be stopped, before it has the writes that it missed", () => {
    const cluster = new TestCluster(["n1", "n2", "n3"], spec);
    untilCanStop(cluster, "n2");
    const { nodeId } = cluster.node("n3");
    cluster.stop("n3");
    fillSlowly(cluster);
    cluster.until("n3 is missed", () => cluster.model?.nodes.get(nodeId)?.liveness === "suspect");
    expect(canStop(cluster, "n2")).toMatchObject(blockedBy("would have 1 of 3 voters: n3 is suspect"));
    expect(canStop(cluster, "n3").kind).toBe("ok");
    cluster.admin("snapshot");
    const shards = cluster.shards().map(({ id }) => id);
    const missed = shards.map((id) => cluster.node("n1").host.view(id)?.applied ?? 0);
    cluster.start("n3");
    const lags = (): boolean =>
      shards.some((id, i) => (cluster.node("n3").host.view(id)?.applied ?? 0) < (missed[i] ?? 0));
    const reasons = new Set<string>();
    cluster.until("n3 has caught up", () => {
      const [verdict, why] = [canStop(cluster, "n2"), cluster.node("n3").notReadyReasons()];
      if (lags()) expect([verdict.code, why.length > 0]).toEqual(["blocked", true]);
      reasons.add(why.join()).add(JSON.stringify(verdict));
      return !lags();
    });
    expect([...reasons].join()).toMatch(/this node has not caught up with shard \d/);
    expect([...reasons].join()).toContain("n3 has not caught up");
    cluster.until("n3 is ready", () => cluster.node("n3").ready());
    untilCanStop(cluster, "n2");
  });

  it("a node with a replaced disk is not ready until it holds its replicas, even if it restarts meanwhile", () => {
    const cluster = new TestCluster(["n1", "n2", "n3"], spec);
    fillSlowly(cluster);
    cluster.admin("config.set", { changes: { down_after_ms: 5_000, max_concurrent_moves: 1 } });
    cluster.crash("n3");
    cluster.disks.delete("n3");
    cluster.start("n3", { founding: { ...spec, expect: 3 } });
    cluster.until("n3 has joined", () => cluster.nodes.has("n3"));
    const untilVotes = (count: number): void =>
      cluster.until(`n3 votes in ${count} groups`, () => {
        if (votesIn(cluster, "n3") >= count) return true;
        expect(cluster.node("n3").ready()).toBe(false);
        return false;
      });
    expect(canStop(cluster, "n2")).toMatchObject(blockedBy("the removed node n3 is not rebuilt yet"));
    untilVotes(2);
    expect(cluster.node("n3").notReadyReasons().join()).toContain(
      "a removed node's replicas are not rebuilt",
    );
    cluster.stop("n3");
    cluster.start("n3");
    untilVotes(spec.shards + 1);
    cluster.until("n3 is ready", () => cluster.node("n3").ready());
    untilCanStop(cluster, "n2");

    // The next disk can now be lost.
    cluster.crash("n2");
    expect(cluster.put("after")).toMatchObject({ kind: "put" });
  });

  it("a node is not ready while it has no connection to NATS", () => {
    const cluster = new TestCluster(["n1", "n2", "n3"], spec);
    cluster.network.stopServer();
    cluster.until("n1 is not ready", () => !cluster.node("n1").ready());
    expect(cluster.node("n1").notReadyReasons()).toEqual(["NATS is not connected"]);
    cluster.network.startServer();
    cluster.until("n1 is ready", () => cluster.node("n1").ready());
  });

  it("a node that was stalled or without NATS does not take the silence of its peers for their outage", () => {
    const cluster = new TestCluster(["n1", "n2", "n3"], { ...spec, shards: 1 });
    const { clock, network } = cluster;
    cluster.stop("n3");
    cluster.put("missed");
    cluster.start("n3");
    const node = cluster.node("n3");
    const isBehind = (): boolean => node.notReadyReasons().join().includes("not caught up");
    while (!isBehind() && !node.ready()) clock.advance(0.05);

    network.stopServer();
    clock.advance(3_000);
    network.startServer();
    while (!node.mesh.connected) clock.advance(1);
    expect.soft(isBehind(), "after the reconnect").toBe(true);

    // After a stall, timers run before the packets that have arrived meanwhile.
    const stalled = vi.spyOn(clock, "nowMs").mockReturnValue(clock.nowMs() + 3_000);
    expect.soft(isBehind(), "after the stall").toBe(true);
    stalled.mockRestore();
    cluster.until("n3 is ready", () => node.ready());
  });

  it("an established node is ready although a removed node's replicas cannot be rebuilt", () => {
    const cluster = new TestCluster();
    const hosts = { n1: "a", n2: "b", n3: "c", n4: "a" };
    const start = (name: keyof typeof hosts): void =>
      cluster.start(name, { labels: { host: hosts[name] }, ...(name === "n1" && { bootstrap: spec }) });
    for (const name of ["n1", "n2", "n3", "n4"] as const) start(name);
    cluster.until(
      "n4 has shards",
      () => cluster.nodes.size === 4 && cluster.isHealthy && votesIn(cluster, "n4") > 0,
    );
    cluster.admin("config.set", { changes: { down_after_ms: 5_000 } });
    const removed = cluster.node("n3").nodeId;
    cluster.crash("n3");
    cluster.until(
      "n3 is removed",
      () => cluster.admin("nodes.delete", { name: "n3", force: true }).kind === "ok",
    );
    cluster.stop("n4");
    start("n4");
    cluster.until("n4 is ready", () => cluster.node("n4").ready());
    expect(cluster.shards().every(({ replicas }) => replicas.some(({ nodeId }) => nodeId === removed))).toBe(
      true,
    );
  });
});

it("R72: a node cannot be stopped beside a draining one, or if it has a shard's only replica", () => {
  const cluster = new TestCluster(["n1", "n2", "n3"], spec);
  untilCanStop(cluster, "n2");
  cluster.admin("nodes.drain", { name: "n3" });
  expect(canStop(cluster, "n2")).toMatchObject(blockedBy("n3 is draining"));
  untilCanStop(cluster, "n3");
  expect(canStop(cluster, "n9").code).toBe("not_found");
  cluster.admin("nodes.undrain", { name: "n3" });
  expect(cluster.admin("keyspaces.create", { name: "cache", replicas: 1, shards: 1 }).kind).toBe("ok");
  const verdicts = (): string[] => ["n1", "n2", "n3"].map((name) => JSON.stringify(canStop(cluster, name)));
  cluster.until(
    "two nodes can be stopped",
    () => verdicts().filter((one) => one.includes("blocked")).length === 1,
  );
  expect(verdicts().join()).toContain("would have 0 of 1 voter: it has too few replicas");
  expect(verdicts().join()).toContain('"too_few_replicas":true');
});

it("R35, R72: a stopping node is not ready, and no other can be stopped beside it", () => {
  const cluster = new TestCluster(["n1", "n2", "n3"], spec);
  untilCanStop(cluster, "n2");
  cluster.node("n3").handOver(() => {});
  expect(cluster.node("n3").notReadyReasons()).toEqual(["the node is stopping"]);
  cluster.clock.advance(100);
  expect(canStop(cluster, "n2")).toMatchObject(blockedBy("n3 is stopping"));
});
