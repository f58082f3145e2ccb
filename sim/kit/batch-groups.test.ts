// @module-tag slow
/** The groups of a batch against simulated clusters (ADR 88). */
import { expect, it } from "vitest";
import { type Kvorum, KvorumError } from "#client";
import { seededRandom } from "#runtime";
import { startTestCluster, type TestCluster } from "./mod.ts";

/** `SEED=7` replays one seed; `SEED=1-200` or `SEEDS=200` runs a range. */
const [first = 1, last = first] = (process.env["SEED"] ?? `1-${process.env["SEEDS"] ?? 1}`)
  .split("-")
  .map(Number);
const seeds = Array.from({ length: last - first + 1 }, (_, i) => first + i);

const entries = (count: number, value: string): [string, string][] =>
  Array.from({ length: count }, (_, i) => [`k${i}`, value]);

async function get(cluster: TestCluster, path: string): Promise<string> {
  return (await cluster.fetch(`${cluster.nodes[0]?.url}${path}`)).text();
}

async function mergeAll(kv: Kvorum): Promise<void> {
  const shards = await kv.admin.listShards({ keyspace: "default" });
  const [left = 0, right = 0] = shards.map(({ id }) => id).sort((a, b) => a - b);
  await kv.admin.mergeShards(left, { with: right });
}

it("putMany and deleteMany take one command per shard, and an invalid value fails alone", async () => {
  await using cluster = await startTestCluster({ nodes: 1, shards: 4 });
  const kv = cluster.client();
  await kv.admin.changeKeyspace("default", { history_ms: 3_600_000 });
  await cluster.advance("3s");
  const writes = async (): Promise<number> =>
    Number(/^kvorum_router_writes_total (\d+)/m.exec(await get(cluster, "/metrics"))?.[1]);
  const before = await writes();
  await kv.putMany([...entries(100, "v"), ["é", "v"], [Uint8Array.of(0xff), "v"]]);
  expect(await kv.deleteMany(new Map(entries(120, "")).keys())).toEqual({ deleted: 100 });
  expect((await writes()) - before).toBe(222);
  // The keys of a command share its commit time.
  const { items } = JSON.parse(await get(cluster, "/v1/history?prefix=k&limit=1000"));
  expect(items).toHaveLength(200);
  expect(new Set(items.map(({ time }: { time: string }) => time)).size).toBeLessThanOrEqual(8);

  await kv.admin.changeSettings({ max_value_bytes: 1_024 });
  await cluster.advance("2s");
  await expect(kv.putMany([...entries(60, "v"), ["large", "x".repeat(2_000)]])).rejects.toMatchObject({
    code: "value_too_large",
    applied: entries(60, "").map(([key]) => key),
  });
  await cluster.check();
});

it("R22: a retry of a group has the first results after a split, and after a merge", async () => {
  await using cluster = await startTestCluster({ nodes: 1, shards: 1, partition: "range" });
  const kv = cluster.client();
  const send = async (id: string): Promise<unknown> => {
    const response = await cluster.fetch(`${cluster.nodes[0]?.url}/v1/batch?groups=2.1.2`, {
      method: "POST",
      headers: { "content-type": "application/json", "idempotency-key": id },
      body: JSON.stringify({ ops: [..."azcyb"].map((key) => ({ put: { key, value: id } })) }),
    });
    return response.json();
  };
  const expectShards = async (count: number): Promise<void> => {
    await cluster.advance("5s");
    expect(JSON.parse(await get(cluster, "/v1/routes")).shards).toHaveLength(count);
  };
  const together = await send("together");
  await kv.admin.splitShard(1, { at: "m" });
  await expectShards(2);
  const apart = await send("apart");
  const applied = { results: Array(5).fill({ revision: expect.any(Number) }) };
  expect([together, apart]).toEqual([applied, applied]);
  expect(await send("together")).toEqual(together);
  await mergeAll(kv);
  await expectShards(1);
  expect([await send("apart"), await send("together")]).toEqual([apart, together]);
  await cluster.check();
});

it.each(seeds)("R22, R24: putMany writes each key once under faults and splits (seed %i)", async (seed) => {
  await using cluster = await startTestCluster({ seed, shards: 2 });
  const random = seededRandom(seed);
  const kv = cluster.client({ timeout: "20s" });
  await kv.admin.changeKeyspace("default", { history_ms: 3_600_000 });
  await cluster.advance("3s");
  const rounds = 5;
  for (let round = 0; round < rounds; round++) {
    await kv.admin
      .splitShard(1 + random.below(2))
      .catch((error) => expect(error).toBeInstanceOf(KvorumError));
    await cluster.advance(random.below(600));
    const call = kv.putMany(entries(60, `${round}`));
    await cluster.advance(random.below(8));
    const node = cluster.nodes[random.below(3)];
    await node?.kill({ loseUnsynced: true });
    await cluster.advance(500 + random.below(2_000));
    await node?.start();
    await call;
  }
  const { items } = JSON.parse(await get(cluster, "/v1/history?prefix=k&limit=1000"));
  expect(items).toHaveLength(60 * rounds);
  await cluster.check();
});
