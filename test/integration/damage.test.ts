// @module-tag slow
import { randomBytes } from "node:crypto";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { Kvorum } from "#client";
import { flipBit } from "#storage/testing/flip-bit";
import { moveRowsToTables } from "../chaos/damage-drill.ts";
import { Cluster } from "../support/launcher/cluster.ts";
import { kvorum } from "../support/launcher/command.ts";
import { testScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";

const scope = testScope();

it("R105: the only node keeps its damaged store, and its readable keys can be saved", async () => {
  const folder = scope.folder();
  const cluster = await Cluster.startHealthy({
    nodes: 1,
    replicas: 1,
    shards: 2,
    folder,
    defer: (end) => scope.defer(end),
  });
  const node = cluster.member("n1");
  const kv = new Kvorum(node.client.url);
  await kv.putMany(Array.from({ length: 1_000 }, (_, at) => [`k${at}`, randomBytes(1_000)] as const));
  await moveRowsToTables(kv, "n1");
  expect(await kvorum(["backup", "backup", "--url", node.client.url], folder)).toMatchObject({ code: 0 });
  await kv.put("late", { n: 1 }, { ttl: "1h" });
  flipBit(join(folder, "n1"), ".sst", (bytes) => Math.floor(bytes * 0.9));
  await kv.admin.startScrub().catch(() => {});
  const untilItSays = (text: string) =>
    until(text, async () => (await node.client.call("GET", "/readyz")).body.includes(text));
  await untilItSays("kvorum salvage");
  expect(await node.metric("kvorum_storage_damaged")).toBe(1);
  expect(node.unexpectedDamage).toMatch(/^n1 found damage: .*Corruption/);
  node.expectsDamage = true;
  await node.kill();
  node.start();
  await untilItSays("the store is damaged");
  // The node has not opened RocksDB, but may delete it at any moment.
  expect((await kvorum(["salvage", "n1"], folder)).err).toContain("the node is running");
  expect(await node.terminate()).toMatchObject({ code: 0 });

  const { code, out, err } = await kvorum(["salvage", "n1"], folder);
  expect(err).toMatch(/saved 99\d keys .* skipped 1 damaged range/);
  expect(code).toBe(1);
  rmSync(join(folder, "n1"), { recursive: true });
  node.start();
  await node.untilReady();
  expect(await kvorum(["import", "--url", node.client.url], folder, out)).toMatchObject({ code: 0 });
  expect((await new Kvorum(node.client.url).get("late"))?.value).toEqual({ n: 1 });
  const restore = ["restore", "backup", "--merge", "--url", node.client.url];
  expect(await kvorum(restore, folder)).toMatchObject({ code: 0 });
  expect(await new Kvorum(node.client.url).count({ prefix: "k" })).toBe(1_000);
});
