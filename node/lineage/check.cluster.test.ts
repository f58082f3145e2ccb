// @module-tag slow
import { describe, expect, it } from "vitest";
import { seededRandom, VirtualClock } from "#runtime";
import { families, OpBatch } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import { calmLink, SimNetwork } from "#transport/testing";
import { withoutLineageCheck } from "#transport/testing/forgery";
import { TestCluster } from "../testing/cluster.ts";
import { NodeLineageCheck } from "./check.ts";
import { storeDelayMs } from "./witnesses.ts";

const names = ["n1", "n2", "n3"];
const duplicate = /another process is running as node n3/;
const outdated = /out of date: node \d has received writes from n3 .* "kvorum nodes rm n3 --force"/;

function threeNodes(): TestCluster {
  const cluster = new TestCluster(names, { shards: 2, replicas: 3, partition: "hash" });
  cluster.until("placement has three voters", () => cluster.model?.placement.working.size === 3);
  return cluster;
}

function imageOf(cluster: TestCluster, name: string): MemoryDisk {
  const image = new MemoryDisk();
  for (const family of families) {
    cluster.disks.get(name)!.rows[family].walk("", undefined, false, (text, row) => {
      image.rows[family].set(text, row);
      return true;
    });
  }
  return image;
}

/** Starts n3 on `image`, as the host "copy". */
function startCopy(cluster: TestCluster, image: MemoryDisk, options = {}): void {
  image.crash(seededRandom(0), { keep: "all" });
  cluster.rejections.delete("copy");
  cluster.disks.set("copy", image);
  cluster.start("copy", { name: "n3", ...options });
}

function rejectionOf(cluster: TestCluster, name: string): string {
  cluster.until(`${name} is rejected`, () => cluster.rejections.has(name));
  return cluster.rejections.get(name)!;
}

/**
 * Advances time until `name` has stopped itself.
 * @returns its reason
 */
function exitOf(cluster: TestCluster, name: string): string {
  for (let i = 0; i < 500 && !cluster.fatal.has(name); i++) cluster.clock.advance(20);
  const error = cluster.fatal.get(name);
  cluster.fatal.delete(name);
  return error?.message ?? "it still runs";
}

function connect(cluster: TestCluster, host: string, others: readonly string[], isConnected: boolean): void {
  for (const other of others) {
    cluster.network.setLink(host, other, { ...calmLink, cut: !isConnected });
    cluster.network.setLink(other, host, { ...calmLink, cut: !isConnected });
  }
}

function write(cluster: TestCluster, count: number): void {
  for (let i = 0; i < count; i++) expect(cluster.put(`k${i}`, "v", cluster.node("n1")).kind).toBe("put");
}

describe("R1: a copied data directory", () => {
  it.each([0, 1, 60, 149, 151, 199, 201, 1000])(
    "started %i ms after the original: one process runs",
    (ms) => {
      const cluster = threeNodes();
      cluster.stop("n3");
      const image = imageOf(cluster, "n3");
      cluster.start("n3");
      cluster.clock.advance(ms);
      startCopy(cluster, image);
      cluster.until(
        "one runs, one is rejected",
        () => cluster.nodes.size === 3 && cluster.rejections.size === 1,
      );
      expect([...cluster.rejections.values()][0]).toMatch(duplicate);
      expect(cluster.permanentlyRejected.size).toBe(0);
      cluster.crash("n2");
      write(cluster, 2);
    },
  );

  it("of two that start together, the one with more writes runs", () => {
    const cluster = threeNodes();
    const image = imageOf(cluster, "n3");
    write(cluster, 1);
    for (const name of names) cluster.crash(name);
    startCopy(cluster, image);
    cluster.start("n3");
    expect(rejectionOf(cluster, "copy")).toMatch(duplicate);
    cluster.until("the original runs", () => cluster.nodes.has("n3"));
  });

  it("is rejected in a cluster of one node too, also if the first process was stalled", () => {
    const cluster = new TestCluster(["n3"], { shards: 1, replicas: 1, partition: "hash" });
    const image = imageOf(cluster, "n3");
    startCopy(cluster, image);
    expect(rejectionOf(cluster, "copy")).toMatch(duplicate);
    cluster.network.pause("n3");
    startCopy(cluster, image);
    cluster.until("the copy runs", () => cluster.nodes.has("copy"));
    cluster.network.resume("n3");
    expect(exitOf(cluster, "copy")).toMatch(duplicate);
    expect(cluster.put("k").kind).toBe("put");
  });

  it("that starts unnoticed is never counted, and exits at its first contact", () => {
    const cluster = threeNodes();
    const image = imageOf(cluster, "n3");
    write(cluster, 1);
    cluster.clock.advance(200);
    connect(cluster, "copy", names, false);
    startCopy(cluster, image);
    cluster.until("the copy runs", () => cluster.nodes.has("copy"));
    // Its packets arrive, but it receives no challenge.
    for (const name of names) cluster.network.setLink("copy", name, calmLink);
    write(cluster, 3);
    cluster.clock.advance(2000);
    expect(cluster.node("n1").mesh.stats.dropped.unverified_boot).toBeGreaterThan(0);
    connect(cluster, "copy", names, true);
    expect(exitOf(cluster, "copy")).toMatch(outdated);
    cluster.until("the original still serves", () => cluster.isHealthy);
  });

  it("does not process the packets that are meant for the original", () => {
    const cluster = threeNodes();
    const image = imageOf(cluster, "n3");
    connect(cluster, "copy", names, false);
    startCopy(cluster, image);
    cluster.until("the copy runs", () => cluster.nodes.has("copy"));
    for (const name of ["n1", "n2"]) cluster.network.setLink(name, "copy", calmLink);
    write(cluster, 3);
    const { stats } = cluster.node("copy").mesh;
    expect(stats.dropped.other_process).toBeGreaterThan(0);
    expect(stats.messagesReceived).toBe(0);
  });
});

describe("R1: a data directory from an older disk image", () => {
  it("is rejected if it lacks a single acknowledged write, and stays rejected without a witness", () => {
    const cluster = threeNodes();
    cluster.crash("n2");
    cluster.until(
      "every group has a leader",
      () => cluster.put("first", "v", cluster.node("n1")).kind === "put",
    );
    const image = imageOf(cluster, "n3");
    write(cluster, 1);
    cluster.crash("n3");
    startCopy(cluster, image);
    expect(rejectionOf(cluster, "copy")).toMatch(outdated);
    cluster.crash("n1");
    startCopy(cluster, image);
    expect(rejectionOf(cluster, "copy")).toMatch(outdated);
    expect([...cluster.permanentlyRejected]).toEqual(["copy"]);
  });

  it("is rejected after the whole cluster has lost power, and the latest directory is still accepted", () => {
    const cluster = threeNodes();
    const image = imageOf(cluster, "n3");
    write(cluster, 20);
    cluster.clock.advance(storeDelayMs + 200);
    for (const name of names) cluster.crash(name);
    cluster.start("n1");
    cluster.start("n2");
    startCopy(cluster, image);
    expect(rejectionOf(cluster, "copy")).toMatch(outdated);
    cluster.start("n3");
    cluster.until("whole", () => cluster.nodes.size === 3 && cluster.isHealthy);
  });

  it("is accepted if all nodes return to images of one moment", () => {
    const cluster = threeNodes();
    write(cluster, 1);
    const images = names.map((name) => imageOf(cluster, name));
    cluster.put("later");
    for (const [i, name] of names.entries()) {
      cluster.crash(name);
      cluster.disks.set(name, images[i]!);
    }
    for (const name of names) cluster.start(name);
    cluster.until("whole", () => cluster.nodes.size === 3 && cluster.isHealthy);
    expect([cluster.get("k0").kind, cluster.get("later").kind]).toEqual(["found", "absent"]);
  });

  it("does not count for health if a build without the lineage check runs on it", () => {
    const cluster = threeNodes();
    const n3 = cluster.node("n3");
    expect(cluster.admin("nodes.drain", { name: "n3" }).status).toBe(202);
    cluster.until("n3 leads nothing", () =>
      n3.host.groups().every((id) => n3.host.view(id)?.role !== "leader"),
    );
    const image = imageOf(cluster, "n3");
    write(cluster, 20);
    cluster.until("all replicas are caught up", () => cluster.isCaughtUp);
    cluster.crash("n3");
    startCopy(cluster, image, { wire: withoutLineageCheck(cluster.network.wire("copy")) });
    cluster.until("it runs", () => cluster.nodes.has("copy"));
    write(cluster, 20);
    cluster.clock.advance(6000);
    expect(cluster.model?.nodes.get(n3.nodeId)?.liveness).toBe("up");
    expect(cluster.admin("cluster.get", {}, cluster.node("n1")).body).toMatchObject({
      shards: { healthy: 0, under_replicated: 2 },
      can_lose: { nodes: 0 },
    });
  });
});

it("a node restarts on a build without the lineage check, and again on one with it", () => {
  const cluster = threeNodes();
  cluster.crash("n2");
  for (const hasCheck of [false, true]) {
    cluster.stop("n3");
    cluster.start("n3", hasCheck ? {} : { wire: withoutLineageCheck(cluster.network.wire("n3")) });
    cluster.until("n3 is ready", () => cluster.nodes.get("n3")?.ready() === true);
    write(cluster, 2);
  }
});

it("a restarted node receives its first snapshot without a lost chunk", () => {
  const cluster = new TestCluster();
  const limits = { compactLogBytes: 500, compactCapBytes: 1000 };
  const start = (name: string, more = {}) =>
    cluster.start(name, { bulkWire: cluster.network.wire(name), limits, ...more });
  start("n1", { bootstrap: { shards: 1, replicas: 3, partition: "hash" } });
  for (const name of ["n2", "n3"]) start(name);
  cluster.until("whole", () => cluster.nodes.size === 3 && cluster.isHealthy);
  // The second snapshot uses a bulk link that knows the previous process.
  for (let round = 0; round < 2; round++) {
    cluster.stop("n3");
    write(cluster, 40);
    start("n3");
    const { host, mesh } = cluster.node("n3");
    const dropped = () => mesh.stats.dropped.other_process;
    cluster.until("every peer knows the new process", () => mesh.stats.heartbeatsReceived >= 2);
    const droppedAtStart = dropped();
    cluster.until("a snapshot is installed", () => host.stats.snapshotsInstalled > 0, 5_000);
    expect(dropped()).toBe(droppedAtStart);
  }
});

it("R1: a process that goes back in time with its boot id exits", () => {
  const clock = new VirtualClock();
  const network = new SimNetwork({ clock, random: seededRandom(1) });
  const errors: string[] = [];
  const checkOf = (nodeId: number) => {
    const name = `n${nodeId}`;
    const identity = {
      kind: "member",
      cluster: "test",
      clusterId: "c",
      name,
      nonce: name,
      nodeId,
      clusterVersion: 5,
    } as const;
    const engine = openMemory(new MemoryDisk());
    // The same seed gives the same boot id.
    const lineage = new NodeLineageCheck({
      identity,
      engine,
      clock,
      wire: network.wire(name),
      random: seededRandom(nodeId),
    });
    lineage.start(undefined, () => {});
    lineage.onFatal({ halt: () => {}, report: ({ message }) => errors.push(message) });
    return lineage;
  };
  const [witness, before] = [checkOf(1), checkOf(3)];
  clock.advance(100);
  const overtaken = before.syncPoint;
  before.history.writeSynced(new OpBatch(), () => {});
  for (const point of [before.syncPoint, overtaken])
    expect(witness.admit("3", before.boot, point)).toBe(true);
  clock.advance(100);
  expect(errors).toEqual([]);

  before.kill();
  const reverted = checkOf(3);
  clock.advance(100);
  witness.admit("3", reverted.boot, reverted.syncPoint);
  clock.advance(100);
  expect(errors).toEqual([expect.stringMatching(outdated)]);
});

it("idle nodes do not keep each other syncing", () => {
  const cluster = threeNodes();
  write(cluster, 2);
  cluster.clock.advance(20_000);
  const syncs = () => names.map((name) => cluster.node(name).engine.syncs);
  const before = syncs();
  cluster.clock.advance(5_000);
  expect(syncs()).toEqual(before);
});
