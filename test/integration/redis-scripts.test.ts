// @module-tag slow
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Redis, type RedisOptions } from "ioredis";
import { beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { Kvorum } from "#client";
import { seededRandom } from "#runtime";
import { freePorts } from "#transport/testing/ports";
import { leaderOf, type RedisCluster, startRedisCluster } from "../support/launcher/redis-cluster.ts";
import { fileScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";

const scope = fileScope();
let servers: RedisCluster;

beforeAll(async () => {
  servers = await startRedisCluster({ folder: scope.folder(), defer: scope.defer.bind(scope) });
});

function client(node = 0, options: RedisOptions = {}): Redis {
  const redis = new Redis({ port: servers.ports[node % 3]!, maxRetriesPerRequest: 0, ...options } as never);
  onTestFinished(() => redis.disconnect());
  return redis;
}

/** Reads and writes separately, so it counts exactly only if it is atomic. */
const count = "local n = (redis.call('GET', KEYS[1]) or 0) + 1 redis.call('SET', KEYS[1], n) return n";
const upTo = (length: number): number[] => Array.from({ length }, (_, i) => i + 1);
const sorted = (numbers: readonly unknown[]): number[] => numbers.map(Number).sort((a, b) => a - b);

describe("R127: scripts are serializable", () => {
  it("64 connections through three nodes count exactly on one key", async () => {
    const counts: unknown[] = [];
    await Promise.all(
      upTo(64).map(async (i) => {
        const redis = client(i);
        for (const _ of upTo(20)) counts.push(await redis.eval(count, 1, "hot"));
      }),
    );
    expect(sorted(counts)).toEqual(upTo(1280));
  });

  it.each([
    { name: "one key", keys: ["each"], others: [] },
    { name: "keys of one shard", keys: ["{t}a", "{t}b", "{t}c"], others: [] },
    { name: "keys of several shards", keys: ["wide"], others: upTo(8).map((i) => `other${i}`) },
  ])("R77: a watch gets the write of each script of a pipeline on $name", async ({ keys, others }) => {
    await using kv = new Kvorum(servers.cluster.member("n1").client.url);
    const changes = kv.watch({ key: keys[0]! })[Symbol.asyncIterator]();
    await changes.next();
    const pipeline = client().pipeline();
    for (const _ of upTo(20)) for (const key of keys) pipeline.eval(count, 1 + others.length, key, ...others);
    expect((await pipeline.exec())?.map(([, n]) => n)).toEqual(upTo(20).flatMap((n) => keys.map(() => n)));
    for (const n of upTo(20)) expect(`${Buffer.from((await changes.next()).value.entry.value)}`).toBe(`${n}`);
    await changes.return?.();
  });

  it("pipelined scripts whose values exceed the limit only together all run", async () => {
    const redis = client();
    const keys = upTo(6).map((i) => `{large}${i}`);
    for (const key of keys) await redis.set(key, Buffer.alloc(900_000));
    const pipeline = redis.pipeline();
    for (const key of keys) pipeline.eval("return redis.call('APPEND', KEYS[1], 'x')", 1, key);
    expect(await pipeline.exec()).toEqual(keys.map(() => [null, 900_001]));
  });

  it("a script commits while plain writes to its key continue", async () => {
    let isRunning = true;
    const counts: unknown[] = [];
    const writers = upTo(12).map(async (i) => {
      for (const redis = client(i); isRunning;) counts.push(await redis.incr("mixed"));
    });
    const redis = client();
    try {
      for (const _ of upTo(10)) counts.push(await redis.eval(count, 1, "mixed"));
    } finally {
      isRunning = false;
      await Promise.all(writers);
    }
    expect(sorted(counts)).toEqual(upTo(counts.length));
  });

  it.each([40, 256])("a script with %i keys commits beside plain writes to its last", async (length) => {
    const keys = [...upTo(length - 1).map((i) => `many${i}`), `many~${length}`];
    let isRunning = true;
    const counts: unknown[] = [];
    const writers = upTo(6).map(async (i) => {
      for (const redis = client(i); isRunning;) counts.push(await redis.incr(keys.at(-1)!));
    });
    const redis = client();
    try {
      for (const _ of upTo(2))
        counts.push(await redis.eval(count.replaceAll("[1]", "[#KEYS]"), length, ...keys));
    } finally {
      isRunning = false;
      await Promise.all(writers);
    }
    expect(sorted(counts)).toEqual(upTo(counts.length));
    await expect(redis.eval(count, 257, ...upTo(257))).rejects.toThrow("limited to 256 keys");
  });

  it("each script of a pipeline has a later TIME", async () => {
    const pipeline = client().pipeline();
    for (const _ of upTo(200)) pipeline.eval("return redis.call('TIME')", 1, "timed");
    const replies = (await pipeline.exec()) as [null, [string, string]][];
    const times = replies.map(([, [seconds, micros]]) => Number(seconds) * 1e6 + Number(micros));
    expect(sorted([...new Set(times)])).toEqual(times);
  });

  it("EVAL_RO and EVALSHA_RO read, and reject a write", async () => {
    const redis = client();
    await redis.set("readable", "1");
    expect(await redis.eval_ro("return redis.call('GET', KEYS[1])", 1, "readable")).toBe("1");
    const sha = String(await redis.script("LOAD", count));
    await expect(redis.evalsha_ro(sha, 1, "readable")).rejects.toThrow(
      /^ERR Write commands are not allowed from read-only scripts\./,
    );
    expect(await redis.evalsha(sha, 1, "readable")).toBe(2);
  });

  it("R26: a key is gone for a script once its TTL has ended", async () => {
    const redis = client();
    for (const i of upTo(10)) {
      await redis.set("brief", 5, "PX", 20);
      const expiresMs = await redis.pexpiretime("brief");
      await until("the TTL has ended", () => Date.now() > expiresMs + 1);
      expect(await client(i).eval("return redis.call('EXISTS', KEYS[1])", 1, "brief")).toBe(0);
    }
  });

  it("a TTL that scripts extend loses no extension", async () => {
    await client().set("lock", "mine", "PXAT", 4e12);
    const extend = "return redis.call('PEXPIREAT', KEYS[1], redis.call('PEXPIRETIME', KEYS[1]) + 1)";
    await Promise.all(upTo(30).map((i) => client(i).eval(extend, 1, "lock")));
    expect(await client().pexpiretime("lock")).toBe(4e12 + 30);
  });

  it("a key's name may depend on the time and on chance", async () => {
    const source = "return redis.call('SET', redis.call('TIME')[2] .. ':' .. math.random(1e9), 1)";
    expect(await client().eval(source, 0)).toBe("OK");
  });

  it("a counter starts again after each of its windows", async () => {
    const redis = client();
    const source =
      "local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('PEXPIRE', KEYS[1], 50) end return n";
    for (let windows = 0, last = 0; windows < 4;) {
      const hits = Number(await redis.eval(source, 1, "window"));
      expect([1, last + 1]).toContain(hits);
      if (hits === 1) windows += 1;
      last = hits;
    }
  });

  it("a pipeline keeps the order of scripts and commands on a key", async () => {
    const pipeline = client().pipeline();
    for (const i of upTo(2000)) {
      if (i % 100 === 0) pipeline.incr("piped");
      else if (i % 333 === 0) pipeline.eval("return redis.call('INCR', 'piped')", 0);
      else pipeline.eval(count, 1, "piped");
    }
    expect((await pipeline.exec())?.map(([error, number]) => error ?? number)).toEqual(upTo(2000));
  });

  it("commands have the same results and effects in a script as outside", async () => {
    const redis = client();
    const random = seededRandom("commands");
    const [soon, late] = ["4000000000000", "5000000000000"];
    const commands = [
      ...[
        "SET 5",
        "SET x NX",
        "SET 7 XX KEEPTTL",
        `SET 1 PXAT ${soon}`,
        "SET 2 PXAT 1",
        "SET 3 IFEQ 5",
        "SET 3 IFNE 5 GET",
      ],
      ...[
        "INCR",
        "DECRBY 4294967296",
        "APPEND 0",
        "DEL",
        "DELIFEQ 5",
        "GETDEL",
        "GETEX PERSIST",
        "MSETNX 4",
        "PERSIST",
      ],
      ...["", " NX", " XX", " GT", " LT"].flatMap((option) =>
        [soon, late, "1"].map((at) => `PEXPIREAT ${at}${option}`),
      ),
    ].map((text) => text.split(" "));
    const script =
      "local r = {} for i, c in ipairs(cjson.decode(ARGV[1])) do r[i] = redis.pcall(c[1], KEYS[1], unpack(c, 2)) end return r";
    const stateOf = (key: string) => Promise.all([redis.get(key), redis.pexpiretime(key)]);
    for (const _ of upTo(150)) {
      const some = upTo(1 + random.below(4)).map(() => commands[random.below(commands.length)]!);
      const plain = await Promise.all(
        some.map(([name, ...args]) => redis.call(name!, "plain", ...args).catch((error) => error)),
      );
      const scripted = (await redis.eval(script, 1, "scripted", JSON.stringify(some))) as unknown[];
      expect([scripted.map(String), await stateOf("scripted")], `${some}`).toEqual([
        plain.map(String),
        await stateOf("plain"),
      ]);
    }
  });
});

describe("R128: a script is confined", () => {
  it("one beyond a limit ends with an error, writes nothing, and causes no election", async () => {
    const redis = client();
    const terms = async () => (await servers.cluster.shards()).map(({ term }) => term);
    const { admin } = new Kvorum(servers.cluster.member("n1").client.url);
    await admin.changeSettings({ rebalance_enabled: false });
    await until("no transfer runs", async () =>
      (await admin.listOperations()).every(({ state }) => state !== "running"),
    );
    await servers.cluster.untilHealthy();
    const before = await terms();
    const cases = [
      ["while true do pcall(function() while true do end end) end", /more than 1000 ms/],
      ["return string.find(string.rep('a', 5000), string.rep('a-', 9) .. 'b')", /more than 1000 ms/],
      ["return string.rep('x', 2^30)", /nothing was written/],
      ["local s = 'x' while true do s = s .. s end", /nothing was written/],
    ] as const;
    for (const [source, message] of cases) {
      await expect(redis.eval(`redis.call('SET', KEYS[1], 1) ${source}`, 1, "limited")).rejects.toThrow(
        message,
      );
      expect(await redis.eval("return redis.call('EXISTS', KEYS[1])", 1, "limited")).toBe(0);
    }
    const keys = upTo(256).map(String);
    await expect(redis.eval("return redis.call('GET', 'more')", 256, ...keys)).rejects.toThrow(
      "more than 256 keys",
    );
    await expect(redis.eval(" ".repeat(256 * 1024 + 1), 0)).rejects.toThrow("limited to 262144 bytes");
    expect(await terms()).toEqual(before);
  });

  it("R135: all nodes have one cache of scripts, and a lookup keeps the order of a pipeline", async () => {
    const [first, second, third] = [client(0), client(1), client(2)];
    const sha = String(await first.script("LOAD", `${count} -- shared`));
    expect(await second.script("EXISTS", "0".repeat(40), sha)).toEqual([0, 1]);
    const replies = await second.pipeline().evalsha(sha, 1, "shared").incr("shared").exec();
    expect(replies?.map(([error, n]) => error ?? n)).toEqual([1, 2]);
    expect(await third.multi().evalsha(sha, 1, "shared").exec()).toEqual([[null, 3]]);
    await third.script("FLUSH");
    for (const redis of [first, second, third])
      await expect(redis.evalsha(sha, 1, "shared")).rejects.toThrow(/^NOSCRIPT/);
  });

  it("R135: any node continues a SCAN", async () => {
    const pool = [client(0), client(1), client(2)];
    const keys = upTo(40).map((i) => `scanned${100 + i}`);
    await client().mset(keys.flatMap((key) => [key, 1]));
    const found: string[] = [];
    for (let page = 0, cursor = "0"; page === 0 || cursor !== "0"; page++) {
      const [next, some] = await pool[page % 3]!.scan(cursor, "MATCH", "scanned*", "COUNT", 2);
      found.push(...some);
      cursor = next;
    }
    expect(found).toEqual(keys);
    await expect(client().scan(12_345)).rejects.toThrow("restart the scan with 0");
  });

  async function startRouter(number: 1 | 2, flags: readonly string[]): Promise<number> {
    const port = await freePorts(1);
    const router = servers.cluster.router(number, ["--redis", `127.0.0.1:${port}`, ...flags]);
    router.start();
    await router.untilReady();
    return port;
  }

  it("it has the rights of its token", async () => {
    const tokens = join(scope.folder(), "tokens");
    writeFileSync(tokens, "some write a/\nlook read");
    const port = await startRouter(1, ["--token-file", tokens]);
    const [some, look] = [client(0, { port, password: "some" }), client(0, { port, password: "look" })];
    expect(await some.eval(count, 1, "a/1")).toBe(1);
    expect(await look.eval("return redis.call('GET', 'a/1')", 0)).toBe("1");
    await expect(look.eval(count, 1, "a/1")).rejects.toThrow(/^NOPERM/);
    await expect(some.eval(count, 1, "b")).rejects.toThrow(/^NOPERM/);
    await expect(some.eval("return redis.call('GET', 'hot')", 1, "a/1")).rejects.toThrow(/^NOPERM/);
    await expect(some.eval("return redis.call('FLUSHALL')", 0)).rejects.toThrow(/but not FLUSHALL/);
    const sha = String(await some.script("LOAD", "return 'own'"));
    await look.script("FLUSH");
    expect([await look.script("EXISTS", sha), await some.evalsha(sha, 0)]).toEqual([[0], "own"]);
    await look.select(2);
    expect(await look.eval("return redis.call('EXISTS', 'a', 'b')", 1, "a")).toBe(0);
    await using kv = new Kvorum(servers.cluster.member("n1").client.url);
    expect((await kv.admin.listKeyspaces()).map(({ name }) => name)).not.toContain("redis-2");
  });

  it("--redis-scripts off rejects them, and a transaction with one", async () => {
    const redis = client(0, { port: await startRouter(2, ["--redis-scripts", "off"]) });
    await expect(redis.eval("return 1", 0)).rejects.toThrow("--redis-scripts");
    await expect(redis.multi().set("off", 1).eval("return 1", 0).exec()).rejects.toThrow(/^EXECABORT/);
  });
});

it("R127: a script applies once across the kill of its shard's leader", async () => {
  const { cluster } = servers;
  await client().set("failover", 0);
  const leader = await leaderOf(cluster, "failover");
  const survivors = [0, 1, 2].filter((node) => cluster.members[node] !== leader);
  const counts: unknown[] = [];
  let isRunning = true;
  const loops = upTo(8).map(async (i) => {
    for (const redis = client(survivors[i % 2]); isRunning;)
      counts.push(await redis.eval(count, 1, "failover"));
  });
  await until("the scripts run", () => counts.length > 100);
  await leader.kill();
  const wanted = counts.length + 100;
  await Promise.race([until("they continue", () => counts.length > wanted), Promise.all(loops)]);
  isRunning = false;
  await Promise.all(loops);
  expect(sorted(counts)).toEqual(upTo(counts.length));
});
