// @module-tag slow
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { promisify } from "node:util";
import express, { type Express } from "express";
import { rateLimit } from "express-rate-limit";
import type { SessionData } from "express-session";
import session from "express-session";
import Keyv from "keyv";
import Keyv5 from "keyv-5";
import { Kvorum } from "kvorum";
import { KvorumRateLimitStore } from "kvorum/express-rate-limit";
import { KvorumSessionStore } from "kvorum/express-session";
import { KeyvKvorum } from "kvorum/keyv";
import { startTestCluster, type TestCluster } from "kvorum/testing";
import kvorumDriver from "kvorum/unstorage";
import { createStorage } from "unstorage";
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from "vitest";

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

it("an adapter takes a client or addresses instead of options", async () => {
  await new KeyvKvorum(kv).set("a", "1");
  expect(await keysThere()).toEqual(["keyv/a"]);
  const server = createServer((_, response) => response.setHeader("content-type", "text/plain").end("1"));
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  const urls = ["", "/other"].map(
    (path) => `http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`,
  );
  for (const argument of [urls, urls.join(), { url: urls[0] }]) {
    expect(await new KeyvKvorum(argument).get("a")).toBe("1");
  }
});

describe("R66: arguments", () => {
  const creators = {
    KeyvKvorum: (argument: never) => new KeyvKvorum(argument),
    kvorumDriver: (argument: never) => kvorumDriver(argument),
    KvorumRateLimitStore: (argument: never) => new KvorumRateLimitStore(argument),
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
    const limits = new KvorumRateLimitStore(client);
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
    expect(await storage.getItem("raw")).toEqual(Uint8Array.of(0x80, 0xff));
  });

  it("stores bytes unchanged", async () => {
    const storage = createStorage({ driver: kvorumDriver({ client: kv, ttl: 60 }) });
    const raw = Uint8Array.of(0, 255, 10);
    await storage.setItemRaw("icon", raw);
    expect(await storage.getItemRaw("icon")).toEqual(raw);
    await storage.setItems([{ key: "a", value: 1 }]);
    await cluster.advance("61s");
    expect(await keysThere()).toEqual([]);
  });
});

describe("express-rate-limit", () => {
  const limited = (): Promise<Ask> => {
    const app = express();
    const kv = cluster.client();
    app.use(rateLimit({ windowMs: 60_000, limit: 2, store: new KvorumRateLimitStore({ client: kv }) }));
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

  it("R66: page views do not count as logins", async () => {
    const app = express();
    const limiter = (limit: number) => rateLimit({ limit, store: new KvorumRateLimitStore(kv) });
    app.get("/", limiter(100), (_, response) => void response.end());
    app.get("/login", limiter(1), (_, response) => void response.end());
    const get = await serve(app);
    const statuses: number[] = [];
    for (const path of ["/", "/", "/login", "/login", "/"]) statuses.push((await get(path)).status);
    expect(statuses).toEqual([200, 200, 200, 429, 200]);
  });

  it("R66: limiters that nothing tells apart share their counts only under an explicit prefix", async () => {
    const client = cluster.client();
    const settings = { windowMs: 60_000, limit: 5 };
    const [first, second] = [new KvorumRateLimitStore(client), new KvorumRateLimitStore(client)];
    first.init(settings);
    expect(() => second.init(settings)).toThrow("its own prefix");
    await expect(second.increment("::1")).rejects.toThrow("its own prefix");
    expect(() => first.init({ ...settings, limit: 6 })).toThrow("a store for each");
    for (const totalHits of [1, 2]) {
      const store = new KvorumRateLimitStore({ client, prefix: "login/" });
      store.init(settings);
      expect(await store.increment("::1")).toMatchObject({ totalHits });
    }
    expect(await keysThere()).toEqual(["login/::1"]);
  });

  it("never counts below zero, however many hits are taken back at once", async () => {
    const store = new KvorumRateLimitStore({ client: kv });
    await store.increment("::1");
    const { resetTime } = await store.increment("::1");
    await Promise.all(Array.from({ length: 5 }, () => store.decrement("::1")));
    expect(await store.get("::1")).toEqual({ totalHits: 0, resetTime });
    expect(await store.increment("::1")).toEqual({ totalHits: 1, resetTime });
  });

  it("takes back nothing from a window that is over", async () => {
    const store = new KvorumRateLimitStore({ client: kv });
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

  const dayMs = 86_400_000;
  it.each([
    { name: "15 minutes", cookie: { maxAge: 900_000 }, ttlMs: 900_000 },
    { name: "30 days", cookie: { maxAge: 30 * dayMs }, ttlMs: 30 * dayMs },
    { name: "100 years", cookie: { maxAge: 36_500 * dayMs }, ttlMs: 3_650 * dayMs },
    { name: "the browser's lifetime", cookie: { expires: false }, ttlMs: dayMs },
  ])("a cookie of $name decides the TTL, also of a session that was read back", async ({ cookie, ttlMs }) => {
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
