// @module-tag slow
import { expect, it } from "vitest";
import { type Kvorum, op } from "#client";
import { startTestCluster, type TestCluster } from "./mod.ts";

const value = "v".repeat(16_000);
const keyOf = (number: number): string => `events/${String(number).padStart(4, "0")}`;
const shardsOf = (kv: Kvorum) => kv.admin.listShards({ keyspace: "default" });

/** One node keeps these tests cheap. `--focus empty-shards` merges replicated shards. */
async function start(): Promise<TestCluster> {
  const cluster = await startTestCluster({ nodes: 1, shards: 1, partition: "range", seed: 1 });
  await cluster.client().admin.changeSettings({ split_bytes: 65_536 });
  return cluster;
}

/** A long advance would skip the time in which placement acts. */
async function pass(cluster: TestCluster, seconds: number): Promise<void> {
  for (let i = 0; i < seconds; i++) await cluster.advance("1s");
}

/** Fills several shards, and deletes their keys. @returns a revision at which all keys existed */
async function fillAndEmpty(cluster: TestCluster, kv: Kvorum): Promise<number> {
  let revision = 0;
  for (let i = 0; i < 16; i++) ({ revision } = await kv.put(keyOf(i), value));
  await pass(cluster, 6);
  for (let i = 0; i < 16; i++) await kv.delete(keyOf(i));
  return revision;
}

it("ascending keys with a TTL keep a bounded number of shards, and disturb no other client", async () => {
  await using cluster = await start();
  const kv = cluster.client();
  const events = kv.watch({ prefix: "events/" })[Symbol.asyncIterator]();
  expect((await events.next()).value).toMatchObject({ type: "ready" });
  const queue = kv.queue("jobs");
  const stop = new AbortController();
  let completed = 0;
  const working = queue.work(async () => void completed++, { signal: stop.signal });
  const counts: number[] = [];
  for (let second = 0; second < 16; second++) {
    for (let i = 0; i < 4; i++) await kv.put(keyOf(4 * second + i), value, { ttl: "3s" });
    // These keys are in the shards that merge.
    const late = `${keyOf(Math.max(0, 4 * second - 24))}/late`;
    const lease = await kv.lease({ ttl: "5s" });
    await kv.txn({ then: [op.put(late, "v", { lease }), op.increment("z", 1)] });
    await lease.revoke();
    expect(await kv.get(late)).toBeNull();
    await queue.add("job");
    await cluster.advance("1s");
    counts.push((await shardsOf(kv)).length);
  }
  stop.abort();
  await working;
  expect(completed).toBe(16);
  expect(Math.max(...(await shardsOf(kv)).map(({ id }) => id))).toBeGreaterThan(12);
  expect(Math.max(...counts)).toBeLessThan(11);
  const watched: string[] = [];
  while (watched.length < 64) {
    const { value: event } = await events.next();
    if (event.type === "put" && !event.entry.key.endsWith("late")) watched.push(event.entry.key);
  }
  await events.return?.();
  expect(watched.sort()).toEqual(Array.from({ length: 64 }, (_, i) => keyOf(i)));
  await cluster.check();
});

it("the boundaries that an operator has chosen stay", async () => {
  await using cluster = await start();
  const kv = cluster.client();
  await kv.admin.createKeyspace({ name: "prepared", partition: "range", shards: 4 });
  const { operation } = await kv.admin.splitShard(1, { at: keyOf(8) });
  await kv.admin.waitForOperation(operation!);
  const starts = async () => (await kv.admin.listShards()).map((shard) => shard.start).sort();
  const prepared = await starts();
  await fillAndEmpty(cluster, kv);
  expect((await starts()).length).toBeGreaterThan(prepared.length);
  await pass(cluster, 10);
  expect(await starts()).toEqual(prepared);
});

it("R55: a snapshot of the target alone postpones its merge", async () => {
  await using cluster = await start();
  const kv = cluster.client();
  await fillAndEmpty(cluster, kv);
  {
    await using snapshot = await kv.snapshot({ prefix: "a" });
    await pass(cluster, 10);
    expect(await snapshot.get("a")).toBeNull();
    expect(await shardsOf(kv)).toHaveLength(2);
  }
  await pass(cluster, 12);
  expect(await shardsOf(kv)).toHaveLength(1);
});

it("R77: without a budget, shards merge only after their key history has expired", async () => {
  await using cluster = await start();
  const kv = cluster.client();
  await kv.admin.changeSettings({ history_disk_percent: 0 });
  await kv.admin.changeKeyspace("default", { history_ms: 20_000 });
  const at = await fillAndEmpty(cluster, kv);
  await pass(cluster, 10);
  expect((await shardsOf(kv)).length).toBeGreaterThan(3);
  expect(await kv.scan({}, { at }).toArray()).toHaveLength(16);
  await pass(cluster, 70);
  expect(await shardsOf(kv)).toHaveLength(1);
});

it("a keyspace can be deleted while its shards merge", async () => {
  await using cluster = await start();
  const { admin } = cluster.client();
  await admin.createKeyspace({ name: "other", partition: "range" });
  await fillAndEmpty(cluster, cluster.client().keyspace("other"));
  const isMerging = async () =>
    (await admin.listOperations()).some(({ kind, state }) => kind === "merge" && state === "running");
  while (!(await isMerging())) await cluster.advance(20);
  await admin.removeKeyspace("other");
  expect(await admin.listKeyspaces()).toHaveLength(1);
});
