// @module-tag slow
/** R85: what frees space works in a keyspace that has reached its size limit. */
import { afterAll, afterEach, expect, it } from "vitest";
import { KvorumError, op } from "#client";
import { startTestCluster } from "./mod.ts";
import { empty, fail, forever, numbers, QueueFixture } from "./queue-fixture.ts";

const cluster = await startTestCluster({ nodes: 1, shards: 2 });
const { kv, spawn, killAll, until, take } = new QueueFixture(cluster);
const full = { code: "keyspace_full" };
const payload = "p".repeat(1_000);

afterAll(() => cluster[Symbol.asyncDispose]());
afterEach(async () => {
  killAll();
  await setLimit(0);
  await kv.deleteRange({ all: true });
});

async function setLimit(bytes: number): Promise<void> {
  const headers = { "content-type": "application/json" };
  const init = { method: "PATCH", headers, body: JSON.stringify({ max_bytes: bytes }) };
  const response = await cluster.fetch(`${cluster.nodes[0]?.url}/v1/admin/keyspaces/default`, init);
  expect(response.status).toBe(200);
}

const isFull = (): Promise<boolean> =>
  kv.put("probe", "").then(
    () => false,
    (error: unknown) => KvorumError.is(error, "keyspace_full"),
  );

async function fill(): Promise<void> {
  await kv.put("ballast", payload.repeat(8));
  await setLimit(4_096);
  await until(isFull, 100);
}

it("workers drain a queue until the keyspace has room, while no job can be added", async () => {
  const queue = kv.queue("drained", undefined, { partitions: 2 });
  for (const _ of numbers(20)) await queue.add(payload);
  await fill();
  await kv.delete("ballast");
  for (const options of [{}, { id: "a" }, { delay: 1_000 }])
    await expect(queue.add("", options)).rejects.toMatchObject(full);
  await expect(kv.transaction((tx) => queue.in(tx).add(1))).rejects.toMatchObject(full);
  const rate = { jobs: 100, per: "1s" } as const;
  await take(queue, 20, (job) => job.complete((tx) => tx.increment("done")), { concurrency: 4, rate });
  expect([await queue.counts(), (await kv.get("done"))?.value]).toEqual([empty, "20"]);
  await until(async () => !(await isFull()), 100);
});

it("jobs fail, are postponed, retried, removed and cancelled, and return from a dead worker", async () => {
  const queue = kv.queue("moved");
  await queue.add("x", { id: "x", attempts: 2 });
  await queue.add("y", { id: "y", delay: "1d" });
  await fill();
  expect(await queue.cancel("y")).toBe(true);
  await take(queue, 2, fail);
  expect(await queue.counts()).toEqual({ ...empty, failed: 1 });
  expect(await queue.retry("x")).toBe(true);
  const dying = spawn();
  void dying.kv.queue("moved").work(forever, { ttl: "3s" });
  await until(async () => (await queue.counts()).active === 1);
  dying.kill();
  await cluster.advance("3s");
  await take(queue, 1, (job) => job.fail(new Error("no")));
  expect(await queue.retry("x")).toBe(true);
  await take(queue, 1, (job) => job.postpone("2h"));
  expect(await queue.get("x")).toMatchObject({ state: "delayed" });
  expect(await queue.cancel("x")).toBe(true);
});

it("a schedule whose job is rejected does not interrupt the worker, and continues once there is room", async () => {
  const queue = kv.queue("scheduled");
  for (const i of numbers(3)) await queue.add(i);
  await queue.schedule("tick", "tick", { every: "1s" });
  await fill();
  await queue.schedule("tick", "tick", { every: "1s" });
  await expect(queue.schedule("tick", "tock", { every: "1s" })).rejects.toMatchObject(full);
  await cluster.advance("1s");
  const errors: unknown[] = [];
  const values: unknown[] = [];
  const stop = new AbortController();
  const onError = (error: unknown) => errors.push(error);
  const working = queue.work(({ value }) => values.push(value), { signal: stop.signal, onError });
  await cluster.advance("4s");
  expect([values, errors]).toMatchObject([[0, 1, 2], [full]]);
  await setLimit(0);
  await cluster.advance("1m");
  stop.abort();
  await working;
  expect(values).toContain("tick");
});

it("a lock is acquired, and an index is dropped", async () => {
  const posts = kv.collection<{ tag: string }>("posts", { indexes: { tag: { by: ({ tag }) => tag } } });
  await posts.put("a", { tag: "t" });
  const lease = await kv.lease({ ttl: "1m" });
  await fill();
  await (await kv.lock("lock", { ttl: "10s", value: "me" })).release();
  expect(await kv.put("leased", "me", { lease, ifAbsent: true })).toMatchObject({ ok: true });
  await lease.revoke();
  await posts.dropIndex("tag");
  expect(await kv.count({ prefix: "posts!index/" })).toBe(0);
});

it("R122: of writes that wait for one key, only the puts fail, and the others keep their order", async () => {
  await kv.put("k", 0);
  await fill();
  const codesOf = async (writes: readonly Promise<unknown>[]) =>
    (await Promise.allSettled(writes)).map((one) => (one.status === "fulfilled" ? "ok" : one.reason.code));
  const first = [kv.put("k", 1), kv.put("k", 2), kv.touch("k", "1m")];
  expect(await codesOf([...first, kv.touch("k", "1h")])).toEqual([full.code, full.code, "ok", "ok"]);
  await cluster.advance("2m");
  expect((await kv.get("k"))?.value).toBe(0);
  const lock = { ifAbsent: true, ttl: "1m" } as const;
  const second = [kv.put("k", 1), kv.put("k", 2), kv.delete("k"), kv.put("k", "owner", lock)];
  expect(await codesOf(second)).toEqual([full.code, full.code, "ok", "ok"]);
  expect(await kv.batch([op.delete("k"), op.put("k", "next", lock)])).toMatchObject([{}, { ok: true }]);
  expect((await kv.get("k"))?.value).toBe("next");
});
