// @module-tag slow
import { expect, it } from "vitest";
import { Kvorum } from "#client";
import { scrub } from "../chaos/damage-drill.ts";
import { Cluster } from "../support/launcher/cluster.ts";
import { testScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";

const scope = testScope();

it("R126: a node that is killed while it erases a replica keeps none of its rows", async () => {
  const cluster = await Cluster.startHealthy({
    shards: 1,
    partition: "range",
    folder: scope.folder(),
    defer: (end) => scope.defer(end),
  });
  const kv = new Kvorum({ urls: cluster.clients.slice(0, 2).map(({ url }) => url), timeout: "30s" });
  await kv.admin.changeSettings({ rebalance_enabled: false });
  const keys = Array.from({ length: 60_000 }, (_, at) => `k${100_000 + at}`);
  await kv.putMany(keys.map((key) => [key, "v".repeat(100)] as const));
  await cluster.add();
  const n3 = cluster.member("n3");
  const { shard: id } = await kv.admin.locateKey({ key: "k" });
  const untilOn = (name: string) =>
    until(`${name} is a voter`, async () => {
      const { replicas } = await kv.admin.getShard(id);
      return replicas.length === 3 && replicas.some(({ node }) => node === name);
    });
  await until("the move starts", () => kv.admin.moveReplica(id, { from: "n3", to: "n4" }));
  const isErasing = async () => (await n3.metric("kvorum_storage_reclaimable_bytes")) > 2 ** 20;
  await until("n3 erases", isErasing, { everyMs: 20 });
  await n3.kill();
  await untilOn("n4");
  // The next snapshot would not overwrite a leftover row of these keys.
  await kv.deleteMany(keys.filter((_, at) => at % 10 === 0));
  n3.start();
  await until("the move back starts", () => kv.admin.moveReplica(id, { from: "n4", to: "n3" }));
  await untilOn("n3");
  await n3.kill();
  n3.start();
  await cluster.untilHealthy();
  expect(await scrub(kv)).toMatchObject({ run: { skipped: 0 }, shards: { mismatch: 0 } });
  expect(await kv.count({ prefix: "k" })).toBe(0.9 * keys.length);
});
