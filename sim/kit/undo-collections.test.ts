// @module-tag slow
/** Undos of collections, through the client and the HTTP server (R99). */
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import * as z from "zod";
import { json, type Kvorum, op, type Tx, type Undone } from "#client";
import { startTestCluster, type TestCluster } from "./mod.ts";

const User = z.object({ email: z.string().optional(), age: z.number().optional() });
type User = z.infer<typeof User>;
const codec = json(User);
const email = { by: (user: User) => user.email, unique: true } as const;
const age = { by: (user: User) => user.age };

let cluster: TestCluster;
let kv: Kvorum;

beforeAll(async () => {
  cluster = await startTestCluster({ nodes: 1, shards: 3 });
  kv = cluster.client();
  await kv.admin.changeKeyspace("default", { history_ms: 3_600_000 });
  await cluster.advance("1s");
});
afterAll(() => cluster[Symbol.asyncDispose]());

/** A collection with `ada` and `bob`, whose name is also the action of the test's mistake. */
async function usersNamed(name: string) {
  const users = kv.collection(name, { codec, indexes: { email, age } });
  await users.put("ada", { email: "a", age: 1 });
  await users.put("bob", { email: "b", age: 2 });
  const mistake = { action: name };
  return { users, mistake, undo: (part = "") => kv.undo({ prefix: `${name}!${part}` }, mistake) };
}

async function contentsOf(name: string): Promise<string[]> {
  const entries = await kv.scan({ prefix: `${name}!` }).toArray();
  return entries.map(({ key, value, contentType }) => `${key} ${JSON.stringify(value)} ${contentType}`);
}

const reasonsOf = ({ skippedKeys }: Undone): string[] =>
  skippedKeys.map(({ key, reason }) => `${key} ${reason}`);

it("labels every kind of write with an action, and reverts it beside other writes", async () => {
  const action = "kinds";
  const keys = ["delete", "batch", "txn", "callback", "update", "many", "range", "later"];
  const view = kv.at("kinds/");
  await view.putMany(keys.map((key) => [key, "old"]));
  const before = await view.scan({}).toArray();
  await Promise.all([
    view.put("put", 1, { action }),
    view.increment("count", 1, { action }),
    view.delete("delete", { action }),
    view.put("later", 1, { action }),
    view.put("other", 1),
    kv.batch([op.put("kinds/batch", 1)], { action }),
    kv.txn({ then: [op.put("kinds/txn", 1), op.put("kinds/txn2", 1)] }, { action }),
    kv.transaction(async (tx) => tx.put("kinds/callback", `${await tx.get("kinds/callback")}`), { action }),
    view.update("update", () => 1, { action }),
    view.putMany([["many2", 1]], { action }),
    view.deleteMany(["many"], { action }),
    view.deleteRange({ prefix: "range" }, { action }),
  ]);
  await view.put("later", "new");
  const range = { prefix: "kinds/" };
  const counts = {
    restored: 7,
    deleted: 4,
    skipped: 1,
    skippedKeys: [{ key: "kinds/later", reason: "changed", value: "old" }],
  };
  expect(await kv.undo(range, { action, dryRun: true })).toMatchObject(counts);
  const undone = await kv.undo(range, { action });
  expect(undone).toMatchObject(counts);
  expect(await view.get("later", { at: undone.skippedKeys[0]?.at })).toMatchObject({ value: "old" });
  const values = Object.fromEntries((await view.scan({}).toArray()).map(({ key, value }) => [key, value]));
  expect(values).toEqual({
    ...Object.fromEntries(before.map(({ key }) => [key, "old"])),
    later: "new",
    other: 1,
  });
  expect(await kv.undo({ key: "kinds/put" }, { action: undone.action })).toMatchObject({ restored: 1 });
  await expect(kv.undo({ all: true }, { action: "unused" })).rejects.toMatchObject({ code: "not_found" });
});

it("rejects an undo that may select more than was meant", async () => {
  const calls = [
    () => kv.undo({ prefix: "a" }, {}),
    () => kv.undo({}, { action: "a" }),
    () => kv.undo({ prefix: "" }, { action: "a" }),
    () => kv.undo({ prefix: "a" }, { since: new Date(), action: undefined }),
    () => kv.undo({ prefix: "a" }, { action: "a", dry_run: true } as object),
    () => kv.put("a", 1, { action: "two words" }),
  ];
  for (const call of calls) await expect(call(), `${call}`).rejects.toMatchObject({ code: "bad_parameter" });
});

it("R92: an undo removes a waiting job, leaves one that has run, and brings back a deleted queue", async () => {
  const queue = kv.queue("mails");
  const add = (id: string) => kv.transaction((tx) => tx.queue("mails").add(id, { id }), { action: "mails" });
  const runOne = async (): Promise<unknown> => {
    const stop = new AbortController();
    let ran: unknown;
    const handler = ({ value }: { value: unknown }): void => {
      ran = value;
      stop.abort();
    };
    await queue.work(handler, { signal: stop.signal });
    return ran;
  };
  await add("first");
  await runOne();
  await add("second");
  await queue.add("third");
  await kv.undo({ prefix: "queues/" }, { action: "mails" });
  await kv.deleteRange({ prefix: "queues/" }, { action: "no-queue" });
  await kv.undo({ prefix: "queues/" }, { action: "no-queue" });
  expect(await queue.counts()).toEqual({ waiting: 1, delayed: 0, active: 0, failed: 0 });
  expect(await runOne()).toBe("third");
});

describe("R99: an undo of a collection", () => {
  it("reverts records with their entries, also if it selects only the records", async () => {
    const { users, mistake, undo } = await usersNamed("whole");
    const before = await contentsOf("whole");
    await users.put("ada", { email: "x" }, mistake);
    await users.delete("bob", mistake);
    await users.put("eve", { email: "b", age: 3 }, mistake);
    expect(reasonsOf(await undo("records/ada"))).toEqual(["whole!records/ada outside"]);
    expect(await undo("records/")).toMatchObject({ restored: 2, deleted: 1, skipped: 0 });
    expect(await contentsOf("whole")).toEqual(before);
  });

  it("skips a record that is older than an index, until that is dropped", async () => {
    const [old, mistake] = [kv.collection("built", { codec }), { action: "built" }];
    await old.put("ada", { email: "a" });
    await old.put("ada", { email: "x" }, mistake);
    await old.put("eve", { email: "e" }, mistake);
    const users = kv.collection("built", { codec, indexes: { email } });
    await users.buildIndex("email");
    const undone = await kv.undo({ prefix: "built!" }, mistake);
    expect([undone.deleted, reasonsOf(undone)]).toEqual([1, ["built!records/ada index"]]);
    expect(await users.checkIndexes()).toEqual([]);
    await users.dropIndex("email");
    expect(await kv.undo({ prefix: "built!" }, mistake)).toMatchObject({ restored: 1, skipped: 0 });
    await users.buildIndex("email");
    expect(await users.index("email").get("a")).toMatchObject({ key: "ada" });
  });

  it("neither brings back a dropped index nor its entries", async () => {
    const { users } = await usersNamed("dropped");
    await cluster.advance("10ms");
    const { revision: since } = await kv.put("dropped", 1);
    await users.put("ada", { email: "x", age: 5 });
    await users.dropIndex("age");
    const undone = await kv.undo({ prefix: "dropped!" }, { since });
    expect([undone.restored, reasonsOf(undone)]).toEqual([1, ["dropped!definition index"]]);
    expect(await kv.count({ prefix: "dropped!index/" })).toBe(2);
    expect(await users.checkIndexes()).toEqual([]);
  });

  it("restores a deleted collection, apart from a record whose unique value is taken", async () => {
    const { users, mistake, undo } = await usersNamed("deleted");
    const before = await contentsOf("deleted");
    await kv.deleteRange({ prefix: "deleted!" }, mistake);
    expect(await undo("records/")).toMatchObject({ restored: 0, skipped: 2 });
    expect(await undo()).toMatchObject({ restored: 3, skipped: 0 });
    expect(await contentsOf("deleted")).toEqual(before);
    const again = { action: "deleted-again" };
    await kv.deleteRange({ prefix: "deleted!" }, again);
    await users.put("ada2", { email: "a" });
    const undone = await kv.undo({ prefix: "deleted!" }, again);
    expect([undone.restored, reasonsOf(undone)]).toEqual([1, ["deleted!records/ada duplicate"]]);
    expect(await users.checkIndexes()).toEqual([]);
    await users.delete("ada2");
    await kv.undo({ prefix: "deleted!" }, again);
    expect(await contentsOf("deleted")).toEqual(before);
  });

  it.each(["definition", "index/", "lists/", "records/"])("reverts a delete of only %s", async (part) => {
    const name = `only-${part}`;
    const { mistake, undo } = await usersNamed(name);
    const before = await contentsOf(name);
    const { deleted } = await kv.deleteRange({ prefix: `${name}!${part}` }, mistake);
    expect(await undo()).toMatchObject({ restored: deleted, skipped: 0 });
    expect(await contentsOf(name)).toEqual(before);
  });

  it("does what its dry run says if the action has deleted the definition before the records", async () => {
    const { mistake, undo } = await usersNamed("early");
    const before = await contentsOf("early");
    await kv.deleteRange({ start: "early!", end: "early!records/" }, mistake);
    await kv.deleteRange({ prefix: "early!" }, mistake);
    expect(await undo("records/")).toMatchObject({ restored: 0, skipped: 2 });
    await undo();
    expect(await contentsOf("early")).toEqual(before);
  });

  it.each(["12", "21"])("reverts a failed delete and its repeat in the order %s", async (order) => {
    const parts = ["definition", "index/", "lists/", "records/"];
    // In a hash keyspace, the first attempt can delete any of the parts.
    for (let subset = 1; subset < 2 ** parts.length - 1; subset++) {
      const name = `twice-${order}-${subset}`;
      const prefix = `${name}!`;
      await usersNamed(name);
      const before = await contentsOf(name);
      for (const part of parts.filter((_, i) => (subset >> i) % 2 === 1))
        await kv.deleteRange({ prefix: prefix + part }, { action: "delete-1" });
      await kv.deleteRange({ prefix }, { action: "delete-2" });
      for (const attempt of order) await kv.undo({ prefix }, { action: `delete-${attempt}` });
      expect(await contentsOf(name)).toEqual(before);
    }
  });

  it("reverts an import of an older state, and a delete that has stopped halfway", async () => {
    const { users, mistake, undo } = await usersNamed("import");
    const saved = await kv.scan({ prefix: "import!" }).toArray();
    await users.delete("ada");
    await users.put("bob", { email: "a", age: 9 });
    const before = await contentsOf("import");
    for (const { key, value } of saved) await kv.put(key, value, mistake);
    expect(await undo()).toMatchObject({ skipped: 0 });
    expect(await contentsOf("import")).toEqual(before);
    await kv.deleteRange({ start: "import!", end: "import!records/" }, { action: "half" });
    await kv.undo({ prefix: "import!" }, { action: "half" });
    expect(await contentsOf("import")).toEqual(before);
  });

  it("reverts records together that have exchanged their unique values", async () => {
    const { users, mistake, undo } = await usersNamed("swap");
    const before = await contentsOf("swap");
    await users.put("ada", { email: "free" }, mistake);
    await users.put("bob", { email: "a" }, mistake);
    await users.put("ada", { email: "b" }, mistake);
    expect(await undo()).toMatchObject({ restored: 2, skipped: 0 });
    expect(await contentsOf("swap")).toEqual(before);
  });

  it("R78: keeps the whole transaction of a record that it skips", async () => {
    const { users, mistake, undo } = await usersNamed("pair");
    await kv.transaction(async (tx) => {
      await users.in(tx).put("ada", { email: "x" });
      await users.in(tx).put("bob", { email: "y" });
    }, mistake);
    await users.put("eve", { email: "a" });
    expect(reasonsOf(await undo()).sort()).toEqual(["pair!records/ada duplicate", "pair!records/bob linked"]);
  });

  it("reverts keys of this form as plain ones if there is no definition", async () => {
    await kv.put("plain!definition", "a word");
    await kv.putMany(
      ["plain!lists/a", "other!index/a!/", "other!records/a"].map((key) => [key, 1]),
      { action: "plain" },
    );
    expect(await kv.undo({ all: true }, { action: "plain" })).toMatchObject({ deleted: 3, skipped: 0 });
  });
});

it("R99: beyond one round, a skipped record keeps its transaction too", async () => {
  await using large = await startTestCluster({ nodes: 1, partition: "range" });
  const own = large.client({ timeout: "60s" });
  await own.admin.changeKeyspace("default", { history_ms: 3_600_000 });
  const users = own.collection("users", { codec, indexes: { email } });
  const writeHundred = async (action: string, first: number): Promise<void> => {
    const ids = Array.from({ length: 100 }, (_, i) => `${first + i}`);
    const write = (tx: Tx) => Promise.all(ids.map((id) => users.in(tx).put(id, { email: action + id })));
    await own.transaction(write, { action });
  };
  for (const first of [0, 900]) await writeHundred("old", first);
  for (let first = 0; first < 3_200; first += 100) await writeHundred("new", first);
  await users.put("eve", { email: "old999" });
  const undone = await own.undo({ prefix: "users!" }, { action: "new" });
  expect(undone).toMatchObject({ restored: 100, deleted: 3_000, skipped: 100 });
  expect(reasonsOf(undone).filter((text) => !text.endsWith("linked"))).toEqual([
    "users!records/999 duplicate",
  ]);
  expect(await users.index("email").count({ prefix: "old" })).toBe(101);
  expect(await users.index("email").count({ prefix: "new" })).toBe(100);
});

it.each([
  ["records", 300],
  ["transactions", 150],
])("returns a cursor in time on a slow cluster, and counts each of its %s once", async (kind, count) => {
  await using slow = await startTestCluster({ shards: 3 });
  const own = slow.client({ timeout: "60s" });
  await own.admin.changeKeyspace("default", { history_ms: 3_600_000 });
  const users = own.collection("users", { codec, indexes: { email } });
  const ids = Array.from({ length: count }, (_, i) => `${i}`);
  const { revision: since } = await own.put("start", 1);
  const keys = kind === "records" ? count : 2 * count;
  await Promise.all(
    ids.map((id) =>
      kind === "records"
        ? users.put(id, { email: id }, { action: "a" })
        : own.txn({ then: [op.put(`users!a${id}`, 1), op.put(`users!b${id}`, 1)] }, { action: "a" }),
    ),
  );
  const left = async (): Promise<number> =>
    own.count(kind === "records" ? { prefix: "users!records/" } : { prefix: "users!" });
  slow.network({ delay: 15 });
  const sums = { pages: 0, counted: 0, written: 0 };
  for (let cursor: string | null = ""; cursor !== null;) {
    const query: string = `prefix=users!&action=a&since=${since}&timeout=500ms${cursor && `&cursor=${cursor}`}`;
    const response = await slow.fetch(`${slow.nodes[0]?.url}/v1/undo?${query}`, { method: "POST" });
    const page = (await response.json()) as {
      counts: { deleted: number };
      written: number;
      cursor: string | null;
    };
    expect(page).toMatchObject({ in_doubt: 0, skipped: [] });
    sums.pages += 1;
    sums.counted += page.counts.deleted;
    sums.written += page.written;
    expect(sums.written).toBe(keys - (await left()));
    expect(sums.counted).toBeLessThanOrEqual(sums.written);
    expect(page.counts.deleted > 0).toBe(page.written > 0);
    cursor = page.cursor;
  }
  expect(sums).toMatchObject({ counted: keys, written: keys });
  expect(sums.pages).toBeGreaterThan(1);
});
