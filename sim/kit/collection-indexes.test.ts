// @module-tag slow
/** Multi-valued indexes, the values that an index rejects, and failed builds, against a real cluster. */
import { afterAll, beforeAll, beforeEach, describe, expect, expectTypeOf, it } from "vitest";
import * as z from "zod";
import { type Codec, type Entry, json, type Kvorum, type Tx } from "#client";
import { seededRandom } from "#runtime";
import { startTestCluster, type TestCluster } from "./mod.ts";

const Post = z.object({ tags: z.array(z.string()).optional(), slugs: z.array(z.string()).optional() });
type Post = z.infer<typeof Post>;
const codec = json(Post);
const postsOf = (client: Kvorum) =>
  client.collection("posts", {
    codec,
    indexes: { tag: { each: (post) => post.tags }, slug: { each: (post) => post.slugs, unique: true } },
  });

let cluster: TestCluster;
let kv: Kvorum;
let posts: ReturnType<typeof postsOf>;

beforeAll(async () => {
  cluster = await startTestCluster({ nodes: 1, shards: 2, seed: 1 });
  kv = cluster.client();
  posts = postsOf(kv);
});
afterAll(() => cluster[Symbol.asyncDispose]());
beforeEach(() => kv.deleteRange({ all: true }));

const keysOf = async (scan: { toArray(): Promise<{ key: string }[]> }): Promise<string> =>
  (await scan.toArray()).map(({ key }) => key).join();
const numbered = (name: string, length: number): string[] => Array.from({ length }, (_, i) => `${name}${i}`);

it("infers the values of a multi-valued index, and keeps get with an explicit record type", () => {
  interface User {
    email: string;
    age: number;
    tags: string[];
  }
  const use = async (tx: Tx): Promise<void> => {
    expectTypeOf(posts.index("slug").get).parameter(0).toEqualTypeOf<string>();
    expectTypeOf(posts.index("tag")).not.toHaveProperty("get");
    const { duplicates } = await posts.buildIndex("slug", { dryRun: true });
    expectTypeOf(duplicates[0]?.value).toEqualTypeOf<string | undefined>();
    expectTypeOf(await posts.buildIndex("slug", { timeout: "1s" })).toBeVoid();
    const users = kv.collection<User>("users", {
      indexes: { email: { by: (user) => user.email, unique: true }, tag: { each: (user) => user.tags } },
    });
    expectTypeOf(await users.index("email").get("a")).toEqualTypeOf<Entry<User> | null>();
    expectTypeOf(await users.in(tx).index("email").get("a")).toEqualTypeOf<Entry<User> | null>();
    users.index("tag").scan({ prefix: "a" });
    const annotated = kv.collection("users", {
      indexes: { n: { by: (user: Post) => user.tags?.length, unique: false } },
      codec,
    });
    expectTypeOf(annotated.index("n")).not.toHaveProperty("get");
    const pairs = kv.collection("c", {
      codec,
      indexes: { p: { each: (post) => post.tags?.map((t) => [t, 1]) } },
    });
    pairs.index("p").scan({ prefix: ["a"], start: ["a", 1] });
    // @ts-expect-error: the values are text
    posts.index("tag").scan({ key: 1 });
    // @ts-expect-error: each returns an array
    kv.collection("c", { codec, indexes: { n: { each: () => "a" } } });
    // @ts-expect-error: an index has one function
    kv.collection("c", { codec, indexes: { n: { each: () => [], by: () => 1 } } });
  };
  expectTypeOf(use).toBeFunction();
});

describe("R91: a multi-valued index", () => {
  it("stores an entry for each distinct value, and a definition that earlier clients reject", async () => {
    await posts.put("a", { tags: ["x", "y", "x"], slugs: ["s"] });
    const entries = ["stag!nbff!/sx!!a", "stag!nbff!/sy!!a", "sslug!nbff!/ss!!"];
    expect((await kv.get("posts!lists/a"))?.value).toEqual(entries);
    expect(await keysOf(kv.at("posts!index/").scan({}))).toBe(entries.sort().join());
    expect((await kv.get("posts!definition"))?.value).toEqual([
      { name: "tag", unique: "false, multi-valued", generation: 1, state: "ready" },
      { name: "slug", unique: "true, multi-valued", generation: 1, state: "ready" },
    ]);
    await posts.update("a", (old) => ({ ...old, tags: ["y", "z"] }));
    expect(await Promise.all(["x", "y", "z"].map((key) => posts.index("tag").count({ key })))).toEqual([
      0, 1, 1,
    ]);
    await posts.delete("a");
    expect(await keysOf(kv.scan({}))).toBe("posts!definition");
  });

  it("rejects a process that declares it with by", async () => {
    await posts.put("a", { tags: ["x"] });
    const slug = { each: (post: Post) => post.slugs, unique: true };
    const other = kv.collection("posts", { codec, indexes: { tag: { by: () => "x" }, slug } });
    const error = { code: "conflict", index: "tag", message: expect.stringContaining("each") };
    await expect(other.put("b", {})).rejects.toMatchObject(error);
    await expect(other.index("tag").count({})).rejects.toMatchObject(error);
  });

  it("that is unique gives each value to one record", async () => {
    await posts.put("a", { slugs: ["s", "t", "s"] });
    const error = { code: "duplicate", index: "slug", key: "b" };
    await expect(posts.put("b", { slugs: ["u", "t"] })).rejects.toMatchObject(error);
    await posts.put("a", { slugs: ["r", "s"] });
    await posts.put("b", { slugs: ["u", "t"] });
    const found = await Promise.all(["r", "s", "t", "u", "v"].map((slug) => posts.index("slug").get(slug)));
    expect(found.map((entry) => entry?.key)).toEqual(["a", "a", "b", "b", undefined]);
    expect([await keysOf(posts.index("slug").scan({})), await posts.index("slug").count({})]).toEqual([
      "a,b",
      2,
    ]);
  });

  it("returns and counts each record once, for any range, direction and page size", async () => {
    const random = seededRandom(1);
    const letter = (): string => "abcdefgh".charAt(random.below(8));
    const records = numbered("p", 9).map((key) => ({
      key,
      tags: Array.from({ length: random.below(6) }, letter),
    }));
    await Promise.all(records.map(({ key, tags }) => posts.put(key, { tags })));
    for (let i = 0; i < 12; i++) {
      const [start = "", end = ""] = [letter(), letter()].sort();
      const [reverse, limit] = [i % 2 === 1, 1 + random.below(4)];
      const entries = records
        .flatMap(({ key, tags }) => tags.filter((tag) => tag >= start && tag < end).map((tag) => tag + key))
        .sort();
      const expected = [...new Set((reverse ? entries.reverse() : entries).map((entry) => entry.slice(1)))];
      const keys: string[] = [];
      let cursor: string | undefined;
      do {
        for await (const page of posts
          .index("tag")
          .scan({ start, end }, { reverse, limit, cursor })
          .pages()) {
          keys.push(...page.entries.map(({ key }) => key));
          cursor = page.cursor ?? undefined;
        }
      } while (cursor);
      const inside = await kv.transaction((tx) =>
        keysOf(posts.in(tx).index("tag").scan({ start, end }, { reverse, limit })),
      );
      expect([keys, inside]).toEqual([expected, expected.slice(0, limit).join()]);
      expect(await posts.index("tag").count({ start, end })).toBe(expected.length);
    }
  });

  it("returns nothing for a limit of 0, and stores a record that its function sorts unchanged", async () => {
    const sorting = kv.collection("c", { codec, indexes: { tag: { each: (post) => post.tags?.sort() } } });
    await sorting.put("a", { tags: ["y", "x"] });
    expect((await sorting.get("a"))?.value).toEqual({ tags: ["y", "x"] });
    expect(await kv.transaction((tx) => keysOf(sorting.in(tx).index("tag").scan({}, { limit: 0 })))).toBe("");
  });

  it("takes 200 values of a record, all of which one write can replace", async () => {
    const long = "é".repeat(630);
    await posts.put("a", { tags: numbered(`a${long}`, 150), slugs: numbered(`a${long}`, 50) });
    await posts.put("a", { tags: numbered(`b${long}`, 150), slugs: numbered(`b${long}`, 50) });
    await posts.put("b", { tags: ["c"] });
    expect([await keysOf(posts.index("tag").scan({})), await posts.index("tag").count({})]).toEqual([
      "a,b",
      2,
    ]);
    const error = {
      code: "invalid_value",
      key: "c",
      message: expect.stringContaining("limit is 200 entries"),
    };
    for (const tags of [numbered("t", 200), numbered("t".repeat(4_000), 70)])
      await expect(posts.put("c", { tags, slugs: ["s"] })).rejects.toMatchObject(error);
  });

  it("skips undefined values, indexes compound ones, and needs an array", async () => {
    const each = (value: unknown) =>
      value === "list" ? [undefined, ["a", 1], ["a", undefined], null] : value;
    const any = kv.collection("c", { indexes: { n: { each: each as never } } });
    await any.put("a", "list");
    await any.put("b", null);
    expect((await kv.get("c!lists/a"))?.value).toEqual(["sn!nbff!/sa!nbff!!a", "sn!nbff!/-!!a"]);
    await expect(any.put("c", "text")).rejects.toThrow("each must return an array");
  });

  it("is built, checked and repaired", async () => {
    await kv.put("posts!records/a", { tags: ["x", "y"], slugs: ["s", "t"] });
    await posts.buildIndex("tag");
    await posts.buildIndex("slug");
    expect([await posts.checkIndexes(), await kv.count({ prefix: "posts!index/" })]).toEqual([[], 4]);
    await kv.put("posts!records/a", { tags: ["y", "z"], slugs: ["t"] });
    expect([await posts.checkIndexes({ repair: true }), await posts.checkIndexes()]).toEqual([["a"], []]);
    expect(await keysOf(kv.at("posts!index/").scan({}))).toBe(
      "sslug!nbff!/st!!,stag!nbff!/sy!!a,stag!nbff!/sz!!a",
    );
  });
});

describe("R91: an index value that is not read back", () => {
  const at = new Date("2020-01-01T00:00:00Z");
  const future = new Date("2100-01-01T00:00:00Z");
  const rejected = { code: "invalid_value", index: "n", key: "a" };
  class Account {
    readonly first = "Ada";
    get name(): string {
      return this.first;
    }
  }

  it.each<[string, object, object]>([
    ["a Date", { at }, { by: (record: { at: Date }) => record.at }],
    ["a Date in a compound value", { at }, { by: (record: { at: Date }) => ["a", record.at] }],
    ["a Date among several values", { at }, { each: (record: { at: Date }) => [1, record.at] }],
    ["the text of a Date", { at }, { by: (record: { at: Date }) => `${record.at}` }],
    ["the time of a Date", { at }, { by: (record: { at: Date }) => +record.at }],
    ["a getter", new Account(), { by: (record: Account) => record.name }],
    ["a field that toJSON omits", { n: 1, toJSON: () => ({}) }, { by: (record: { n: number }) => record.n }],
  ])("is rejected without a codec: %s", async (_, record, n) => {
    const collection = kv.collection<object>("c", { indexes: { n: n as never } });
    await expect(collection.put("a", record)).rejects.toMatchObject(rejected);
    await expect(collection.update("a", () => record)).rejects.toMatchObject(rejected);
    expect(await collection.count({})).toBe(0);
  });

  it("is rejected with a codec that does not restore it, and accepted with one that does", async () => {
    const open = (name: string, codec: Codec<{ at: Date }>) =>
      kv.collection(name, { codec, indexes: { n: { by: (record) => record.at } } });
    await expect(open("c", json(z.any())).put("a", { at })).rejects.toMatchObject(rejected);
    const events = open("d", json(z.object({ at: z.coerce.date() })));
    await events.put("a", { at });
    expect([
      await events.index("n").count({ start: future }),
      await events.index("n").count({ end: future }),
    ]).toEqual([0, 1]);
  });

  it("is accepted if the function converts it", async () => {
    const events = kv.collection<{ at: Date }>("c", {
      indexes: { n: { by: (event) => new Date(event.at) } },
    });
    await events.put("a", { at });
    expect(await keysOf(events.index("n").scan({ end: future }))).toBe("a");
  });

  it("cannot be queried with a Date once it is stored as text", async () => {
    await kv.put("c!records/a", { at: at.toISOString() });
    const events = kv.collection<{ at: Date }>("c", {
      indexes: { n: { by: (event) => event.at, unique: true }, pair: { by: (event) => ["d", event.at] } },
    });
    await events.buildIndex("n");
    await events.buildIndex("pair");
    const reads = [
      () => events.index("n").scan({ start: future }).toArray(),
      () => events.index("n").count({ end: future }),
      () => events.index("n").get(at),
      () => events.index("pair").count({ prefix: ["d"], start: ["d", future] }),
    ];
    for (const read of reads) await expect(read()).rejects.toThrow("has dates as text");
    expect(await keysOf(events.index("n").scan({ end: future.toISOString() }))).toBe("a");
  });
});

describe("R91: a build that cannot succeed", () => {
  const old = () => kv.collection("posts", { codec });

  beforeEach(async () => {
    const slugs = { a: ["s", "t"], b: ["u", "u"], c: ["t"], d: ["s", "t"], e: ["x".repeat(5_000)] };
    for (const [key, list] of Object.entries(slugs)) await old().put(key, { slugs: list });
    await kv.put("posts!records/f", "broken");
  });

  it("is predicted by a dry run, which lists every obstacle and writes nothing", async () => {
    const before = await kv.scan({}).toArray();
    const { invalid, ...report } = await posts.buildIndex("slug", { dryRun: true });
    const duplicates = [
      { value: "t", keys: ["a", "c", "d"] },
      { value: "s", keys: ["a", "d"] },
    ];
    expect(report).toEqual({ records: 6, duplicates });
    expect(invalid.map(({ key }) => key).sort()).toEqual(["e", "f"]);
    expect((await posts.buildIndex("tag", { dryRun: true })).duplicates).toEqual([]);
    expect(await kv.scan({}).toArray()).toEqual(before);
    for (const key of ["c", "d", "e", "f"]) await old().delete(key);
    expect(await posts.buildIndex("slug", { dryRun: true })).toEqual({
      records: 2,
      duplicates: [],
      invalid: [],
    });
    await posts.buildIndex("slug");
  });

  it("says that it rejects the old release, whose error says why, until the index is dropped", async () => {
    for (const key of ["e", "f"]) await old().delete(key);
    await expect(posts.buildIndex("slug")).rejects.toMatchObject({
      code: "duplicate",
      index: "slug",
      key: expect.any(String),
      message: expect.stringContaining('cannot write records until you call dropIndex("slug")'),
    });
    await expect(old().put("g", {})).rejects.toThrow("its build is running or has failed");
    await old().dropIndex("slug");
    await old().put("g", {});
  });
});
