import { describe, expect, it } from "vitest";
import { silentLogger } from "#runtime";
import { openStack, pressureOf } from "#storage";
import { MemoryDisk, MemoryFiles, openMemory } from "#storage/testing";
import { TestCluster } from "../testing/cluster.ts";

const names = ["n1", "n2", "n3"];
const kibibyte = 1024;
const value = Buffer.alloc(32 * kibibyte);
const stuck = { bytesPerS: 0, debtBytesMax: 256 * kibibyte };
const slow = { bytesPerS: 400 * kibibyte, debtBytesMax: 2048 * kibibyte };
const unit = 64 * kibibyte;
const limits = {
  journal: {
    fileBytes: 16 * unit,
    journalBytes: 256 * unit,
    chunkBytes: unit,
    lagBytes: unit,
    stateLagBytes: 2 * unit,
    hotLagBytes: 2 * unit,
  },
  cache: { bytes: unit, rows: 64 },
  reclaim: {
    garbageBytesMin: unit,
    garbageBytesMax: 4 * unit,
    sliceBytes: 64 * unit,
    pauseMs: 3000,
    intervalMs: 30_000,
  },
};
/** The backlog's limit, and one write with its log entry. */
const backlogBytesMax = 10 * unit;

/** Three nodes with the production storage stack, and one shard. */
function fixture() {
  const cluster = new TestCluster();
  const { clock, random } = cluster;
  for (const name of names) {
    const disk = new MemoryDisk();
    const parts = { base: openMemory(disk, { clock }), files: new MemoryFiles(disk, clock) };
    const engine = openStack({ ...parts, limits, clock, random, logger: silentLogger });
    cluster.disks.set(name, disk);
    const bootstrap = { shards: 1, replicas: 3, partition: "hash" } as const;
    cluster.start(name, name === "n1" ? { engine, bootstrap } : { engine });
  }
  cluster.until("ready", () => cluster.nodes.size === 3 && cluster.isHealthy);
  const leads = (name: string): boolean => cluster.node(name).shards.ledShards().length > 0;
  const leader = names.find(leads) ?? "";
  const [follower = "", other = ""] = names.filter((name) => name !== leader);
  const pressure = (name: string) => pressureOf(cluster.node(name).engine);
  let keys = 0;
  const put = () => cluster.put(`k${keys++}`, value, cluster.node(other));
  return {
    ...{ cluster, leader, follower, other, leads, pressure, put },
    /** Offers 1.6 MB per second. Every write must succeed. */
    load(writes: number): void {
      for (let i = 0; i < writes; i++) {
        expect(put().kind).toBe("put");
        cluster.run(20);
      }
    },
    heal(): void {
      for (const name of names) cluster.disk(name).faults.slowTables = undefined;
      cluster.until(
        "caught up",
        () => cluster.isCaughtUp && names.every((n) => pressure(n).backlogBytes === 0),
      );
      expect(put().kind).toBe("put");
    },
  };
}

describe("compaction debt (R102)", { tags: ["slow"] }, () => {
  it.each(["leader", "follower"] as const)("of a %s slows the writes, so that it never stalls", (role) => {
    const { cluster, load, pressure, [role]: name } = fixture();
    cluster.disk(name).faults.slowTables = slow;
    load(150);
    expect(pressure(name).debtShare).toBeGreaterThan(0.3);
    expect(pressure(name).debtShare).toBeLessThan(0.8);
  });

  it.each(["leader", "follower"] as const)("of a stuck %s does not stop the writes", (role) => {
    const { cluster, load, heal, leads, pressure, [role]: name } = fixture();
    cluster.disk(name).faults.slowTables = stuck;
    load(120);
    expect([leads(name), cluster.node(name).host.ailment]).toEqual([false, "slow_disk"]);
    expect(pressure(name).backlogBytes).toBeLessThan(backlogBytesMax);
    expect(cluster.get("k119", cluster.node(name)).kind).toBe("found");
    heal();
    cluster.until("it is healthy", () => cluster.node(name).host.ailment === undefined);
  });

  it("of a follower that has died limits nothing", () => {
    const { cluster, load, leader, follower } = fixture();
    const { host } = cluster.node(leader);
    const isLimited = (): boolean => host.groups().some((group) => host.writeLimit(group) !== undefined);
    cluster.disk(follower).faults.slowTables = slow;
    load(90);
    expect(isLimited()).toBe(true);
    // R143: the follower does not rest, so each of its two peers gets ten heartbeats a second.
    const { stats } = cluster.node(follower).mesh;
    const before = stats.heartbeatsSent;
    cluster.run(300);
    expect(stats.heartbeatsSent - before).toBeGreaterThanOrEqual(6);
    // Keeps the disk alive, because this fixture cannot stop the timers of its store.
    cluster.node(follower).kill();
    cluster.until("the limit is lifted", () => !isLimited());
  });

  it("of a stuck quorum rejects writes, while elections and reads continue", () => {
    const { cluster, put, leader, follower, pressure, leads, other } = fixture();
    for (const name of names) cluster.disk(name).faults.slowTables = stuck;
    let outcome = put();
    for (let i = 0; i < 50 && outcome.kind === "put"; i++) outcome = put();
    expect(outcome).toMatchObject({ code: "too_busy", rejectedBy: "compaction_debt" });
    expect(pressure(leader).backlogBytes).toBeLessThan(backlogBytesMax);
    cluster.node(leader).kill();
    cluster.until("another node leads", () => leads(follower) || leads(other));
    expect(cluster.get("k0", cluster.node(other)).kind).toBe("found");
  });

  it.each([1, 3])("stays within its backlog on %i nodes, even if writers ignore the rate", (count) => {
    const { cluster, put, heal, leader, follower, other, pressure } = fixture();
    // A full disk is paused first, so the quorum needs the stalled follower.
    if (count === 1) cluster.disk(other).faults.occupiedBytes = cluster.disk(other).freeBytes - 2 ** 26;
    cluster.run(1000);
    cluster.node(leader).host.writeLimit = () => undefined;
    for (const name of count === 1 ? [follower] : names) cluster.disk(name).faults.slowTables = stuck;
    for (let i = 0; i < 24; i++) put();
    expect(names.some((name) => pressure(name).isFull)).toBe(true);
    for (const name of names) expect(pressure(name).backlogBytes).toBeLessThan(backlogBytesMax);
    cluster.disk(other).faults.occupiedBytes = 0;
    heal();
  });
});
