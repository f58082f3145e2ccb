// @module-tag slow
import { expect, it } from "vitest";
import { startTestCluster, type TestCluster } from "./mod.ts";

interface Shard {
  readonly keyspace: string;
  readonly leader: string;
  readonly replicas: readonly { readonly node: string }[];
  readonly reads_per_s: number;
}

async function admin(cluster: TestCluster, method: string, path: string, body?: object): Promise<unknown> {
  const response = await cluster.fetch(`${cluster.nodes[0]!.url}/v1/admin/${path}`, {
    method,
    ...(body && { headers: { "content-type": "application/json" }, body: JSON.stringify(body) }),
  });
  const text = await response.text();
  expect(response.ok, text).toBe(true);
  return JSON.parse(text);
}

it("followers' reads are reported; a burst splits nothing, and sustained load splits once", async () => {
  await using cluster = await startTestCluster({ nodes: 4, shards: 1 });
  await admin(cluster, "PATCH", "config", { split_qps: 10 });
  await admin(cluster, "POST", "keyspaces", { name: "r", partition: "range", shards: 1 });
  await cluster.advance("2s");
  const shards = async (): Promise<Shard[]> => {
    const { items } = (await admin(cluster, "GET", "shards")) as { items: Shard[] };
    return items.filter(({ keyspace }) => keyspace === "r");
  };
  const { leader, replicas } = (await shards())[0]!;
  const followers = replicas.map(({ node }) => node).filter((node) => node !== leader);
  const follower = cluster.nodes.find(({ name }) => followers.includes(name))!;
  const kv = cluster.client({ urls: follower.url }).keyspace("r");
  const readAbsentKeys = (count: number): Promise<unknown> =>
    Promise.all(Array.from({ length: count }, (_, i) => kv.get(`k${i}`)));

  await readAbsentKeys(150);
  await cluster.advance("2s");
  expect((await shards()).map((shard) => shard.reads_per_s)).toEqual([15]);
  await cluster.advance("3s");
  expect(await shards()).toHaveLength(1);

  for (let second = 0; second < 10 && (await shards()).length === 1; second++) {
    await readAbsentKeys(30);
    await cluster.advance("1s");
  }
  await cluster.advance("4s");
  expect(await shards()).toHaveLength(4);
});
