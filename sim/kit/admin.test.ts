// @module-tag slow
import { expect, it } from "vitest";
import type { ClientAdmin } from "#client";
import { startTestCluster, type TestCluster } from "./mod.ts";

const wait = { timeout: "2m" } as const;

async function inspect(admin: ClientAdmin): Promise<void> {
  expect((await admin.getCluster()).placement.leader).toMatch(/^n\d$/);
  expect(await admin.listNodes()).toHaveLength(4);
  expect((await admin.getNode("n2")).state).toBe("up");
  await admin.canStopNode("n2");
  expect((await admin.getShardMap()).ids).toEqual([(await admin.locateKey({ key: "a" })).shard]);
  await admin.explainKey({ key: "a" });
  await admin.getLoadHistory();
  expect(await admin.listEvents()).not.toEqual([]);
}

async function changeTokens(admin: ClientAdmin): Promise<void> {
  await admin.createToken({ name: "app", grants: [{ role: "read" }] });
  await admin.changeToken("app", { requests_per_s: 500 });
  expect((await admin.getToken("app")).requests_per_s).toBe(500);
  await admin.rotateToken("app", { overlap: "1h" });
  const hashes = await admin.exportHashes();
  await admin.revokeToken("app");
  expect(await admin.listTokens()).toEqual([]);
  await admin.closeCluster({ source: "a test" });
  await admin.importHashes(hashes);
  await admin.openCluster({ force: true });
  expect(await admin.listTokens()).toMatchObject([{ name: "app" }]);
}

async function changeShards(admin: ClientAdmin): Promise<void> {
  const finish = async ({ operation }: { operation?: string }) => admin.waitForOperation(operation!, wait);
  const { shard } = await admin.locateKey({ key: "a" });
  await finish(await admin.splitShard(shard, { at: "m" }));
  const [left, right] = await admin.listShards({ keyspace: "default" });
  await finish(await admin.mergeShards(left!.id, { with: right!.id }));
  const { shard: merged, leader, replicas } = await admin.locateKey({ key: "a" });
  const follower = replicas.find((name) => name !== leader)!;
  const spare = ["n1", "n2", "n3", "n4"].find((name) => !replicas.includes(name))!;
  await finish(await admin.transferLeader(merged, { to: follower }));
  await finish(await admin.moveReplica(merged, { from: leader!, to: spare }));
  await admin.cancelOperation((await admin.scatterShard(merged)).operation!);
  await Promise.all([admin.getShard(merged), admin.explainShard(merged), admin.listShardEvents(merged)]);
  await admin.rebalance({ dry_run: true });
  await admin.compactLogs();
  await admin.startScrub();
  await admin.getScrub();
  await admin.cancelScrub();
  const [done] = await admin.listOperations({ state: "done" });
  expect((await admin.getOperation(done!.id)).state).toBe("done");
}

async function changeData(admin: ClientAdmin, cluster: TestCluster): Promise<void> {
  const kv = cluster.client();
  await admin.changeSettings({ max_value_bytes: 2_000_000 });
  expect(await admin.getSettings()).toMatchObject({ max_value_bytes: 2_000_000 });
  await admin.createKeyspace({ name: "other" });
  await admin.changeKeyspace("other", { max_bytes: 1_000_000_000 });
  const floor = (await kv.keyspace("other").put("a", 1)).revision + 100_000;
  await admin.raiseFloor({ keyspace: "other", revision: floor });
  expect((await kv.keyspace("other").put("a", 2)).revision).toBeGreaterThan(floor);
  await admin.waitForOperation((await admin.removeKeyspace("other")).operation!, wait);
  expect(await admin.listKeyspaces()).toHaveLength(1);
  const { id } = await kv.snapshot();
  await admin.removeSnapshot(id);
  expect(await admin.listSnapshots()).toEqual([]);
  expect(await admin.listAudit()).not.toEqual([]);
}

async function archiveAndFollow(admin: ClientAdmin): Promise<void> {
  const archive = "a".repeat(32);
  const cluster = (await admin.getCluster()).cluster_id!;
  const report = { archive, cluster, location: "/a", gaps: [], gap_count: 0, gap_ms: 0, lag_ms: 0 };
  await admin.reportArchive(report);
  const [listed] = await admin.listArchives();
  await admin.requestArchiveBase(listed!.id);
  await admin.forgetArchive(listed!.id);
  const { serial } = await admin.enterStandby({});
  const position = { id: "load", serial, phase: "following", follower: "f", time: 1 } as const;
  const changes = [{ keyspace: "default", key: "a", value: "b" }];
  const { revision } = await admin.applyStandbyChanges({ revision: 0, position, changes });
  await admin.changeStandbyKeyspace({ revision, create: { name: "followed" } });
  const followed = { location: "/a", end: 0, restorable_end: 0, read_age_ms: 0 };
  await admin.reportStandbyContact({ follower: "f", archive: followed });
  await admin.promote({ force: true });
  expect((await admin.getStandby()).state).toBe("primary");
}

async function changeNodes(admin: ClientAdmin, cluster: TestCluster): Promise<void> {
  await admin.changeNode("n4", { weight: 2 });
  await admin.compactNode("n4");
  await admin.drainNode("n4");
  await admin.undrainNode("n4");
  await admin.decommissionNode("n4", { dry_run: true });
  await admin.decommissionNode("n4");
  await admin.recommissionNode("n4");
  await cluster.nodes[3]!.kill();
  await cluster.advance("6m");
  await admin.removeNode("n4", { force: true });
}

it("every method of the admin API succeeds through the client in a test cluster", async () => {
  await using cluster = await startTestCluster({ nodes: 4 });
  const { admin } = cluster.client();
  const unused = new Set(Object.keys(admin));
  const recorded = new Proxy(admin, {
    get(target, name: keyof ClientAdmin) {
      unused.delete(name);
      return target[name];
    },
  });
  for (const step of [inspect, changeTokens, changeShards, changeData, archiveAndFollow, changeNodes])
    await step(recorded, cluster);
  expect([...unused]).toEqual([]);
});
