// @module-tag slow
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { promisify } from "node:util";
import express, { type Express, type Request } from "express";
import { rateLimit } from "express-rate-limit";
import type { SessionData, SessionOptions } from "express-session";
import session from "express-session";
import Keyv from "keyv";
import Keyv5 from "keyv-5";
import { type Duration, Kvorum, KvorumError, op } from "kvorum";
import { KvorumRateLimitStore } from "kvorum/express-rate-limit";
import { KvorumSessionStore } from "kvorum/express-session";
import { KeyvKvorum } from "kvorum/keyv";
import { startTestCluster, type TestCluster } from "kvorum/testing";
import kvorumDriver from "kvorum/unstorage";
import { createStorage } from "unstorage";
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";

let cluster: TestCluster;
let kv: Kvorum;

beforeAll(async () => {
  cluster = await startTestCluster();
  kv = cluster.client();
});
afterAll(async () => {
  await cluster.check();
  await cluster[Symbol.asyncDispose]();
});
beforeEach(() => kv.deleteRange({ all: true }));

async function keysThere(): Promise<readonly string[]> {
  const keys: string[] = [];
  for await (const { key } of kv.scan({}, { keysOnly: true })) keys.push(key);
  return keys;
}

interface Answer {
  readonly status: number;
  readonly headers: Headers;
  readonly text: string;
}

type Ask = (path: string, cookie?: string) => Promise<Answer>;

async function serve(app: Express): Promise<Ask> {
  const server = app.listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await new Promise((resolve) => server.once("listening", resolve));
  const { port } = server.address() as AddressInfo;
  return async (path, cookie = "") => {
    const answer = await fetch(`http://127.0.0.1:${port}${path}`, { headers: { cookie } });
    return { status: answer.status, headers: answer.headers, text: await answer.text() };
  };
}

function callsOf(store: KvorumSessionStore) {
  return {
    get: promisify(store.get.bind(store)),
    set: promisify(store.set.bind(store)),
    compareAndSet: promisify(store.compareAndSet.bind(store)),
    touch: promisify(store.touch.bind(store)),
    destroy: promisify(store.destroy.bind(store)),
    all: promisify(store.all.bind(store)),
    length: promisify(store.length.bind(store)),
    clear: promisify(store.clear.bind(store)),
  };
}

const keysUpTo = (count: number): string[] => Array.from({ length: count }, (_, i) => `k${i}`);

it("R67: an adapter's writes are applied while a transaction's function runs", async () => {
  const cache = new KeyvKvorum(kv);
  const storage = createStorage({ driver: kvorumDriver(kv) });
  const limits = new KvorumRateLimitStore({ client: kv, prefix: "limits/" });
  const sessions = callsOf(new KvorumSessionStore(kv));
  const data = { cookie: { originalMaxAge: null } };
  await kv.transaction(async (tx) => {
    await cache.set("a", "1");
    await cache.setMany(keysUpTo(3).map((key) => ({ key, value: "1" })));
    await cache.delete("k0");
    await cache.deleteMany(["k1"]);
    await cache.clear();
    await storage.setItem("a", 1);
    await storage.setItemRaw("b", Uint8Array.of(1));
    await storage.setItems([{ key: "c", value: 1 }]);
    await storage.removeItem("a");
    await storage.clear();
    for (const method of ["increment", "decrement", "resetKey", "resetAll"] as const)
      await limits[method]("a");
    for (const write of [sessions.set, sessions.set, sessions.touch]) await write("a", data);
    await sessions.compareAndSet("a", "a", data);
    await sessions.destroy("a");
    await sessions.clear();
    await cache.set("filled", "1");
    await expect(kv.put("own", 1)).rejects.toMatchObject({ code: "bad_parameter" });
    tx.put("order", 1);
  });
  expect(await keysThere()).toEqual(["keyv/filled", "order"]);
});

it.each(["client", "urls", "url", "keyspace", "prefix"])(
  "R66: an undefined %s selects no default",
  (name) => {
    const options = { [name]: undefined };
    for (const open of [
      (given?: object) => new KeyvKvorum(given),
      (given?: object) => new KvorumSessionStore(given),
      kvorumDriver,
    ]) {
      expect(() => open(options)).toThrow(`options.${name} is undefined`);
      expect(() => open(undefined)).toThrow("is undefined");
    }
  },
);

describe("bulk calls", () => {
  interface Bulk {
    setMany(items: { key: string; value: string }[]): Promise<unknown>;
    getMany(keys: string[]): Promise<unknown[]>;
    list(): Promise<unknown[]>;
    clear(): Promise<unknown>;
  }

  function keyvBulk(cache: Keyv | Keyv5): Bulk {
    const common = cache as Keyv;
    common.on("error", (error) => expect.unreachable(String(error)));
    return {
      setMany: (items) => common.setMany(items.map((item, i) => ({ ...item, ttl: 600_000 + i }))),
      getMany: (keys) => common.getMany(keys),
      async list() {
        const items: unknown[] = [];
        for await (const item of common.iterator()) items.push(item);
        return items;
      },
      clear: () => common.clear(),
    };
  }

  const libraries: [string, (client: Kvorum) => Bulk][] = [
    ["Keyv 6", (client) => keyvBulk(new Keyv(new KeyvKvorum(client)))],
    ["Keyv 5", (client) => keyvBulk(new Keyv5(new KeyvKvorum(client)))],
    [
      "unstorage",
      (client) => {
        const storage = createStorage({ driver: kvorumDriver(client) });
        return {
          setMany: storage.setItems,
          getMany: async (keys) => (await storage.getItems(keys)).map(({ value }) => value),
          list: storage.getKeys,
          clear: storage.clear,
        };
      },
    ],
  ];

  it("the client's getMany reads more bytes than fit one response", async () => {
    await using single = await startTestCluster({ nodes: 1, history: "off" });
    const client = single.client();
    const keys = keysUpTo(30);
    // A control character takes six bytes of JSON.
    const valueFor = (key: string): string => key.padEnd(100_000, "\u0001");
    await client.putMany(keys.map((key) => [key, valueFor(key)]));
    expect(
      (await client.batch(keys.map((key) => op.get(key)))).some((result) => KvorumError.is(result)),
    ).toBe(true);
    const entries = await client.getMany(keys);
    expect(keys.filter((key, i) => entries[i]?.value !== valueFor(key))).toEqual([]);
  });

  it.each(libraries)("%s writes, reads, lists and clears more bytes than fit one batch", async (_, open) => {
    await using single = await startTestCluster({ nodes: 1, history: "off" });
    const bulk = open(single.client());
    const items = keysUpTo(45).map((key) => ({ key, value: key.padEnd(100_000, "x") }));
    await bulk.setMany(items);
    const values = await bulk.getMany(items.map(({ key }) => key));
    expect(values.map((value, i) => value === items[i]?.value)).toEqual(items.map(() => true));
    expect(await bulk.list()).toHaveLength(items.length);
    await bulk.clear();
    expect(await bulk.list()).toEqual([]);
  });

  it.each(libraries)("R122: %s applies racing writes of several batches in their order", async (_, open) => {
    await using single = await startTestCluster({ nodes: 1, history: "off" });
    const bulk = open(single.client());
    const keys = keysUpTo(1_001);
    await Promise.all([
      bulk.setMany(keys.map((key) => ({ key, value: "first" }))),
      bulk.setMany(keys.toReversed().map((key) => ({ key, value: "second" }))),
    ]);
    expect(new Set(await bulk.getMany(keys))).toEqual(new Set(["second"]));
    expect(await bulk.list()).toHaveLength(keys.length);
    await Promise.all([bulk.clear(), bulk.clear()]);
    expect(await bulk.list()).toEqual([]);
  });

  it("R130: the writes through a view stay in its prefix", async () => {
    const store = new KeyvKvorum(kv.at("tenant/") as Kvorum);
    await store.setMany(["a", "b"].map((key) => ({ key, value: key })));
    expect(await store.deleteMany(["a"])).toBe(true);
    expect(await keysThere()).toEqual(["tenant/keyv/b"]);
  });

  it("a client's close waits for a bulk write", async () => {
    const client = cluster.client();
    const written = new KeyvKvorum(client).setMany([{ key: "a", value: "1" }]).then(() => "written");
    expect(await Promise.race([written, client.close()])).toBe("written");
  });
});

it("an adapter takes a client or addresses instead of options", async () => {
  await new KeyvKvorum(kv).set("a", "1");
  expect(await keysThere()).toEqual(["keyv/a"]);
  const server = createServer((_, response) => response.setHeader("content-type", "text/plain").end("1"));
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  const urls = ["", "/other"].map(
    (path) => `http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`,
  );
  for (const argument of [urls, urls.join(), { url: urls[0] ?? "" }]) {
    expect(await new KeyvKvorum(argument).get("a")).toBe("1");
  }
});

describe("R66: arguments", () => {
  const creators = {
    KeyvKvorum: (argument: never) => new KeyvKvorum(argument),
    kvorumDriver: (argument: never) => kvorumDriver(argument),
    KvorumRateLimitStore: (options: object | null) =>
      new KvorumRateLimitStore({
        prefix: "limits/",
        ...(options?.constructor === Object ? options : { urls: options }),
      } as never),
    KvorumSessionStore: (argument: never) => new KvorumSessionStore(argument),
  };
  const data = { cookie: { originalMaxAge: null } } as SessionData;
  const rejected = (name: string) => ({ code: "bad_parameter", message: expect.stringContaining(name) });

  function warningClient(): { client: Kvorum; warnings: string[] } {
    const warnings: string[] = [];
    const urls = cluster.nodes.map(({ url }) => url);
    const seams = { warn: (message: string) => void warnings.push(message) };
    return { client: new Kvorum({ urls, fetch: cluster.fetch, seams }), warnings };
  }

  it.each(Object.entries(creators))("%s rejects unknown and invalid options", (_, create) => {
    const cases: [unknown, string][] = [
      [null, "urls"],
      [Promise.resolve(kv), "urls"],
      [{ client: Promise.resolve(kv) }, "client"],
      [{ client: kv, prefix: {} }, "prefix"],
      [{ client: kv, keyPrefix: "a/" }, "keyPrefix"],
      [{ client: kv, keySpace: "a" }, "keySpace"],
      [{ client: kv, keyspace: null }, "keyspace"],
      [{ uri: "http://kvorum.test" }, "uri"],
      [{ client: kv, colour: "red" }, "colour"],
    ];
    for (const [argument, name] of cases)
      expect(() => create(argument as never)).toThrow(expect.objectContaining(rejected(name)));
  });

  it("a numeric prefix never becomes an empty one", async () => {
    await kv.put("other", 1);
    const options = { client: warningClient().client, prefix: 7 } as never;
    const store = new KvorumSessionStore(options);
    await promisify(store.set.bind(store))("a", data);
    expect(await keysThere()).toEqual(["7a", "other"]);
    await promisify(store.clear.bind(store))();
    await createStorage({ driver: kvorumDriver(options) }).clear();
    expect(await keysThere()).toEqual(["other"]);
  });

  it("numeric ids never share a key, and objects are rejected", async () => {
    const { client, warnings } = warningClient();
    const sessions = new KvorumSessionStore(client);
    const set = promisify(sessions.set.bind(sessions));
    await expect(set(1 as never, data)).rejects.toMatchObject(rejected("key"));
    await expect(set("a", undefined as never)).rejects.toMatchObject(rejected("cookie"));
    const limits = new KvorumRateLimitStore({ client, prefix: "rate-limit/" });
    for (const key of [1, 2, undefined]) await limits.increment(key as never);
    await expect(limits.increment({ id: 1 } as never)).rejects.toMatchObject(rejected("key"));
    await expect(new KeyvKvorum(client).set({ id: 1 } as never, "")).rejects.toMatchObject(rejected("key"));
    expect(await keysThere()).toEqual(["rate-limit/1", "rate-limit/2", "rate-limit/undefined"]);
    expect(warnings).toEqual([expect.stringContaining("not a number"), expect.stringContaining("undefined")]);
  });

  it("a TTL that is not a number does not store an item forever", async () => {
    const storage = createStorage({ driver: kvorumDriver(kv) });
    await expect(storage.setItem("a", 1, { ttl: "1h" })).rejects.toMatchObject(rejected("ttl"));
    await expect(new KeyvKvorum(kv).set("a", "", Number.NaN)).rejects.toMatchObject(rejected("ttl"));
    expect(() => kvorumDriver({ client: kv, ttl: "1h" as never })).toThrow(/ttl/);
    expect(await keysThere()).toEqual([]);
  });

  it("an adapter with an empty prefix does not clear the keyspace", async () => {
    await kv.put("other", 1);
    const options = { client: kv, prefix: "" };
    const sessions = new KvorumSessionStore(options);
    const clears = [
      () => new KeyvKvorum(options).clear(),
      () => createStorage({ driver: kvorumDriver(options) }).clear(),
      () => new KvorumRateLimitStore(options).resetAll(),
      promisify(sessions.clear.bind(sessions)),
    ];
    for (const clear of clears) await expect(clear()).rejects.toMatchObject(rejected("{ all: true }"));
    expect(await keysThere()).toEqual(["other"]);
  });
});

describe("Keyv 6", () => {
  const cacheOf = (namespace?: string): Keyv => {
    const cache = new Keyv(new KeyvKvorum({ client: kv }), namespace === undefined ? {} : { namespace });
    return cache.on("error", (error) => expect.unreachable(String(error))) as Keyv;
  };

  it("keeps a value until its TTL ends", async () => {
    const cache = new Keyv(new KeyvKvorum({ client: kv }));
    await cache.set("greeting", { text: "hello" }, 60_000);
    await cache.setMany([{ key: "other", value: 1, ttl: 60_000 }]);
    expect(await cache.get("greeting")).toEqual({ text: "hello" });
    expect(await keysThere()).toEqual(["keyv/greeting", "keyv/other"]);
    await cluster.advance("61s");
    expect(await keysThere()).toEqual([]);
  });

  it("R66: a cache reads, lists and clears no item of another namespace, whatever its colons", async () => {
    const [none, users, admins] = [cacheOf(), cacheOf("users"), cacheOf("users::admins")];
    await none.setMany(["plain", "page:1"].map((key) => ({ key, value: key })));
    await Promise.all([users.set("1", "one"), users.set("users::1", "another"), admins.set("1", "admin")]);
    const unmarked = JSON.stringify({ value: "" });
    await kv.putMany(Object.entries({ "keyv/unmarked": unmarked, "keyv/users::unmarked": unmarked }));
    expect([await none.get("users::1"), await users.hasMany(["admins::1", "1"])]).toEqual([
      undefined,
      [false, true],
    ]);
    const items: unknown[] = [];
    for await (const item of users.iterator()) items.push(item);
    expect(items).toEqual([
      ["1", "one"],
      ["unmarked", ""],
      ["users::1", "another"],
    ]);
    await none.clear();
    expect((await keysThere()).filter((key) => !key.startsWith("keyv/users::"))).toEqual([]);
    expect(await users.getMany(["1", "unmarked"])).toEqual(["one", ""]);
    await users.clear();
    expect(await keysThere()).toEqual(["keyv/users::admins::1"]);
  });

  it("reports for each key whether it was deleted", async () => {
    const cache = cacheOf();
    await cache.set("a", 1);
    expect(await cache.deleteMany(["a", "absent"])).toEqual([true, false]);
  });
});

describe("Keyv 5", () => {
  it("keeps a value until its TTL ends", async () => {
    const cache = new Keyv5(new KeyvKvorum({ client: kv }));

    await cache.set("greeting", { text: "hello" }, 60_000);
    expect(await cache.get("greeting")).toEqual({ text: "hello" });
    expect(await keysThere()).toEqual(["keyv/keyv:greeting"]);
    await cluster.advance("61s");
    expect(await keysThere()).toEqual([]);
  });

  it("clears its own namespace, and nothing else", async () => {
    const [a, b] = ["a", "b"].map(
      (namespace) => new Keyv5({ store: new KeyvKvorum({ client: kv }), namespace }),
    );
    await Promise.all([a!.set("x", 1), b!.set("x", 2), kv.put("keyvault", 3)]);
    await a!.clear();
    expect(await keysThere()).toEqual(["keyv/b:x", "keyvault"]);
  });

  it("handles more items than fit in one request", async () => {
    const cache = new Keyv5({ store: new KeyvKvorum({ client: kv }), useKeyPrefix: false });
    const keys = Array.from({ length: 1_001 }, (_, i) => `${i}`);
    await cache.setMany(keys.map((key) => ({ key, value: key })));
    expect(await cache.get("1000")).toBe("1000");
    expect(await cache.deleteMany(keys)).toBe(true);
    expect(await cache.deleteMany(["0", "1000"])).toBe(false);
  });

  it("reports an absent key as not deleted", async () => {
    const store = new KeyvKvorum({ client: kv });
    const cache = new Keyv5(store);
    await cache.set("a", 1);
    expect(await cache.deleteMany(["a", "absent"])).toBe(false);
    expect(await keysThere()).toEqual([]);
  });

  it("stores an item whose TTL is infinite or beyond the servers' limit, and drops one whose TTL is negative", async () => {
    const cache = new Keyv5(new KeyvKvorum({ client: kv }));
    const ttls = { endless: Number.POSITIVE_INFINITY, long: Number.MAX_SAFE_INTEGER, over: -1 };
    await cache.setMany(["over", "many-over"].map((key) => ({ key, value: "old" })));
    for (const [key, ttl] of Object.entries(ttls)) expect(await cache.set(key, key, ttl)).toBe(true);
    const items = Object.entries(ttls).map(([key, ttl]) => ({ key: `many-${key}`, value: key, ttl }));
    expect(await cache.setMany(items)).toEqual([true, true, true]);
    expect(await keysThere()).toHaveLength(4);
    expect(await cache.get(["endless", "long", "many-endless", "many-long"])).toEqual([
      "endless",
      "long",
      "endless",
      "long",
    ]);
    expect((await kv.get("keyv/keyv:endless"))?.expires).toBeUndefined();
  });

  it("iterates over its items", async () => {
    const cache = new Keyv5(new KeyvKvorum({ client: kv }));
    await cache.set("a", 1);
    const found: unknown[] = [];
    for await (const item of cache.iterator!(undefined)) found.push(item);
    expect(found).toEqual([["a", 1]]);
  });

  it("reports which item of several failed", async () => {
    const items = [{ key: "a", value: "x".repeat(2 ** 20 + 1) }];
    await expect(new KeyvKvorum({ client: kv }).setMany(items)).rejects.toMatchObject({
      code: "value_too_large",
    });
  });
});

describe("unstorage", () => {
  it("notifies watchers of changes by any client", async () => {
    const storage = createStorage({ driver: kvorumDriver({ client: kv }) });

    const changes: string[] = [];
    const unwatch = await storage.watch((event, key) => changes.push(`${event} ${key}`));
    await storage.setItem("config:theme", { dark: true });
    await storage.setItem("config:banner", "closed today", { ttl: 3_600 }); // seconds

    expect(await storage.getItem("config:theme")).toEqual({ dark: true });
    expect(await storage.getKeys("config")).toEqual(["config:banner", "config:theme"]);
    await kv.delete("unstorage/config:theme");
    await cluster.advance("61m");
    await expect
      .poll(() => [...changes].sort())
      .toEqual([
        "remove config:banner",
        "remove config:theme",
        "update config:banner",
        "update config:theme",
      ]);
    await unwatch();
    await storage.setItem("config:theme", {});
    await storage.clear();
    expect(changes).toHaveLength(4);
    expect(await keysThere()).toEqual([]);
  });

  it("reports what has changed after the server has dropped the changes that a watch missed", async () => {
    await using single = await startTestCluster({ nodes: 1, history: "off" });
    const writer = single.client();
    await writer.admin.changeSettings({ watch_keep_bytes: 65_536 });
    const items = writer.at("unstorage/");
    await items.putMany(["old", "same", "changed"].map((key) => [key, "1"]));
    // While `link` is pending, the watcher receives nothing. It then loses its connection.
    let link: Promise<void> | undefined;
    const fetch: typeof single.fetch = async (url, init) => {
      const response = await single.fetch(url, init);
      const transform = async (
        chunk: Uint8Array,
        stream: TransformStreamDefaultController,
      ): Promise<void> => {
        if (link === undefined) return stream.enqueue(chunk);
        await link;
        stream.terminate();
      };
      return new Response(response.body?.pipeThrough(new TransformStream({ transform })), response);
    };
    await using client = new Kvorum({ urls: single.nodes.map(({ url }) => url), fetch });
    const changes: string[] = [];
    await createStorage({ driver: kvorumDriver(client) }).watch((event, key) =>
      changes.push(`${event} ${key}`),
    );
    await items.put("seen", "1");
    await expect.poll(() => changes).toEqual(["update seen"]);

    const restored = Promise.withResolvers<void>();
    link = restored.promise;
    await items.deleteMany(["old", "seen"]);
    await items.put("changed", "2");
    for (let i = 0; i < 10; i++) await items.put("new", "x".repeat(100_000));
    await single.advance("5s");
    link = undefined;
    restored.resolve();
    const missed = ["remove old", "remove seen", "update changed", "update new"];
    await expect.poll(() => changes.slice(1)).toEqual(missed);
    await items.delete("same");
    await expect.poll(() => changes.slice(1)).toEqual([...missed, "remove same"]);
  });

  it("stores an item whose TTL is infinite or beyond the servers' limit", async () => {
    const storage = createStorage({ driver: kvorumDriver({ client: kv, ttl: 60 }) });
    await storage.setItem("a", 1, { ttl: Number.POSITIVE_INFINITY });
    await storage.setItems([{ key: "b", value: 2 }], { ttl: 1e12 });
    await cluster.advance("61s");
    expect([await storage.getItem("a"), await storage.getItem("b")]).toEqual([1, 2]);
  });

  it("returns exactly what was set, whichever method reads it", async () => {
    const storage = createStorage({ driver: kvorumDriver({ client: kv }) });
    for (const value of ["\ufeffmarked", "cut \ud83d"]) {
      await storage.setItem("text", value);
      expect(await storage.getItem("text")).toBe(value);
    }
    await storage.setItemRaw("raw", new DataView(Uint8Array.of(1, 0x80, 0xff).buffer, 1));
    expect(await storage.getItem("raw")).toEqual(Buffer.of(0x80, 0xff));
  });

  it("stores bytes unchanged, and returns a Buffer", async () => {
    const storage = createStorage({ driver: kvorumDriver({ client: kv, ttl: 60 }) });
    const raw = Uint8Array.of(0, 255, 10);
    await storage.setItemRaw("icon", raw);
    expect(await storage.getItemRaw("icon")).toStrictEqual(Buffer.from(raw));
    await storage.setItems([{ key: "a", value: 1 }]);
    await cluster.advance("61s");
    expect(await keysThere()).toEqual([]);
  });
});

describe("express-rate-limit", () => {
  const limited = (): Promise<Ask> => {
    const app = express();
    const kv = cluster.client();
    const store = new KvorumRateLimitStore({ client: kv, prefix: "rate-limit/api/" });
    app.use(rateLimit({ windowMs: 60_000, limit: 2, store }));
    app.get("/", (_, answer) => void answer.send("welcome"));
    return serve(app);
  };

  it("counts the hits of all servers together, until the window ends", async () => {
    const [one, other] = [await limited(), await limited()];
    expect((await one("/")).status).toBe(200);
    expect((await other("/")).status).toBe(200);
    const refused = await one("/");
    expect(refused.status).toBe(429);
    expect(Number(refused.headers.get("retry-after"))).toBeGreaterThan(50);
    await cluster.advance("61s");
    expect((await one("/")).status).toBe(200);
  });

  it("admits no more racing requests than the limit", async () => {
    const servers = [await limited(), await limited()];
    const responses = await Promise.all([...servers, ...servers, ...servers].map((get) => get("/")));
    expect(responses.map(({ status }) => status).sort()).toEqual([200, 200, 429, 429, 429, 429]);
  });

  it("R66: only limiters with one prefix share their counts, in an app that is built twice", async () => {
    const build = (): Promise<Ask> => {
      const app = express();
      for (const name of ["search", "login"]) {
        const store = new KvorumRateLimitStore({ client: kv.keyspace("default"), prefix: `${name}/` });
        app.get(`/${name}`, rateLimit({ limit: 1, store }), (_, response) => void response.end());
      }
      return serve(app);
    };
    const statuses: number[] = [];
    for (const get of [await build(), await build()])
      for (const path of ["/search", "/login"]) statuses.push((await get(path)).status);
    expect(statuses).toEqual([200, 200, 429, 429]);
  });

  it("R66: a store needs a prefix", () => {
    const cases = [undefined, kv, "http://kvorum.test", { client: kv }, { client: kv, prefix: null }];
    for (const argument of cases)
      expect(() => new KvorumRateLimitStore(argument as never)).toThrow("options.prefix is required");
  });

  it("R66: one store does not serve limiters with different settings", async () => {
    const store = new KvorumRateLimitStore({ client: kv, prefix: "login/" });
    for (const _ of ["built", "twice"]) store.init({ windowMs: 60_000, limit: 5 });
    expect(() => store.init({ windowMs: 60_000, limit: 6 })).toThrow("a store for each");
    await expect(store.increment("::1")).rejects.toThrow("a store for each");
  });

  it("never counts below zero, however many hits are taken back at once", async () => {
    const store = new KvorumRateLimitStore({ client: kv, prefix: "limits/" });
    await store.increment("::1");
    const { resetTime } = await store.increment("::1");
    await Promise.all(Array.from({ length: 5 }, () => store.decrement("::1")));
    expect(await store.get("::1")).toEqual({ totalHits: 0, resetTime });
    expect(await store.increment("::1")).toEqual({ totalHits: 1, resetTime });
  });

  it("takes back nothing from a window that is over", async () => {
    const store = new KvorumRateLimitStore({ client: kv, prefix: "limits/" });
    await store.decrement("::1");
    expect(await store.get("::1")).toBeUndefined();
    await store.increment("::1");
    await store.increment("::1");
    await store.decrement("::1");
    expect(await store.get("::1")).toMatchObject({ totalHits: 1, resetTime: expect.any(Date) });
    await store.resetAll();
    expect(await keysThere()).toEqual([]);
  });
});

describe("express-session", () => {
  const counting = (): Promise<Ask> => {
    const app = express();
    app.use(
      session({
        store: new KvorumSessionStore({ client: kv }),
        secret: "keyboard cat",
        resave: false,
        saveUninitialized: false,
        cookie: { maxAge: 3_600_000 },
      }),
    );
    app.get("/", ({ session: seen }, answer) => {
      const visits = ((seen as { visits?: number }).visits ?? 0) + 1;
      Object.assign(seen, { visits });
      answer.send(`${visits}`);
    });
    app.get("/leave", ({ session: seen }, answer) => void seen.destroy(() => answer.send("bye")));
    return serve(app);
  };

  it("shares a session between servers until the cookie expires", async () => {
    const [one, other] = [await counting(), await counting()];
    const first = await one("/");
    const cookie = first.headers.get("set-cookie")?.split(";")[0] ?? "";
    expect((await other("/", cookie)).text).toBe("2");
    await cluster.advance("61m");
    expect((await one("/", cookie)).text).toBe("1");
  });

  it("deletes a destroyed session", async () => {
    const visit = await counting();
    const cookie = (await visit("/")).headers.get("set-cookie")?.split(";")[0];
    expect(await keysThere()).toHaveLength(1);
    await visit("/leave", cookie);
    expect(await keysThere()).toEqual([]);
  });

  /** Sets `Date` to the cluster's time, after that has advanced by `duration`. */
  async function followClusterTime(duration: Duration = "1ms"): Promise<void> {
    onTestFinished(() => void vi.useRealTimers());
    await cluster.advance(duration);
    const { expires } = await kv.increment("clock", 1, { ttl: 60_000 });
    await kv.delete("clock");
    vi.setSystemTime(Number(expires) - 60_000);
  }

  type Step = (request: Request) => unknown;
  const calling =
    (method: "save" | "reload" | "regenerate" | "destroy"): Step =>
    (request) =>
      promisify(request.session[method].bind(request.session))();
  const setting =
    (fields: object): Step =>
    (request) =>
      Object.assign(request.session, fields);
  const login = setting({ user: "ada" });

  /** Starts a server. Each request runs the given steps, and responds with the user of its session. */
  async function sessionServer(options: Partial<SessionOptions> = {}) {
    const defaults = { secret: "s", resave: false, saveUninitialized: false, cookie: { maxAge: 3_600_000 } };
    const app = express();
    app.use(session({ ...defaults, store: new KvorumSessionStore(cluster.client()), ...options }));
    const scripts: Step[][] = [];
    app.get("/:script", async (request, response) => {
      for (const step of scripts[Number(request.params.script)] ?? []) await step(request);
      response.end((request.session as { user?: string } | undefined)?.user ?? "anonymous");
    });
    const get = await serve(app);
    return async (cookie: string | undefined, ...steps: Step[]) => {
      const { text, headers } = await get(`/${scripts.push(steps) - 1}`, cookie);
      return { user: text, cookie: headers.get("set-cookie")?.split(";")[0] };
    };
  }

  const change = setting({ seen: true });
  it.each<[string, Partial<SessionOptions>, Step[], Step[]]>([
    ["changes it", {}, [], [change]],
    ["saves it", {}, [], [calling("save")]],
    ["has reloaded it", {}, [calling("reload")], [change]],
    ["has saved it before", {}, [change, calling("save")], [setting({ more: true })]],
    ["only touches it", {}, [], []],
    ["saves every session", { resave: true }, [], []],
  ])(
    "a logout or regenerate ends a session although a slow request %s",
    async (_, options, before, after) => {
      const [one, other] = [await sessionServer(options), await sessionServer(options)];
      for (const end of [calling("destroy"), calling("regenerate")]) {
        const { cookie } = await one(undefined, login);
        await one(cookie, ...before, () => other(cookie, end), ...after);
        expect((await other(cookie)).user).toBe("anonymous");
      }
    },
  );

  it("stores a regenerated session, also under the same id", async () => {
    for (const options of [{}, { genid: () => "fixed" }]) {
      const request = await sessionServer(options);
      const first = await request(undefined, change);
      const { cookie = first.cookie } = await request(first.cookie, calling("regenerate"), login);
      expect((await request(cookie)).user).toBe("ada");
    }
  });

  it("stores a session that the application has built with createSession", async () => {
    const request = await sessionServer();
    const build: Step = (own) => own.sessionStore.createSession(own, { cookie: { originalMaxAge: null } });
    const { cookie } = await request(undefined, build, login);
    expect((await request(cookie)).user).toBe("ada");
  });

  it("a rolling session outlives its first expiry, and is saved", async () => {
    const request = await sessionServer({ rolling: true });
    await followClusterTime();
    const { cookie } = await request(undefined, login);
    async function stayActive(): Promise<void> {
      for (const _ of [1, 2]) {
        await followClusterTime("40m");
        await request(cookie);
      }
    }
    await stayActive();
    let minutesLeft = 0;
    const measure: Step = ({ session: { cookie } }) => {
      minutesLeft = Math.round(Number(cookie.maxAge) / 60_000);
    };
    await request(cookie, measure, calling("save"));
    expect([minutesLeft, (await request(cookie)).user]).toEqual([60, "ada"]);

    // The cookie of a request that lasts longer than `maxAge` is outdated when that request saves or ends.
    await request(cookie, stayActive, calling("save"));
    await request(cookie, ({ res }) => res?.flushHeaders(), stayActive);
    expect((await request(cookie)).user).toBe("ada");
    await followClusterTime("61m");
    expect((await request(cookie)).user).toBe("anonymous");
  });

  it("a session that 0.11.0 has stored and touched keeps its TTL, and is not restored", async () => {
    await followClusterTime();
    const cookie = {
      originalMaxAge: 3_600_000,
      expires: "2026-01-01T00:00:00.000Z",
      httpOnly: true,
      path: "/",
    };
    await kv.put("sessions/1", { cookie, user: "ada" }, { ttl: "30m" });
    const store = callsOf(new KvorumSessionStore(kv));
    const loaded = [await store.get("1"), (await store.all())?.["1"]] as SessionData[];
    for (const data of loaded) await store.set("1", data);
    await followClusterTime("29m");
    expect(await store.get("1")).toMatchObject({ user: "ada" });
    await followClusterTime("2m");
    for (const data of loaded) await store.set("1", Object.assign(data, { cookie: {} }));
    expect(await keysThere()).toEqual([]);
    await store.set("copy", loaded[0]!);
    expect(await keysThere()).toEqual(["sessions/copy"]);
  });

  it("a cookie that is set to expire ends its session", async () => {
    const request = await sessionServer();
    const { cookie } = await request(undefined, login);
    await request(cookie, ({ session }) => Object.assign(session.cookie, { expires: new Date(0) }));
    expect(await keysThere()).toEqual([]);
  });

  it("R122: the saves of one session of 100 kB are applied in their order", async () => {
    const store = callsOf(new KvorumSessionStore(cluster.client({ timeout: "1m" })));
    const data = { cookie: { originalMaxAge: null }, cart: "x".repeat(100_000), saves: 0 };
    await store.set("1", data);
    const heal = cluster.network({ drop: 0.3 });
    await Promise.all(keysUpTo(10).map((_, i) => store.set("1", Object.assign(data, { saves: i + 1 }))));
    heal();
    expect(await store.all()).toMatchObject({ 1: { saves: 10 } });
  });

  it("compareAndSet replaces only an existing session of the expected generation", async () => {
    const store = callsOf(new KvorumSessionStore(kv));
    const of = (generation: string) => ({
      cookie: { originalMaxAge: null },
      __fastifySessionMetadata: { generation },
    });
    const gone = { code: "ENOENT" };
    await expect(store.compareAndSet("1", "1", of("1"))).rejects.toMatchObject(gone);
    await store.set("1", { cookie: { originalMaxAge: null } });
    await store.compareAndSet("1", "1", of("2"));
    await expect(store.compareAndSet("1", "1", of("1"))).rejects.toMatchObject(gone);
    await store.compareAndSet("1", "2", of("3"));
    const expired = { cookie: { originalMaxAge: null, expires: new Date(0) } };
    await expect(store.compareAndSet("1", "2", expired)).rejects.toMatchObject(gone);
    expect(await store.get("1")).toEqual(of("3"));
  });

  const dayMs = 86_400_000;
  it.each([
    { name: "15 minutes", cookie: { maxAge: 900_000 }, ttlMs: 900_000 },
    { name: "30 days", cookie: { maxAge: 30 * dayMs }, ttlMs: 30 * dayMs },
    { name: "100 years", cookie: { maxAge: 36_500 * dayMs }, ttlMs: 3_650 * dayMs },
    { name: "the browser's lifetime", cookie: { expires: false }, ttlMs: dayMs },
  ])("a cookie of $name decides the TTL, also of a session that was read back", async ({ cookie, ttlMs }) => {
    await followClusterTime();
    const store = new KvorumSessionStore({ client: kv });
    const data = { cookie: Object.assign(new session.Cookie(), cookie) };
    /** In minutes, measured against a key that is written at the same time by the cluster's clock. */
    const ttlLeft = async (): Promise<number> => {
      await kv.put("now", "", { ttl: "1m" });
      const [stored, now] = await kv.getMany(["sessions/1", "now"]);
      return Math.round((Number(stored?.expires) - Number(now?.expires)) / 60_000) + 1;
    };
    await promisify(store.set.bind(store))("1", data);
    expect(await ttlLeft()).toBe(ttlMs / 60_000);
    const read = await promisify(store.get.bind(store))("1");
    for (const write of [store.set, store.touch]) {
      await promisify(write.bind(store))("1", read!);
      expect(await ttlLeft()).toBe(ttlMs / 60_000);
    }
  });

  it("lists, counts and clears sessions; a touch does not restore one", async () => {
    const store = new KvorumSessionStore({ client: kv, prefix: "s/" });
    const data = { cookie: { originalMaxAge: null }, user: "ada" } as unknown as SessionData;
    const ask = <T>(call: (done: (error: unknown, result?: T) => void) => void): Promise<T | undefined> =>
      new Promise((resolve, reject) => call((error, result) => (error ? reject(error) : resolve(result))));
    await ask((done) => store.set("1", data, done));
    await ask((done) => store.touch("2", data, done));
    expect(await ask((done) => store.length(done))).toBe(1);
    expect(await ask((done) => store.all(done))).toEqual({ 1: data });
    await ask((done) => store.clear(done));
    expect(await ask((done) => store.get("1", done))).toBeNull();
  });
});
