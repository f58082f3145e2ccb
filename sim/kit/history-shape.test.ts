// @module-tag slow
import { describe, expect, it } from "vitest";
import { type Kvorum, op } from "#client";
import { formCluster } from "./form-cluster.ts";
import { numbers } from "./queue-fixture.ts";
import { Cluster } from "./test-cluster.ts";

const splitBytes = 65_536;
const bothScaled = { history_keep_bytes: 4 * splitBytes };
const value = "v".repeat(4_000);

/** A cluster with the settings of `npm start` and a small `split_bytes`. */
class Fixture implements AsyncDisposable {
  readonly kv: Kvorum;
  readonly #simulation;
  readonly #cluster: Cluster;
  readonly #stop = new AbortController();
  #working: Promise<void> | undefined;
  #backlog = 0;

  constructor(nodes: number, partition: "range" | "hash" = "range") {
    this.#simulation = formCluster(1, { nodes, shards: 1, partition }, Date.UTC(2026, 0));
    this.#cluster = new Cluster(1, this.#simulation, false);
    this.kv = this.#cluster.client();
  }

  async configure(settings: Readonly<Record<string, number>>): Promise<this> {
    await this.kv.admin.changeSettings({ split_bytes: splitBytes, ...settings });
    await this.kv.admin.changeKeyspace("default", { history_ms: 86_400_000 });
    return this;
  }

  pass(ms: number): Promise<void> {
    return this.#cluster.advance(ms);
  }

  /** Waits until placement starts no more splits and merges. */
  async settle(): Promise<void> {
    for (let before = ""; ; await this.pass(8_000)) {
      const now = (await this.reshapes()).map(({ id, state }) => `${id} ${state}`).join() || "none";
      if (now === before) return;
      before = now;
    }
  }

  async reshapes() {
    return (await this.kv.admin.listOperations()).filter(({ kind }) => kind === "split" || kind === "merge");
  }

  async shards(): Promise<number> {
    return (await this.kv.admin.listShards({ keyspace: "default" })).length;
  }

  /** Counts the calls from routers to shards. */
  async calls(run: () => Promise<unknown>): Promise<number> {
    const before = this.#simulation.cluster.shardCalls;
    await run();
    return this.#simulation.cluster.shardCalls - before;
  }

  async fill(prefix: string, keys: number): Promise<void> {
    if (keys > 0)
      await this.kv.txn({ then: numbers(keys).map((i) => op.put(`${prefix}${1_000 + i}`, value)) });
  }

  async addJob(): Promise<void> {
    this.#backlog += 1;
    await this.kv.queue("jobs").add(value);
  }

  /** Runs the backlog, and then `count` jobs one by one. */
  async runJobs(count: number): Promise<void> {
    const handler = async (): Promise<void> => {
      // At these sizes, a faster worker would reach the byte limit between two reports.
      await this.pass(400);
      this.#backlog -= 1;
    };
    this.#working ??= this.kv.queue("jobs").work(handler, { signal: this.#stop.signal });
    for (let job = 0; job <= count; job++) {
      if (job > 0) await this.addJob();
      do await this.pass(500);
      while (this.#backlog > 0);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    await this.#working;
    await this.#cluster.check();
    await this.#cluster[Symbol.asyncDispose]();
  }
}

async function callsOfJobs(fixture: Fixture): Promise<number> {
  await fixture.runJobs(1);
  return fixture.calls(() => fixture.runJobs(5));
}

describe.each([
  { scaled: "split_bytes", settings: {} },
  { scaled: "history_keep_bytes too", settings: bothScaled },
])("R121: with a small $scaled", ({ settings }) => {
  it.each([
    { backlog: 0, jobs: 60, neighbours: 1 },
    { backlog: 60, jobs: 0, neighbours: 1 },
    { backlog: 60, jobs: 0, neighbours: 6 },
  ])("a queue costs what a new one does, and its neighbours keep their past: %o", async (load) => {
    await using fresh = await new Fixture(1).configure(settings);
    await using fixture = await new Fixture(1).configure(settings);
    const { kv } = fixture;
    await fixture.fill("a/", load.neighbours);
    await fixture.fill("z/", load.neighbours);
    const { revision: at } = await kv.put("a/time", "");
    for (let job = 0; job < load.backlog; job++) await fixture.addJob();
    await fixture.settle();
    await fixture.runJobs(load.jobs);
    await fixture.settle();
    expect(await callsOfJobs(fixture)).toBeLessThanOrEqual(1.3 * (await callsOfJobs(fresh)));
    expect(await kv.get("z/1000", { at })).not.toBeNull();
    expect(await kv.get("a/1000", { at })).not.toBeNull();
    expect((await fixture.reshapes()).filter(({ state }) => state !== "done")).toEqual([]);
  });

  it.each([
    { nodes: 5, neighbours: 0 },
    { nodes: 1, neighbours: 1 },
    { nodes: 1, neighbours: 19 },
  ])("a list of a deleted range takes one call, and the delete can be undone: %o", async (layout) => {
    await using fixture = await new Fixture(layout.nodes).configure(settings);
    const { kv } = fixture;
    await fixture.fill("m/", 100);
    await fixture.settle();
    await fixture.fill("a/", layout.neighbours);
    await fixture.fill("z/", layout.neighbours);
    await fixture.settle();
    const list = () => kv.scan({ prefix: "m/" }).toArray();
    await kv.deleteRange({ prefix: "m/" }, { action: "mistake" });
    await fixture.pass(8_000);
    await fixture.settle();
    expect(await fixture.calls(list)).toBe(1);
    await kv.undo({ prefix: "m/" }, { action: "mistake" });
    expect(await list()).toHaveLength(100);
  });
});

it.each(["range", "hash"] as const)(
  "R121: the neighbours of a hot key keep their past: %s",
  async (partition) => {
    await using fixture = await new Fixture(1, partition).configure(bothScaled);
    const { kv } = fixture;
    let at = 0;
    for (const key of "abcxyz") ({ revision: at } = await kv.put(key, "quiet"));
    for (let i = 0; i < 80; i++) {
      await kv.put("hot", `${i}${value}`);
      await fixture.pass(500);
    }
    for (const key of "abcxyz") expect(await kv.get(key, { at })).not.toBeNull();
    await expect(kv.get("hot", { at })).rejects.toMatchObject({ code: "compacted" });
  },
);

it("R121: keys that come and go are split from their neighbours once, and stay in one shard", async () => {
  await using fixture = await new Fixture(1).configure(bothScaled);
  const { kv } = fixture;
  await kv.put("a", "quiet");
  const { revision: at } = await kv.put("z", "quiet");
  for (let i = 1_000; i < 1_120; i++) {
    await kv.txn({ then: [op.put(`outbox/${i}`, value), op.delete(`outbox/${i - 1}`)] });
    await fixture.pass(500);
  }
  expect(await fixture.calls(() => kv.scan({ prefix: "outbox/" }).toArray())).toBe(1);
  expect((await fixture.reshapes()).map(({ kind }) => kind)).toEqual(["split", "split"]);
  for (const key of "az") expect(await kv.get(key, { at })).not.toBeNull();
});

it("R121: without a budget, history splits shards and so keeps its whole window", async () => {
  await using fixture = await new Fixture(1).configure({ ...bothScaled, history_disk_percent: 0 });
  const { revision: at } = await fixture.kv.put("a", "");
  await fixture.runJobs(40);
  expect(await fixture.shards()).toBeGreaterThan(4);
  expect(await fixture.kv.scan({}, { at }).toArray()).toHaveLength(1);
});
