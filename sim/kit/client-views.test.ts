/** Nested views, arrays of scans, and the reads, updates and guards of a transaction, against a cluster. */
import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";
import { counter, type Kvorum, type Lease, type Lock } from "#client";
import { startTestCluster, type TestCluster } from "./mod.ts";
import { asRival } from "./rival.ts";

let cluster: TestCluster;
let kv: Kvorum;

beforeAll(async () => {
  cluster = await startTestCluster({ nodes: 1, shards: 2 });
  kv = cluster.client();
  await kv.admin.createKeyspace({ name: "other", shards: 1, history_ms: 3_600_000 });
});
afterAll(() => cluster[Symbol.asyncDispose]());
beforeEach(() => kv.deleteRange({ all: true }));

it("a view of a view appends its prefix and inherits its codec, also in a transaction and a snapshot", async () => {
  await kv.at("a/", counter).at("b/").put("1", 1);
  await kv.transaction((tx) => tx.at("a/", counter).at("b/").put("2", 2));
  expect(await kv.getMany(["a/b/1", "a/b/2"])).toMatchObject([{ value: "1" }, { value: "2" }]);
  await using snapshot = await kv.snapshot();
  await kv.put("a/b/3", "3");
  const then = snapshot.at("a/").at("b", counter).at("/");
  expect(await then.scan({}).toArray()).toMatchObject([
    { key: "1", value: 1 },
    { key: "2", value: 2 },
  ]);
  expect([await then.count({}), await kv.at("a/").at("b/").count({})]).toEqual([2, 3]);
});

it("toArray returns a scan, a history and a transaction's scan", async () => {
  const other = kv.keyspace("other");
  for (const [value, key] of ["h/a", "h/b", "h/a"].entries()) await other.put(key, value);
  const range = { prefix: "h/" };
  const current = [{ value: 2 }, { value: 1 }];
  expect(await other.scan(range).toArray()).toMatchObject(current);
  expect(await other.transaction((tx) => tx.scan(range).toArray())).toMatchObject(current);
  expect(await other.history("h/a").toArray()).toMatchObject([{ value: 2 }, { value: 0 }]);
});

describe("in a transaction", () => {
  it("R67: getMany sees buffered writes, and a change of one of its keys repeats the run", async () => {
    await kv.put("a", "1");
    await kv.put("bad", "x");
    const seen: unknown[] = [];
    await kv.transaction(async (tx) => {
      tx.put("b", "2");
      const entries = await tx.at("", counter).getMany(["a", "b", "c", "bad"], { onInvalid: "skip" });
      if (seen.push(entries.map((entry) => entry?.value)) === 1)
        await asRival(cluster.client()).put("c", "3");
    });
    expect(seen).toEqual([
      [1, 2, undefined, undefined],
      [1, 2, 3, undefined],
    ]);
  });

  it("concurrent updates of one key all count, null deletes, and keepTtl keeps", async () => {
    await kv.put("gone", 1);
    await kv.put("kept", 1, { ttl: "1h" });
    const before = await kv.get("kept");
    const entries = await kv.transaction((tx) =>
      Promise.all([
        ...[1, 2, 3].map((by) => tx.at("", counter).update("n", (old) => (old ?? 0) + by)),
        tx.update("gone", () => null),
        tx.update("kept", () => 2, { keepTtl: true, ttl: "5h" }),
      ]),
    );
    expect(entries.map((entry) => entry?.value)).toEqual([1, 3, 6, undefined, 2]);
    expect(await kv.getMany(["n", "gone", "kept"])).toMatchObject([
      { value: "6" },
      null,
      { value: 2, expires: before?.expires },
    ]);
  });

  it("R67: an update that is not awaited fails the transaction", async () => {
    const call = kv.transaction((tx) => {
      tx.put("a", 1);
      void tx.update("b", () => 1);
    });
    await expect(call).rejects.toMatchObject({ code: "bad_parameter" });
    expect(await kv.count({})).toBe(0);
  });

  it("R24: a lost guard does not hide that an earlier call with the idempotency key has committed", async () => {
    const lock = await kv.lock("lock", { ttl: "1h" });
    const order = () =>
      kv.transaction(
        async (tx) => {
          tx.guard(lock);
          if (!(await tx.get("order"))) tx.put("order", 1);
        },
        { idempotencyKey: "order" },
      );
    await order();
    await lock.release();
    await expect(order()).rejects.toMatchObject({ code: "idempotency_conflict", outcome: "committed" });
  });

  const holders: [string, string, () => Promise<Lease | Lock>][] = [
    ["lease", "no_such_lease", () => kv.lease({ ttl: "1h" })],
    ["lock", "conflict", () => kv.lock("lock", { ttl: "1h" })],
    ["lock of another keyspace", "conflict", () => kv.keyspace("other").lock("lock", { ttl: "1h" })],
  ];
  it.each(holders)("R67: a guard commits only while its %s is held", async (name, code, hold) => {
    const held = await hold();
    let runs = 0;
    const write = (meanwhile: () => PromiseLike<unknown> | false, idempotencyKey?: string) =>
      kv.transaction(
        async (tx) => {
          runs += 1;
          tx.guard(held);
          await tx.get("read");
          await meanwhile();
          tx.increment("n");
        },
        { idempotencyKey },
      );
    // An ordinary conflict still repeats the run.
    await write(() => runs === 1 && asRival(cluster.client()).put("read", 1), name.replaceAll(" ", "-"));
    expect(await kv.transaction((tx) => tx.guard(held))).toBeUndefined();
    await expect(write(() => held[Symbol.asyncDispose]())).rejects.toMatchObject({
      code,
      retryable: false,
      outcome: "not_applied",
    });
    await using _successor = await hold();
    await expect(kv.transaction((tx) => tx.guard(held))).rejects.toMatchObject({ code });
    expect([runs, (await kv.get("n"))?.value]).toEqual([3, "1"]);
  });
});
