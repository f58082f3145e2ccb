/** One prefix scopes the whole client: no method of a view reads or writes a key outside it (R130). */
import { afterAll, beforeAll, expect, it } from "vitest";
import * as z from "zod";
import { inKeyspace, json, type Kvorum, op, tuple, type View, when } from "#client";
import { startTestCluster, type TestCluster } from "./mod.ts";

const User = z.object({ name: z.string() });
const refused = { code: "bad_parameter", outcome: "not_applied" };

let cluster: TestCluster;
let kv: Kvorum;

beforeAll(async () => {
  cluster = await startTestCluster({ nodes: 1 });
  kv = cluster.client();
  await kv.admin.createKeyspace({ name: "other" });
});
afterAll(async () => {
  await cluster.check();
  await cluster[Symbol.asyncDispose]();
});

async function keysOf(view: View): Promise<string[]> {
  return (await view.scan({}, { keysOnly: true }).toArray()).map(({ key }) => key);
}

it("R130: a transaction names keys without the prefix, in every keyspace", async () => {
  await kv.putMany([
    ["a", "outside"],
    ["tx/a", 1],
    ["tx0", "outside"],
  ]);
  const seen = await kv.at("tx/").transaction(async (tx) => {
    const entries = await tx.scan({});
    tx.put("b", (await tx.get("a"))!.value);
    tx.keyspace("other").put("c", 3);
    return entries.map(({ key }) => key);
  });
  expect(seen).toEqual(["a"]);
  expect((await kv.get("tx/b"))?.value).toBe(1);
  expect(await keysOf(kv.keyspace("other"))).toEqual(["tx/c"]);
});

it("R130: operations and conditions get the prefix, and their results omit it", async () => {
  const view = kv.at("ops/");
  const binary = Uint8Array.of(0xff);
  await kv.put("ops0", "outside");
  const [, read] = await view.batch([op.put("a", 1), op.get("a"), op.increment(binary)]);
  expect(read).toMatchObject({ key: "a", value: 1 });
  const result = await view.txn({
    if: [when.value("a", 1), when.absent("ops0"), when.count({}, 2), when.count({ start: "b" }, 1)],
    then: [op.delete(binary), op.put("b", 2), inKeyspace("other", op.put("c", 3))],
  });
  expect(result.succeeded).toBe(true);
  expect(await keysOf(view)).toEqual(["a", "b"]);
  expect((await kv.keyspace("other").get("ops/c"))?.value).toBe(3);
});

it("the codec of a view validates its transactions and operations", async () => {
  const users = kv.at("typed/", json(User));
  const invalid = { name: 7 } as never;
  const rejected = { code: "invalid_value" };
  await expect(users.transaction((tx) => tx.put("a", invalid))).rejects.toMatchObject(rejected);
  await expect(users.batch([op.put("a", invalid)])).rejects.toMatchObject(rejected);
  const elsewhere = inKeyspace("other", op.put("a", invalid));
  await expect(users.txn({ then: [elsewhere] })).rejects.toMatchObject(rejected);
  await users.transaction((tx) => kv.at("typed/").queue("q").in(tx).cancel("none"));
  await users.txn({ then: [op.put("own", 7, { codec: json<number>() })] });
  expect(await keysOf(kv.at("typed/"))).toEqual(["own"]);
});

it("R130: the locks of two views are distinct, and each guards the transactions that hold it", async () => {
  const [a, b] = [kv.at("locks/a/"), kv.at("locks/b/")];
  const lock = await a.lock("job", { ttl: "1m", wait: 0 });
  const other = await b.lock("job", { ttl: "1m", wait: 0 });
  expect(await keysOf(kv.at("locks/"))).toEqual(["a/job", "b/job"]);
  const guarded = (view: View) =>
    view.transaction((tx) => {
      tx.guard(lock);
      tx.put("guarded", 1);
    });
  await guarded(a);
  await guarded(kv);
  await expect(guarded(b)).rejects.toMatchObject(refused);
  await lock.release();
  await expect(guarded(a)).rejects.toMatchObject({ code: "conflict" });
  await other.release();
  expect(await keysOf(kv.at("locks/"))).toEqual(["a/guarded"]);
});

it("R130: a queue, and the transaction that completes a job, stay under the prefix", async () => {
  const before = await keysOf(kv);
  const view = kv.at("jobs/");
  const mails = view.queue("mails");
  await mails.add("first");
  await view.transaction((tx) => tx.queue("mails").add("second"));
  await kv.transaction((tx) => mails.in(tx).add("third", { id: "3" }));
  await mails.schedule("daily", "tick", { every: "1d" });
  expect(await mails.cancel("3")).toBe(true);
  expect(await kv.queue("mails", undefined, { prefix: "jobs/" }).counts()).toMatchObject({ waiting: 2 });

  const stop = new AbortController();
  await mails.work(
    async (job) => {
      await job.complete((tx) => tx.put(`sent/${job.value}`, true));
      if (job.value === "second") stop.abort();
    },
    { signal: stop.signal },
  );
  expect(await keysOf(view.at("sent/"))).toEqual(["first", "second"]);
  expect((await keysOf(kv)).filter((key) => !key.startsWith("jobs/"))).toEqual(before);
});

it("R130: a view's transaction rejects a queue or collection outside the view", async () => {
  const before = await keysOf(kv);
  const [a, b] = [kv.at("t/a/"), kv.at("t/b/")];
  for (const other of [kv, b]) {
    await expect(a.transaction((tx) => other.queue("q").in(tx).add(1))).rejects.toMatchObject(refused);
    const put = a.transaction((tx) => other.collection("c").in(tx).put("k", 1));
    await expect(put).rejects.toMatchObject(refused);
  }
  expect(await keysOf(kv)).toEqual(before);
});

it("a prefix that a queue or collection cannot have is rejected", () => {
  expect(() => kv.at("p".repeat(128)).queue("q")).not.toThrow();
  expect(() => kv.at("p".repeat(128)).queue("q", undefined, { prefix: "p" })).toThrow(/128 characters/);
  expect(() => kv.at("users!").collection("records/x")).toThrow(/inside another collection/);
});

it.each(["shop/a/", tuple("shop", "a")])("R99, R130: undo restores a collection under %s", async (prefix) => {
  const view = kv.at(prefix);
  const indexes = { name: { by: (user: z.infer<typeof User>) => user.name, unique: true as const } };
  const users = view.collection("users", { codec: json(User), indexes });
  await users.put("1", { name: "Ada" });
  await users.put("2", { name: "Bob" });
  expect(await keysOf(view.at("users!records/"))).toEqual(["1", "2"]);
  await kv.put("bystander", 1);

  const action = `mistake-${prefix.length}`;
  await users.delete("1", { action });
  await users.delete("2", { action });
  await kv.delete("bystander", { action });
  await users.put("3", { name: "Bob" });
  const undone = await view.undo({ all: true }, { action });
  expect(undone).toMatchObject({
    restored: 1,
    skippedKeys: [{ key: "users!records/2", reason: "duplicate" }],
  });
  expect(await users.index("name").get("Ada")).toMatchObject({ key: "1" });
  expect(await kv.get("bystander")).toBeNull();
});

it("R130: a snapshot covers only the view", async () => {
  const view = kv.at("snap/");
  await view.putMany([
    ["a", 1],
    ["b", 2],
  ]);
  const whole = await view.snapshot();
  const part = await view.snapshot({ start: "b" });
  await view.put("a", 3);
  expect(await whole.scan({}).toArray()).toMatchObject([{ key: "a", value: 1 }, { key: "b" }]);
  expect((await part.get("b"))?.value).toBe(2);
  await expect(part.get("a")).rejects.toMatchObject({ code: "bad_parameter" });
  await expect(kv.get("a", { consistency: { snapshot: whole.id } })).rejects.toMatchObject({
    code: "bad_parameter",
  });
  await Promise.all([whole.close(), part.close()]);
});
