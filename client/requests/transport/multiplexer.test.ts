import { describe, expect, it } from "vitest";
import type { Limit } from "../../base/within.ts";
import { type Behaviour, ClientFixture, problem } from "../../testing/fixture.ts";
import { defaultSeams } from "./defaults.ts";
import { encodeFrames, multiplexType } from "./frames.ts";
import { Multiplexer } from "./multiplexer.ts";

const written = (index: number, revision: number): Uint8Array =>
  encodeFrames([{ head: `${index} 200\r\n`, body: JSON.stringify({ revision }) }]);
const stream = (pieces: readonly Uint8Array[], stays = false): Behaviour => ({
  headers: { "content-type": multiplexType },
  pieces,
  stays,
});
const isShared = (what: string): boolean => what === "POST /v1/multiplex";

describe("concurrent calls", () => {
  it("share one request, and each gets the response with its index", async () => {
    const f = new ClientFixture();
    f.answer = () => stream([written(1, 11), written(0, 10)]);
    const results = await f.settle(Promise.all([f.kv.put("a", 1), f.kv.put("b", 2)]));
    expect(results).toMatchObject([{ revision: 10 }, { revision: 11 }]);
    expect(f.trail).toEqual(["n1 POST /v1/multiplex"]);
  });

  it("leave no object literal that holds the call or its response, since V8 may pretenure those", async () => {
    const body = Buffer.concat([written(0, 10), written(1, 11)]);
    const fetch = async () => new Response(body, { headers: { "content-type": multiplexType } });
    const multiplexer = new Multiplexer("http://n1", { seams: defaultSeams, fetch, token: () => undefined });
    const request = { method: "GET", target: "/v1/kv/a", headers: {}, body: null };
    const limits: Limit[] = [{ ms: 60_000 }, { ms: 60_000 }];
    const replies = await Promise.all(limits.map((limit) => multiplexer.send(request, limit, undefined)));
    expect(limits.map(({ expire }) => expire)).toEqual([undefined, undefined]);
    for (const reply of replies) expect(reply.constructor).not.toBe(Object);
  });

  it("are split at the server's limit, and a large value travels alone", async () => {
    const f = new ClientFixture({ retry: false, leaderRouting: false });
    f.answer = () => problem(503, "unavailable");
    const puts = Array.from({ length: 300 }, (_, i) => f.kv.put(`k${i}`, i === 0 ? "x".repeat(20_000) : "x"));
    await f.settle(Promise.allSettled(puts));
    expect(f.trail).toEqual(["n1 PUT /v1/kv/k0", "n1 POST /v1/multiplex", "n1 POST /v1/multiplex"]);
  });

  it.each([
    [3, 3],
    [500, 8],
  ])(
    "wait to be sent while a large request has no response after %i ms, but for at most 2 ms per call",
    async (afterMs, sentMs) => {
      const f = new ClientFixture();
      f.answer = () => ({ ...(stream([0, 1, 2, 3].map((i) => written(i, 1))) as object), afterMs });
      const first = Promise.all(["a", "b", "c", "d"].map((key) => f.kv.put(key, 1)));
      const later = (ms: number): Promise<unknown> =>
        new Promise<void>((go) => f.after(ms, go)).then(() => f.kv.put(`e${ms}`, 1));
      await f.settle(Promise.all([first, later(1), later(2)]));
      expect(f.received.map(({ what, atMs }) => [isShared(what), atMs])).toEqual([
        [true, 0],
        [true, sentMs],
      ]);
    },
  );

  it("share requests once a slow node has many in flight, and wait for at most 100 ms", async () => {
    const f = new ClientFixture({ retry: false, leaderRouting: false });
    f.answer = () => ({ ...(problem(503, "unavailable") as object), afterMs: 2_000 });
    const putAt = (ms: number): Promise<unknown> =>
      new Promise<void>((go) => f.after(ms, go)).then(() => f.kv.put(`a${ms}`, 1));
    await f.settle(Promise.allSettled(Array.from({ length: 1_000 }, (_, ms) => putAt(ms))));
    const sentMs = f.received.map(({ atMs }) => atMs);
    expect(sentMs.slice(0, 9)).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8]);
    expect(sentMs.length).toBeLessThan(60);
    expect(Math.max(...sentMs.slice(1).map((ms, i) => ms - (sentMs[i] ?? 0)))).toBe(100);
  });

  it.each([
    { calls: 3, waitMs: 0 },
    { calls: 30, waitMs: 59 },
    { calls: 200, waitMs: 99 },
  ])(
    "hold a later call for 2 ms each, and at most 100 ms, while none has a response: %o",
    async ({ calls, waitMs }) => {
      const f = new ClientFixture({ retry: false, leaderRouting: false });
      f.answer = () => ({ ...(problem(503, "unavailable") as object), afterMs: 2_000 });
      const later = new Promise<void>((go) => f.after(1, go)).then(() => f.kv.put("later", 1));
      await f.settle(
        Promise.allSettled([...Array.from({ length: calls }, (_, i) => f.kv.put(`a${i}`, 1)), later]),
      );
      expect(f.received.map(({ atMs }) => atMs)).toEqual([0, 1 + waitMs]);
    },
  );

  it.each([
    { limit: 100, requests: 1 },
    { limit: 101, requests: 2 },
  ])("include short scans (R90): %o", async ({ limit, requests }) => {
    const f = new ClientFixture();
    const body = '{"items":[],"cursor":null}';
    const pages = stream([encodeFrames([0, 1].map((i) => ({ head: `${i} 200\r\n`, body })))]);
    f.answer = ({ what }) => (isShared(what) ? pages : { body });
    await f.settle(Promise.all(["a", "b"].map((start) => f.kv.scan({ start }, { limit }).toArray())));
    expect(f.received).toHaveLength(requests);
  });

  it("exclude a scan with a delimiter, whose short page may take many reads", async () => {
    const f = new ClientFixture();
    f.answer = () => ({ body: '{"items":[],"cursor":null}' });
    await f.settle(f.kv.scan({}, { limit: 1 }).toArray());
    const levelOf = (prefix: string) => f.kv.scan({ prefix }, { delimiter: "/", limit: 1 }).toArray();
    await f.settle(Promise.all(["a", "b"].map(levelOf)));
    expect(f.received.map(({ what }) => isShared(what))).toEqual([false, false, false]);
  });

  it.each([
    [4, 3],
    [3, 8],
  ])("wait for the last of four scans, within that limit (R90): %i respond", async (responding, waitedMs) => {
    const f = new ClientFixture({ retry: false });
    const body = '{"items":[],"cursor":null}';
    const frames = Array.from({ length: responding }, (_, i) => ({ head: `${i} 200\r\n`, body }));
    const pages = { ...(stream([encodeFrames(frames)], true) as object), afterMs: 3 };
    f.answer = ({ what }) => (isShared(what) ? pages : { body });
    const scan = (): Promise<unknown> => f.kv.scan({ start: "a" }, { limit: 1 }).toArray();
    await f.settle(scan());
    const later = new Promise<void>((go) => f.after(1, go)).then(scan);
    await f.settle(Promise.allSettled([scan(), scan(), scan(), scan(), later]));
    expect(f.received.map(({ atMs }) => atMs)).toEqual([0, 0, waitedMs]);
  });

  it("never share a request with another token", async () => {
    const tokens = ["x", "y"];
    const f = new ClientFixture({ token: () => Promise.resolve(tokens.shift() ?? "") });
    await f.settle(Promise.all([f.kv.put("a", 1), f.kv.put("b", 2)]));
    expect(f.received.map(({ what, headers }) => `${what} ${headers.get("authorization")}`)).toEqual([
      "PUT /v1/kv/a Bearer x",
      "PUT /v1/kv/b Bearer y",
    ]);
  });

  it("stay apart with batching: false", async () => {
    const f = new ClientFixture({ batching: false });
    await f.settle(Promise.all([f.kv.put("a", 1), f.kv.put("b", 2)]));
    expect(f.trail).toEqual(["n1 PUT /v1/kv/a", "n1 PUT /v1/kv/b"]);
  });

  it("keep their own timeout and signal", async () => {
    const f = new ClientFixture({ retry: false });
    f.answer = () => stream([written(2, 12)], true);
    const control = new AbortController();
    const results = await f.settle(
      Promise.allSettled([
        f.kv.put("a", 1, { timeout: 50 }).finally(() => control.abort("stop")),
        f.kv.put("b", 2, { signal: control.signal }),
        f.kv.put("c", 3),
      ]),
    );
    expect(results).toMatchObject([
      { reason: { code: "timeout", outcome: "unknown" } },
      { reason: "stop" },
      { value: { revision: 12 } },
    ]);
    expect(f.nowMs).toBe(50);
  });

  it("are retried only if the connection broke before their own response", async () => {
    const f = new ClientFixture();
    f.answer = ({ what }) => (isShared(what) ? stream([written(0, 10)]) : { body: { revision: 11 } });
    const results = await f.settle(Promise.all([f.kv.put("a", 1), f.kv.put("b", 2)]));
    expect(results).toMatchObject([{ revision: 10 }, { revision: 11 }]);
    expect(f.trail).toEqual(["n1 POST /v1/multiplex", "n2 PUT /v1/kv/b"]);
  });

  it("R24: all report not_applied if the connection was refused", async () => {
    const f = new ClientFixture({ retry: false });
    f.answer = () => ({ fails: "ECONNREFUSED" });
    const results = await f.settle(Promise.allSettled([f.kv.put("a", 1), f.kv.delete("b")]));
    expect(results).toMatchObject([
      { reason: { outcome: "not_applied" } },
      { reason: { outcome: "not_applied" } },
    ]);
  });

  it("R24: are in doubt if a success could not be read and the plain requests are refused", async () => {
    const f = new ClientFixture({ retry: false });
    f.answer = ({ what }) => (isShared(what) ? { body: "rewritten by a proxy" } : { fails: "ECONNREFUSED" });
    const results = await f.settle(Promise.allSettled([f.kv.put("a", 1), f.kv.put("b", 2)]));
    expect(results).toMatchObject([{ reason: { outcome: "unknown" } }, { reason: { outcome: "unknown" } }]);
  });

  it("cannot add a header through an idempotency key", async () => {
    const f = new ClientFixture();
    const forged = f.kv.put("a", 1, { idempotencyKey: 'x\r\nif-match: "1"' });
    const results = await f.settle(Promise.allSettled([forged, f.kv.put("b", 2)]));
    expect(results).toMatchObject([{ reason: { code: "bad_parameter" } }, { status: "fulfilled" }]);
  });
});

it.each([problem(404, "no_such_route"), { status: 403, body: "<html>" }, { body: "a mock's response" }])(
  "an address that responds to a multiplexed request with %j gets plain requests, even without retries",
  async (rejection) => {
    const f = new ClientFixture({ retry: false });
    f.answer = ({ what }) => (isShared(what) ? rejection : { body: { revision: 1 } });
    for (let i = 0; i < 2; i++)
      expect(await f.settle(Promise.all([f.kv.put("a", 1), f.kv.put("b", 2)]))).toHaveLength(2);
    const plain = ["n1 PUT /v1/kv/a", "n1 PUT /v1/kv/b"];
    expect(f.trail).toEqual(["n1 POST /v1/multiplex", ...plain, ...plain]);
  },
);

it("a lone call is a plain request, and waits for no timer", async () => {
  const f = new ClientFixture();
  await f.kv.put("a", 1);
  expect([f.trail, f.nowMs]).toEqual([["n1 PUT /v1/kv/a"], 0]);
});
