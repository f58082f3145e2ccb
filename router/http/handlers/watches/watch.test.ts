// @module-tag slow
import { get, type IncomingMessage } from "node:http";
import { text } from "node:stream/consumers";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { noBytes } from "#proto";
import type { WatchEvent, WatchIntent, WatchListener } from "#router/routing";
import { realClock, VirtualClock } from "#runtime";
import { parseTokenFile } from "../../auth/access.ts";
import { httpFixtures } from "../../testing/fixture.ts";

const createFixture = httpFixtures(onTestFinished);

const bytes = (text: string): Buffer => Buffer.from(text);
const host = { host: "localhost" };
const all = { start: bytes(""), end: noBytes };
const progress: WatchEvent = { kind: "progress", ready: false };

function change(kind: "put" | "delete" | "expire", key: string | Buffer, value?: string): WatchEvent {
  const encoded = typeof key === "string" ? bytes(key) : key;
  const put = value === undefined ? {} : { value: bytes(value), contentType: "text/plain" };
  return { kind: "change", key: encoded, change: { kind, key: encoded, revision: 7, ...put } };
}

/** Emits these events and ends the watch. */
function emitting(...events: readonly WatchEvent[]): (listener: WatchListener) => void {
  return (listener) => {
    listener.started({ shards: [3, 4], resume: () => {}, close: () => {} });
    for (const [i, event] of events.entries()) listener.event(event, `t${i}`);
    listener.ended("unavailable", "over");
  };
}

describe("selecting keys", () => {
  const basic = { keyspace: "default", values: true, initial: false, timeoutMs: 5_000 };
  it.each<{ query: string; headers?: Record<string, string>; intent: WatchIntent }>([
    {
      query: "?prefix=a%2Fb&prefix=c&key=%ff",
      intent: {
        ...basic,
        ranges: [
          { start: Buffer.of(0xff), end: Buffer.of(0xff, 0) },
          { start: bytes("a/b"), end: bytes("a/c") },
          { start: bytes("c"), end: bytes("d") },
        ],
      },
    },
    {
      query: "?start=a&end=b&values=false&timeout=1s",
      intent: {
        ...basic,
        values: false,
        timeoutMs: 1_000,
        ranges: [{ start: bytes("a"), end: bytes("b") }],
      },
    },
    {
      query: "?prefix=&from=abc&initial=true",
      intent: { ...basic, initial: true, from: "abc", ranges: [all] },
    },
    {
      query: "?prefix=&from=abc",
      headers: { "last-event-id": "later" },
      intent: { ...basic, from: "later", ranges: [all] },
    },
    {
      query: "?prefix=&order=commit&after=2026-03-01T12:00:00Z&progress=1s",
      intent: {
        ...basic,
        ranges: [all],
        ordered: { progressMs: 1_000 },
        after: Date.UTC(2026, 2, 1, 12) * 1_000,
      },
    },
  ])("$query $headers", async ({ query, headers, intent }) => {
    const fixture = createFixture();
    fixture.onWatch = emitting();
    await fixture.server.inject({ url: `/v1/watch${query}`, headers: { ...host, ...headers } });
    expect(fixture.watches).toEqual([intent]);
    await fixture.server.inject({ url: `/v1/ks/other/watch${query}`, headers: { ...host, ...headers } });
    expect(fixture.watches[1]).toEqual({ ...intent, keyspace: "other" });
  });

  const manyKeys = Array.from({ length: 17 }, (_, i) => `key=${i}`).join("&");
  it.each([
    { query: "", code: "bad_parameter", says: /prefix/ },
    { query: "?values=false", code: "bad_parameter", says: /prefix/ },
    { query: "?key=", code: "key_empty", says: /key/ },
    { query: `?${manyKeys}`, code: "bad_parameter", says: /"key".*16/ },
    { query: "?start=a&prefix=b", code: "bad_parameter", says: /start/ },
    { query: "?start=b&end=a", code: "bad_parameter", says: /"end"/ },
    { query: "?start=a&start=b", code: "bad_parameter", says: /"start"/ },
    { query: "?prefix=a&values=no", code: "bad_parameter", says: /"values"/ },
    { query: "?prefix=a&order=key", code: "bad_parameter", says: /"order".*commit/ },
    { query: "?prefix=a&progress=1s", code: "bad_parameter", says: /"progress": needs order=commit/ },
    { query: "?prefix=a&after=2026-03-01T12:00:00Z", code: "bad_parameter", says: /"after": needs order/ },
    { query: "?prefix=a&order=commit&after=1772366400", code: "bad_parameter", says: /"after".*seconds/ },
    {
      query: "?prefix=a&order=commit&after=2026-03-01T12:00:00Z&initial=true",
      code: "bad_parameter",
      says: /initial/,
    },
    { query: "?prefix=a&nonsense=1", code: "bad_parameter", says: /"nonsense"/ },
  ])("$query is rejected", async ({ query, code, says }) => {
    const fixture = createFixture();
    const response = await fixture.server.inject({ url: `/v1/watch${query}`, headers: host });
    expect(response.statusCode).toBe(400);
    expect(response.json()).toMatchObject({ code, detail: expect.stringMatching(says) });
    expect(fixture.watches).toEqual([]);
  });

  it.each([
    { query: "?prefix=a/b", status: 503 },
    { query: "?key=a/", status: 503 },
    { query: "?start=a/1&end=a0", status: 503 },
    { query: "?prefix=a", status: 403 },
    { query: "?prefix=a/&key=b", status: 403 },
    { query: "?start=a/1", status: 403 },
    { query: "?start=a/1&end=a1", status: 403 },
  ])("a token for a/ and $query: $status", async ({ query, status }) => {
    const tokens = parseTokenFile("secret read a/");
    if (typeof tokens === "string") throw new Error(tokens);
    const fixture = createFixture({ tokens });
    fixture.onWatch = emitting();
    const headers = { ...host, authorization: "Bearer secret" };
    expect((await fixture.server.inject({ url: `/v1/watch${query}`, headers })).statusCode).toBe(status);
  });
});

describe("delivering events", () => {
  const events = [
    progress,
    change("put", "a", "1\n2"),
    change("put", Buffer.of(0xff), "x"),
    change("delete", "a"),
    change("expire", "b"),
    { kind: "progress", ready: true } as const,
  ];

  it("transactions, in which a touch has the revision that its key keeps", async () => {
    const fixture = createFixture();
    const key = bytes("a");
    const touch = { kind: "put", key, revision: 9, keptRevision: 3, value: key, expiresMs: 1_000 } as const;
    const changes = [touch, { kind: "delete", key, revision: 8 } as const].map((change) => ({ change, key }));
    fixture.onWatch = emitting(
      { kind: "progress", ready: true, timeMicros: 5 },
      { kind: "transaction", timeMicros: 7, id: "x", changes },
    );
    const headers = { ...host, accept: "application/x-ndjson" };
    const { body } = await fixture.server.inject({ url: "/v1/watch?prefix=&order=commit", headers });
    expect(body.split("\n").slice(0, 2)).toEqual([
      '{"type":"progress","token":"t0","time":5,"ready":true}',
      '{"type":"transaction","token":"t1","time":7,"id":"x","changes":[{"type":"touch","key":"a","value":"a","revision":3,"expires":"1970-01-01T00:00:01.000Z"},{"type":"delete","key":"a","revision":8}]}',
    ]);
  });

  it("server-sent events, with their ids", async () => {
    const fixture = createFixture();
    fixture.onWatch = emitting(...events);
    const response = await fixture.server.inject({ url: "/v1/watch?prefix=", headers: host });
    expect(response.headers).toMatchObject({
      "content-type": "text/event-stream",
      "kvorum-shard": "3, 4",
      "kvorum-served-by": "n1",
      "cache-control": "no-store",
    });
    const messages = response.body.split("\n\n");
    expect(messages.slice(0, 6)).toEqual([
      "event: progress\nid: t0\ndata: {}",
      'event: put\nid: t1\ndata: {"key":"a","value":"1\\n2","revision":7,"content_type":"text/plain"}',
      'event: put\nid: t2\ndata: {"key":{"base64":"/w=="},"value":"x","revision":7,"content_type":"text/plain"}',
      'event: delete\nid: t3\ndata: {"key":"a","revision":7}',
      'event: expire\nid: t4\ndata: {"key":"b","revision":7}',
      'event: progress\nid: t5\ndata: {"ready":true}',
    ]);
    expect(messages[6]).toMatch(/^event: problem\nid: t5\ndata: \{.*"code":"unavailable"/);
  });

  it("a value's expiry time", async () => {
    const fixture = createFixture();
    const put = { kind: "put", key: bytes("a"), revision: 7, value: bytes("x"), contentType: "a/b" } as const;
    fixture.onWatch = emitting({ kind: "change", key: put.key, change: { ...put, expiresMs: 1_000 } });
    const response = await fixture.server.inject({ url: "/v1/watch?prefix=", headers: host });
    expect(response.body).toContain(
      '{"key":"a","value":"x","revision":7,"content_type":"a/b","expires":"1970-01-01T00:00:01.000Z"}',
    );
  });

  it("NDJSON", async () => {
    const fixture = createFixture();
    fixture.onWatch = emitting(...events);
    const headers = { ...host, accept: "application/x-ndjson" };
    const response = await fixture.server.inject({ url: "/v1/watch?prefix=&values=false", headers });
    expect(response.headers["content-type"]).toBe("application/x-ndjson");
    const lines = response.body.trimEnd().split("\n");
    expect(lines.map((text) => JSON.parse(text))).toEqual([
      { type: "progress", token: "t0" },
      { type: "put", token: "t1", key: "a", revision: 7 },
      { type: "put", token: "t2", key: { base64: "/w==" }, revision: 7 },
      { type: "delete", token: "t3", key: "a", revision: 7 },
      { type: "expire", token: "t4", key: "b", revision: 7 },
      { type: "progress", token: "t5", ready: true },
      expect.objectContaining({ type: "problem", token: "t5", code: "unavailable", detail: "over" }),
    ]);
  });

  it("other types are not acceptable", async () => {
    const headers = { ...host, accept: "text/html" };
    expect((await createFixture().server.inject({ url: "/v1/watch?prefix=", headers })).statusCode).toBe(406);
  });

  it.each([
    { code: "compacted", status: 410 },
    { code: "bad_parameter", status: 400 },
    { code: "timeout", status: 504 },
    { code: "no_such_keyspace", status: 404 },
  ] as const)("an error before the first event is an ordinary response: $code", async ({ code, status }) => {
    const fixture = createFixture();
    fixture.onWatch = (listener) => listener.ended(code, "why");
    const response = await fixture.server.inject({ url: "/v1/watch?prefix=&from=x", headers: host });
    expect(response.statusCode).toBe(status);
    expect(response.json()).toMatchObject({ code, detail: expect.stringContaining("why") });
  });
});

describe("clients", () => {
  function connect(port: number): Promise<IncomingMessage> {
    return new Promise((resolve, reject) => {
      get({ host: "127.0.0.1", port, path: "/v1/watch?prefix=" }, resolve).on("error", reject);
    });
  }

  it("a disconnect ends the watch", async () => {
    const fixture = createFixture();
    const closed = new Promise<void>((resolve) => {
      fixture.onWatch = (listener) => {
        listener.started({ shards: [], resume: () => {}, close: resolve });
        listener.event(progress, "t");
      };
    });
    const { port } = await fixture.server.listen("127.0.0.1", 0);
    (await connect(port)).destroy();
    await closed;
  });

  it("a client that does not read gets no more events until it does", async () => {
    const fixture = createFixture();
    const large = change("put", "a", "x".repeat(100_000));
    const received = { events: 0 };
    const resumed = new Promise<void>((resolve) => {
      fixture.onWatch = (listener) => {
        listener.started({ shards: [], resume: resolve, close: () => {} });
        while (listener.event(large, "t")) received.events += 1;
      };
    });
    const { port } = await fixture.server.listen("127.0.0.1", 0);
    const client = await connect(port);
    expect(received.events).toBeLessThan(200);
    client.resume();
    await resumed;
    client.destroy();
  });

  /** A client that has read nothing and was sent more than the kernel buffers on both sides can hold. */
  async function flooded() {
    const clock = new VirtualClock();
    const fixture = createFixture({
      clock: { ...realClock(), after: (delayMs, run) => clock.after(delayMs, run) },
    });
    const large = change("put", "a", "x".repeat(100_000));
    const watch = { shards: [], resume: vi.fn(), close: vi.fn() };
    fixture.onWatch = (listener) => {
      listener.started(watch);
      for (let i = 0; i < 300; i++) listener.event(large, "t");
    };
    const { port } = await fixture.server.listen("127.0.0.1", 0);
    const client = await connect(port);
    onTestFinished(() => void client.destroy());
    return { clock, watch, client };
  }

  it("a client that reads nothing for a minute gets an error, and its watch ends", async () => {
    const { clock, watch, client } = await flooded();
    clock.advance(59_000);
    expect(watch.close).not.toHaveBeenCalled();
    clock.advance(2_000);
    expect(watch.close).toHaveBeenCalled();
    expect((await text(client)).slice(-1_000)).toMatch(/event: problem\nid: t\ndata: \{.*"code":"too_slow"/);
  });

  it("a client that does not read that error either is disconnected", async () => {
    const { clock, client } = await flooded();
    clock.advance(66_000);
    await expect(text(client)).rejects.toMatchObject({ code: "ECONNRESET" });
  });

  it("a client that reads again within the minute keeps its watch", async () => {
    const { clock, watch, client } = await flooded();
    clock.advance(59_000);
    await new Promise((resolve) => {
      watch.resume.mockImplementation(resolve);
      client.resume();
    });
    clock.advance(120_000);
    expect(watch.close).not.toHaveBeenCalled();
  });
});

describe("R85: a watch that waits for its token's byte rate", () => {
  /** Each of these events costs at least 30 s of the rate. */
  const value = "x".repeat(30_000);
  const put = change("put", "a", value);
  const key = bytes("a");
  const changes = [{ key, change: { kind: "put", key, revision: 7, value: bytes(value) } } as const];
  const transaction: WatchEvent = { kind: "transaction", timeMicros: 7, id: "x", changes };

  async function limited(accept = "application/x-ndjson") {
    const tokens = parseTokenFile("secret tenant:read");
    if (typeof tokens === "string") throw new Error(tokens);
    const clock = new VirtualClock();
    const after = (delayMs: number, run: () => void) => clock.after(delayMs, run);
    const fixture = createFixture({ tokens, clock: { ...realClock(), after } });
    fixture.rates.set([{ name: "tenant", bytesPerS: 1_000 }]);
    const started = new Promise<WatchListener>((resolve) => (fixture.onWatch = resolve));
    const headers = { ...host, accept, authorization: "Bearer secret" };
    const response = fixture.server.inject({ url: "/v1/watch?prefix=", headers }).then(({ body }) => body);
    const listener = await started;
    const resume = vi.fn();
    listener.started({ shards: [], resume, close: () => {} });
    const advance = (ms: number): void => {
      clock.advance(ms);
      fixture.routerClock.advance(ms);
    };
    return { listener, resume, advance, response, rates: fixture.rates };
  }

  it.each([
    { accept: "application/x-ndjson", heartbeats: /\}\n {7}\{"type":"problem".*\n$/ },
    { accept: "text/event-stream", heartbeats: /\}\n\n(:\n\n){7}event: problem\n.*\n.*\n\n$/ },
  ])("sends a heartbeat every 4 s, until it resumes: $accept", async ({ accept, heartbeats }) => {
    const { listener, resume, advance, response, rates } = await limited(accept);
    expect(listener.event(put, "t")).toBe(false);
    advance(28_000);
    expect(resume).not.toHaveBeenCalled();
    rates.set([]);
    advance(100);
    expect(resume).toHaveBeenCalledOnce();
    advance(20_000);
    listener.ended("unavailable", "over");
    expect((await response).slice(-500)).toMatch(heartbeats);
  });

  it("sends no heartbeat after its end", async () => {
    const { listener, advance, response } = await limited();
    listener.event(put, "t");
    listener.ended("unavailable", "over");
    advance(4_000);
    expect((await response).slice(-500)).toMatch(/\}\n\{"type":"problem".*\n$/);
  });

  it.each([progress, transaction])("first sends the $kind that completes a transaction", async (next) => {
    const { listener, response } = await limited();
    expect([listener.event(transaction, "t0"), listener.event(next, "t1")]).toEqual([true, false]);
    listener.ended("unavailable", "over");
    await response;
  });
});
