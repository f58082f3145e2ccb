// @module-tag slow
import { describe, expect, it } from "vitest";
import type { ApiType } from "#proto";
import { CachedEngine } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import type { AssembleOptions } from "../mod.ts";
import { TestCluster } from "../testing/cluster.ts";

const [warm, cold] = [
  ["n1", "n2", "n3"],
  ["n4", "n5", "n6"],
];
const isCold = (name: string): boolean => cold.includes(name);

class Cluster extends TestCluster {
  constructor(shards: number, options: Partial<AssembleOptions> = {}) {
    super();
    // A cold node founds the cluster, so placement's first voter must move.
    for (const name of [...cold, ...warm]) {
      const bootstrap =
        name === "n4" ? { bootstrap: { shards, replicas: 3, partition: "range" } as const } : {};
      this.launch(name, { ...options, ...bootstrap });
    }
    this.until("ready", () => this.nodes.size === 6 && this.isHealthy);
  }

  launch(name: string, options: Partial<AssembleOptions> = {}): void {
    const disk = this.disks.get(name) ?? new MemoryDisk();
    this.disks.set(name, disk);
    const engine = new CachedEngine(openMemory(disk, { clock: this.clock }), { bytes: 2 ** 16, rows: 64 });
    this.start(name, { engine, labels: isCold(name) ? { tier: "cold" } : {}, ...options });
  }

  ok<T>(operation: string, parameters: Record<string, unknown> = {}): T {
    const response = this.admin(operation, parameters);
    expect(response).toMatchObject({ kind: "ok" });
    return response.body as T;
  }

  why(key: string): ApiType<"Why"> {
    return this.ok("shards.why", { key });
  }

  get tiers(): ApiType<"Tiers"> {
    return this.ok<ApiType<"Cluster">>("cluster.get").tiers!;
  }

  /** @param work - runs between the checks */
  untilOn(key: string, nodes: readonly string[], work: () => void = () => this.run(250)): void {
    this.until(`${key} is on ${nodes}`, () => {
      work();
      return String([...this.why(key).replicas].sort()) === String(nodes);
    });
  }
}

describe("three warm and three cold nodes", () => {
  it("move a quiet shard to slow disks without a fault, serve it from memory there, and bring it back for disk reads (R39, R65)", () => {
    const c = new Cluster(1);
    c.untilOn("a", warm);
    c.until(
      "warm voters",
      () => String([...c.ok<ApiType<"Cluster">>("cluster.get").placement.members].sort()) === String(warm),
    );
    for (const name of cold) c.disks.get(name)!.faults.syncDelayMs = () => 120;
    for (const key of ["a", "b", "z"]) c.put(key);
    c.ok("config.set", { changes: { cold_after_ms: 2000, warm_after_ms: 2000, rebalance_enabled: false } });
    expect(c.ok("keyspaces.patch", { name: "default", tier: "auto" })).toMatchObject({
      name: "default",
      tier: "auto",
    });
    c.until("cold", () => c.why("a").tier?.name === "cold");
    expect(c.why("a").tier?.reason).toMatch(/3 replicas are not on cold nodes: rebalance_enabled is off/);
    const { steps } = c.ok<ApiType<"Plan">>("rebalance", { dry_run: true });
    expect(
      steps
        .filter(({ action }) => action === "move")
        .map(({ to }) => to)
        .sort(),
    ).toEqual(cold);
    c.ok("config.set", { changes: { rebalance_enabled: true } });
    c.untilOn("a", cold);

    c.until("idle", () => c.admin("shards.split", { id: c.why("a").shard, at: "m" }).kind === "ok");
    c.until("split", () => c.why("a").shard !== c.why("z").shard);
    expect(c.why("z").tier).toMatchObject({ name: "cold", misplaced_replicas: 0 });

    const { leader } = c.why("a");
    const follower = c.node(cold.find((name) => name !== leader)!);
    const read = (key: string) => (): void => {
      expect(c.get(key, follower).kind).not.toBe("failed");
      c.run(40);
    };
    for (let i = 0; i < 100; i++) read("a")();
    expect(c.why("a").tier?.name).toBe("cold");
    expect(c.tiers).toMatchObject({
      warm: { nodes: 3, bytes: 0 },
      cold: { nodes: 3 },
      misplaced_replicas: 0,
    });
    expect(c.tiers.hot.read_share).toBeGreaterThan(0.95);
    expect(c.tiers.hot.bytes * c.tiers.cold.bytes).toBeGreaterThan(0);

    // An absent key is never cached.
    c.ok("config.set", { changes: { warm_qps: 3 } });
    c.untilOn("a", warm, read("absent"));
    expect([...c.why("z").replicas].sort()).toEqual(cold);
    expect(follower.shards.readCounts.cold).toBeGreaterThan(20);
    expect(c.ok<ApiType<"Cluster">>("cluster.get").nodes.sick).toBe(0);
  });

  it("do not count a cold node's slow syncs as a fault beside warm peers, but still a warm node's beside cold peers (R39)", () => {
    const c = new Cluster(1);
    c.untilOn("a", warm);
    c.ok("nodes.patch", { name: "n3", labels: { tier: "cold" } });
    for (const name of ["n2", "n3"]) c.disks.get(name)!.faults.syncDelayMs = () => 150;
    for (let i = 0; i < 40; i++) c.put("a");
    expect(["n2", "n3"].map((name) => c.node(name).host.ailment)).toEqual(["slow_disk", undefined]);
  });
});
