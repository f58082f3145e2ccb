// @module-tag slow
/** The writes of one client to one key apply in the order of their calls (R122). */
import * as fc from "fast-check";
import { afterAll, beforeAll, expect, it } from "vitest";
import { inKeyspace, Kvorum, op, outsideTransaction } from "#client";
import { startTestCluster, type TestCluster } from "./mod.ts";
import type { Cluster } from "./test-cluster.ts";

let cluster: TestCluster;

beforeAll(async () => {
  cluster = await startTestCluster({ nodes: 3, partition: "range", seed: 1 });
});
afterAll(() => cluster[Symbol.asyncDispose]());

/**
 * A client that counts its requests. Every third one fails before it is sent, so a later one overtakes it.
 */
function clientOf({ isFlaky = false } = {}) {
  const counts = { requests: 0 };
  const fetch: typeof cluster.fetch = (url, init) => {
    counts.requests += 1;
    if (!isFlaky || counts.requests % 3 !== 1) return cluster.fetch(url, init);
    return Promise.reject(new TypeError("fetch failed", { cause: { code: "ECONNREFUSED" } }));
  };
  const urls = cluster.nodes.map(({ url }) => url);
  return { counts, kv: new Kvorum({ ...(cluster as Cluster).clientSeams(), urls, fetch, batching: false }) };
}

type State = number | undefined;
const { signal } = new AbortController();
/** Each write, and its effect. */
const writes: Record<
  string,
  [(kv: Kvorum, n: number) => Promise<unknown>, (old: State, n: number) => State]
> = {
  put: [(kv, n) => kv.put("k", n), (_, n) => n],
  "put with a signal": [(kv, n) => kv.at("k").put("", n, { signal }), (_, n) => n],
  "put if absent": [(kv, n) => kv.put("k", n, { ifAbsent: true }), (old, n) => old ?? n],
  delete: [(kv) => kv.delete(Buffer.from("k")), () => undefined],
  increment: [(kv, n) => kv.increment("k", n), (old = 0, n) => old + n],
  touch: [(kv) => kv.touch("k", "1h"), (old) => old],
  update: [(kv) => kv.update("k", (old) => 2 * Number(old ?? 1)), (old = 1) => 2 * old],
  putMany: [
    (kv, n) =>
      kv.putMany([
        ["other", 0],
        ["k", n],
      ]),
    (_, n) => n,
  ],
  deleteMany: [(kv) => kv.deleteMany(["k", "other"]), () => undefined],
  txn: [(kv, n) => Promise.all([kv.txn({ then: [op.put("k", n)] }), kv.increment("k")]), (_, n) => n + 1],
  batch: [(kv, n) => Promise.all([kv.batch([op.put("k", n)]), kv.increment("k")]), (_, n) => n + 1],
};

it("R122: any writes that are started together leave the state of their order", async () => {
  const { kv } = clientOf({ isFlaky: true });
  await fc.assert(
    fc.property(
      fc.array(fc.constantFrom(...Object.keys(writes)), { minLength: 2, maxLength: 8 }),
      async (names) => {
        await kv.delete("k");
        await Promise.all(names.map((name, i) => writes[name]![0](kv, 10 ** (i % 4) + i)));
        const expected = names.reduce<State>(
          (old, name, i) => writes[name]![1](old, 10 ** (i % 4) + i),
          undefined,
        );
        const entry = await kv.get("k");
        expect(entry === null ? undefined : Number(entry.value)).toBe(expected);
      },
    ),
    { numRuns: 60 },
  );
});

it("R122: ten thousand writes of one key share requests, and a watch gets each", async () => {
  const { kv, counts } = clientOf();
  const changes = cluster.client().watch({ key: "hot" })[Symbol.asyncIterator]();
  await changes.next();
  const puts = await Promise.all(Array.from({ length: 10_000 }, (_, i) => kv.put("hot", i)));
  expect(counts.requests).toBeLessThan(60);
  for (const [value, { revision }] of puts.slice(0, 100).entries())
    expect((await changes.next()).value).toMatchObject({ entry: { value, revision } });
  await changes.return?.();
  expect((await kv.get("hot"))?.value).toBe(9_999);
});

it("R77: each of the writes that share a request has its own version", async () => {
  const { kv } = clientOf();
  const puts = await Promise.all([1, 2, 3, 4, 5].map((n) => kv.put("versioned", n)));
  const past = await Promise.all(puts.map(({ revision }) => kv.get("versioned", { at: revision })));
  expect(past.map((entry) => entry?.value)).toEqual([1, 2, 3, 4, 5]);
});

it("R122: the writes of a collection's record keep their order", async () => {
  const users = clientOf({ isFlaky: true }).kv.collection<{ n: number }>("users");
  const double = (old: { n: number } | null) => ({ n: 2 * (old?.n ?? 0) });
  for (const key of ["a", "b", "c"]) {
    await Promise.all([users.put(key, { n: 1 }), users.put(key, { n: 2 }), users.delete(key)]);
    expect(await users.get(key)).toBeNull();
    await Promise.all([users.put(key, { n: 3 }), users.update(key, double), users.update(key, double)]);
    expect((await users.get(key))?.value).toEqual({ n: 12 });
  }
  // More deletes than there are permits must not keep the put from getting one.
  await Promise.all([users.put("d", { n: 1 }), ...Array.from({ length: 140 }, () => users.delete("d"))]);
  expect(await users.get("d")).toBeNull();
});

it("R122: a write that fails among the waiting ones fails alone", async () => {
  const { kv } = clientOf();
  const puts = [1, Number.NaN, 2, "x"].map((value) => kv.put("mixed", value));
  const others = [kv.increment("mixed"), kv.delete("mixed"), kv.touch("mixed", "1h"), kv.increment("mixed")];
  expect(await Promise.allSettled([...puts, ...others])).toMatchObject([
    { value: { ok: true } },
    { reason: { code: "invalid_value" } },
    { value: { ok: true } },
    { value: { ok: true } },
    { reason: { code: "not_a_number", outcome: "not_applied" } },
    { value: { deleted: true } },
    { value: { ok: false, current: 0 } },
    { value: { value: 1 } },
  ]);
});

it("R122: a write keeps its order in another keyspace and in a callback, and its value while it waits", async () => {
  const { kv } = clientOf();
  await kv.admin.createKeyspace({ name: "other" });
  const other = kv.keyspace("other");
  const value = { n: 1 };
  const all = [other.put("k", 1), other.put("k", 2), kv.txn({ then: [inKeyspace("other", op.delete("k"))] })];
  all.push(
    other.put("a", 0),
    other.batch([op.put("a", value)]) as never,
    other.put("b", 0),
    other.putMany([["b", value]]) as never,
  );
  value.n = 2;
  await Promise.all(all);
  const both = () => Promise.all([other.put("c", 1), other.delete("c")]);
  await kv.update("outer", async () => (await outsideTransaction(both)).length);
  const values = (await other.getMany(["k", "a", "b", "c"])).map((entry) => entry?.value);
  expect(values).toEqual([undefined, { n: 1 }, { n: 1 }, undefined]);
});

it("R122: increments of a busy counter do not wait for each other", async () => {
  const { kv, counts } = clientOf();
  const all = Promise.all(Array.from({ length: 20 }, () => kv.increment("busy", 1, { signal })));
  for (let tick = 0; tick < 20; tick++) await Promise.resolve();
  expect(counts.requests).toBeGreaterThanOrEqual(20);
  await all;
});

it.each([
  { clients: 1, runsMax: 40 },
  { clients: 8, runsMax: 79 },
])("40 updates of one key take turns: %o", async ({ clients, runsMax }) => {
  const all = Array.from({ length: clients }, () => cluster.client());
  const key = `updated${clients}`;
  let runs = 0;
  const change = (old: unknown) => {
    runs += 1;
    return Number(old) + 1;
  };
  await Promise.all(Array.from({ length: 40 }, (_, i) => all[i % clients]!.update(key, change)));
  expect((await all[0]!.get(key))?.value).toBe(40);
  expect(runs).toBeLessThanOrEqual(runsMax);
});

it("R122: an update whose function waits for a later write of its key lets that pass", async () => {
  const { kv } = clientOf();
  let put: Promise<unknown> | undefined;
  const updated = kv.update("slow", async (old) => {
    await put;
    return `${old}!`;
  });
  put = kv.put("slow", "a");
  expect((await updated)?.value).toBe("a!");
});

it("R122: a write that times out or is aborted while it waits is not sent", async () => {
  const { kv } = clientOf();
  const stop = new AbortController();
  const first = kv.update("waited", () => cluster.advance("500ms").then(() => "first"));
  const late = [kv.put("waited", "late", { timeout: 100 }), kv.delete("waited", { signal: stop.signal })];
  stop.abort("stopped");
  expect(await Promise.allSettled(late)).toMatchObject([
    { reason: { code: "timeout", outcome: "not_applied" } },
    { reason: "stopped" },
  ]);
  await first;
  await kv.touch("waited", "1h");
  expect((await kv.get("waited"))?.value).toBe("first");
});
