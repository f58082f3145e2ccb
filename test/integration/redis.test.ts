// @module-tag slow
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { RedisStore } from "connect-redis";
import { Redis } from "ioredis";
import { createClient } from "redis";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { Kvorum } from "#client";
import { freePorts } from "#transport/testing/ports";
import { Dev, devPorts } from "../support/launcher/dev.ts";
import { Scope } from "../support/launcher/scope.ts";

const scope = new Scope();
/** `KVORUM_TEST_REDIS=6379` runs against a real Redis instead. With `-u` its replies are recorded. */
let port = Number(process.env["KVORUM_TEST_REDIS"] ?? 0);
let httpPort = 0;

beforeAll(async () => {
  if (port !== 0) return;
  const folder = scope.folder();
  const ports = await devPorts(2);
  port = await freePorts(1);
  httpPort = ports.http;
  const dev = new Dev({
    folder,
    ports,
    flags: ["--nodes", "2", "--shards", "4", "--redis", `127.0.0.1:${port}`],
  });
  scope.defer(async () => {
    dev.close();
    dev.process.signal("SIGTERM");
    await dev.process.exited;
  });
  await dev.untilReady();
});

afterAll(() => scope.end());

describe("replies match Redis", () => {
  it.each([
    ["7.0", "redis-dialogue.txt"],
    ["8.8", "redis-8-dialogue.txt"],
    ["8.8, with scripts", "redis-scripts-dialogue.txt"],
  ])("exactly as recorded from redis-server %s", async (_, file) => {
    const path = new URL(file, import.meta.url).pathname;
    const parts = readFileSync(path, "utf8").split("\n\n");
    const said: string[] = [];
    for (const part of parts) said.push(await replay(part.trimEnd().split("\n")));
    await expect(`${said.join("\n\n")}\n`).toMatchFileSnapshot(path);
  });
});

/**
 * Sends the commands of one section on a new connection.
 * @returns the section with the replies; after `~` any reply is accepted
 */
async function replay(lines: readonly string[]): Promise<string> {
  const socket = connect(port, "127.0.0.1");
  onTestFinished(() => void socket.destroy());
  await ask(socket, "FLUSHALL");
  const said: string[] = [];
  for (const line of lines) {
    if (line.startsWith("#")) said.push(line);
    if (!/^[>~] /.test(line)) continue;
    const answer = await ask(socket, line.slice(2));
    said.push(line, ...(line.startsWith(">") ? [answer] : []));
  }
  return said.join("\n");
}

async function ask(socket: Socket, command: string): Promise<string> {
  socket.write(`${command}\r\n`);
  let text = "";
  for await (const part of socket.iterator({ destroyOnReturn: false })) {
    text += String(part);
    if (endOf(text, 0) === text.length) break;
  }
  return text.trimEnd().replaceAll("\r\n", "\n");
}

/** The end of the reply that starts at `at`, or -1 if the reply is incomplete. */
function endOf(text: string, at: number): number {
  const line = text.indexOf("\r\n", at);
  if (line < 0) return -1;
  const type = text.charAt(at);
  const count = Number(text.slice(at + 1, line));
  if (type === "$" && count >= 0) return line + 4 + count <= text.length ? line + 4 + count : -1;
  const inside = type === "*" ? count : type === "%" ? 2 * count : 0;
  let end = line + 2;
  for (let i = 0; i < inside && end >= 0; i++) end = endOf(text, end);
  return end;
}

describe("ioredis", () => {
  function client(): Redis {
    const redis = new Redis({ port, maxRetriesPerRequest: 1 });
    onTestFinished(() => redis.disconnect());
    return redis;
  }

  it("pipelines keep the order of each key", async () => {
    const redis = client();
    const pipeline = redis.pipeline();
    for (let i = 0; i < 300; i++) pipeline.incr(`p${i % 3}`);
    const numbers = (await pipeline.exec())?.map(([error, number]) => error ?? number);
    expect(numbers).toEqual(Array.from({ length: 300 }, (_, i) => Math.floor(i / 3) + 1));
  });

  it("bytes come back as they were, up to the largest value", async () => {
    const redis = client();
    const value = Buffer.alloc(2 ** 20, Buffer.from([0, 13, 10, 255, 36]));
    await redis.set(Buffer.from([0, 255]), value);
    expect(value.equals((await redis.getBuffer(Buffer.from([0, 255]))) ?? Buffer.alloc(0))).toBe(true);
    await expect(redis.set("large", Buffer.alloc(2 ** 20 + 1))).rejects.toThrow(/max_value_bytes/);
  });

  it("GETDEL and GETSET are atomic under many concurrent clients", async () => {
    const redis = client();
    await redis.set("taken", "x");
    const others = Array.from({ length: 10 }, client);
    const taken = await Promise.all(others.map((other) => other.getdel("taken")));
    expect(taken.filter((value) => value !== null)).toEqual(["x"]);
    const before = await Promise.all(others.map((other, i) => other.getset("passed", `${i}`)));
    const last = await redis.get("passed");
    expect(new Set([...before, last]).size).toBe(11);
  });

  it("DELIFEQ deletes a key only for its value, and for one of many concurrent clients", async () => {
    const redis = client();
    await redis.set("lock", "mine", "EX", 100);
    expect([await redis.call("DELIFEQ", "lock", "yours"), await redis.get("lock")]).toEqual([0, "mine"]);
    const others = Array.from({ length: 5 }, client);
    const replies = await Promise.all(others.map((other) => other.call("DELIFEQ", "lock", "mine")));
    expect([replies.sort(), await redis.get("lock")]).toEqual([[0, 0, 0, 0, 1], null]);
  });

  it.each(["IFDEQ", "IFDNE"])("DELEX names %s as unsupported", async (condition) => {
    await expect(client().call("DELEX", "a", condition, "0".repeat(16))).rejects.toThrow(
      `ERR ${condition} is not supported`,
    );
  });

  it("WATCH: one of several conflicting transactions commits, and the others retry", async () => {
    const add = async (redis: Redis): Promise<void> => {
      for (;;) {
        await redis.watch("sum");
        const next = Number(await redis.get("sum")) + 1;
        if ((await redis.multi().set("sum", next).exec()) !== null) return;
      }
    };
    await Promise.all(
      Array.from({ length: 5 }, client).flatMap((redis) => [add(redis).then(() => add(redis))]),
    );
    expect(await client().get("sum")).toBe("10");
  });

  it("WATCH: a key that was created and deleted aborts EXEC, whichever connection or node changed it", async () => {
    const [redis, other] = [client(), client()];
    const otherNode = new Kvorum(`http://127.0.0.1:${httpPort + 1}`);
    const changes = [
      () => other.multi().set("passing", "x").del("passing").exec(),
      () => otherNode.put("passing", "x").then(() => otherNode.delete("passing")),
      () =>
        other
          .set("passing", "x", "PX", 1)
          .then(() => expect.poll(() => other.exists("passing"), { timeout: 30_000 }).toBe(0)),
    ];
    for (const change of changes) {
      await redis.watch("passing");
      await change();
      expect(await redis.multi().get("passing").exec()).toBeNull();
    }
  });

  it("MULTI, WATCH and MSETNX span shards", async () => {
    const redis = client();
    const names = Array.from({ length: 20 }, (_, i) => `far${i}`);
    await redis.watch(names);
    const multi = redis.multi();
    for (const name of names) multi.set(name, "x");
    const replies = await multi.incr("far0").get("far19").exec();
    expect(replies?.slice(-3).map(([error, reply]) => error ?? reply)).toEqual([
      "OK",
      expect.any(Error),
      "x",
    ]);
    await redis.watch(names);
    await client().del("far7");
    expect(await redis.multi().del(names).exec()).toBeNull();
    expect([await redis.msetnx("far7", "y", "far8", "y"), await redis.get("far7")]).toEqual([0, null]);
    expect([await redis.msetnx("far7", "y", "far20", "y"), await redis.exists(names)]).toEqual([1, 20]);
  });

  it("MGET never sees a part of an MSET or a DEL", async () => {
    const [writer, reader] = [client(), client()];
    const names = Array.from({ length: 8 }, (_, i) => `together${i}`);
    let isWriting = true;
    const write = async (): Promise<void> => {
      for (let i = 0; i < 12; i++)
        await (i % 4 === 3 ? writer.del(names) : writer.mset(names.flatMap((name) => [name, `${i}`])));
      isWriting = false;
    };
    const read = async (): Promise<void> => {
      while (isWriting) expect(new Set(await reader.mget(names)).size).toBe(1);
    };
    await Promise.all([write(), read()]);
  });

  it("a function's error names what to use instead", async () => {
    await expect(client().fcall("f", 0)).rejects.toThrow("ERR unknown command 'fcall': use EVAL");
  });

  it("SCAN goes over all shards, and SELECT creates its database with the first write", async () => {
    const redis = client();
    await redis.select(5);
    expect([await redis.get("a"), await redis.dbsize()]).toEqual([null, 0]);
    const names = Array.from({ length: 50 }, (_, i) => `s${i}`).sort();
    await redis.mset(names.flatMap((name) => [name, "x"]));
    const found: string[] = [];
    for await (const page of redis.scanStream({ match: "s*", count: 7 })) found.push(...(page as string[]));
    expect(found.sort()).toEqual(names);
  });
});

it("an INCR whose reply is lost: ioredis sends it again, and it counts twice; our client's counts once", async () => {
  const redis = new Redis({ port: await cutAtFirst(/incr/i, port) });
  onTestFinished(() => redis.disconnect());
  expect(await redis.incr("visits")).toBe(2);
  const kv = new Kvorum(`http://127.0.0.1:${await cutAtFirst(/^POST/, httpPort)}`);
  expect(await kv.increment("visits too")).toMatchObject({ value: 1 });
});

/**
 * A proxy that cuts the connection instead of forwarding the first reply to a matching request.
 * @returns its port
 */
async function cutAtFirst(request: RegExp, to: number): Promise<number> {
  let isDone = false;
  const server = createServer((client) => {
    const behind = connect(to, "127.0.0.1");
    let isAsked = false;
    const end = (): void => void [client.destroy(), behind.destroy()];
    client.on("data", (part) => {
      isAsked ||= request.test(String(part));
      behind.write(part);
    });
    behind.on("data", (part) => {
      if (isAsked && !isDone) {
        isDone = true;
        end();
      } else client.write(part);
    });
    for (const socket of [client, behind]) socket.on("error", end).on("close", end);
  });
  onTestFinished(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return (server.address() as AddressInfo).port;
}

it("node-redis, in RESP2 and RESP3: values, times, transactions", async () => {
  for (const RESP of [2, 3] as const) {
    const redis = createClient({ socket: { port }, RESP });
    redis.on("error", () => {});
    onTestFinished(() => redis.destroy());
    await redis.connect();
    await redis.set("{node}a", "1", { expiration: { type: "EX", value: 100 } });
    expect(await redis.ttl("{node}a")).toBeGreaterThan(90);
    expect(await redis.multi().incrBy("{node}a", 4).get("{node}a").exec()).toEqual([5, "5"]);
    expect(await redis.mGet(["{node}a", "absent"])).toEqual(["5", null]);
    expect(await redis.del("{node}a")).toBe(1);
  }
});

it("node-redis connects with a user and a password although the server needs none", async () => {
  for (const RESP of [2, 3] as const) {
    const socket = { port, reconnectStrategy: false } as const;
    const redis = createClient({ socket, RESP, username: "default", password: "unused" });
    redis.on("error", () => {});
    await redis.connect();
    onTestFinished(() => redis.destroy());
    expect(await redis.ping()).toBe("PONG");
  }
});

it("connect-redis keeps sessions", async () => {
  const redis = createClient({ socket: { port } });
  onTestFinished(() => redis.destroy());
  await redis.connect();
  const store = new RedisStore({ client: redis, prefix: "session:", ttl: 100 });
  const session = { cookie: { originalMaxAge: null }, user: "ann" };
  await store.set("one", session);
  await store.touch("one", session);
  expect(await store.get("one")).toEqual(session);
  expect(await new Promise((resolve) => store.all((_: unknown, all: unknown) => resolve(all)))).toHaveLength(
    1,
  );
  await store.destroy("one");
  expect(await store.get("one")).toBeFalsy();
});

it("connect-redis lists and clears more sessions than a transaction holds", async () => {
  const redis = createClient({ socket: { port } });
  onTestFinished(() => redis.destroy());
  await redis.connect();
  const store = new RedisStore({ client: redis, prefix: "many:" });
  const sessions = Array.from({ length: 1_001 }, (_, i): [string, string] => [`many:${i}`, "{}"]);
  await Promise.all([redis.mSet(sessions.slice(0, 500)), redis.mSet(sessions.slice(500))]);
  expect(await store.all()).toHaveLength(1_001);
  await store.clear();
  expect(await store.length()).toBe(0);
});
