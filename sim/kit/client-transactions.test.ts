// @module-tag slow
/** `kv.transaction` against a real cluster. */
import { afterAll, beforeAll, beforeEach, expect, it } from "vitest";
import { counter, inKeyspace, type Kvorum, op, type Tx, when } from "#client";
import { startTestCluster, type TestCluster } from "./mod.ts";
import { asRival } from "./rival.ts";

let cluster: TestCluster;
let kv: Kvorum;
/** Stands for another process, whose writes are ordinary conflicts. */
let rival: Kvorum;

beforeAll(async () => {
  cluster = await startTestCluster({ nodes: 1, shards: 4, seed: 1 });
  kv = cluster.client();
  rival = asRival(cluster.client());
});
afterAll(() => cluster[Symbol.asyncDispose]());
beforeEach(() => kv.deleteRange({ all: true }));

const pairs = (entries: readonly { key: string; value: unknown }[]): string =>
  entries.map(({ key, value }) => `${key}=${value}`).join();

it("reads see the transaction's own writes, which are applied when it returns", async () => {
  for (const key of "abcd") await kv.at("n/", counter).put(key, 1);
  const seen = await kv.transaction(async (tx) => {
    const numbers = tx.at("n/", counter);
    numbers.delete("a");
    numbers.increment("b", 4);
    numbers.put("bb", 7);
    numbers.increment("bb");
    expect(await kv.get("n/bb")).toBeNull();
    const reversed = [];
    for await (const entry of numbers.scan({}, { reverse: true, limit: 1 })) reversed.push(entry);
    return [await numbers.get("a"), pairs(await numbers.scan({}, { limit: 3 })), pairs(reversed)];
  });
  expect(seen).toEqual([null, "b=5,bb=8,c=1", "d=1"]);
  expect(pairs(await kv.transaction((tx) => tx.at("n/", counter).scan({})))).toBe("b=5,bb=8,c=1,d=1");
});

it.each<[string, () => Promise<unknown>, number]>([
  ["a changed key", () => rival.put("s/a", 2), 2],
  ["a new key in the range", () => rival.put("s/b", 2), 2],
  ["one key replaced by another", () => rival.txn({ then: [op.delete("s/a"), op.put("s/b", 1)] }), 2],
  ["a key outside the range", () => rival.put("t", 1), 1],
])("after %s, the callback has run as often as needed", async (_name, change, expected) => {
  await kv.put("s/a", 1);
  let runs = 0;
  await kv.transaction(async (tx) => {
    await tx.scan({ prefix: "s/" });
    if (++runs === 1) await change();
    tx.increment("commits");
  });
  expect([runs, (await kv.get("commits"))?.value]).toEqual([expected, "1"]);
});

it("an error is thrown only from a consistent state, and nothing is written", async () => {
  let runs = 0;
  const failing = kv.transaction(async (tx) => {
    const a = await tx.get("a");
    if (++runs === 1) await rival.txn({ then: [op.put("a", 1), op.put("b", 1)] });
    tx.put("c", 1);
    throw new Error(`${a?.value} ${(await tx.get("b"))?.value}`);
  });
  await expect(failing).rejects.toThrow("1 1");
  expect(await kv.get("c")).toBeNull();
});

it("a value that its codec rejects fails the whole transaction, and an ended one cannot be used", async () => {
  let ended: Tx | undefined;
  const failing = kv.transaction((tx) => {
    ended = tx;
    tx.put("a", 1);
    tx.at("", counter).put("b", 0.5);
  });
  await expect(failing).rejects.toMatchObject({ code: "invalid_value", outcome: "not_applied" });
  expect(await kv.get("a")).toBeNull();
  expect(() => ended?.delete("a")).toThrow("the transaction has ended");
});

it("fails with contention if every run conflicts", async () => {
  const never = async (tx: Tx): Promise<void> => {
    await tx.get("k");
    await rival.increment("k");
    tx.put("k", 0);
  };
  await expect(kv.transaction(never, { timeout: 80 })).rejects.toMatchObject({
    code: "contention",
    outcome: "not_applied",
  });
});

it("spans keyspaces", async () => {
  const body = JSON.stringify({ name: "other", shards: 1 });
  const headers = { "content-type": "application/json" };
  await cluster.fetch(`${cluster.nodes[0]?.url}/v1/admin/keyspaces`, { method: "POST", headers, body });
  await kv.transaction(async (tx) => {
    tx.put("k", "here");
    tx.keyspace("other").put("k", (await tx.keyspace("other").get("k"))?.value ?? "there");
  });
  const conditions = [inKeyspace("other", when.count({}, 1)), when.count({ prefix: "k" }, 1)];
  expect(
    await kv.txn({ if: conditions, then: [op.get("k"), inKeyspace("other", op.get("k"))] }),
  ).toMatchObject({
    succeeded: true,
    results: [{ value: "here" }, { value: "there" }],
  });
});

it.each([1, 16])("with 10 accounts and %i clients, all of 40 concurrent transfers commit", async (count) => {
  const clients = Array.from({ length: count }, () => cluster.client());
  const transfer = (i: number): unknown =>
    clients[i % count]?.transaction(async (tx) => {
      const accounts = tx.at("account/", counter);
      const [from, to] = [`${i % 10}`, `${(i + 1 + (i % 7)) % 10}`];
      const [a, b] = await Promise.all([accounts.get(from), accounts.get(to)]);
      accounts.put(from, (a?.value ?? 0) - i);
      accounts.put(to, (b?.value ?? 0) + i);
      tx.increment(`done/${i}`);
    });
  await Promise.all(Array.from({ length: 40 }, (_, i) => transfer(i)));
  const sum = async (prefix: string): Promise<number> =>
    (await kv.transaction((tx) => tx.at(prefix, counter).scan({}))).reduce(
      (all, { value }) => all + value,
      0,
    );
  expect([await sum("account/"), await sum("done/")]).toEqual([0, 40]);
});

it("keepTtl keeps an expiry or a lease, and reads show both", async () => {
  await using lease = await kv.lease({ ttl: "1m" });
  await kv.batch([
    op.put("ttl", 0, { ttl: "1h" }),
    op.put("dropped", 0, { ttl: "1h" }),
    op.put("leased", 0, { lease }),
  ]);
  const keys = ["ttl", "dropped", "leased", "new", "attached"];
  const expires = (await kv.get("ttl"))?.expires;
  const lifetimes = (entries: readonly ({ expires?: Date; lease?: string } | null)[]) =>
    entries.map(
      (entry) => entry?.lease ?? (entry?.expires && entry.expires.getTime() === expires?.getTime()),
    );
  const expected = [true, undefined, lease.id, false, lease.id];
  const seen = await kv.transaction(async (tx) => {
    expect([await tx.get("leased"), ...(await tx.scan({ key: "leased" }))].map((one) => one?.lease)).toEqual([
      lease.id,
      lease.id,
    ]);
    tx.put("new", 0, { ttl: "1m" });
    tx.put("attached", 0, { lease });
    for (const key of keys) tx.put(key, 1, { keepTtl: key !== "dropped" });
    return Promise.all(keys.map((key) => tx.get(key)));
  });
  expect([lifetimes(seen), lifetimes(await kv.getMany(keys))]).toEqual([expected, expected]);
  expect(await kv.update("leased", () => 2, { keepTtl: true })).toMatchObject({ lease: lease.id });
  await kv.batch([op.put("ttl", 2, { keepTtl: true })]);
  expect(await kv.get("ttl")).toMatchObject({ value: 2, expires });
});

it("a scan of a large range guards only the part that was consumed", async () => {
  const keyOf = (i: number): string => `big/${`${i}`.padStart(4, "0")}`;
  for (const from of [0, 600])
    await kv.batch(Array.from({ length: 600 }, (_, i) => op.put(keyOf(from + i), 1)));
  const take = async (count: number, reverse: boolean, changed: string): Promise<[number, string[]]> => {
    let runs = 0;
    const taken = await kv.transaction(async (tx) => {
      const keys: string[] = [];
      for await (const { key } of tx.scan({ prefix: "big/" }, { reverse })) {
        // The loop does not meet the keys that it adds.
        if (count === 40) tx.put(`${key}+`, 1);
        if (keys.push(key) === count) break;
      }
      if (++runs === 1) await rival.put(changed, 1);
      tx.increment("commits");
      return keys;
    });
    return [runs, taken];
  };
  expect(await take(1, false, keyOf(1))).toEqual([1, [keyOf(0)]]);
  expect(await take(2, true, keyOf(1197))).toEqual([1, [keyOf(1199), keyOf(1198)]]);
  expect(await take(1, true, "big/x")).toEqual([2, ["big/x"]]);
  expect(await take(40, false, keyOf(35))).toEqual([2, Array.from({ length: 40 }, (_, i) => keyOf(i))]);
  // More reads than a commit can validate are possible only without writes.
  expect(await kv.transaction((tx) => tx.scan({ prefix: "big/" }))).toHaveLength(1_241);
  const writing = kv.transaction(async (tx) => tx.put("total", (await tx.scan({ prefix: "big/" })).length));
  await expect(writing).rejects.toMatchObject({
    outcome: "not_applied",
    message: expect.stringContaining("1000"),
  });
});
