/** `kv.transaction` against a real cluster. */
import { afterAll, beforeAll, beforeEach, expect, it } from "vitest";
import { counter, inKeyspace, type Kvorum, op, type Tx, when } from "#client";
import { startTestCluster, type TestCluster } from "./mod.ts";

let cluster: TestCluster;
let kv: Kvorum;

beforeAll(async () => {
  cluster = await startTestCluster({ nodes: 1, shards: 4, seed: 1 });
  kv = cluster.client();
});
afterAll(() => cluster[Symbol.asyncDispose]());
beforeEach(() => kv.deleteRange({ prefix: "" }));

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
  ["a changed key", () => kv.put("s/a", 2), 2],
  ["a new key in the range", () => kv.put("s/b", 2), 2],
  ["one key replaced by another", () => kv.txn({ then: [op.delete("s/a"), op.put("s/b", 1)] }), 2],
  ["a key outside the range", () => kv.put("t", 1), 1],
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
    if (++runs === 1) await kv.txn({ then: [op.put("a", 1), op.put("b", 1)] });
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
    await kv.increment("k");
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
