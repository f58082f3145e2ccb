// @module-tag slow
/** Undos of damaged collections, with unusual arguments, and with repeated pages (R78, R99). */
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { Kvorum, tuple } from "#client";
import { startTestCluster, type TestCluster } from "./mod.ts";
import type { Cluster } from "./test-cluster.ts";

const email = { by: (user: { email: string }) => user.email, unique: true } as const;
const prefix = `${tuple("email", 1)}/`;

let cluster: TestCluster;
let kv: Kvorum;

beforeAll(async () => {
  cluster = await startTestCluster({ nodes: 1, shards: 3 });
  kv = cluster.client();
  await kv.admin.changeKeyspace("default", { history_ms: 3_600_000 });
  await cluster.advance("1s");
});
afterAll(() => cluster[Symbol.asyncDispose]());

async function usersNamed(name: string) {
  const users = kv.collection<{ email: string }>(name, { indexes: { email } });
  await users.put("ada", { email: "a" });
  const mistake = { action: name };
  return { users, mistake, undo: () => kv.undo({ prefix: `${name}!` }, mistake) };
}

describe("R99: an undo of a damaged collection", () => {
  it("ignores the entries of a list that cannot be keys", async () => {
    const { users, mistake, undo } = await usersNamed("invalid");
    const entries = [`${tuple("a")}!`, "x".repeat(70_000), "\ud800"];
    await kv.put(
      "invalid!lists/ada",
      entries.map((entry) => prefix + entry),
    );
    await kv.put("invalid!records/ada", { email: "x" }, mistake);
    expect(await undo()).toMatchObject({ restored: 1, skipped: 0 });
    expect(await kv.count({ prefix: "invalid!index/" })).toBe(1);
    expect(await users.checkIndexes()).toEqual([]);
  });

  it("skips a record whose entries exceed a transaction, and reverts the others", async () => {
    const { users, mistake, undo } = await usersNamed("many");
    await kv.put(
      "many!lists/ada",
      Array.from({ length: 4_000 }, (_, i) => `${prefix}${i}`),
    );
    await kv.put("many!records/ada", { email: "x" }, mistake);
    await users.put("bob", { email: "b" }, mistake);
    const skippedKeys = [{ key: "many!records/ada", reason: "index" }];
    expect(await undo()).toMatchObject({ deleted: 1, skippedKeys });
  });

  it("replaces an entry whose value is too long to name a record", async () => {
    const { users, mistake, undo } = await usersNamed("holder");
    await kv.put(`holder!index/${prefix}${tuple("a")}!`, "x".repeat(70_000), mistake);
    await kv.put(`holder!index/${prefix}${tuple("b")}!`, "x".repeat(70_000), mistake);
    expect(await undo()).toMatchObject({ restored: 1, deleted: 1, skipped: 0 });
    expect(await users.checkIndexes()).toEqual([]);
  });

  it("reverts keys as plain ones if their record or definition could not exist", async () => {
    const { mistake } = await usersNamed("limit");
    for (const key of ["limit!lists/".padEnd(4_096, "x"), "!lists/".padStart(4_096, "x")])
      await kv.put(key, [`${prefix}a`], mistake);
    expect(await kv.undo({ all: true }, mistake)).toMatchObject({ deleted: 2, skipped: 0 });
  });
});

it("R99: finds the entries of an index of any name and generation, as the client stores them", async () => {
  const name = 'a !/%"\n&é😀';
  const users = kv.collection<{ email: string }>("format", { indexes: { [name]: email } });
  await users.put("ada", { email: "a!/" });
  for (let generation = 1; generation <= 3; generation++) {
    const mistake = { action: `format${generation}` };
    await users.put("ada", { email: "x" }, mistake);
    expect(await kv.undo({ prefix: "format!" }, mistake)).toMatchObject({ restored: 1, skipped: 0 });
    expect(await users.checkIndexes()).toEqual([]);
    await users.dropIndex(name);
    await users.buildIndex(name);
  }
});

it("R99: the repair after an import completes an index whose failed build the import has removed", async () => {
  const old = kv.collection<{ email: string }>("repair");
  await Promise.all(Array.from({ length: 70 }, (_, i) => old.put(`${100 + i}`, { email: `${i}` })));
  const exported = await kv.scan({ prefix: "repair!" }).toArray();
  await old.put("169", { email: "0" });
  const users = kv.collection<{ email: string }>("repair", { indexes: { email } });
  await expect(users.buildIndex("email")).rejects.toMatchObject({ code: "duplicate" });
  await cluster.advance("1s");
  await kv.putMany(exported.map(({ key, value }) => [key, value]));
  await users.checkIndexes({ repair: true });
  await users.buildIndex("email");
  expect(await users.index("email").count({})).toBe(70);
});

it("selects exactly the given action", async () => {
  const actions = ["a+b", "a%2Bb", "a&by=x", "a#", '"a,b"', "a"];
  for (const action of actions) await kv.put(`label/${action}`, 1, { action });
  for (const action of actions)
    expect(await kv.undo({ prefix: "label/" }, { action })).toMatchObject({ deleted: 1, skipped: 0 });
});

it("rejects an empty filter, and does not report that as in doubt", async () => {
  const { revision: since } = await kv.put("empty", 1);
  for (const filter of [{ by: "" }, { type: "" }, { until: "" }, { by: null }, { dryRun: "" }]) {
    const undone = kv.undo({ key: "empty" }, { since, until: since, ...(filter as object) });
    await expect(undone).rejects.toMatchObject({ code: "bad_parameter" });
    await expect(undone).rejects.not.toMatchObject({ outcome: "unknown" });
  }
  expect(await kv.undo({ key: "empty" }, { since: since + 3.6e9 })).toMatchObject({ deleted: 0 });
});

it("R77: `since` may precede the creation of a keyspace, but not the start of a later history", async () => {
  await kv.admin.createKeyspace({ name: "young" });
  const young = kv.keyspace("young");
  const since = (await young.put("a", 1)).revision - 600e6;
  expect(await young.undo({ all: true }, { since, until: since + 1e6 })).toMatchObject({ deleted: 0 });
  expect(await young.undo({ all: true }, { since })).toMatchObject({ deleted: 1 });
  await kv.admin.changeKeyspace("young", { history_ms: 0 });
  await kv.admin.changeKeyspace("young", { history_ms: 3_600_000 });
  await cluster.advance("2s");
  await expect(young.undo({ all: true }, { since })).rejects.toMatchObject({ code: "compacted" });
});

describe("R78: after a lost response", () => {
  /** Its first page that writes is applied, and repeated after `meanwhile`. */
  function losingClient(meanwhile: () => Promise<unknown>): Kvorum {
    let isLost = false;
    return new Kvorum({
      ...(cluster as Cluster).clientSeams(),
      urls: cluster.nodes.map(({ url }) => url),
      fetch: async (url, init) => {
        const response = await cluster.fetch(url, init);
        if (isLost || `${url}`.includes("dry_run")) return response;
        isLost = true;
        await meanwhile();
        throw new TypeError("fetch failed");
      },
    });
  }

  it("an undo by time counts its keys, and keeps a write since its start", async () => {
    const { revision: since } = await kv.put("lost/mistake", 1);
    const own = losingClient(() => kv.put("lost/later", 1));
    expect(await own.undo({ prefix: "lost/" }, { since })).toMatchObject({ deleted: 1, unchanged: 0 });
    expect(await kv.get("lost/later")).not.toBeNull();
  });

  it("an undo counts the entries that it has corrected", async () => {
    const { mistake } = await usersNamed("counted");
    await kv.deleteRange({ prefix: "counted!index/" }, mistake);
    const own = losingClient(async () => {});
    expect(await own.undo({ prefix: "counted!" }, mistake)).toMatchObject({ restored: 1 });
  });

  /** It gets no response to a page that writes, for `outageMs` from the first. */
  function deafClient(outageMs: number): Kvorum {
    const seams = (cluster as Cluster).clientSeams();
    let isDeaf: boolean | undefined;
    return new Kvorum({
      ...seams,
      urls: cluster.nodes.map(({ url }) => url),
      timeout: "1s",
      fetch: async (url, init) => {
        const response = await cluster.fetch(url, init);
        if (isDeaf === false || `${url}`.includes("dry_run")) return response;
        if (isDeaf === undefined)
          void cluster.advance(outageMs).then(() => {
            isDeaf = false;
          });
        isDeaf = true;
        throw new TypeError("fetch failed");
      },
    });
  }

  it("R139: an undo outlasts an outage of several timeouts, and counts each key once", async () => {
    await kv.putMany(
      [1, 2, 3].map((n) => [`outage/${n}`, n] as const),
      { action: "outage" },
    );
    const undone = await deafClient(3_000).undo({ prefix: "outage/" }, { action: "outage" });
    expect(undone).toMatchObject({ deleted: 3, unchanged: 0 });
  });

  it("R24: an undo that gets no response says that it may have reverted keys", async () => {
    await kv.put("silence/1", 1, { action: "silence" });
    await expect(
      deafClient(10_000).undo({ prefix: "silence/" }, { action: "silence" }),
    ).rejects.toMatchObject({
      outcome: "unknown",
      message: expect.stringMatching(/^undo: may have reverted keys under the action undo-.*until: \d+/),
    });
    expect(await kv.get("silence/1")).toBeNull();
  });
});
