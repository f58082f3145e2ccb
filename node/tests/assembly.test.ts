import { describe, expect, it } from "vitest";
import { encode, metaTags } from "#proto";
import { MemoryDisk, openMemory } from "#storage/testing";
import { firstClusterId } from "#transport";
import type { BootstrapSpec } from "../assembly/options.ts";
import { TestCluster } from "../testing/cluster.ts";

const spec: BootstrapSpec = { shards: 16, replicas: 3, partition: "hash" };

describe("three assembled nodes", () => {
  it("bootstrap, join, sixteen shards on three nodes each, writes and reads through any node", () => {
    const three = new TestCluster(["n1", "n2", "n3"], spec);
    expect(three.put("a", "hi")).toMatchObject({ kind: "put" });
    for (const node of three.nodes.values()) {
      expect(node.host.groups()).toHaveLength(17);
      expect(three.get("a", node)).toMatchObject({ kind: "found" });
    }
    three.until("leaders everywhere", () =>
      [...three.nodes.values()].every((node) => node.shards.ledShards().length >= 4),
    );
    const voters = three.node("n1").host.view(0)?.conf.voters.length;
    expect(voters).toBe(3);
  });

  it("a second bootstrap under the same cluster name is rejected (R30)", () => {
    const cluster = new TestCluster();
    cluster.start("n1", { bootstrap: spec });
    cluster.until("n1", () => cluster.nodes.has("n1"));
    cluster.clock.advance(2_000);
    cluster.start("n9", { bootstrap: spec });
    cluster.until("refusal", () => cluster.rejections.has("n9"));
    expect(cluster.rejections.get("n9")).toMatch(/already exists/);
  });

  it("R132: a node that stored the terms of --bootstrap and then stopped creates its cluster", () => {
    const cluster = new TestCluster();
    const nonce = "ab".repeat(16);
    const row = ["member", "test", "n1", nonce, firstClusterId(nonce), 1, [2, 1, "hash"], 10, null];
    cluster.disks.set("n1", new MemoryDisk());
    const engine = openMemory(cluster.disk("n1"), { clock: cluster.clock });
    const batch = engine.batch();
    batch.put("meta", Uint8Array.of(metaTags.node), encode(row));
    engine.write(batch, { sync: true }, () => {});
    cluster.start("n1", { engine, labels: { zone: "a" } });
    cluster.until("two healthy shards", () => cluster.isHealthy && cluster.model?.shards.size === 2);
    expect(cluster.model?.nodes.get(1)?.row).toMatchObject({ http: "127.0.0.1:7401", labels: { zone: "a" } });
    cluster.put("a");
  });

  it("a node with an emptied directory under its old name is rejected (R1)", () => {
    const three = new TestCluster(["n1", "n2", "n3"], spec);
    three.crash("n2");
    three.disks.delete("n2");
    three.clock.advance(2_000);
    three.start("n2");
    three.until("refusal", () => three.rejections.has("n2"));
    expect(three.rejections.get("n2")).toMatch(/n2/);
  });

  it("nodes that are restricted to one ID get it, in whatever order they join (R1)", () => {
    const cluster = new TestCluster();
    cluster.start("n1", { bootstrap: { ...spec, replicas: 1 }, nodeId: 1 });
    cluster.start("n3", { nodeId: 3 });
    cluster.until("n1", () => cluster.nodes.has("n1"));
    cluster.clock.advance(3_000);
    expect(cluster.nodes.has("n3")).toBe(false);
    cluster.start("n2", { nodeId: 2 });
    cluster.until("all", () => cluster.nodes.size === 3);
    expect([...cluster.nodes.values()].map(({ nodeId }) => nodeId).sort()).toEqual([1, 2, 3]);
    expect(cluster.node("n3").nodeId).toBe(3);

    cluster.start("n4", { nodeId: 2 });
    cluster.until("refusal", () => cluster.rejections.has("n4"));
    expect(cluster.rejections.get("n4")).toMatch(/can join with id 4/);
    cluster.crash("n3");
    cluster.start("n3", { nodeId: 5 });
    expect(cluster.rejections.get("n3")).toMatch(/of node 3, not 5/);
    expect([...cluster.permanentlyRejected]).toEqual(["n4", "n3"]);
  });
});
