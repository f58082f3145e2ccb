// @module-tag slow
import { randomBytes } from "node:crypto";
import { expect, it } from "vitest";
import { Kvorum } from "#client";
import { scrub } from "../chaos/damage-drill.ts";
import { Cluster } from "../support/launcher/cluster.ts";
import { testScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";

const scope = testScope();
const mib = 2 ** 20;

it("R4: a node that is killed while it writes a snapshot in place keeps none of those rows", async () => {
  const folder = scope.folder();
  const cluster = await Cluster.startHealthy({
    shards: 1,
    partition: "range",
    folder,
    defer: (end) => scope.defer(end),
  });
  const kv = new Kvorum({ urls: cluster.clients.map(({ url }) => url), timeout: "30s" });
  await kv.admin.changeSettings({ rebalance_enabled: false, move_bytes_per_s: 2 * mib });
  const keys = Array.from({ length: 5_000 }, (_, at) => `k${10_000 + at}`);
  await kv.putMany(keys.map((key) => [key, randomBytes(2_000)] as const));
  const n4 = await cluster.add();
  const { shard: id } = await kv.admin.locateKey({ key: "k" });
  await until("the move starts", () => kv.admin.moveReplica(id, { from: "n3", to: "n4" }));
  // The rows are written in place once 2 MiB have arrived.
  await until(
    "half has arrived",
    async () => (await n4.metric("kvorum_raft_snapshot_bytes_received_total")) > 5 * mib,
    { everyMs: 200 },
  );
  expect(await n4.metric("kvorum_raft_snapshots_installed_total")).toBe(0);
  await n4.kill();
  // The next snapshot would not overwrite a leftover row of these keys.
  await kv.deleteMany(keys.filter((_, at) => at % 2 === 0));
  n4.start();
  await until("n4 is a voter", async () => {
    const { replicas } = await kv.admin.getShard(id);
    return replicas.length === 3 && replicas.some(({ node }) => node === "n4");
  });
  await cluster.untilHealthy();
  expect(await scrub(kv)).toMatchObject({ run: { skipped: 0 }, shards: { mismatch: 0 } });
  expect(await kv.count({ prefix: "k" })).toBe(keys.length / 2);
});
