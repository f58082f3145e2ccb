/** The client against a real cluster, where its behaviour depends on what servers store and send. */
import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";
import * as z from "zod";
import { bytes, type Codec, counter, json, type Kvorum, KvorumError, op, text, type Value } from "#client";
import { startTestCluster, type TestCluster } from "./mod.ts";
import { asRival } from "./rival.ts";

let cluster: TestCluster;
let kv: Kvorum;

beforeAll(async () => {
  cluster = await startTestCluster({ nodes: 1, shards: 1 });
  kv = cluster.client();
});
afterAll(async () => {
  await cluster.check();
  await cluster[Symbol.asyncDispose]();
});
beforeEach(() => kv.deleteRange({ all: true }));

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list: T[] = [];
  for await (const item of items) list.push(item);
  return list;
}

describe("keys and values round-trip exactly", () => {
  it("keys that are not UTF-8 stay distinct, and an entry's key addresses it", async () => {
    const keys = kv.at("i/");
    const names = [Uint8Array.of(0x80), Uint8Array.of(0x81), Uint8Array.of(0xef, 0xbb, 0xbf, 0xff), "\ufffd"];
    for (const [i, name] of names.entries()) await keys.put(name, i);
    using live = await keys.live({});
    expect([...live.values()].map(({ value }) => value).sort()).toEqual([0, 1, 2, 3]);
    for (const [key, { value, keyBytes }] of live) {
      expect(Buffer.from(keyBytes)).toEqual(Buffer.from(names[Number(value)] ?? ""));
      expect(await keys.get(key)).toMatchObject({ key, value });
      expect(await keys.getMany([key])).toMatchObject([{ key, value }]);
      expect(await all(keys.scan({ key }))).toMatchObject([{ key, value }]);
    }
    await kv.batch([op.delete("i/\udc80")]);
    await expect.poll(() => [...live.values()].map(({ value }) => value).sort()).toEqual([1, 2, 3]);
  });

  it.each<Value>([
    "\ufeffmarked",
    "cut \ud83d",
    "\udc80",
    "",
    { "\ud83d": "\ufeff" },
    Uint8Array.of(0xff, 0),
  ])("the value %j", async (value) => {
    await kv.put("a", value);
    await kv.batch([op.put("b", value)]);
    const entries = [await kv.get("a"), await kv.get("b"), ...(await all(kv.scan({})))];
    expect(entries.map((entry) => entry?.value)).toEqual([value, value, value, value]);
  });

  it("text in another encoding is read as bytes, and the text codec rejects it", async () => {
    const latin1 = Uint8Array.of(0x6a, 0xe9);
    await kv.at("", { ...bytes, contentType: "text/plain" }).put("name", latin1);
    expect((await kv.get("name"))?.value).toEqual(latin1);
    await expect(kv.at("", text).get("name")).rejects.toMatchObject({ code: "invalid_value", key: "name" });
    await expect(kv.at("", text).put("name", "\ud83d")).rejects.toMatchObject({ code: "invalid_value" });
  });

  it("other binary types are stored as their bytes", async () => {
    const { buffer } = Uint8Array.of(1, 2, 3);
    await kv.batch([op.put("a", buffer), op.put("b", new DataView(buffer, 1))]);
    const values = (await kv.getMany(["a", "b"])).map((entry) => entry?.value);
    expect(values).toEqual([Uint8Array.of(1, 2, 3), Uint8Array.of(2, 3)]);
  });

  it.each([Number.NaN, { a: [1 / 0] }, { a: new Map([[1, 2]]) }, { a: Uint8Array.of(1) }])(
    "%o is rejected, since JSON would change it",
    async (value) => {
      await expect(kv.put("a", value as Value)).rejects.toMatchObject({ code: "invalid_value" });
      expect(await kv.get("a")).toBeNull();
    },
  );
});

describe("a value that the codec rejects", () => {
  const codec = json(z.object({ age: z.number() }));
  const named = { code: "invalid_value", key: "b", message: expect.stringMatching(/"users\/b".*age/) };
  beforeEach(() =>
    kv.batch([op.put("users/a", { age: 1 }), op.put("users/b", { age: "x" }), op.put("users/c", { age: 3 })]),
  );

  it("fails every kind of read with its key", async () => {
    const users = kv.at("users/", codec);
    const reads = [
      () => users.get("b"),
      () => users.getMany(["a", "b"]),
      () => users.update("b", (old) => old),
      () => all(users.scan({})),
      () => all(users.watch({}, { initial: true })),
      async () => {
        using live = await users.live({});
        expect(live.get("a")?.value).toEqual({ age: 1 });
        return live.get("b");
      },
    ];
    for (const read of reads) await expect(read()).rejects.toMatchObject({ ...named, issues: [{}] });
  });

  it("is skipped on request", async () => {
    const users = kv.at("users/", codec);
    const options = { onInvalid: "skip" } as const;
    expect(await users.getMany(["a", "b"], options)).toMatchObject([{ key: "a" }, null]);
    expect(await all(users.scan({}, { ...options, limit: 2 }))).toMatchObject([{ key: "a" }, { key: "c" }]);
    const watched: string[] = [];
    for await (const change of users.watch({}, { ...options, initial: true })) {
      if (change.type !== "put") break;
      watched.push(change.entry.key);
    }
    expect(watched.sort()).toEqual(["a", "c"]);
  });

  it("leaves a live map that skips it, and returns after it is repaired", async () => {
    const errors: KvorumError[] = [];
    using live = await kv.at("users/", codec).live({}, { onInvalid: (error) => errors.push(error) });
    expect(errors).toMatchObject([named]);
    const changes: unknown[] = [];
    live.onChange((key, entry) => changes.push([key, entry?.value.age]));
    await kv.put("users/a", "no JSON");
    await kv.put("users/b", { age: 2 });
    await expect
      .poll(() => changes)
      .toEqual([
        ["a", undefined],
        ["b", 2],
      ]);
    expect([[...live.keys()].sort(), errors.map(({ key }) => key)]).toEqual([
      ["b", "c"],
      ["b", "a"],
    ]);
  });

  it("is skipped for a custom codec too, whose own error otherwise reaches the caller", async () => {
    const cause = new RangeError("unreadable");
    const failing: Codec<string> = { ...text, decode: () => Promise.reject(cause) };
    const errors: KvorumError[] = [];
    await kv.at("users/", failing).getMany(["a"], { onInvalid: (error) => errors.push(error) });
    expect(errors).toMatchObject([{ key: "a", cause }]);
    await expect(kv.at("users/", failing).get("a")).rejects.toBe(cause);
  });

  it("does not hide that the writes of a batch or transaction were applied (R24)", async () => {
    const ops = [op.increment("n"), op.get("users/b", codec)] as const;
    expect(await kv.batch(ops)).toMatchObject([{ value: 1 }, expect.any(KvorumError)]);
    await expect(kv.txn({ then: ops })).rejects.toMatchObject({ key: "users/b", outcome: "unknown" });
    expect((await kv.get("n"))?.value).toBe("2");
  });
});

it("the counter codec shares its format with increment", async () => {
  const counters = kv.at("", counter);
  await kv.increment("n", 5);
  expect(await counters.update("n", (old) => (old ?? 0) + 1)).toMatchObject({ value: 6 });
  expect(await counters.increment("n", -7)).toMatchObject({ value: -1 });
  expect((await counters.get("n"))?.value).toBe(-1);
  await expect(counters.put("n", 1.5)).rejects.toMatchObject({ code: "invalid_value" });
  for (const value of ["", "007", "1e3", "9007199254740992"]) {
    await kv.put("n", value);
    await expect(counters.get("n")).rejects.toMatchObject({ code: "invalid_value" });
  }
});

describe("keepTtl", () => {
  it("keeps the exact expiry time, and applies ttl only to a new key", async () => {
    const options = { keepTtl: true, ttl: "10s" } as const;
    await kv.update("k", () => 1, options);
    const expires = (await kv.get("k"))?.expires;
    await cluster.advance("6s");
    expect(await kv.update("k", () => 2, options)).toMatchObject({ expires });
    await kv.put("k", 3, { keepTtl: true });
    expect(await kv.get("k")).toMatchObject({ value: 3, expires });
    await cluster.advance("5s");
    expect(await kv.get("k")).toBeNull();
  });

  it("does not undo a touch between the read and the write", async () => {
    await kv.put("k", 1, { ttl: "2s" });
    await kv.update(
      "k",
      () =>
        asRival(cluster.client())
          .touch("k", "1h")
          .then(() => 2),
      { keepTtl: true },
    );
    await cluster.advance("4s");
    expect((await kv.get("k"))?.value).toBe(2);
  });
});
