// @module-tag slow
import { describe, expect, it } from "vitest";
import { type Kvorum, op } from "#client";
import { type Random, seededRandom } from "#runtime";
import { startTestCluster, type TestCluster } from "./mod.ts";

interface Shard {
  readonly keyspace: string;
  /** In hexadecimal. */
  readonly start: string | null;
  readonly leader: string;
  readonly replicas: readonly { readonly node: string }[];
  readonly bytes: number;
  readonly writes_per_s: number;
}

interface Operation {
  readonly kind: string;
  readonly state: string;
  readonly detail?: string;
}

type Request = (kv: Kvorum, random: Random, number: number) => Promise<unknown>;

const padded = (value: number): string => String(value).padStart(6, "0");

interface FixtureOptions {
  readonly seed?: number;
  readonly nodes?: number;
  readonly replicas?: number;
}

/** A shard with followers, and a node that a split could bring in. */
const replicated = { nodes: 4, replicas: 3 };

/**
 * A range keyspace of one shard, which a client loads with several times `split_qps`. By default it has one
 * replica, so that each of three nodes can take a third.
 */
class Fixture implements AsyncDisposable {
  readonly cluster: TestCluster;
  readonly kv: Kvorum;
  readonly #random = seededRandom("automatic splits");
  #requests = 0;

  constructor(cluster: TestCluster) {
    this.cluster = cluster;
    this.kv = this.client();
  }

  /** A shard samples one key of a batch, so this client sends each request alone. */
  client(urls: string | readonly string[] = this.cluster.nodes.map(({ url }) => url)): Kvorum {
    return this.cluster.client({ urls, batching: false }).keyspace("r");
  }

  static async start(
    settings: object = {},
    { replicas = 1, ...options }: FixtureOptions = {},
  ): Promise<Fixture> {
    // Revisions select the anchors of key history, so a run also depends on its start.
    const startTime = new Date("2026-01-01");
    const fixture = new Fixture(await startTestCluster({ shards: 1, startTime, ...options }));
    await fixture.admin("PATCH", "config", { split_qps: 10, ...settings });
    await fixture.admin("POST", "keyspaces", { name: "r", partition: "range", shards: 1, replicas });
    await fixture.cluster.advance("1s");
    return fixture;
  }

  [Symbol.asyncDispose](): PromiseLike<void> {
    return this.cluster[Symbol.asyncDispose]();
  }

  async admin(method: string, path: string, body?: object): Promise<unknown> {
    const response = await this.cluster.fetch(`${this.cluster.nodes[0]?.url}/v1/admin/${path}`, {
      method,
      ...(body && { headers: { "content-type": "application/json" }, body: JSON.stringify(body) }),
    });
    const text = await response.text();
    expect(response.ok, text).toBe(true);
    return JSON.parse(text);
  }

  /** Makes about 40 requests per second, ten at a time. Any failure fails the test. */
  async load(seconds: number, request: Request): Promise<void> {
    for (let quarter = 0; quarter < 4 * seconds; quarter++) {
      await Promise.all(Array.from({ length: 10 }, () => request(this.kv, this.#random, this.#requests++)));
      await this.cluster.advance(240);
    }
  }

  /** Writes until the shard has split, and expects three parts with similar shares of those writes. */
  async expectThirds(draw: (random: Random, number: number) => string): Promise<void> {
    const keys: string[] = [];
    await this.load(9, (kv, random, number) => {
      const key = draw(random, number);
      keys.push(key);
      return kv.put(key, "v");
    });
    const boundaries = await this.boundaries();
    expect(boundaries).toHaveLength(2);
    const parts = keys.map((key) => boundaries.filter((boundary) => boundary <= key).length);
    for (const part of [0, 1, 2]) {
      const share = parts.filter((other) => other === part).length / keys.length;
      expect(share, `part ${part}`).toBeGreaterThan(0.1);
      expect(share, `part ${part}`).toBeLessThan(0.45);
    }
  }

  async shards(): Promise<Shard[]> {
    const { items } = (await this.admin("GET", "shards")) as { items: Shard[] };
    return items.filter(({ keyspace }) => keyspace === "r");
  }

  async boundaries(): Promise<string[]> {
    return (await this.shards())
      .flatMap(({ start }) => (start ? [Buffer.from(start, "hex").toString()] : []))
      .sort();
  }

  async operations(kind: string, state: string): Promise<Operation[]> {
    const { items } = (await this.admin("GET", "operations")) as { items: Operation[] };
    return items.filter((operation) => operation.kind === kind && operation.state === state);
  }

  /**
   * Expects that each node leads one shard, and that none has more than `shareMax` of the load.
   */
  async expectSpread(shareMax: number): Promise<void> {
    const shards = await this.shards();
    const total = shards.reduce((sum, shard) => sum + shard.writes_per_s, 0);
    for (const { start, writes_per_s: writes } of shards) {
      expect(writes / total, `${start}`).toBeGreaterThan(0.1);
      expect(writes / total, `${start}`).toBeLessThan(shareMax);
    }
    const names = this.cluster.nodes.map(({ name }) => name);
    expect(shards.map(({ leader }) => leader).sort()).toEqual(names);
  }

  async expectOneShard(reason: string): Promise<void> {
    expect(await this.boundaries()).toEqual([]);
    const details = (await this.operations("split", "failed")).map(({ detail }) => detail);
    expect(details).toEqual([expect.stringContaining(reason)]);
  }
}

/** A rank from 0 to `count` − 1, with a probability of about 1 / (rank + 1). */
function zipf(random: Random, count: number): number {
  return Math.floor((count + 1) ** (random.below(1e6) / 1e6)) - 1;
}

describe("a shard splits by load", () => {
  it("with uniform keys, into one shard for each node and no more", async () => {
    await using fixture = await Fixture.start();
    await fixture.load(36, (kv, random) => kv.put(padded(random.below(10_000)), "v"));
    expect(await fixture.shards()).toHaveLength(3);
    await fixture.expectSpread(0.45);
    await fixture.cluster.check();
  });

  it("with Zipf's distribution, by the requests and not by the keys", async () => {
    await using fixture = await Fixture.start();
    await fixture.expectThirds((random) => padded(zipf(random, 10_000)));
  });

  it("with one hot prefix, inside that prefix", async () => {
    await using fixture = await Fixture.start();
    await fixture.expectThirds((random) => {
      const tenant = random.chance(0.9) ? 5 : random.below(10);
      return `tenant-${tenant}/${padded(random.below(10_000))}`;
    });
    const inside = expect.stringMatching(/^tenant-5\/\d+$/);
    expect(await fixture.boundaries()).toEqual([inside, inside]);
  });

  it("with a key that has half of the load, around that key and then no further", async () => {
    await using fixture = await Fixture.start();
    // One client would send its concurrent writes of the key as one request, which costs less CPU time.
    const clients = Array.from({ length: 10 }, () => fixture.client());
    await fixture.load(30, (_kv, random, number) =>
      clients[number % 10]!.put(random.chance(0.5) ? "0" : padded(random.below(1e4)), "v"),
    );
    expect(await fixture.shards()).toHaveLength(3);
    await fixture.expectSpread(0.6);
  });

  it("with batches, whose operations need not stay together", async () => {
    await using fixture = await Fixture.start();
    const put = (random: Random) => op.put(padded(random.below(10_000)), "v");
    await fixture.load(9, (kv, random) => kv.batch(Array.from({ length: 4 }, () => put(random))));
    expect(await fixture.shards()).toHaveLength(3);
  });

  it("with ascending keys under several prefixes, between the prefixes", async () => {
    await using fixture = await Fixture.start();
    await fixture.expectThirds((random, number) => `log-${random.below(3)}/${padded(number)}`);
    expect(await fixture.boundaries()).toEqual(["log-1/", "log-2/"]);
  });

  it("with several collections, between them", async () => {
    await using fixture = await Fixture.start();
    const indexes = { size: { by: (record: unknown) => String(record).length } };
    const collections = ["a", "b", "c"].map((name) => fixture.kv.collection(name, { indexes }));
    await fixture.load(9, async (_, random, number) =>
      collections[number % 3]?.put(`${random.below(1e4)}`, "v"),
    );
    expect(await fixture.boundaries()).toEqual(["b!", "c!"]);
  });

  it.each([1, 7, 11])("with a queue of several partitions, between them (seed %i)", async (seed) => {
    await using fixture = await Fixture.start({}, { seed });
    await useQueue(fixture, 6);
    const between = expect.stringMatching(/^queues\/\{jobs\/\d\}\/$/);
    expect(await fixture.boundaries()).toEqual([between, between]);
  });
});

it("R121, R124: the parts of a split by load merge under a light load, and keep their keys and past", async () => {
  await using fixture = await Fixture.start();
  const { kv, cluster } = fixture;
  await fixture.admin("PATCH", "keyspaces/r", { history_ms: 86_400_000 });
  await cluster.advance("1s");
  const keys = Array.from({ length: 100 }, (_, at) => padded(100 * at));
  for (const key of keys) await kv.put(key, "first");
  const { revision } = await kv.put("mark", "");
  // A keyspace keeps a shard for each node, so the second hot range makes the surplus.
  await fixture.load(9, (kv, random) => kv.put(padded(random.below(10_000)), "v"));
  await fixture.load(40, (kv, random) => kv.put(padded(random.below(1_000)), "v"));
  expect((await fixture.shards()).length).toBeGreaterThan(3);
  const entries = await kv.scan({}).toArray();
  for (let seconds = 0; (await fixture.shards()).length > 3; seconds += 5) {
    expect(seconds).toBeLessThan(900);
    await kv.get(keys[seconds % keys.length]!);
    await cluster.advance("5s");
  }
  expect(await kv.scan({}).toArray()).toEqual(entries);
  for (const key of keys) expect((await kv.get(key, { at: revision }))?.value).toBe("first");
  await cluster.check();
});

/** Adds jobs for nine seconds, while a worker completes them. */
async function useQueue(fixture: Fixture, partitions: number): Promise<void> {
  const queue = fixture.kv.queue("jobs", undefined, { partitions });
  const stop = new AbortController();
  let completed = 0;
  const working = queue.work(async () => void completed++, { concurrency: 4, signal: stop.signal });
  await fixture.load(9, () => queue.add("job"));
  stop.abort();
  await working;
  expect(completed).toBeGreaterThan(300);
}

describe("a shard does not split by load", () => {
  it("R145: if every node holds it", async () => {
    await using fixture = await Fixture.start({}, { replicas: 3 });
    await fixture.load(12, (kv, random) => kv.put(padded(random.below(10_000)), "v"));
    expect(await fixture.shards()).toHaveLength(1);
  });

  it("with one hot key", async () => {
    await using fixture = await Fixture.start({}, replicated);
    // One client would send its concurrent writes of the key as one request.
    const clients = Array.from({ length: 10 }, () => fixture.client());
    await fixture.load(9, (_kv, random, number) =>
      clients[number % 10]!.put(random.chance(0.95) ? "5" : `${random.below(1e4)}`, "v"),
    );
    await fixture.expectOneShard("on one key");
  });

  it("with ascending keys", async () => {
    await using fixture = await Fixture.start({}, replicated);
    await fixture.load(9, (kv, _, number) => kv.put(`events/${padded(number)}`, "v"));
    await fixture.expectOneShard("the load moves");
  });

  it("with a queue of one partition", async () => {
    await using fixture = await Fixture.start({}, replicated);
    await useQueue(fixture, 1);
    await fixture.expectOneShard("");
  });

  it("with lists that cover the keys of the other requests", async () => {
    await using fixture = await Fixture.start({}, replicated);
    const [shard] = await fixture.shards();
    const leader = fixture.cluster.nodes.find(({ name }) => name === shard?.leader);
    const kv = fixture.client(leader?.url ?? "");
    await fixture.load(9, (_, random) =>
      random.chance(0.3) ? kv.scan({ prefix: "k" }).toArray() : kv.put(`k${random.below(20)}`, "v"),
    );
    await fixture.expectOneShard("keys that the same requests use");
  });

  it("with transfers between random accounts, even if a follower serves most requests", async () => {
    await using fixture = await Fixture.start({}, replicated);
    const [shard] = await fixture.shards();
    const follower = shard?.replicas.find(({ node }) => node !== shard.leader);
    const kv = fixture.client(fixture.cluster.nodes.find(({ name }) => name === follower?.node)?.url ?? "");
    await fixture.load(9, async (_, random) => {
      const accounts = [random.below(500) * 2, random.below(500) * 2 + 1].map(padded);
      for (const account of accounts) await kv.get(account);
      await kv.txn({ then: accounts.map((account, i) => op.increment(account, i === 0 ? -1 : 1)) });
    });
    await fixture.expectOneShard("keys that the same requests use");
  });
});

describe("growing data", () => {
  const value = "v".repeat(500);
  const limit = 64 * 1024;

  it("splits an ascending tail by size, although its load cannot be divided", async () => {
    await using fixture = await Fixture.start({ split_bytes: 4 * limit }, replicated);
    // The listed size would include key history, which does not count towards the limit.
    await fixture.admin("PATCH", "keyspaces/r", { history_ms: 0 });
    await fixture.load(24, (kv, _, number) => kv.put(`events/${padded(number)}`, value));
    await fixture.cluster.advance("3s");
    expect(await fixture.operations("split", "failed")).not.toEqual([]);
    const shards = await fixture.shards();
    expect(shards.length).toBeGreaterThan(2);
    for (const { bytes } of shards) expect(bytes).toBeLessThanOrEqual(4 * limit);
  });

  it("splits between prefixes, spreads the leaders, and merges nothing back", async () => {
    const settings = { split_bytes: limit, split_qps: 3_000, merge_enabled: true };
    await using fixture = await Fixture.start(settings, { replicas: 3 });
    await fixture.load(14, (kv, random, number) => kv.put(`users/${random.below(40)}/${number}`, value));
    await fixture.cluster.advance("4s");
    const boundaries = await fixture.boundaries();
    expect(boundaries.length).toBeGreaterThan(3);
    for (const boundary of boundaries) expect(boundary).toMatch(/^users\/\d+\/$/);
    await fixture.cluster.advance("11m");
    await fixture.cluster.advance("5s");
    expect(await fixture.boundaries()).toEqual(boundaries);
    const leaders = new Set((await fixture.shards()).map(({ leader }) => leader));
    expect(leaders.size).toBe(3);
  });
});
