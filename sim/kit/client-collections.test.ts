/** `kv.collection` against a real cluster. */
import { afterAll, beforeAll, beforeEach, describe, expect, expectTypeOf, it } from "vitest";
import * as z from "zod";
import { bytes, type Entry, json, Kvorum, outsideTransaction, type Tx, tuple, type Value } from "#client";
import { startTestCluster, type TestCluster } from "./mod.ts";
import { asRival } from "./rival.ts";
import type { Cluster } from "./test-cluster.ts";

const User = z.object({ email: z.string().optional(), age: z.number(), city: z.string().optional() });
type User = z.infer<typeof User>;
const codec = json(User);
const email = { by: (user: User) => user.email, unique: true } as const;
const age = { by: (user: User) => user.age };

const usersOf = (client: Kvorum, name = "users") =>
  client.collection(name, {
    codec,
    indexes: {
      email: { by: (user) => user.email, unique: true },
      age: { by: (user) => user.age },
      place: { by: (user) => [user.city, user.age] },
    },
  });

let cluster: TestCluster;
let kv: Kvorum;
/** Stands for another process. */
let rival: Kvorum;
let users: ReturnType<typeof usersOf>;

beforeAll(async () => {
  cluster = await startTestCluster({ nodes: 1, shards: 2, seed: 1 });
  kv = cluster.client();
  rival = asRival(cluster.client());
  users = usersOf(kv);
});
afterAll(() => cluster[Symbol.asyncDispose]());
beforeEach(() => kv.deleteRange({ all: true }));

const keysOf = async (scan: { toArray(): Promise<{ key: string }[]> }): Promise<string> =>
  (await scan.toArray()).map(({ key }) => key).join();
const stored = async (): Promise<[string, Value][]> =>
  (await kv.scan({}).toArray()).map(({ key, value }) => [key, value]);

/** A client whose requests pass `see` first, which may throw. */
function observed(see: (url: string, body: string) => void): Kvorum {
  const fetch: TestCluster["fetch"] = (url, init) => {
    see(decodeURIComponent(`${url}`), `${init?.body}`);
    return cluster.fetch(url, init);
  };
  const urls = cluster.nodes.map(({ url }) => url);
  return new Kvorum({ ...(cluster as Cluster).clientSeams(), urls, fetch, batching: false, retry: false });
}

async function fill(): Promise<void> {
  await kv.transaction(async (tx) => {
    await Promise.all([
      users.in(tx).put("ada", { email: "ada@a", age: 36, city: "London" }),
      users.in(tx).put("bob", { email: "bob@a", age: 9, city: "London" }),
      users.in(tx).put("cy", { email: "adam@b", age: 100, city: "Londonderry" }),
      users.in(tx).put("di", { age: 36 }),
    ]);
  });
}

it("infers the types of records, index names and index values", () => {
  const use = async (tx: Tx): Promise<void> => {
    expectTypeOf(await users.get("a")).toEqualTypeOf<Entry<User> | null>();
    expectTypeOf(users.index).parameter(0).toEqualTypeOf<"email" | "age" | "place">();
    expectTypeOf(users.index("email").get).parameter(0).toEqualTypeOf<string>();
    expectTypeOf(users.in(tx).index("email").get).returns.resolves.toEqualTypeOf<Entry<User> | null>();
    expectTypeOf(await users.index("age").scan({ start: 18 }).toArray()).toEqualTypeOf<Entry<User>[]>();
    expectTypeOf(users.index("age")).not.toHaveProperty("get");
    expectTypeOf(await kv.collection("plain").get("a")).toEqualTypeOf<Entry<Value> | null>();
    users.index("place").scan({ prefix: ["London"], start: ["London", 18] });
    // @ts-expect-error: the values are numbers
    users.index("age").scan({ start: "18" });
    // @ts-expect-error: a number has no prefix
    users.index("age").scan({ prefix: 1 });
    // @ts-expect-error: the second part is a number
    users.index("place").scan({ key: ["London", "18"] });
    // @ts-expect-error: a key has all parts
    users.index("place").scan({ key: ["London"] });
    // @ts-expect-error: the record lacks its age
    await users.in(tx).put("a", {});
    // @ts-expect-error: an object is no index value
    kv.collection("c", { codec, indexes: { all: { by: (user) => user } } });
  };
  expectTypeOf(use).toBeFunction();
});

it("stores the documented keys and values", async () => {
  await users.put("ada", { email: "ada@a", age: 36 });
  const [byEmail, byAge] = ["semail!nbff!/sada@a!!", "sage!nbff!/nc042!!ada"];
  expect(await stored()).toEqual([
    [
      "users!definition",
      [
        { name: "email", unique: true, generation: 1, state: "ready" },
        { name: "age", unique: false, generation: 1, state: "ready" },
        { name: "place", unique: false, generation: 1, state: "ready" },
      ],
    ],
    [`users!index/${byAge}`, "ada"],
    [`users!index/${byEmail}`, "ada"],
    ["users!lists/ada", [byEmail, byAge]],
    ["users!records/ada", { email: "ada@a", age: 36 }],
  ]);
  expect([await users.delete("ada"), await users.delete("ada")]).toEqual([
    { deleted: true },
    { deleted: false },
  ]);
  expect(await keysOf(kv.scan({}))).toBe("users!definition");
});

describe("reads", () => {
  it("an empty collection has empty indexes, and a read stores nothing", async () => {
    expect(await users.index("email").get("a")).toBeNull();
    expect([await keysOf(users.index("age").scan({})), await users.checkIndexes(), await stored()]).toEqual([
      "",
      [],
      [],
    ]);
  });

  it("select by value, bounds and prefix, in the order of values and then keys", async () => {
    await fill();
    const [byEmail, byAge, byPlace] = [users.index("email"), users.index("age"), users.index("place")];
    const scans = {
      "bob,ada,di,cy": byAge.scan({}),
      "cy,di": byAge.scan({ start: 18 }, { reverse: true, limit: 2 }),
      bob: byAge.scan({ start: undefined, end: 36 }),
      "ada,di": byAge.scan({ key: 36 }),
      "": byAge.scan({ start: 50, end: 10 }),
      "ada,cy": byEmail.scan({ prefix: "ada" }),
      "bob,ada": byPlace.scan({ prefix: ["London"] }),
      ada: byPlace.scan({ prefix: ["London"], start: ["London", 10] }),
      "bob,ada,cy": byPlace.scan({}),
      "ada,bob,cy,di": users.scan({}),
    };
    expect(await Promise.all(Object.values(scans).map(keysOf))).toEqual(Object.keys(scans));
    expect(await byEmail.get("bob@a")).toMatchObject({ key: "bob", value: { age: 9 } });
    expect(await byEmail.get("bob")).toBeNull();
    expect([await users.count({}), await byEmail.count({}), await byAge.count({ key: 36 })]).toEqual([
      4, 3, 2,
    ]);
  });

  it.each([false, true])("a cursor continues a scan (reverse: %s), and cannot widen it", async (reverse) => {
    await fill();
    const keys: string[] = [];
    let cursor: string | undefined;
    do {
      for await (const page of users.index("age").scan({ end: 99 }, { reverse, limit: 1, cursor }).pages()) {
        keys.push(...page.entries.map(({ key }) => key));
        cursor = page.cursor ?? undefined;
      }
    } while (cursor);
    expect(keys).toEqual(reverse ? ["di", "ada", "bob"] : ["bob", "ada", "di"]);
    expect(() => users.index("age").scan({ start: 18 }, { cursor: tuple(1) })).toThrow("cursor");
  });

  it("sort text by code point, whatever its characters and length", async () => {
    const longest = "z".repeat(4_096 - "users!index/semail!nbff!/s!!".length);
    const sorted = ["\0", "!", "a", "a\0", longest, "{a}", "{a}b", "{b}", "}", "\uffff", "😀"];
    await Promise.all(sorted.map((email, age) => users.put(`{${age}}`, { email, age })));
    const emails = async (range: object, options?: object) =>
      (await users.index("email").scan(range, options).toArray()).map(({ value }) => value.email);
    expect(await emails({})).toEqual(sorted);
    expect(await emails({ start: "{a}", end: "{b}" }, { reverse: true })).toEqual(["{a}b", "{a}"]);
    expect(await emails({}, { cursor: `${tuple(longest)}!`, limit: 1 })).toEqual(["{a}"]);
  });

  it("a scan of a snapshot shows the index as it was", async () => {
    await fill();
    await using snapshot = await kv.snapshot();
    await users.put("bob", { age: 200 });
    const consistency = { snapshot: snapshot.id };
    expect(await keysOf(users.index("age").scan({}, { consistency }))).toBe("bob,ada,di,cy");
  });

  it("R91: a record that no longer has its entry's value is not returned", async () => {
    await fill();
    await kv.put("users!records/ada", { age: 1 });
    await kv.delete("users!records/di");
    expect(await keysOf(users.index("age").scan({ start: 18 }, { limit: 1 }))).toBe("cy");
    expect(await users.index("email").get("ada@a")).toBeNull();
  });

  it("rejects a range that could select more than was meant", () => {
    for (const range of [{ key: undefined }, { prefix: undefined }, { from: 1 }, { key: "a", prefix: "a" }])
      expect(() => users.index("email").scan(range as never)).toThrow("range");
  });
});

describe("R91: writes", () => {
  it("move a record's entries, and free its unique value", async () => {
    await fill();
    expect(await users.update("ada", (old) => old && { age: old.age + 100 })).toEqual({ age: 136 });
    await users.put("di", { email: "ada@a", age: 36 });
    expect(await users.update("bob", () => null)).toBeNull();
    expect(await keysOf(users.index("age").scan({}))).toBe("di,cy,ada");
    expect([await users.index("age").count({}), await users.index("place").count({})]).toEqual([3, 1]);
  });

  it("a duplicate names its index, and nothing is written", async () => {
    await fill();
    const before = await stored();
    const failing = kv.transaction(async (tx) => {
      tx.put("other", 1);
      await users.in(tx).put("eve", { email: "ada@a", age: 1 });
    });
    const error = { code: "duplicate", index: "email", key: "eve", outcome: "not_applied" };
    await expect(failing).rejects.toMatchObject({ ...error, message: expect.stringContaining('"email"') });
    await kv.transaction((tx) =>
      users
        .in(tx)
        .put("bob", { email: "ada@a", age: 1 })
        .catch(() => {}),
    );
    expect(await stored()).toEqual(before);
  });

  it("of concurrent writes of one unique value, one succeeds, also inside one transaction", async () => {
    const results = await Promise.allSettled(
      [kv, rival, kv, rival].map((client, i) => usersOf(client).put(`u${i}`, { email: "x", age: i })),
    );
    const inside = await kv.transaction((tx) =>
      Promise.allSettled(["a", "b"].map((key) => users.in(tx).put(key, { email: "y", age: 1 }))),
    );
    const codes = [...results, ...inside].map((one) => (one.status === "rejected" ? one.reason.code : "ok"));
    expect(codes.sort().join()).toBe("duplicate,duplicate,duplicate,duplicate,ok,ok");
    expect([await users.count({}), await users.checkIndexes()]).toEqual([2, []]);
  });

  it("a transaction sees its own writes, may write a record twice, and can swap unique values", async () => {
    await fill();
    const seen = await kv.transaction(async (tx) => {
      const own = users.in(tx);
      await own.put("ada", { age: 1 });
      await own.put("bob", { email: "ada@a", age: 9 });
      await own.put("ada", { email: "bob@a", age: 2 });
      await Promise.all([1, 2].map(() => own.update("ada", (old) => old && { ...old, age: old.age + 1 })));
      return [
        (await own.index("email").get("bob@a"))?.value.age,
        await keysOf(own.index("age").scan({ end: 10 })),
      ];
    });
    expect([seen, await users.checkIndexes()]).toEqual([[4, "ada,bob"], []]);
  });

  it("a new record in the range that a transaction has scanned makes it run again", async () => {
    await fill();
    let runs = 0;
    await kv.transaction(async (tx) => {
      const children = await users.in(tx).index("age").scan({ end: 18 }).toArray();
      if (++runs === 1) await usersOf(rival).put("eve", { age: 3 });
      tx.put("children", children.length);
    });
    expect((await kv.get("children"))?.value).toBe(2);
  });

  it("a write that is not awaited fails the transaction", async () => {
    const failing = kv.transaction((tx) => {
      tx.put("other", 1);
      void users.in(tx).put("ada", { age: 1 });
    });
    await expect(failing).rejects.toMatchObject({ code: "bad_parameter" });
    expect(await stored()).toEqual([]);
  });

  it("writers of different records do not conflict on the definition, even of a new collection", async () => {
    let runs = 0;
    const write = (i: number): unknown =>
      usersOf(i % 2 ? kv : rival).update(`u${i}`, () => ({ email: `e${i}`, age: ++runs }));
    await Promise.all(Array.from({ length: 16 }, (_, i) => write(i)));
    expect(runs).toBe(16);
  });

  it("a delete whose read of the record fails has changed nothing", async () => {
    await fill();
    const before = await stored();
    const client = observed((url) => {
      if (url.includes("records/")) throw new TypeError("fetch failed");
    });
    await client.transaction(async (tx) => {
      await expect(usersOf(client).in(tx).delete("ada")).rejects.toThrow("fetch failed");
      await cluster.advance(100);
    });
    expect(await stored()).toEqual(before);
  });

  it("a change of the argument after the call reaches neither the record nor its entries", async () => {
    const user = { age: 0 };
    await Promise.all(["a", "b"].map((key) => users.put(key, Object.assign(user, { age: user.age + 1 }))));
    expect((await users.getMany(["a", "b"])).map((entry) => entry?.value.age)).toEqual([1, 2]);
    const blobs = kv.collection("blobs", { codec: bytes, indexes: { first: { by: (blob) => blob[0] } } });
    await kv.transaction(async (tx) => {
      const blob = Uint8Array.of(1);
      await blobs.in(tx).put("a", blob);
      blob.fill(2);
    });
    expect(await keysOf(blobs.index("first").scan({ key: 1 }))).toBe("a");
  });

  it("no writer queues for the definition, or claims its idempotency key there", async () => {
    const requests: string[] = [];
    const client = observed((url, body) => requests.push(`${url} ${body}`));
    const own = usersOf(client);
    // All of these find no definition, and all but one run again.
    await Promise.all([1, 2, 3].map((age) => client.transaction((tx) => own.in(tx).put(`u${age}`, { age }))));
    await own.put("u4", { age: 4 }, { idempotencyKey: "once" });
    // A write that changes no entry has no key of its own to queue for.
    let runs = 0;
    await client.transaction(async (tx) => {
      await own.in(tx).put("u4", { age: 4 });
      if (++runs === 1) await usersOf(rival).dropIndex("place");
    });
    const turns = requests.filter((request) => /reservations|increment/.test(request));
    expect(turns.length).toBeGreaterThan(0);
    expect(turns.filter((request) => request.includes("!definition"))).toEqual([]);
    expect(await own.index("age").count({})).toBe(4);
  });

  it.each<[string, () => never | string | number]>([
    [
      "no age",
      () => {
        throw new Error("no age");
      },
    ],
    ["NaN", () => Number.NaN],
    ["a Promise", () => Promise.resolve(1) as never],
    ["4096 bytes", () => "é".repeat(2_048)],
  ])("a bad index value names the index and the record: %s", async (cause, by) => {
    const error = { code: "invalid_value", index: "n", key: "a", message: expect.stringContaining(cause) };
    await expect(kv.collection("c", { indexes: { n: { by } } }).put("a", 1)).rejects.toMatchObject(error);
    expect(await keysOf(kv.scan({}))).toBe("c!definition");
  });

  it("index the value that the schema makes of a record", async () => {
    const names = kv.collection("names", {
      codec: json(z.string().toLowerCase()),
      indexes: { name: { by: (name) => name, unique: true } },
    });
    await names.put("a", "ADA");
    expect((await names.index("name").get("ada"))?.key).toBe("a");
  });

  it("an invalid stored record can be skipped, replaced and deleted", async () => {
    await fill();
    for (const key of ["ada", "bob"]) await kv.put(`users!records/${key}`, "broken");
    await expect(keysOf(users.index("age").scan({}))).rejects.toMatchObject({ code: "invalid_value" });
    expect(await keysOf(users.index("age").scan({}, { onInvalid: "skip" }))).toBe("di,cy");
    await expect(users.checkIndexes()).rejects.toMatchObject({
      code: "invalid_value",
      key: expect.stringMatching(/ada|bob/),
    });
    await users.put("ada", { age: 1 });
    await users.delete("bob");
    expect([await users.index("email").count({}), await users.checkIndexes()]).toEqual([1, []]);
  });

  it("work in a range keyspace, from a transaction of another keyspace, and with any name", async () => {
    await kv.admin.createKeyspace({ name: "ordered", partition: "range" });
    const all = ["a", "a/records", "{a}", "a{"].map((name) => usersOf(kv.keyspace("ordered"), name));
    await kv.transaction((tx) => Promise.all(all.map((one, age) => one.in(tx).put(`{k}/!${age}`, { age }))));
    const found = await Promise.all(all.map((one) => keysOf(one.index("age").scan({}))));
    expect([found, await stored()]).toEqual([all.map((_, i) => `{k}/!${i}`), []]);
    expect(() => kv.collection("a!b")).toThrow("name");
  });
});

describe("R91: changing the indexes", () => {
  const withEmail = () => kv.collection("users", { codec, indexes: { email } });
  const withBoth = () => kv.collection("users", { codec, indexes: { email, age } });
  const conflict = (index: string): object => ({ code: "conflict", index });

  it("old and new writers run together until the build, which then rejects the old ones", async () => {
    const [old, next] = [withEmail(), withBoth()];
    await old.put("a", { age: 2 });
    await next.put("b", { age: 1 });
    await old.put("c", { age: 3 });
    await expect(next.index("age").count({})).rejects.toMatchObject(conflict("age"));
    await next.buildIndex("age");
    expect(await keysOf(next.index("age").scan({}))).toBe("b,a,c");
    await expect(old.put("d", { age: 4 })).rejects.toMatchObject(conflict("age"));
    await old.delete("a");
    expect(await next.index("age").count({})).toBe(2);
    const before = await kv.get("users!definition");
    await next.buildIndex("age");
    expect(await kv.get("users!definition")).toEqual(before);
  });

  it("an old writer that has read the definition before a build cannot commit after it", async () => {
    await withEmail().put("a", { age: 2 });
    const late = rival.transaction(async (tx) => {
      await rival.collection("users", { codec, indexes: { email } }).in(tx).put("b", { age: 1 });
      await outsideTransaction(() => withBoth().buildIndex("age"));
    });
    await expect(late).rejects.toMatchObject(conflict("age"));
    expect(await withBoth().get("b")).toBeNull();
  });

  it("a changed unique flag is rejected", async () => {
    await withBoth().put("a", { age: 1 });
    const changed = kv.collection("users", { codec, indexes: { email, age: { ...age, unique: true } } });
    await expect(changed.put("b", { age: 1 })).rejects.toMatchObject(conflict("age"));
    await expect(changed.index("age").get(1)).rejects.toMatchObject(conflict("age"));
    await expect(changed.buildIndex("age")).rejects.toMatchObject(conflict("age"));
  });

  it("a build by a process that lacks a stored index locks no writer out", async () => {
    await withEmail().put("a", { age: 1 });
    const other = kv.collection("users", { codec, indexes: { age } });
    await expect(other.buildIndex("age")).rejects.toMatchObject(conflict("email"));
    await withEmail().put("b", { age: 2 });
  });

  it("a write after an interrupted repair has its entries", async () => {
    await withEmail().put("a", { email: "x", age: 1 });
    await withEmail().put("b", { email: "y", age: 1 });
    await kv.put("users!records/a", { email: "y", age: 1 });
    await expect(withEmail().checkIndexes({ repair: true })).rejects.toMatchObject({ code: "duplicate" });
    await withEmail().put("a", { email: "x", age: 1 });
    await expect(withEmail().put("c", { email: "x", age: 1 })).rejects.toMatchObject({ code: "duplicate" });
  });

  it("a check finds a list without a record, which would keep a later write from its entries", async () => {
    await withEmail().put("a", { email: "x", age: 1 });
    for (const prefix of ["users!index/", "users!records/"]) await kv.deleteRange({ prefix });
    expect(await withEmail().checkIndexes({ repair: true })).toEqual(["a"]);
    await withEmail().put("a", { email: "x", age: 1 });
    expect((await withEmail().index("email").get("x"))?.key).toBe("a");
  });

  it("a unique build stops at a duplicate, stays unreadable, and continues where it stopped", async () => {
    const keys = Array.from({ length: 66 }, (_, i) => `u${100 + i}`);
    // Records that were imported as plain keys have no index.
    await Promise.all(
      keys.map((key, i) => kv.put(`users!records/${key}`, { email: `e${Math.min(i, 64)}`, age: i })),
    );
    const visited = new Set<number>();
    const by = (user: User): string | undefined => visited.add(user.age) && user.email;
    const next = kv.collection("users", { codec, indexes: { email: { by, unique: true, pending: true } } });
    await expect(next.buildIndex("email")).rejects.toMatchObject({ code: "duplicate", index: "email" });
    await expect(next.index("email").get("e1")).rejects.toMatchObject(conflict("email"));
    await expect(next.put("new", { email: "e1", age: 0 })).rejects.toMatchObject({ code: "duplicate" });
    await next.put("u165", { email: "other", age: 65 });
    visited.clear();
    await next.buildIndex("email");
    expect([...visited].sort()).toEqual([63, 64, 65]);
    expect(await kv.count({ prefix: "users!index/" })).toBe(66);
  });

  it("a drop deletes the entries and admits every writer; a new build starts afresh", async () => {
    const [both, without] = [withBoth(), kv.collection("users", { codec, indexes: { age } })];
    await both.put("a", { email: "x", age: 1 });
    await without.dropIndex("email");
    await expect(both.index("email").get("x")).rejects.toMatchObject(conflict("email"));
    await without.put("b", { email: "y", age: 1 });
    const pending = kv.collection("users", { codec, indexes: { email: { ...email, pending: true }, age } });
    await pending.put("c", { email: "z", age: 1 });
    expect(await kv.count({ prefix: `users!index/${tuple("email")}` })).toBe(0);
    await both.buildIndex("email");
    expect([await keysOf(both.index("email").scan({})), await both.checkIndexes()]).toEqual(["a,b,c", []]);
    await expect(both.dropIndex("emial")).rejects.toMatchObject({ code: "not_found" });
  });

  /** A collection whose next read of a record first waits for `action`. */
  function interrupted(action: () => Promise<unknown>) {
    let done: Promise<unknown> | undefined;
    const decode = async (bytes: Uint8Array, type: string): Promise<User> => {
      done ??= outsideTransaction(action);
      await done;
      return codec.decode(bytes, type);
    };
    return rival.collection("users", { codec: { ...codec, decode }, indexes: { email, age } });
  }

  it("a drop fails a build and a scan that are in flight", async () => {
    await withEmail().put("a", { email: "x", age: 1 });
    const building = interrupted(() => withBoth().dropIndex("age")).buildIndex("age");
    await expect(building).rejects.toMatchObject(conflict("age"));
    const scan = interrupted(() => withBoth().dropIndex("email"))
      .index("email")
      .scan({});
    await expect(scan.toArray()).rejects.toMatchObject(conflict("email"));
  });

  it("a check finds what plain writes and a changed function have done, and a repair corrects it", async () => {
    await fill();
    await kv.delete("users!records/ada");
    await kv.put("users!records/eve", { email: "ada@a", age: 5 });
    await kv.delete(`users!index/${tuple("age", 1)}/${tuple(9)}!bob`);
    await kv.delete("users!lists/cy");
    const before = await stored();
    expect((await users.checkIndexes()).sort()).toEqual(["ada", "bob", "cy", "eve"]);
    expect(await stored()).toEqual(before);
    expect((await users.checkIndexes({ repair: true })).sort()).toEqual(["ada", "bob", "cy", "eve"]);
    expect([await users.checkIndexes(), await keysOf(users.index("age").scan({}))]).toEqual([
      [],
      "eve,bob,di,cy",
    ]);
    await users.dropIndex("place");
    const changed = kv.collection("users", { codec, indexes: { email, age: { by: (user) => -user.age } } });
    expect(await changed.checkIndexes({ repair: true })).toHaveLength(4);
    expect([await keysOf(changed.index("age").scan({})), await changed.index("age").count({})]).toEqual([
      "cy,di,bob,eve",
      4,
    ]);
  });
});

describe("a put outside a transaction", () => {
  const ada = { email: "ada@a", age: 36, city: "London" };

  it("R91: reads all that it needs at once, and its commit depends only on entries that change", async () => {
    let [requests, commit] = [[] as string[], ""];
    const client = observed((url, body) => {
      requests.push(/users!(\w+(\/semail)?)|txn/.exec(url)?.[0] ?? url);
      commit = body;
    });
    const own = usersOf(client);
    await own.put("ada", ada);
    requests = [];
    await own.put("ada", { ...ada, email: "ada@b", age: 37 });
    expect(requests.toSorted()).toEqual(["txn", "users!definition", "users!index/semail", "users!lists"]);
    expect(JSON.parse(commit).if).toHaveLength(4);
    await own.put("ada", { ...ada, email: "ada@b", age: 38 });
    expect(JSON.parse(commit).if).toHaveLength(2);
    expect(await users.checkIndexes()).toEqual([]);
  });

  it("R91: keeps a unique entry that its list names, but that another record holds", async () => {
    await users.put("ada", ada);
    const [entry] = await kv.scan({ prefix: "users!index/semail" }).toArray();
    await kv.put(entry!.key, "bob");
    await users.put("ada", { ...ada, email: "ada@b" });
    expect((await kv.get(entry!.key))?.value).toBe("bob");
    expect((await users.index("email").get("ada@b"))?.key).toBe("ada");
  });
});

it("R91: a unique index that is not built rejects writes, unless it is pending", async () => {
  const open = (pending?: boolean) =>
    kv.collection("unbuilt", { codec, indexes: { email: { ...email, pending } } });
  const [strict, lenient] = [open(), open(true)];
  const user = { email: "a@example.com", age: 1 };
  const rejected = {
    code: "conflict",
    index: "email",
    message: expect.stringMatching(/buildIndex.*pending/),
  };
  async function expectRejected(): Promise<void> {
    await expect(strict.put("b", user)).rejects.toMatchObject({ ...rejected, outcome: "not_applied" });
    await expect(strict.update("b", () => user)).rejects.toMatchObject(rejected);
    await expect(kv.transaction((tx) => strict.in(tx).put("b", user))).rejects.toMatchObject(rejected);
    expect(await strict.get("b")).toBeNull();
  }
  await kv.collection("unbuilt", { codec }).put("a", user);
  await expectRejected();
  await lenient.put("c", user);
  await expect(strict.buildIndex("email")).rejects.toMatchObject({ code: "duplicate" });
  await expectRejected();
  await strict.delete("c");
  await strict.buildIndex("email");
  await expect(lenient.put("b", user)).rejects.toMatchObject({ code: "duplicate" });
  await strict.dropIndex("email");
  await expectRejected();
});
