// @module-tag slow
import { describe, expect, it } from "vitest";
import type { ApiType } from "#proto";
import { TestCluster } from "../testing/cluster.ts";

const valueBytes = 4 * 1024;
/** The rate of a stream adapts with each chunk, so the chunks are scaled down with the shards. */
const options = { limits: { snapshotChunkBytes: valueBytes } };

function ok<T>(cluster: TestCluster, operation: string, parameters: Record<string, unknown>): T {
  const result = cluster.admin(operation, parameters);
  expect(result).toMatchObject({ kind: "ok" });
  return result.body as T;
}

/** Three nodes whose shards take seconds to copy, and an empty n4. */
function filled(shards: number, bytes: number, settings: Record<string, unknown> = {}): TestCluster {
  const cluster = new TestCluster(["n1", "n2", "n3"], { shards, replicas: 3, partition: "hash" }, options);
  const changes = { move_bytes_per_s: 2 ** 18, down_after_ms: 2_000, rebalance_enabled: false, ...settings };
  ok(cluster, "config.set", { changes });
  for (let i = 0; i < bytes / valueBytes; i++)
    cluster.write(`key${i}`, Buffer.alloc(valueBytes, i), () => {});
  const reported = (): number =>
    [...cluster.model!.shards.values()].reduce((sum, { lead }) => sum + (lead?.bytes ?? 0), 0);
  cluster.until("the sizes are reported", () => reported() >= 0.9 * bytes);
  cluster.start("n4", options);
  cluster.until("n4 is usable", () => cluster.model?.nodes.get(4)?.usable === true);
  return cluster;
}

const operationsOf = (cluster: TestCluster) => [...(cluster.model?.state.operations.values() ?? [])];
const receivedBytes = (cluster: TestCluster): number =>
  [...cluster.nodes.values()].reduce((sum, { host }) => sum + host.stats.snapshotBytesReceived, 0);

function untilEmpty(cluster: TestCluster, node: number): void {
  const holds = (): boolean =>
    cluster.shards().some(({ replicas }) => replicas.some((r) => r.nodeId === node));
  cluster.until("the node has no replicas", () => cluster.isHealthy && !holds(), 120_000);
}

describe("a node that leaves while balancing fills a new one (R107)", () => {
  const bytes = 4 * 2 ** 20;

  function balancing(): TestCluster {
    const cluster = filled(2, bytes, { rebalance_enabled: true });
    cluster.until("a copy is running", () => receivedBytes(cluster) > bytes / 8);
    return cluster;
  }

  it.each(["decommissioned", "killed"])("is replaced by one copy of each shard if it is %s", (fate) => {
    const cluster = balancing();
    const move = operationsOf(cluster).find(({ kind }) => kind === "move_replica")!;
    const sender = cluster.model!.shards.get(move.group)!.leader!.nodeId;
    const leaving = [1, 2, 3].find((id) => id !== move.move?.from && id !== sender)!;
    const { name } = cluster.model!.nodes.get(leaving)!.row;
    if (fate === "killed") cluster.crash(name);
    else ok(cluster, "nodes.decommission", { name });
    untilEmpty(cluster, leaving);
    expect(cluster.model?.state.operations.get(move.id)?.detail).toContain("taken over");
    expect(receivedBytes(cluster) / bytes).toBeLessThan(1.05);
  });

  it("ends the copy if it is the new node", () => {
    const cluster = balancing();
    expect(ok(cluster, "nodes.decommission", { name: "n4" })).toMatchObject({ steps: [] });
    untilEmpty(cluster, 4);
    expect(receivedBytes(cluster) / bytes).toBeLessThan(0.25);
  });
});

describe("a move whose target dies during the copy (R107)", () => {
  function interrupted(fault = (cluster: TestCluster): void => cluster.crash("n4")): {
    cluster: TestCluster;
    state: () => string | undefined;
  } {
    const cluster = filled(1, 2 ** 20, { down_after_ms: 300_000 });
    cluster.admin("shards.transferLeader", { id: 1, to: "n2" });
    cluster.run(2_000);
    const { operation } = ok<ApiType<"Begun">>(cluster, "shards.move", { id: 1, from: "n3", to: "n4" });
    cluster.until("a copy is running", () => receivedBytes(cluster) > 2 ** 18);
    fault(cluster);
    return { cluster, state: () => cluster.model?.state.operations.get(Number(operation))?.state };
  }

  it("is abandoned, so that the shard splits within 30 s", () => {
    const { cluster, state } = interrupted();
    ok(cluster, "config.set", { changes: { split_bytes: 2 ** 19 } });
    cluster.until("the shard has split", () => cluster.shards().length > 1, 30_000);
    expect(state()).toBe("failed");
  });

  it("is abandoned if the target keeps restarting", () => {
    const { cluster, state } = interrupted();
    for (let restart = 0; restart < 3; restart++) {
      cluster.run(4_000);
      cluster.start("n4", options);
      cluster.until("n4 reports", () => cluster.model?.nodes.get(4)?.liveness === "up");
      cluster.run(200);
      cluster.crash("n4");
    }
    cluster.until("the move has failed", () => state() === "failed", 5_000);
  });

  it("is abandoned if only the shard's leader cannot reach the target", () => {
    const { cluster, state } = interrupted(({ network }) => network.partition(["n2"], ["n4"]));
    cluster.until("the move has failed", () => state() === "failed", 30_000);
    expect(operationsOf(cluster).map(({ detail }) => detail)).toContain("the shard's leader cannot reach n4");
  });

  it("completes if the target restarts", () => {
    const { cluster, state } = interrupted();
    cluster.run(10_000);
    cluster.start("n4", options);
    cluster.until("the move has ended", () => state() !== "running");
    expect(state()).toBe("done");
  });
});

it.each(["low on space", "dead", "decommissioned"])(
  "a decommission avoids a target that is %s (R107)",
  (fate) => {
    const cluster = filled(6, 3 * 2 ** 19, { down_after_ms: 300_000, max_concurrent_moves: 1 });
    cluster.start("n5", options);
    cluster.until("n5 is usable", () => cluster.model?.nodes.get(5)?.usable === true);
    const plan = ok<ApiType<"Plan">>(cluster, "nodes.decommission", { name: "n3" });
    expect(plan.steps.filter(({ to }) => to === "n5")).toHaveLength(3);
    const job = () => cluster.model?.state.jobs.get(Number(plan.operation));
    cluster.until("n5 is receiving", () => cluster.node("n5").host.stats.snapshotBytesReceived > 0);
    const disk = cluster.disks.get("n5")!;
    if (fate === "dead") cluster.crash("n5");
    else if (fate === "decommissioned") ok(cluster, "nodes.decommission", { name: "n5" });
    else disk.faults.occupiedBytes = disk.freeBytes - 2 ** 30;
    cluster.until("the job is done", () => job()?.state === "done", 40_000);
    expect(job()?.tasks.map(({ state }) => state)).toEqual(plan.steps.map(() => "done"));
    const last = plan.steps.findLastIndex(({ to }) => to === "n5");
    expect(job()?.tasks[last]).toMatchObject({ to: 4, reason: expect.stringContaining("to n4 instead") });
  },
);

it("a move waits for no periodic report", () => {
  const cluster = filled(8, 0);
  ok(cluster, "nodes.decommission", { name: "n3" });
  untilEmpty(cluster, cluster.node("n3").nodeId);
  cluster.until("all have ended", () => operationsOf(cluster).every(({ state }) => state === "done"));
  const moves = operationsOf(cluster).filter(({ kind }) => kind === "move_replica");
  const virtualMs = moves.map((row) => (row.finishedMicros! - row.startedMicros) / 1000);
  expect(Math.max(...virtualMs)).toBeLessThan(500);
});

it("a repair starts without a timeout when a new node joins, although a member of placement is dead", () => {
  const cluster = new TestCluster(["n1", "n2", "n3"], { shards: 1, replicas: 3, partition: "hash" });
  ok(cluster, "config.set", { changes: { down_after_ms: 2_000 } });
  cluster.until("placement has its voters", () =>
    operationsOf(cluster).every(({ state }) => state === "done"),
  );
  cluster.crash(cluster.model!.nodes.get(2)!.row.name);
  cluster.until("it is down", () => cluster.model?.nodes.get(2)?.liveness === "down");
  cluster.start("n4");
  cluster.until("n4 has joined", () => cluster.model?.nodes.has(4) === true);
  cluster.until("a repair has begun", () => operationsOf(cluster).some(({ kind }) => kind === "repair"), 400);
});

describe("the estimate of a decommission", () => {
  it.each([
    { shards: 1, mebibytes: 4 },
    { shards: 8, mebibytes: 6 },
    { shards: 64, mebibytes: 0 },
  ])("is near the actual time after a tenth of $mebibytes MiB in $shards shards", ({ shards, mebibytes }) => {
    const cluster = filled(shards, mebibytes * 2 ** 20);
    const plan = ok<ApiType<"Plan">>(cluster, "nodes.decommission", { name: "n3" });
    expect(plan.eta_assumed === true).toBe(mebibytes > 0);
    const polls: (ApiType<"Operation"> & { readonly atMs: number })[] = [];
    cluster.until("it has ended", () => {
      cluster.run(100);
      const operation = ok<ApiType<"Operation">>(cluster, "operations.get", { id: plan.operation });
      polls.push({ ...operation, atMs: cluster.clock.nowMs() });
      return operation.state === "done";
    });
    const tenth = polls.find(({ progress }) => progress >= 0.1)!;
    const ratio = (cluster.clock.nowMs() - tenth.atMs) / tenth.eta_ms;
    expect(tenth.progress).toBeLessThan(0.2);
    expect(tenth.eta_assumed).toBeUndefined();
    expect(ratio).toBeGreaterThan(0.5);
    expect(ratio).toBeLessThan(2);
    const shares = polls.map(({ progress }) => progress);
    expect(shares).toEqual(shares.toSorted((a, b) => a - b));
  });
});
