// @module-tag slow
import { expect, it } from "vitest";
import { startTestCluster, type TestCluster } from "./mod.ts";

async function send(cluster: TestCluster, method: string, path: string, body?: object) {
  const response = await cluster.fetch(`${cluster.nodes[0]!.url}/v1/${path}`, {
    method,
    ...(body && { headers: { "content-type": "application/json" }, body: JSON.stringify(body) }),
  });
  return {
    status: response.status,
    ...((await response.json()) as { cursor?: string | null; items?: { key: string }[]; detail?: string }),
  };
}

it.each(["hash", "range"])(
  "R77: a purge erases the versions and names of its keys in a %s keyspace, and no others",
  async (partition) => {
    await using cluster = await startTestCluster({ shards: 1 });
    await send(cluster, "POST", "admin/keyspaces", { name: "h", partition, shards: 3, history_ms: 60_000 });
    const kv = cluster.client().keyspace("h");
    const inside = Array.from({ length: 20 }, (_, i) => `u/${i}`);
    const outside = ["a", "u", "u0", "z"];
    for (const value of ["1", "2"])
      await Promise.all([...inside, ...outside].map((key) => kv.put(key, value)));
    await kv.delete("u/3");
    const listed = async (): Promise<string[]> => {
      const { items = [] } = await send(cluster, "GET", "ks/h/history?prefix=&limit=1000");
      return items.map(({ key }) => key).sort();
    };

    expect(await send(cluster, "DELETE", "ks/h/scan?prefix=u/&purge=true")).toEqual({
      status: 200,
      deleted: 19,
      cursor: null,
    });
    expect(await listed()).toEqual(outside.flatMap((key) => [key, key]));
    expect(await send(cluster, "DELETE", "ks/h/kv/u?purge=true")).toMatchObject({
      status: 200,
      deleted: true,
    });
    expect(await listed()).toEqual(["a", "a", "u0", "u0", "z", "z"]);
    await kv.delete("a", { purge: true });
    await kv.deleteRange({ start: "u0", end: "v" }, { purge: true });
    expect(await listed()).toEqual(["z", "z"]);
    expect((await send(cluster, "PUT", "ks/h/kv/a?purge=true", {})).status).toBe(400);
  },
);

it("a purge that cannot reach a shard says so, and continues from its cursor", async () => {
  await using cluster = await startTestCluster({ shards: 1 });
  await send(cluster, "POST", "admin/keyspaces", { name: "h", shards: 3, replicas: 1, history_ms: 60_000 });
  const kv = cluster.client().keyspace("h");
  await Promise.all(Array.from({ length: 20 }, (_, i) => kv.put(`u/${i}`, "1")));
  await kv.deleteRange({ prefix: "u/" });
  await cluster.nodes[2]!.kill();
  const next = (cursor: unknown) =>
    send(cluster, "DELETE", `ks/h/scan?prefix=u/&purge=true&timeout=1s&cursor=${cursor}`);
  // The purge from the first key on: the marker, and the checksum of an empty position.
  let page = await next("~47DEQg");
  if (page.status === 200) page = await next(page.cursor);
  expect(page).toMatchObject({ status: 504, detail: expect.stringContaining("old versions remain") });
  await cluster.nodes[2]!.start();
  await cluster.advance("3s");
  expect(await next("~47DEQg")).toEqual({ status: 200, deleted: 0, cursor: null });
  expect((await send(cluster, "GET", "ks/h/history?prefix=")).items).toEqual([]);
  expect((await send(cluster, "DELETE", "ks/h/scan?prefix=u/&cursor=~47DEQg")).status).toBe(400);
});
