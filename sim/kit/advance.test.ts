// @module-tag slow
/** A long `advance` skips time, but runs the jobs that fall due and lets workers keep theirs. @module */

import { afterAll, afterEach, beforeAll, expect, it, vi } from "vitest";
import { type Job, Kvorum, type Value, type WorkOptions } from "#client";
import { SimNode } from "../cluster/sim-node.ts";
import { startTestCluster, type TestCluster } from "./mod.ts";
import type { Cluster } from "./test-cluster.ts";

let cluster: TestCluster;
let kv: Kvorum;
const stops: (() => Promise<void>)[] = [];
/** The errors that the workers have reported without a job, such as the loss of their keys. */
const disruptions: unknown[] = [];

beforeAll(async () => {
  cluster = await startTestCluster({ shards: 1, startTime: new Date("2026-01-01") });
  kv = cluster.client();
});
afterEach(async () => {
  await Promise.all(stops.splice(0).map((stop) => stop()));
  expect(disruptions.splice(0)).toEqual([]);
});
afterAll(async () => {
  await cluster.check();
  await cluster[Symbol.asyncDispose]();
});

function work(name: string, handler: (job: Job<Value>) => unknown, options: WorkOptions<Value> = {}): void {
  const control = new AbortController();
  const onError = (error: unknown, job?: Job<Value>): void => void (job ?? disruptions.push(error));
  const ended = cluster
    .client()
    .queue(name)
    .work(handler, { ...options, onError, signal: control.signal });
  stops.push(() => {
    control.abort();
    return ended;
  });
}

it("runs waiting jobs, and each delayed one at its time", async () => {
  const queue = kv.queue("delays", undefined, { partitions: 2 });
  const addedAt = new Map<string, number>();
  const startedS: number[] = [];
  for (const delayS of [0, 20, 60, 61, 3_600]) {
    await queue.add(delayS, { id: `${delayS}`, delay: delayS * 1_000 });
    addedAt.set(`${delayS}`, await serverMs());
  }
  work("delays", async ({ id }) =>
    startedS.push(Math.round(((await serverMs()) - (addedAt.get(id) ?? 0)) / 1_000)),
  );
  await cluster.advance("1m");
  expect(startedS).toEqual([0, 20, 60]);
  await cluster.advance("2h");
  expect(startedS).toEqual([0, 20, 60, 61, 3_600]);
});

it.each(["5s", "1m"] as const)("starts a job that is due at the very end of %s", async (delay) => {
  const values: Value[] = [];
  work(delay, ({ value }) => values.push(value));
  await cluster.advance("1s");
  await kv.queue(delay).add("a", { delay });
  await cluster.advance(delay);
  expect(values).toEqual(["a"]);
});

it("runs all retries of a handler that waits for real I/O", async () => {
  await kv.queue("retries").add(1, { attempts: 5 });
  work(
    "retries",
    async () => {
      await new Promise((resolve) => setTimeout(resolve, 30));
      throw new Error("down");
    },
    { backoff: "20s" },
  );
  await cluster.advance("6m");
  expect(await kv.queue("retries").failed().toArray()).toMatchObject([{ attempts: 5, error: "Error: down" }]);
});

it("runs one job for each period of a schedule, once over all workers", async () => {
  const ids: string[] = [];
  await kv.queue("hourly").schedule("tick", 1, { every: "1h" });
  for (let i = 0; i < 2; i++) work("hourly", ({ id }) => ids.push(id));
  await cluster.advance("5h");
  const times = ids.map((id) => Date.parse(id.replace("tick@", "")));
  expect(times.map((time) => (time - (times[0] ?? 0)) / 3_600_000).slice(0, 5)).toEqual([0, 1, 2, 3, 4]);
  expect(await serverMs()).toBeLessThan((times.at(-1) ?? 0) + 3_601_000);
});

it("keeps a rate", async () => {
  let runs = 0;
  for (let i = 0; i < 10; i++) await kv.queue("rated").add(i);
  work("rated", () => runs++, { rate: { jobs: 2, per: "1m" } });
  await cluster.advance("150s");
  expect(runs).toBe(6);
});

it("R92: a running job stays with its worker until its timeout, while a lock expires", async () => {
  const jobs: Job<Value>[] = [];
  await kv.queue("long").add(1, { attempts: 1 });
  work("long", (job) => new Promise(() => jobs.push(job)), { timeout: "50m" });
  await kv.lock("abandoned", { ttl: "15s" });
  await cluster.advance("45m");
  expect([jobs.map(({ signal }) => signal.aborted), await kv.get("abandoned")]).toEqual([[false], null]);
  const [key] = await kv.scan({ prefix: "queues/{long/0}/workers/" }).toArray();
  expect(Number(key?.expires) - (await serverMs())).toBeLessThanOrEqual(15_000);
  await cluster.advance("10m");
  expect(await kv.queue("long").failed().toArray()).toMatchObject([
    { error: expect.stringContaining("timeout") },
  ]);
});

it("skips the time in which no job is due", async () => {
  const { seams } = (cluster as Cluster).clientSeams();
  let requests = 0;
  const control = new AbortController();
  const counted = new Kvorum({
    urls: cluster.nodes.map(({ url }) => url),
    seams,
    fetch(url, init) {
      requests += 1;
      return cluster.fetch(url, init);
    },
  });
  const ended = counted.queue("idle").work(() => {}, { signal: control.signal });
  await cluster.advance("4h");
  // Renewals alone would be 2,880.
  expect(requests).toBeLessThan(100);
  control.abort();
  await ended;
});

it("skips a week between the jobs of a schedule in a few pauses, and the worker still sees new jobs", async () => {
  const ids: string[] = [];
  await kv.queue("weekly").schedule("tick", 1, { every: "7d" });
  work("weekly", ({ id }) => ids.push(id.split("@")[0]!));
  await cluster.advance("1s");
  const resumes = vi.spyOn(SimNode.prototype, "resume");
  await cluster.advance("7d");
  const pauses = resumes.mock.calls.length / cluster.nodes.length;
  resumes.mockRestore();
  await kv.queue("weekly").add(1, { id: "later" });
  await cluster.advance("1s");
  expect(ids).toEqual(["tick", "later"]);
  // A worker wakes at least once a day.
  expect(pauses).toBeLessThan(10);
});

it.each(["watched/", "queues/{watched/0}/"])(
  "a user's watch of %s has no gap after a day",
  async (prefix) => {
    const watch = kv.watch({ prefix }, { initial: true, onCompacted: "throw" });
    const changes = watch[Symbol.asyncIterator]();
    expect(await changes.next()).toMatchObject({ value: { type: "ready" } });
    const next = changes.next();
    await cluster.advance("1d");
    await kv.put(`${prefix}a`, 1);
    expect(await next).toMatchObject({ value: { type: "put" } });
    await changes.return?.(undefined);
  },
);

it("R111: a watch does not take the pause of its own node for an outage of a shard", async () => {
  await using alone = await startTestCluster({ nodes: 1, shards: 2 });
  const client = alone.client();
  const reports: unknown[] = [];
  const watch = client.watch({ prefix: "" }, { initial: true, onBehind: (ranges) => reports.push(ranges) });
  const changes = watch[Symbol.asyncIterator]();
  expect(await changes.next()).toMatchObject({ value: { type: "ready" } });
  const next = changes.next();
  for (const duration of ["30s", "1m", "1h"] as const) await alone.advance(duration);
  await client.put("a", 1);
  expect(await next).toMatchObject({ value: { type: "put" } });
  await changes.return?.(undefined);
  expect(reports).toEqual([]);
});

async function serverMs(): Promise<number> {
  await kv.put("clock", "", { ttl: "1h" });
  return Number((await kv.get("clock"))?.expires) - 3_600_000;
}
