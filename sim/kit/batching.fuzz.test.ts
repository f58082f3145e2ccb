// @module-tag slow
/** The client's batching and leader routing, against simulated clusters. */
import { expect, it } from "vitest";
import { type Kvorum, KvorumError } from "#client";
import { type Random, seededRandom } from "#runtime";
import { startTestCluster, type TestCluster } from "./mod.ts";

/** `SEED=7` replays one seed; `SEED=1-200` or `SEEDS=200` runs a range. */
const [first = 1, last = first] = (process.env["SEED"] ?? `1-${process.env["SEEDS"] ?? 1}`)
  .split("-")
  .map(Number);
const seeds = Array.from({ length: last - first + 1 }, (_, i) => first + i);

async function counted(cluster: TestCluster, pattern: RegExp): Promise<number[]> {
  const pages = cluster.nodes.map(async ({ url }) => (await cluster.fetch(`${url}/metrics`)).text());
  return (await Promise.all(pages)).map((page) =>
    [...page.matchAll(pattern)].reduce((sum, [, count]) => sum + Number(count), 0),
  );
}

const requestsOf = (route: string): RegExp =>
  new RegExp(`^kvorum_http_requests_total\\{resource="${route}".* (\\d+)$`, "gm");

/** Injects one fault. @returns the function that ends it */
async function inject(cluster: TestCluster, kv: Kvorum, random: Random): Promise<() => unknown> {
  const node = cluster.nodes[random.below(3)]!;
  switch (random.below(5)) {
    case 0:
      await node.kill({ loseUnsynced: true });
      return () => node.start();
    case 1:
      return cluster.partition([node]);
    case 2:
      return cluster.network({ drop: 0.1, delay: 20 });
    case 3: {
      const paused = node.pause(4_000);
      return () => paused;
    }
    default:
      await kv.admin.splitShard(1 + random.below(3)).catch(() => {});
      return () => {};
  }
}

it.each(seeds)("R22, R24: batched increments count exactly once under faults (seed %i)", async (seed) => {
  await using cluster = await startTestCluster({ seed, shards: 3 });
  const random = seededRandom(seed);
  const kv = cluster.client();
  const counters = Array.from({ length: 8 }, (_, i) => ({
    key: `n${i}`,
    values: [] as number[],
    unknown: 0,
  }));
  const increment = async (counter: (typeof counters)[number]): Promise<void> => {
    try {
      const timeout = random.below(4) === 0 ? 300 : 20_000;
      counter.values.push((await kv.increment(counter.key, 1, { timeout })).value);
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      if (error.outcome !== "not_applied") counter.unknown += 1;
    }
  };
  for (let round = 0; round < 6; round++) {
    const calls = Promise.all(
      Array.from({ length: 24 }, async (_, i) => {
        for (let n = 0; n < 2; n++) await increment(counters[i % counters.length]!);
      }),
    );
    // The fault meets calls that are in flight.
    await cluster.advance(random.below(6));
    const heal = await inject(cluster, kv, random);
    await cluster.advance(500 + random.below(3_000));
    await heal();
    await calls;
  }
  await cluster.advance("2s");
  for (const { key, values, unknown } of counters) {
    const total = Number((await kv.get(key))?.value);
    expect(new Set(values).size).toBe(values.length);
    expect(total).toBeGreaterThanOrEqual(values.length);
    expect(total).toBeLessThanOrEqual(values.length + unknown);
  }
  expect(Math.max(...(await counted(cluster, requestsOf("multiplex"))))).toBeGreaterThan(0);
  await cluster.check();
});

it("a stalled shard delays only its own keys", async () => {
  await using cluster = await startTestCluster({ shards: 6 });
  const [entry, stalled] = cluster.nodes;
  const keys = Array.from({ length: 30 }, (_, i) => `k${i}`);
  const unaffected: string[] = [];
  for (const key of keys) if ((await cluster.leaderOf(key)) !== stalled) unaffected.push(key);
  expect(unaffected.length).toBeLessThan(keys.length);
  const kv = cluster.client({ urls: entry!.url });
  const heal = cluster.partition([stalled!]);
  const done: string[] = [];
  const puts = Promise.all(keys.map((key) => kv.put(key, 1).then(() => done.push(key))));
  await cluster.advance(100);
  expect(done.sort()).toEqual(unaffected.sort());
  heal();
  await puts;
  expect(await counted(cluster, requestsOf("multiplex"))).toEqual([1, 0, 0]);
});

it("a busy client sends each key to its leader, and follows a failover", async () => {
  await using cluster = await startTestCluster({ shards: 6 });
  const kv = cluster.client();
  const keys = Array.from({ length: 60 }, (_, i) => `k/é{${i}}`);
  const expectRouted = async (): Promise<void> => {
    // Outdated routes are noticed by one round, fetched during the next, and used by the third.
    for (let round = 0; round < 3; round++) {
      await Promise.all(keys.map((key) => kv.put(key, 1)));
      await cluster.advance("2s");
    }
    const led = [0, 0, 0];
    for (const key of keys) led[cluster.nodes.indexOf(await cluster.leaderOf(key))]! += 1;
    const before = await counted(cluster, requestsOf("key"));
    await Promise.all(keys.map((key) => kv.put(key, 2)));
    expect((await counted(cluster, requestsOf("key"))).map((count, i) => count - before[i]!)).toEqual(led);
  };
  await expectRouted();
  const victim = await cluster.leaderOf(keys[0]!);
  await victim.kill();
  await Promise.all(keys.map((key) => kv.put(key, 3)));
  await victim.start();
  await cluster.advance("1m");
  await expectRouted();
});

it("a client that only reads avoids a leader's node once it has responded with an error", async () => {
  await using cluster = await startTestCluster({ shards: 1 });
  const kv = cluster.client({ timeout: "3s" });
  await Promise.all(Array.from({ length: 60 }, () => kv.get("k")));
  await cluster.advance(100);
  const leader = await cluster.leaderOf("k");
  cluster.partition([leader]);
  const before = await counted(cluster, requestsOf("key"));
  for (let i = 0; i < 4; i++) await kv.get("k");
  const at = cluster.nodes.indexOf(leader);
  expect((await counted(cluster, requestsOf("key")))[at]! - before[at]!).toBe(1);
});
