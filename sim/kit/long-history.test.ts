import { expect, it } from "vitest";
import { Kvorum, type Version } from "#client";
import { startTestCluster, type TestCluster } from "./mod.ts";
import type { Cluster } from "./test-cluster.ts";

/** A client whose requests with this text in their URL are counted. `onRequest` runs before each. */
function counted(cluster: TestCluster, text: string, timeout: "10s" | "2s" = "10s") {
  const calls = { count: 0, onRequest: async (_url: string): Promise<void> => {} };
  const kv = new Kvorum({
    ...(cluster as Cluster).clientSeams(),
    urls: cluster.nodes.map(({ url }) => url),
    timeout,
    batching: false,
    fetch: async (url, init) => {
      if (String(url).includes(text)) {
        calls.count += 1;
        await calls.onRequest(String(url));
      }
      return await cluster.fetch(url, init);
    },
  });
  return { kv, calls };
}

/** Writes keys in an order that scatters the times over them. The keys of a batch share few commit times. */
async function load(kv: Kvorum, prefix: string, count: number): Promise<void> {
  await kv.putMany(Array.from({ length: count }, (_, i) => [`${prefix}${(i * 7_919) % count}`, i]));
}

const linesOf = (changes: readonly Version<unknown>[]): string[] =>
  changes.map(({ time, key, ...rest }) => `${time} ${key} ${"value" in rest ? rest.value : ""}`);

async function expectedLines(kv: Kvorum, prefix: string): Promise<string[]> {
  const byKey = await kv.history({ prefix }, { order: "key" }).toArray();
  return linesOf(byKey.sort((a, b) => b.time - a.time || (a.key < b.key ? -1 : 1)));
}

it("R138: a large listing by time is divided only for a caller that merges its parts", async () => {
  await using cluster = await startTestCluster({ nodes: 1, partition: "range" });
  const kv = cluster.client();
  // Each slice has newer versions than those before it, so that it selects all that it passes.
  for (let first = 10_000; first < 16_000; first += 500)
    await kv.putMany(Array.from({ length: 500 }, (_, i) => [`u/${first + i}`, i]));
  const expected = await expectedLines(kv, "u/");
  const page = async (query: string, headers = {}) =>
    (await (await cluster.fetch(`${cluster.nodes[0]?.url}/v1/history?${query}`, { headers })).json()) as {
      items: Version<unknown>[];
      parts?: string[];
    };
  const whole = await page("prefix=u/&limit=1000");
  expect([linesOf(whole.items), whole.parts]).toEqual([expected.slice(0, 1_000), undefined]);
  const { parts = [] } = await page("prefix=u/&limit=1000", { "kvorum-parts": "1" });
  expect(parts).toHaveLength(1);
  expect(linesOf(await kv.history({ prefix: "u/" }).toArray())).toEqual(expected);
  // The cursor of a part does not widen the range that was authorised.
  expect((await page(`prefix=v/&cursor=${parts[0]}`)).items).toEqual([]);
  expect(await page(`prefix=u/&order=key&cursor=${parts[0]}`)).toMatchObject({ code: "bad_parameter" });
});

it("a listing is complete while the window reaches back to the keyspace's creation", async () => {
  await using cluster = await startTestCluster({ nodes: 1, history: "1m" });
  const send = async (method: string, path: string, body?: object): Promise<{ complete?: boolean }> => {
    const json = body && { headers: { "content-type": "application/json" }, body: JSON.stringify(body) };
    const response = await cluster.fetch(`${cluster.nodes[0]?.url}/v1/${path}`, { method, ...json });
    expect(response.ok).toBe(true);
    return (await response.json()) as { complete?: boolean };
  };
  const names = ["default", "late", "longer", "interrupted"];
  const complete = async (): Promise<string[]> => {
    const pages = await Promise.all(names.map((name) => send("GET", `ks/${name}/history?prefix=`)));
    return names.filter((_, i) => pages[i]?.complete === true);
  };
  const keep = (name: string, ms: number) => send("PATCH", `admin/keyspaces/${name}`, { history_ms: ms });
  for (const name of names.slice(1))
    await send("POST", "admin/keyspaces", { name, shards: 1, history_ms: name === "late" ? 0 : 60_000 });
  await keep("interrupted", 0);
  for (const name of names.slice(1)) await keep(name, 3_600_000);
  expect(await complete()).toEqual(["default", "longer"]);
  await cluster.advance("61s");
  expect(await complete()).toEqual(["longer"]);
  await keep("default", 3_600_000);
  await cluster.advance("1s");
  expect(await complete()).toEqual(["longer"]);
});

it.for(["range", "hash"] as const)(
  "R138: a listing of a %s keyspace continues through a failover, and its requests grow with its size",
  { tags: ["slow"] },
  async (partition) => {
    await using cluster = await startTestCluster({ partition, shards: partition === "hash" ? 2 : 1 });
    const { kv, calls } = counted(cluster, "/history");
    await load(cluster.client(), "u/", 45_000);
    const expected = await expectedLines(kv, "u/");
    calls.count = 0;
    expect(linesOf(await kv.history({ prefix: "u/" }, { limit: 5 }).toArray())).toEqual(expected.slice(0, 5));
    expect(calls.count).toBeLessThan(6);
    calls.count = 0;
    calls.onRequest = async () => {
      if (calls.count === 8) await (await cluster.leaderOf("u/1")).kill();
    };
    expect(linesOf(await kv.history({ prefix: "u/" }).toArray())).toEqual(expected);
    // A request passes a bounded number of versions, and a page has up to 1,000.
    expect(calls.count).toBeLessThan(110);
  },
);

it.for(["range", "hash"] as const)(
  "R138: a filter finds changes behind more versions of one key than a request passes (%s)",
  { tags: ["slow"] },
  async (partition) => {
    await using cluster = await startTestCluster({ nodes: 1, partition, shards: 1 });
    const { kv, calls } = counted(cluster, "/history");
    const writer = cluster.client();
    for (let round = 0; round < 3; round++) {
      for (const key of ["a", "hot", "z"]) await writer.put(key, round, { action: "wanted" });
      for (let i = 0; i < 30; i++) await writer.put("hot", "x".repeat(600_000));
    }
    const changes = await kv.history({ prefix: "" }, { action: "wanted" }).toArray();
    expect(changes.map((change) => `${change.key}${"value" in change && change.value}`).join(" ")).toBe(
      "z2 hot2 a2 z1 hot1 a1 z0 hot0 a0",
    );
    expect(calls.count).toBeGreaterThan(3);
    expect(calls.count).toBeLessThan(10);
  },
);

it.for(["range", "hash"] as const)(
  "R138: the purge of one key in a %s keyspace outlasts its timeout and a failover",
  { tags: ["slow"] },
  async (partition) => {
    await using cluster = await startTestCluster({ partition });
    const writer = cluster.client();
    await writer.put("hotter", 1);
    for (let i = 0; i < 10; i++)
      await Promise.all(Array.from({ length: 1_000 }, () => writer.increment("hot")));
    const { kv, calls } = counted(cluster, "purge=true", "2s");
    const heal = cluster.network({ delay: "50ms" });
    const leader = await cluster.leaderOf("hot");
    const paths: string[] = [];
    calls.onRequest = async (url) => {
      paths.push(new URL(url).pathname);
      if (leader.isUp && url.includes("cursor=")) await leader.kill();
    };
    expect(await kv.delete("hot", { purge: true })).toEqual({ deleted: true });
    heal();
    expect([paths[0], paths.at(-1), leader.isUp]).toEqual(["/v1/kv/hot", "/v1/scan", false]);
    expect((await writer.history({ prefix: "hot" }).toArray()).map(({ key }) => key)).toEqual(["hotter"]);
  },
);

it.for(["range", "hash"] as const)(
  "R138: a purge ends although its key in a %s keyspace gets versions faster than it erases them",
  { tags: ["slow"] },
  async (partition) => {
    await using cluster = await startTestCluster({ partition, shards: 1 });
    const kv = cluster.client();
    const increment = (length: number) => Promise.all(Array.from({ length }, () => kv.increment("hot")));
    await increment(4_000);
    const [old] = await kv.history("hot", { limit: 1 }).toArray();
    // A request then has time for one slice.
    cluster.network({ delay: "40ms" });
    const url = `${(await cluster.leaderOf("hot")).url}/v1/scan?prefix=hot&purge=true&timeout=`;
    await kv.delete("hot");
    let cursor: string | null = "";
    for (let requests = 0; cursor !== null; requests++) {
      expect(requests).toBeLessThan(8);
      const query: string = cursor === "" ? "400ms" : `250ms&cursor=${cursor}`;
      const response = await cluster.fetch(url + query, { method: "DELETE" });
      expect(response.status).toBe(200);
      ({ cursor } = (await response.json()) as { cursor: string | null });
      await increment(1_100);
      expect(await kv.get("hot", { at: old?.time })).toBeNull();
    }
    expect(await kv.history("hot", { until: old?.time }).toArray()).toEqual([]);
  },
);
