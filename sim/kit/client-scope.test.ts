/** No argument reaches further than its author meant, and no write escapes a transaction's function. */
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from "vitest";
import * as z from "zod";
import { counter, json, Kvorum, outsideTransaction, type Range, tuple, type View } from "#client";
import { startTestCluster, type TestCluster } from "./mod.ts";
import type { Cluster } from "./test-cluster.ts";

const User = z.object({ name: z.string() });
const all = { all: true } as const;

let cluster: TestCluster;
let kv: Kvorum;

beforeAll(async () => {
  cluster = await startTestCluster({ nodes: 1 });
  kv = cluster.client();
});
afterAll(() => cluster[Symbol.asyncDispose]());
beforeEach(() => kv.deleteRange(all));

function rejected(text: string): object {
  return { code: "bad_parameter", outcome: "not_applied", message: expect.stringContaining(text) };
}

async function keysOf(view: View): Promise<string[]> {
  return (await view.scan({}, { keysOnly: true }).toArray()).map(({ key }) => key);
}

describe("R66: a view with an empty prefix", () => {
  it.each<Range>([all, { start: "a" }, { end: "z" }, { prefix: "", ...all }])("rejects %j", async (range) => {
    const { revision: since } = await kv.put("t/a", 1);
    for (const view of [kv.at(""), kv.at("t/").at(""), kv.at("", counter)]) {
      await expect(view.deleteRange(range)).rejects.toMatchObject(rejected("prefix is empty"));
      await expect(view.undo(range, { since })).rejects.toMatchObject(rejected("prefix is empty"));
    }
    await expect(kv.at("").deleteRange(range, { purge: true })).rejects.toMatchObject(rejected("is empty"));
    expect(await keysOf(kv)).toEqual(["t/a"]);
  });

  it("deletes a range that names its keys", async () => {
    await kv.putMany(["a", "b/1", "c", "d/1", "e"].map((key) => [key, 1]));
    for (const range of [{ key: "a" }, { prefix: "b/" }, { start: "c", end: "d" }])
      await kv.at("", counter).deleteRange(range);
    await kv.at("").at("d/").deleteRange(all);
    expect(await keysOf(kv)).toEqual(["e"]);
  });
});

describe("R66: a view with a codec", () => {
  it("stores no lock, queue or collection among its values", async () => {
    const users = kv.at("users/", json(User));
    await users.put("ada", { name: "Ada" });
    for (const view of [users, users.at("a")]) {
      expect(() => view.queue("mails")).toThrow("has a codec");
      expect(() => view.collection("teams")).toThrow("has a codec");
      await expect(view.lock("import", { ttl: "10s" })).rejects.toMatchObject(rejected("has a codec"));
      const adding = view.transaction((tx) => tx.queue("mails").add(1));
      await expect(adding).rejects.toMatchObject(rejected("has a codec"));
    }
    await using _lease = await users.lease({ ttl: "10s" });
    expect([await users.scan({}).toArray(), await users.count({})]).toMatchObject([[{ key: "ada" }], 1]);
  });
});

describe.each(["", "shop/", tuple("shop")])("R66: a tuple with a collection's prefix, under %j", (root) => {
  const parent = (): View => (root === "" ? kv : kv.at(root));
  const kills = (): View => parent().at(tuple("kills"));
  const indexes = { name: { by: (user: z.infer<typeof User>) => user.name } };
  const skills = () => parent().collection("skills", { codec: json(User), indexes });
  const keys = ["", "definitions", "index", "lists0", tuple(null), tuple(new Date(0)), tuple(1), tuple("a")];
  let collectionKeys: string[];

  beforeEach(async () => {
    await skills().put("1", { name: "Go" });
    collectionKeys = await keysOf(kv);
    await kills().putMany(keys.map((key) => [key, 1]));
  });

  it("the view's delete keeps the collection, and one undo reverts it", async () => {
    expect(await kills().deleteRange(all, { action: "reset" })).toEqual({ deleted: keys.length });
    expect(await keysOf(kv)).toEqual(collectionKeys);
    expect(await skills().index("name").count({})).toBe(1);
    expect(await kills().undo(all, { action: "reset" })).toMatchObject({ restored: keys.length });
  });

  it("a delete between bounds keeps it too", async () => {
    expect(await kills().deleteRange({ start: "e", end: tuple(2) })).toEqual({ deleted: 3 });
    expect(await kills().deleteRange({ start: "lists/", end: "lists0" })).toEqual({ deleted: 0 });
    expect(await keysOf(kv)).toEqual(expect.arrayContaining(collectionKeys));
  });

  it("the view's undo by time is rejected", async () => {
    const { revision: since } = await kv.put("time", 1);
    await expect(kills().undo(all, { since })).rejects.toMatchObject(rejected("a collection"));
  });

  it("a delete of the prefix is rejected until it covers only the collection", async () => {
    const range = { prefix: tuple("kills") };
    await expect(parent().deleteRange(range)).rejects.toMatchObject(rejected("a collection and other keys"));
    await kills().deleteRange(all);
    expect(await parent().deleteRange(range)).toEqual({ deleted: collectionKeys.length });
  });
});

it("a tuple's view deletes its own collections, and keys that only have the names of one's", async () => {
  const word = kv.at(tuple("word"));
  await word.collection("skills").put("1", 1);
  await word.putMany(Object.entries({ definition: ["a meaning"], "records/1": 1 }));
  await word.deleteRange(all);
  expect(await keysOf(kv)).toEqual([]);
});

describe("R67: inside a transaction's function", () => {
  it.each<[string, (second: Kvorum) => Promise<unknown>]>([
    ["a job", (second) => second.queue("mails").add(1)],
    ["a put", (second) => second.put("a", 1)],
    ["a transaction", (second) => second.transaction((tx) => tx.put("a", 1))],
    ["a record", (second) => second.collection("users").put("a", 1)],
    ["a range delete", (second) => second.at(tuple("a")).deleteRange(all)],
  ])("%s through a second client is rejected", async (_name, write) => {
    const second = cluster.client();
    await expect(kv.transaction(() => write(second))).rejects.toMatchObject(rejected("outsideTransaction"));
    const updating = kv.update("n", () => write(second).then(() => 1));
    await expect(updating).rejects.toMatchObject(rejected("outsideTransaction"));
    expect(await keysOf(kv)).toEqual([]);
    await kv.transaction(() => outsideTransaction(() => write(second)));
  });

  it("the listeners of a live map, a lock and a lease may write", async () => {
    const writes: Promise<unknown>[] = [];
    const note = (name: string) => () => void writes.push(kv.put(`log/${name}`, 1));
    await kv.transaction(async () => {
      const live = await kv.at("settings/", counter).live({}, { onInvalid: note("invalid") });
      live.onChange(note("change"));
      live.onStatus(note("status"));
      live.lost.addEventListener("abort", note("live"));
      await outsideTransaction(() => kv.at("settings/").putMany(Object.entries({ a: "1", b: "x" })));
      await vi.waitUntil(() => cluster.advance(10).then(() => writes.length === 2));
      live.close();
      await using lock = await kv.lock("lock", { ttl: "10s" });
      lock.lost.addEventListener("abort", note("lock"));
      await using lease = await kv.lease({ ttl: "10s" });
      lease.lost.addEventListener("abort", note("lease"));
    });
    await Promise.all(writes);
    expect(await keysOf(kv.at("log/"))).toEqual(["change", "invalid", "lease", "live", "lock", "status"]);
  });

  it("a client's functions token, fetch and warn may write", async () => {
    const writes: Promise<unknown>[] = [];
    const note = (name: string) => void writes.push(kv.put(name, 1));
    const client = new Kvorum({
      urls: cluster.nodes.map(({ url }) => url),
      seams: { ...(cluster as Cluster).clientSeams().seams, warn: () => note("warn") },
      token: () => note("token") ?? "token",
      fetch: (url, init) => note("fetch") ?? cluster.fetch(url, init),
    });
    await client.transaction((tx) => tx.scan({ prefix: "none/" }, { limit: "1" as never }));
    await Promise.all(writes);
    expect(await keysOf(kv)).toEqual(["fetch", "token", "warn"]);
  });
});
