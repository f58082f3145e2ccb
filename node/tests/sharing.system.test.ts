// @module-tag slow
import { connect, type Socket } from "node:net";
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from "vitest";
import type { AccountedRequest } from "#router/routing";
import { TenantCluster } from "../testing/tenants.ts";

const placesMax = 8;
const cluster = new TenantCluster("hash", 1, 1);
const account = () => cluster.front.services.accounts.of({ name: "tenant" });
const overShare = { kind: "failed", code: "too_busy", detail: "over its share", attempts: 0 } as const;

beforeAll(() => cluster.open(placesMax));
afterAll(() => cluster.close());
afterEach(() => void vi.restoreAllMocks());

async function until(condition: () => boolean | Promise<boolean>): Promise<void> {
  while (!(await condition())) await cluster.settled(new Promise(setImmediate));
}

interface Held {
  readonly request: AccountedRequest;
  start(): void;
}

/** Makes the tenant's account hold its next requests, as a full queue does, until the test starts them. */
function holdNext(count: number): Held[] {
  const held: Held[] = [];
  const admit = account().admit.bind(account());
  vi.spyOn(account(), "admit").mockImplementation((request, bytes, nowMs) => {
    if (held.length === count) return admit(request, bytes, nowMs);
    request.patienceMs();
    held.push({ request, start: () => admit(request, bytes, cluster.clock.nowMs()) });
  });
  return held;
}

/** Sends a request on a connection of its own. */
function open(url: string, request: string, token = "secret"): Socket {
  const socket = connect(Number(new URL(url).port), "127.0.0.1").on("error", () => {});
  socket.write(`${request} HTTP/1.1\r\nHost: 127.0.0.1\r\nAuthorization: Bearer ${token}\r\n\r\n`);
  onTestFinished(() => void socket.resetAndDestroy());
  return socket;
}

async function openStreams(): Promise<number> {
  const { text } = await cluster.send("GET /metrics");
  return Number(/^kvorum_http_event_stream_requests (\d+)/m.exec(text)?.[1]);
}

describe("R86: a Redis command that is held", () => {
  it("is not overtaken by the later commands of its connection, in or after a transaction", async () => {
    const held = holdNext(3);
    const replies = cluster.redis("SET r 1", "MULTI", "APPEND r 2", "EXEC", "APPEND r 3", "GET r");
    for (const at of [0, 1, 2]) {
      await until(() => held.length > at);
      cluster.clock.advance(100);
      expect([held.length, ...cluster.values("r")]).toEqual([at + 1, [undefined, "1", "12"][at]]);
      held[at]?.start();
    }
    expect(await replies).toEqual(["+OK", "+OK", "+QUEUED", "*1", ":2", ":3", "$3", "123"]);
    expect(account().inFlight).toBe(0);
  });

  it("applies nothing if it is rejected, and the connection continues", async () => {
    const held = holdNext(1);
    const replies = cluster.redis("MULTI", "SET s 1", "EXEC", "GET s");
    await until(() => held.length === 1);
    held[0]?.request.reject(overShare);
    expect(await replies).toEqual(["+OK", "+QUEUED", expect.stringMatching(/^-EXECABORT.*share/), "$-1"]);
  });

  it("fails the transaction if it is a rejected WATCH, and only that one", async () => {
    const held = holdNext(1);
    const transaction = ["WATCH w", "MULTI", "INCR w", "EXEC"];
    const replies = cluster.redis(...transaction, ...transaction);
    await until(() => held.length === 1);
    held[0]?.request.reject(overShare);
    expect((await replies).slice(1)).toEqual(["+OK", "+QUEUED", "*-1", "+OK", "+OK", "+QUEUED", "*1", ":1"]);
  });
});

it("R86: the commands of a Redis client that has stopped reading complete when it disconnects", async () => {
  await cluster.send("PUT /v1/kv/large", `"${"v".repeat(2 ** 20 - 2)}"`);
  const socket = connect(cluster.redisPort, "127.0.0.1").pause();
  const keys = Array.from({ length: 400 }, (_, i) => `none/${i}`).join(" ");
  socket.write(
    `AUTH secret\r\nREADONLY\r\nMGET ${keys.slice(0, 100)}\r\nMGET ${"large ".repeat(10)}\r\nMGET ${keys}\r\n`,
  );
  const before = account().usage.bytesOut;
  await until(() => account().usage.bytesOut > before + 2 ** 20);
  await cluster.redis();
  cluster.clock.advance(100);
  expect(account().inFlight).toBe(1);
  socket.resetAndDestroy();
  await until(() => account().inFlight === 0);
});

describe("R86: a held HTTP request whose client has gone does not start", () => {
  async function abandon(url: string, request: string): Promise<void> {
    const held = holdNext(1);
    const socket = open(url, request);
    await until(() => held.length === 1);
    socket.resetAndDestroy();
    await until(() => Reflect.get(held[0]?.request ?? {}, "response").destroyed);
    held[0]?.start();
    await cluster.send("GET /v1/kv/a");
    await until(() => account().inFlight === 0);
  }

  it("so a watch does not stay open", async () => {
    await abandon(cluster.url, "GET /v1/watch?prefix=a");
    expect(await openStreams()).toBe(0);
  });

  it("so Consul's guard against an unset variable holds", async () => {
    await cluster.send("PUT consul:/v1/kv/kept", "1");
    await abandon(cluster.consulUrl, "DELETE /v1/kv?recurse");
    for (let i = 0; i < 10; i++) expect((await cluster.send("GET consul:/v1/kv/kept")).status).toBe(200);
  });
});

describe("R86: a principal that has reached a limit leaves a reserve to the others", () => {
  it("of watches", async () => {
    const request = "GET /v1/watch?prefix=a";
    for (let i = 0; i < placesMax; i++) open(cluster.url, request);
    await until(async () => (await openStreams()) === placesMax);
    expect(JSON.parse((await cluster.send(request)).text)).toMatchObject({
      code: "too_busy",
      rejected_by: "open_streams",
      detail: "8 watches are open on this node, 8 of them for tenant; the limit is 8",
    });
    open(cluster.url, request, "admin");
    await until(async () => (await openStreams()) === placesMax + 1);
  });

  it("of Consul's blocking queries", async () => {
    // A query may return early while the shard's first watch starts its change log.
    await cluster.send(`GET consul:/v1/kv/b?index=${cluster.clock.wallMicros()}&wait=50ms`);
    await cluster.send("PUT consul:/v1/kv/b", "1");
    const index = (await cluster.send("GET consul:/v1/kv/b")).headers.get("x-consul-index");
    const watch = vi.spyOn(cluster.front.router, "watch");
    for (let i = 0; i < placesMax; i++) open(cluster.consulUrl, `GET /v1/kv/b?index=${index}`);
    await until(() => watch.mock.calls.length === placesMax);
    const query = `GET consul:/v1/kv/b?index=${index}&wait=20ms`;
    expect((await cluster.send(query)).text).toContain("8 blocking queries are already waiting on this node");
    expect((await cluster.send(query, undefined, "admin")).status).toBe(200);
    expect(account().inFlight).toBe(0);
  });
});

it("R86: sharing_enabled reaches nodes and stateless routers", () => {
  const processes = [cluster.front.services, cluster.node("n1").services];
  const states = (): unknown[] =>
    processes.map(({ accounts }) => {
      const chunk = { size: { limit: 1, maxBytes: 1 }, timeoutMs: 100, isUrgent: false, reject: () => {} };
      for (const name of ["a", "b"])
        accounts.of({ name }).scanChunk({ ...chunk, read: (_, done) => done(0) });
      return accounts.sharing?.isEnabled;
    });
  expect(states()).toEqual([true, true]);
  expect(cluster.admin("config.set", { changes: { sharing_enabled: false } }).kind).toBe("ok");
  cluster.until("sharing is off", () => states().every((isEnabled) => isEnabled === false), 3_000);
});
