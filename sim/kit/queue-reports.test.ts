// @module-tag slow
/** What a queue reports to its application: warnings, errors and the results of `add`. */
import { afterAll, afterEach, expect, it } from "vitest";
import * as z from "zod";
import { json, Kvorum } from "#client";
import { startTestCluster } from "./mod.ts";
import { empty, fail, QueueFixture } from "./queue-fixture.ts";
import { asRival } from "./rival.ts";

const cluster = await startTestCluster({ nodes: 1, shards: 2 });
const { kv, spawn, killAll, take } = new QueueFixture(cluster);

afterEach(killAll);
afterAll(() => cluster[Symbol.asyncDispose]());

it("an outage gives one warning, however many sessions it ends", async () => {
  const worker = spawn();
  worker.losesResponse = ({ what }) => what.includes("/workers/");
  void worker.kv.queue("outage").work(fail, { ttl: "3s" });
  await cluster.advance("9s");
  expect(new Set(worker.requests.map(({ what }) => what)).size).toBeGreaterThan(3);
  expect(worker.warnings).toEqual([expect.stringMatching(/^queue "outage": .*(unavailable|timeout)$/)]);
});

it("a worker that a full keyspace rejects warns of the remedy", async () => {
  const problem = { code: "keyspace_full", status: 507, detail: "", retryable: false };
  const stop = new AbortController();
  const fetch = async () => Response.json(problem, { status: 507 });
  const client = new Kvorum({ fetch, seams: { warn: (message) => stop.abort(message) } });
  await client.queue("full").work(fail, { signal: stop.signal });
  expect(stop.signal.reason).toMatch(/keyspace_full: delete keys, or raise the size limit$/);
});

it("without onError, each failed attempt is a warning, and these silence no other", async () => {
  const worker = spawn();
  const queue = worker.kv.queue("loud");
  await kv.transaction((tx) => {
    for (let i = 0; i < 101; i++) tx.queue("loud").add(i, { attempts: 1, ...(i === 0 && { id: "a\nb" }) });
  });
  await take(queue, 101, fail, { concurrency: 101, onError: undefined });
  expect(worker.warnings.length).toBe(101);
  expect(worker.warnings[0]).toBe('queue "loud": job "a\\nb" threw "Error: no"');
  await worker.kv.get("k", { traceparent: 7 } as never);
  expect(worker.warnings.at(-1)).toContain("traceparent");
});

it("an exception of onError stops the worker, and the job keeps its own error", async () => {
  const queue = kv.queue("hook");
  await queue.add(1, { attempts: 1 });
  await expect(queue.work(fail, { onError: () => JSON.parse("") })).rejects.toThrow(SyntaxError);
  expect(await queue.failed().toArray()).toMatchObject([{ error: "Error: no" }]);
});

it("a rejection of onError is a warning, and the worker continues", async () => {
  const worker = spawn();
  const queue = worker.kv.queue("async hook");
  for (const value of [1, 2]) await queue.add(value, { attempts: 1 });
  expect(await take(queue, 2, fail, { onError: async () => fail() })).toEqual([1, 2]);
  const warning = 'queue "async hook": the promise of onError was rejected: Error: no';
  expect(worker.warnings).toEqual([warning, warning]);
});

it("R92: a job is not reported as failed if one of its calls of complete has applied", async () => {
  const queue = kv.queue("second");
  await queue.add(1);
  const errors: unknown[] = [];
  await take(queue, 1, (job) => job.complete(fail).catch(() => job.complete()), {
    onError: (error) => errors.push(error),
  });
  expect([errors, await queue.counts()]).toEqual([[], empty]);
});

it.each([
  ["is cut within a character", `${"x".repeat(999)}😀`, `${"x".repeat(999)}\ufffd`],
  ["has no text", Object.create(null), "an object"],
  ["is a plain object", { status: 503, id: 7n }, '{"status":503,"id":"7"}'],
  [
    "has causes",
    new TypeError("fetch failed", { cause: new AggregateError([new Error("ECONNREFUSED"), { port: 25 }]) }),
    'TypeError: fetch failed; caused by AggregateError; caused by Error: ECONNREFUSED; caused by {"port":25}',
  ],
])("a job is set aside with an error that %s", async (name, thrown, error) => {
  const queue = kv.queue(name);
  await queue.add(1, { attempts: 1 });
  await take(queue, 1, () => Promise.reject(thrown), { onError() {} });
  expect(await queue.failed().toArray()).toMatchObject([{ error }]);
});

it("remove frees the id of its job, but not that of a later job", async () => {
  const queue = spawn().kv.queue("freed", undefined, { partitions: 4 });
  await queue.add(1, { id: "a", attempts: 1 });
  await queue.add(2, { id: "b", attempts: 1, idTtl: 200 });
  await take(queue, 2, fail, { onError() {} });
  await cluster.advance(300);
  expect((await queue.add(3, { id: "b" })).added).toBe(true);
  expect([await queue.remove("a"), await queue.remove("b")]).toEqual([true, true]);
  const again = [await queue.add(4, { id: "a" }), await queue.add(5, { id: "b" })];
  expect(again.map(({ added }) => added)).toEqual([true, false]);
  expect(await queue.counts()).toEqual({ ...empty, waiting: 2 });
});

it("in(tx) has the queue's keyspace, codec and options, and a rerun adds its jobs once", async () => {
  await kv.admin.createKeyspace({ name: "other", shards: 1 });
  await cluster.advance("1s");
  const other = kv.keyspace("other");
  const queue = other.queue("in", json(z.number().positive()), { partitions: 4, prefix: "p/" });
  let runs = 0;
  await kv.transaction(async (tx) => {
    await tx.get("cause");
    if (++runs === 1) await asRival(cluster.client()).put("cause", 1);
    for (let i = 1; i <= 20; i++) queue.in(tx).add(i, i % 2 ? { id: `${i}` } : {});
  });
  expect([runs, await queue.counts()]).toEqual([2, { ...empty, waiting: 20 }]);
  expect(await other.count({ prefix: "p/queues/{in/0}/waiting/" })).toBeLessThan(20);
  await expect(kv.transaction((tx) => queue.in(tx).add(-1))).rejects.toThrow("does not match");
  expect(() => queue.in(kv as never)).toThrow("tx must be");
});

it("tx.queue without a codec adds a job that the typed queue reads", async () => {
  const mails = kv.queue("mails", json(z.object({ to: z.string() })));
  await kv.transaction(async (tx) => tx.queue("mails").add({ to: "ada" }));
  await take(mails, 1, (job) => job.complete((tx) => tx.increment(`sent/${job.value.to}`)));
  expect((await kv.get("sent/ada"))?.value).toBe("1");
});

it("concurrent adds share one announcement, which the abort of its caller does not fail", async () => {
  const producer = spawn();
  const addAll = (name: string) => Array.from({ length: 20 }, (_, i) => producer.kv.queue(name).add(i));
  await Promise.all(addAll("burst"));
  expect(producer.requests.filter(({ body }) => body.includes("partitions/")).length).toBe(1);
  const stop = new AbortController();
  producer.losesResponse = () => {
    stop.abort();
    return false;
  };
  const first = producer.kv.queue("aborted").add(0, { signal: stop.signal });
  await Promise.all([expect(first).rejects.toThrow(), ...addAll("aborted")]);
  expect(await kv.queue("aborted").counts()).toEqual({ ...empty, waiting: 20 });
});
