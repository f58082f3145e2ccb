import { expect, it } from "vitest";
import { startTestCluster } from "./mod.ts";

it("R10: shards that have no node in common are merged, although the source's leader has no successor", async () => {
  await using cluster = await startTestCluster({ nodes: 6, shards: 2 });
  const kv = cluster.client();
  const { admin } = kv;
  const keys = Array.from({ length: 20 }, (_, i) => `k${i}`);
  await Promise.all(keys.map((key) => kv.put(key, key)));
  const list = () => admin.listShards({ keyspace: "default" });
  const [first, second] = await list();
  const nodes = [first!, second!].flatMap(({ replicas }) => replicas.map(({ node }) => node));
  expect(new Set(nodes).size).toBe(6);

  const { operation } = await admin.mergeShards(first!.id, { with: second!.id });
  await admin.waitForOperation(operation!, { timeout: "1m" });
  expect(await list()).toHaveLength(1);
  expect((await kv.getMany(keys)).map((entry) => entry?.value)).toEqual(keys);
});
