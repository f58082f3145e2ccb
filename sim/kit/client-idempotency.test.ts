// @module-tag slow
/** A caller's `idempotencyKey` commits at most once in its keyspace and view (R70). */
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { counter, type Kvorum, op, type View, when } from "#client";
import { startTestCluster, type TestCluster } from "./mod.ts";

type Once = { readonly idempotencyKey: string };
type Method = (kv: View, key: string, once: Once) => Promise<unknown>;

const committed = { code: "idempotency_conflict", outcome: "committed", retryable: false };

/** Each method changes the key, which holds 1. */
const methods: Record<string, Method> = {
  put: (kv, key, once) => kv.put(key, 2, once),
  "put with a lease": async (kv, key, once) =>
    kv.put(key, 2, { ...once, lease: await kv.lease({ ttl: "1h" }) }),
  delete: (kv, key, once) => kv.delete(key, once),
  purge: (kv, key, once) => kv.delete(key, { ...once, purge: true }),
  increment: (kv, key, once) => kv.increment(key, 1, once),
  touch: (kv, key, once) => kv.touch(key, "1h", once),
  update: (kv, key, once) => kv.at("", counter).update(key, (old) => (old ?? 0) + 1, once),
  txn: (kv, key, once) => kv.txn({ then: [op.increment(key)] }, once),
  transaction: (kv, key, once) => kv.transaction((tx) => tx.increment(key), once),
  collection: (kv, key, once) => kv.collection("records").put(key, { n: 1 }, once),
};

describe.each([1, 4])("with %i shards", (shards) => {
  let cluster: TestCluster;
  let kv: Kvorum;
  beforeAll(async () => {
    cluster = await startTestCluster({ nodes: 1, shards });
    kv = cluster.client();
  });
  afterAll(() => cluster[Symbol.asyncDispose]());

  it.each(Object.keys(methods))("after %s, no method commits under its key", async (name) => {
    const view = kv.at(`${name}/`);
    const once = { idempotencyKey: "order-1" };
    await view.putMany(["first", "second"].map((key) => [key, 1]));
    await view.collection("records").put("unkeyed", { n: 0 });
    await methods[name]?.(view, "first", once);
    const before = await view.scan({}).toArray();
    for (const [other, method] of Object.entries(methods))
      await expect(method(view, "second", once), other).rejects.toMatchObject(committed);
    expect(await view.scan({}).toArray()).toEqual(before);
  });

  it("the same write returns its first result, also over HTTP without a claim", async () => {
    const once = { idempotencyKey: "same" };
    const first = await kv.put("same", "a", once);
    await kv.put("same", "b");
    expect(await cluster.client().put("same", "a", once)).toEqual(first);
    const headers = { "idempotency-key": "same", "content-type": "text/plain; charset=utf-8" };
    const url = `${cluster.nodes[0]?.url}/v1/kv/same`;
    const response = await cluster.fetch(url, { method: "PUT", headers, body: "a" });
    expect(await response.json()).toEqual({ revision: first.revision });
    expect((await kv.get("same"))?.value).toBe("b");
  });

  it("R132: a write without a claim, as a client of 0.11.0 sends it, is not applied again", async () => {
    const url = `${cluster.nodes[0]?.url}/v1/kv/former?increment=5`;
    await cluster.fetch(url, { method: "POST", headers: { "idempotency-key": "former" } });
    const once = { idempotencyKey: "former" };
    expect(await kv.increment("former", 5, once)).toMatchObject({ value: 5 });
    await expect(kv.update("former", () => 10, once)).rejects.toMatchObject({ outcome: "unknown" });
    expect((await kv.get("former"))?.value).toBe("5");
  });

  it("a write that changes nothing leaves the key unused", async () => {
    const once = { idempotencyKey: "seat" };
    await kv.put("seat", "taken");
    expect(await kv.put("seat", "me", { ...once, ifAbsent: true })).toMatchObject({ ok: false });
    await expect(kv.increment("seat", 1, once)).rejects.toMatchObject({ outcome: "not_applied" });
    await kv.delete("seat");
    expect(await kv.put("seat", "me", { ...once, ifAbsent: true })).toMatchObject({ ok: true });
    await expect(kv.put("seat", "you", { ...once, ifAbsent: true })).rejects.toMatchObject(committed);
  });

  it("a branch that only reads leaves the key unused", async () => {
    const { revision } = await kv.put("swapped", "old");
    const swap = (expected: number) =>
      kv.txn(
        {
          if: [when.revision("swapped", expected)],
          then: [op.put("swapped", "new")],
          else: [op.get("swapped")],
        },
        { idempotencyKey: "swap" },
      );
    expect(await swap(revision - 1)).toMatchObject({ succeeded: false });
    expect(await swap(revision)).toMatchObject({ succeeded: true });
    await expect(swap(revision - 2)).rejects.toMatchObject(committed);
  });

  it("a key in quotes, as HTTP may deliver it, is the same key for every method", async () => {
    const once = { idempotencyKey: '"quoted"' };
    await kv.put("quoted", 1, once);
    await expect(kv.txn({ then: [op.put("quoted", 2)] }, once)).rejects.toMatchObject(committed);
  });

  it("R120: a purge under a key erases the key's history", async () => {
    for (const value of ["secret", "other"]) await kv.put("purged", value);
    await kv.delete("purged", { purge: true, idempotencyKey: "purge" });
    const versions = await kv.history("purged").toArray();
    expect(versions.filter((version) => "value" in version)).toEqual([]);
  });

  it("views and keyspaces have their own keys", async () => {
    await kv.admin.createKeyspace({ name: "other" });
    const views = [kv, kv.at("a/"), kv.at("a/b/"), kv.at("ä %/"), kv.keyspace("other")];
    for (const view of views) await view.increment("own", 1, { idempotencyKey: "own" });
    for (const view of views)
      await expect(view.increment("again", 1, { idempotencyKey: "own" })).rejects.toMatchObject(committed);
  });

  it("a batch of writes rejects the key, and a batch of reads ignores it", async () => {
    const once = { idempotencyKey: "batch" };
    await expect(kv.batch([op.increment("x"), op.increment("y")], once)).rejects.toMatchObject({
      code: "bad_parameter",
      outcome: "not_applied",
      message: expect.stringContaining("txn"),
    });
    expect(await kv.batch([op.get("x")], once)).toEqual([null]);
  });
});

it("R69: a keyspace that has reached its limit of keys rejects only its own", async () => {
  await using cluster = await startTestCluster({ nodes: 1 });
  const kv = cluster.client();
  await kv.admin.createKeyspace({ name: "other" });
  await kv.admin.changeSettings({ max_idempotency_keys_per_shard: 10 });
  await cluster.advance("3s");
  const pay = (view: Kvorum, i: number) =>
    view.transaction(
      (tx) => {
        tx.increment("n");
        tx.keyspace("default").increment("total");
      },
      { idempotencyKey: `pay-${i}` },
    );
  for (let i = 0; i < 10; i++) await pay(kv, i);
  await expect(pay(kv, 10)).rejects.toMatchObject({
    code: "too_many_idempotency_keys",
    outcome: "not_applied",
  });
  await expect(kv.put("other", 1, { idempotencyKey: "pay-0" })).rejects.toMatchObject(committed);
  await pay(kv.keyspace("other"), 10);
  expect((await kv.get("total"))?.value).toBe("11");
});

it.each([1, 2, 3])("racing calls commit once, and know it, while nodes fail: seed %i", async (seed) => {
  await using cluster = await startTestCluster({ shards: 4, seed });
  const calls = [methods["put"], methods["increment"], methods["update"], methods["transaction"]] as Method[];
  const call = async (order: number, i: number): Promise<void> => {
    const [method, once] = [calls[i % calls.length] as Method, { idempotencyKey: `order-${order}` }];
    for (let attempt = 0; ; attempt++) {
      const error = await method(cluster.client(), `${order}/${i}/${attempt}`, once).then(
        () => undefined,
        (failure) => failure,
      );
      if (error === undefined || error.outcome === "committed") return;
      expect(error).toMatchObject({ retryable: true });
    }
  };
  const restore = cluster.network({ drop: 0.02, delay: "5ms" });
  for (let order = 0; order < 9; order++) {
    const racing = Promise.all(Array.from({ length: 12 }, (_, i) => call(order, i)));
    await cluster.advance(`${4 * order + 1}ms`);
    const node = cluster.nodes[order % 3];
    await node?.kill({ loseUnsynced: true });
    await racing;
    await node?.start();
  }
  restore();
  const kv = cluster.client();
  for (let order = 0; order < 9; order++) expect(await kv.count({ prefix: `${order}/` })).toBe(1);
  await cluster.check();
});
