// @module-tag slow
import { expect, it } from "vitest";
import { Kvorum } from "#client";
import { runBank } from "../chaos/bank.ts";
import { Cluster } from "../support/launcher/cluster.ts";
import { testScope } from "../support/launcher/test-scope.ts";

const scope = testScope();

it("the chaos bank transfers in a hash keyspace and in a range keyspace", async () => {
  const one = { nodes: 1, replicas: 1, shards: 2 };
  const cluster = await Cluster.startHealthy({
    ...one,
    folder: scope.folder(),
    defer: (end) => scope.defer(end),
  });
  expect(await runBank({ cluster, faults: [], minutes: 0, seed: "1", say: () => {} })).toBe(true);
  const kv = new Kvorum(cluster.member("n1").client.url);
  const keyspaces = await kv.admin.listKeyspaces();
  expect(keyspaces.map(({ partition }) => partition).sort()).toEqual(["hash", "range"]);
  for (const { name } of keyspaces)
    expect(await kv.keyspace(name).count({ prefix: "bank/transfer/" }), name).toBeGreaterThan(0);
});
