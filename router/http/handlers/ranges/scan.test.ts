// @module-tag slow
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { connect, type Socket } from "node:net";
import { setImmediate } from "node:timers/promises";
import { describe, expect, it, onTestFinished } from "vitest";
import { noBytes } from "#proto";
import type { Failure, ScanIntent, ScannedItem } from "#router/routing";
import { parseTokenFile, type TokenRule } from "../../auth/access.ts";
import { cursorOf } from "../../request/key-range.ts";
import { type HttpFixture, httpFixtures } from "../../testing/fixture.ts";

const createFixture = httpFixtures(onTestFinished);

type Method = "GET" | "HEAD" | "DELETE" | "POST";

function send(fixture: HttpFixture, url: string, headers: object = {}, method: Method = "GET") {
  return fixture.server.inject({ method, url, headers: { host: "localhost", ...headers } });
}

const item = (
  key: string | Uint8Array,
  value: string | Uint8Array = "v",
  expiresMs?: number,
): ScannedItem => ({
  key: Buffer.from(key),
  stored: {
    revision: 5,
    contentType: "text/plain",
    value: Buffer.from(value),
    ...(expiresMs === undefined ? {} : { expiresMs }),
  },
});

/** Responds with these items. If `rest` is given, another page follows. */
function respondWith(fixture: HttpFixture, items: readonly ScannedItem[], rest?: Uint8Array): void {
  const more = rest === undefined ? {} : { rest };
  fixture.onScan = () => ({
    kind: "scanned",
    items,
    clockMicros: 99,
    ...more,
    shards: [8, 7],
    nodes: [2, 1],
  });
}

const text = (bytes: Uint8Array | undefined): string => Buffer.from(bytes ?? noBytes).toString("latin1");
const boundsOf = ({ range }: { range: ScanIntent["range"] }): string[] => [
  text(range.start),
  text(range.end),
];
const unavailable: Failure = {
  kind: "failed",
  code: "unavailable",
  detail: "no leader",
  retryAfterMs: 1_000,
  attempts: 3,
};

describe("GET /v1/scan", () => {
  it("returns items as JSON, and lists the shards and nodes that served them", async () => {
    const fixture = createFixture();
    respondWith(fixture, [item("a", "1"), item("b", Buffer.from([255, 0]), 0)]);
    const response = await send(fixture, "/v1/scan");
    expect(response.statusCode).toBe(200);
    expect(response.json()).toEqual({
      items: [
        { key: "a", value: "1", revision: 5, content_type: "text/plain" },
        {
          key: "b",
          value: { base64: "/wA=" },
          revision: 5,
          content_type: "text/plain",
          expires: "1970-01-01T00:00:00.000Z",
        },
      ],
      cursor: null,
    });
    expect(response.headers).toMatchObject({
      "content-type": "application/json",
      "kvorum-shard": "7, 8",
      "kvorum-served-by": "n1, n2",
    });
    expect(fixture.scans).toMatchObject([
      {
        keyspace: "default",
        limit: 100,
        maxBytes: 4 * 1024 * 1024,
        reverse: false,
        keysOnly: false,
        consistency: "linearizable",
        timeoutMs: 5_000,
      },
    ]);
  });

  it.each<{ query: string; want: Partial<ScanIntent>; bounds?: [string, string] }>([
    { query: "prefix=a%ff", want: {}, bounds: ["a\xff", "b"] },
    { query: "prefix=%ff", want: {}, bounds: ["\xff", ""] },
    { query: "prefix=", want: {}, bounds: ["", ""] },
    { query: "start=a+b&end=%00", want: {}, bounds: ["a b", "\0"] },
    { query: "start=a", want: {}, bounds: ["a", ""] },
    { query: "end=b", want: {}, bounds: ["", "b"] },
    { query: "limit=10000&reverse=true", want: { limit: 10_000, reverse: true } },
    { query: "keys_only=true&timeout=2s", want: { keysOnly: true, timeoutMs: 2_000 } },
    { query: "max_staleness=1s", want: { consistency: "stale", maxStalenessMs: 1_000 } },
    { query: "min_revision=7&consistency=leader", want: { consistency: "leader", minRevision: 7 } },
  ])("passes the parameters to the router: $query", async ({ query, want, bounds }) => {
    const fixture = createFixture();
    expect((await send(fixture, `/v1/ks/other/scan?${query}`)).statusCode).toBe(200);
    expect(fixture.scans).toMatchObject([{ keyspace: "other", ...want }]);
    if (bounds !== undefined) expect(boundsOf(fixture.scans[0]!)).toEqual(bounds);
  });

  it.each([
    { query: "limit=0", names: "limit" },
    { query: "limit=10001", names: "limit" },
    { query: "reverse=yes", names: "reverse" },
    { query: "encoding=hex", names: "encoding" },
    { query: "prefix=a&start=b", names: "prefix" },
    { query: "prefix=a&prefix=b", names: "prefix" },
    { query: "all=true", names: "all" },
    { query: "cursor=nonsense", names: "cursor" },
    { query: "cursor=", names: "cursor" },
    { query: `cursor=${cursorOf(Buffer.from("key"))?.slice(0, -2)}`, names: "cursor" },
    { query: `cursor=${cursorOf(Buffer.from("key"))}=`, names: "cursor" },
  ])("refuses $query", async ({ query, names }) => {
    const fixture = createFixture();
    const response = await send(fixture, `/v1/scan?${query}`);
    expect(response.json()).toMatchObject({ status: 400, code: "bad_parameter" });
    expect(response.json().detail).toContain(names);
    expect(fixture.scans).toEqual([]);
  });

  it("resumes at the cursor, in either direction, within the selected range", async () => {
    const fixture = createFixture();
    respondWith(fixture, [item("k")], Buffer.from("k\xff\0", "latin1"));
    const { cursor } = (await send(fixture, "/v1/scan?prefix=k")).json();
    for (const url of [
      `/v1/scan?prefix=k&cursor=${cursor}`,
      `/v1/scan?prefix=k&reverse=true&cursor=${cursor}`,
      `/v1/scan?start=m&cursor=${cursor}`,
      `/v1/scan?end=b&reverse=true&cursor=${cursor}`,
    ])
      expect((await send(fixture, url)).statusCode).toBe(200);
    expect(fixture.scans.slice(1).map(boundsOf)).toEqual([
      ["k\xff\0", "l"],
      ["k", "k\xff\0"],
      ["m", ""],
      ["", "b"],
    ]);
  });

  it("omits values or encodes all bytes in base64 on request", async () => {
    const fixture = createFixture();
    respondWith(fixture, [item("ä")]);
    const { items } = (await send(fixture, "/v1/scan?keys_only=true&encoding=base64")).json();
    expect(items).toEqual([{ key: { base64: "w6Q=" }, revision: 5, content_type: "text/plain" }]);
  });

  it("reports staleness and failures as a read does", async () => {
    const fixture = createFixture();
    fixture.onScan = () => ({
      kind: "scanned",
      items: [],
      clockMicros: 99,
      stalenessMs: 1.5,
      shards: [7],
      nodes: [2],
    });
    expect((await send(fixture, "/v1/scan?consistency=stale")).headers["kvorum-staleness-ms"]).toBe("2");
    fixture.onScan = () => unavailable;
    const failed = await send(fixture, "/v1/scan");
    expect(failed.json()).toMatchObject({ status: 503, code: "unavailable", retry_after_ms: 1_000 });
    expect(failed.json().outcome).toBeUndefined();
  });

  it("HEAD returns only headers; other methods and types are rejected", async () => {
    const fixture = createFixture();
    const head = await send(fixture, "/v1/scan", {}, "HEAD");
    expect([head.statusCode, head.payload, head.headers["kvorum-shard"]]).toEqual([200, "", "7, 8"]);
    const post = await send(fixture, "/v1/scan", {}, "POST");
    expect([post.statusCode, post.headers["allow"]]).toEqual([405, "GET, HEAD, DELETE, OPTIONS"]);
    expect((await send(fixture, "/v1/scan", { accept: "text/html" })).json().code).toBe("not_acceptable");
    const lines = { accept: "application/x-ndjson" };
    expect((await send(fixture, "/v1/scan?prefix=a", lines, "DELETE")).json().code).toBe("not_acceptable");
  });
});

describe("a token for a prefix", () => {
  const tokens = parseTokenFile("secret write a/\n") as TokenRule[];
  const headers = { authorization: "Bearer secret" };

  it.each([
    { query: "prefix=a/", allowed: true },
    { query: "prefix=a/b", allowed: true },
    { query: "start=a/x&end=a/z", allowed: true },
    { query: "start=a/&end=a0", allowed: true },
    { query: "start=a/&end=a1", allowed: false },
    { query: "start=a/", allowed: false },
    { query: "prefix=a", allowed: false },
    { query: "", allowed: false },
  ])("may scan and delete inside it only: $query", async ({ query, allowed }) => {
    const fixture = createFixture({ tokens });
    const response = await send(fixture, `/v1/scan?${query}`, headers);
    expect(response.statusCode).toBe(allowed ? 200 : 403);
    const deleted = await send(fixture, `/v1/scan?${query}`, headers, "DELETE");
    expect(deleted.statusCode).toBe(allowed ? 200 : query === "" ? 400 : 403);
  });
});

describe("lines", () => {
  const lines = { accept: "application/x-ndjson" };
  /** Returns the keys 0, 1, 2, … without end, `limit` at a time. */
  const endless = ({ range, limit }: ScanIntent) => {
    const first = Number(text(range.start) || "0");
    const items = Array.from({ length: limit }, (_, i) => item(String(first + i), "x".repeat(1_000)));
    return {
      kind: "scanned",
      clockMicros: 99,
      items,
      rest: Buffer.from(String(first + limit)),
      shards: [7],
      nodes: [2],
    } as const;
  };

  it.each([
    [{ "kvorum-heartbeat": "1" }, "\n\n", 10_000],
    [{}, "", 60_000],
  ])("R138: with %o, a run of omitted keys is sent as %j", async (heartbeat, payload, timeoutMs) => {
    const fixture = createFixture();
    fixture.onScan = (intent) => {
      const { rest, ...page } = { ...endless(intent), items: [] };
      return fixture.scans.length === 3 ? page : { ...page, rest };
    };
    expect((await send(fixture, "/v1/scan?timeout=60s", { ...lines, ...heartbeat })).payload).toBe(payload);
    expect(fixture.scans[0]).toMatchObject({ timeoutMs });
  });

  it("have one item each, and no limit by default", async () => {
    const fixture = createFixture();
    fixture.onScan = (intent) => {
      const { rest, ...page } = endless(intent);
      return fixture.scans.length === 3 ? page : { ...page, rest };
    };
    const response = await send(fixture, "/v1/scan", lines);
    expect(response.headers).toMatchObject({ "content-type": "application/x-ndjson", "kvorum-shard": "7" });
    const rows = response.payload.trimEnd().split("\n");
    expect(rows.map((row) => JSON.parse(row).key)).toEqual(
      Array.from({ length: 3_000 }, (_, i) => String(i)),
    );
    const some = createFixture();
    some.onScan = endless;
    expect((await send(some, "/v1/scan?limit=1500", lines)).payload.trimEnd().split("\n")).toHaveLength(
      1_500,
    );
    expect((await send(some, "/v1/scan", lines, "HEAD")).payload).toBe("");
  });

  it("end with the error and a cursor; an error before the first line is an ordinary response", async () => {
    const fixture = createFixture();
    fixture.onScan = (intent) => (fixture.scans.length === 2 ? unavailable : endless(intent));
    const rows = (await send(fixture, "/v1/scan", lines)).payload.trimEnd().split("\n");
    const last = JSON.parse(rows.at(-1) ?? "");
    expect(last).toMatchObject({ error: { code: "unavailable", status: 503, retryable: true } });
    expect(Object.keys(last)).toEqual(["error", "cursor"]);
    await send(fixture, `/v1/scan?cursor=${last.cursor}&limit=1`);
    expect(text(fixture.scans.at(-1)?.range.start)).toBe("1000");
    fixture.onScan = () => unavailable;
    expect((await send(fixture, "/v1/scan", lines)).statusCode).toBe(503);
  });

  it("wait for a client that does not read, and end with it (R41)", async () => {
    const fixture = createFixture();
    let served: Socket | undefined;
    const onAccept = (message: unknown): void => {
      served = (message as { socket: Socket }).socket;
    };
    subscribe("net.server.socket", onAccept);
    onTestFinished(() => void unsubscribe("net.server.socket", onAccept));
    const unsentBytesAtScan = new Set<number | undefined>();
    fixture.onScan = (intent) => {
      unsentBytesAtScan.add(served?.writableLength);
      return endless(intent);
    };
    const { port } = await fixture.server.listen("127.0.0.1", 0);
    const socket = connect(port, "127.0.0.1");
    socket.pause().on("error", () => {});
    socket.write("GET /v1/scan HTTP/1.1\r\nHost: localhost\r\nAccept: application/x-ndjson\r\n\r\n");
    // The kernel's buffers are full once the server's socket holds bytes that it cannot send.
    await expect.poll(() => served?.writableLength, { timeout: 30_000 }).toBeGreaterThan(0);
    const unread = fixture.scans.length;
    expect(unread).toBeLessThan(40);
    await new Promise((resolve) => {
      socket.on("data", () => fixture.scans.length > unread + 20 && resolve(undefined)).resume();
    });
    socket.destroy();
    await expect.poll(() => served?.closed, { timeout: 30_000 }).toBe(true);
    expect([...unsentBytesAtScan]).toEqual([0]);
    // The mock router responds within one iteration of the event loop, so a scan that went on would show.
    const total = fixture.scans.length;
    for (let i = 0; i < 10; i++) await setImmediate();
    expect(fixture.scans).toHaveLength(total);
  });

  it("end with a cursor when the node shuts down", async () => {
    const fixture = createFixture();
    fixture.onScan = (intent) => {
      if (fixture.scans.length === 2) fixture.server.drain();
      return endless(intent);
    };
    const rows = (await send(fixture, "/v1/scan", lines)).payload.trimEnd().split("\n");
    expect(rows).toHaveLength(2_001);
    expect(JSON.parse(rows.at(-1) ?? "")).toMatchObject({ error: { code: "unavailable" } });
  });
});

describe("DELETE /v1/scan", () => {
  const remove = (fixture: HttpFixture, query: string, headers: object = {}) =>
    send(fixture, `/v1/scan?${query}`, headers, "DELETE");

  it("keeps the action and the commit times of a keyspace with history in its cursor", async () => {
    const fixture = createFixture();
    const recorded = { action: "delete-1", times: { sinceMicros: 5, untilMicros: 8 } };
    fixture.onRangeDelete = () => ({
      kind: "range_deleted",
      deleted: 9,
      rest: Buffer.from("am"),
      ...recorded,
      shards: [],
      nodes: [],
    });
    const { cursor, ...page } = (await remove(fixture, "prefix=a")).json();
    expect(page).toEqual({ deleted: 9, action: "delete-1", since: 5, until: 8 });
    await remove(fixture, `prefix=a&cursor=${cursor}`);
    expect(fixture.rangeDeletes[1]).toMatchObject({
      attribution: { action: "delete-1" },
      times: recorded.times,
    });
    expect(fixture.rangeDeletes.map(boundsOf)[1]).toEqual(["am", "b"]);
    const other = await remove(fixture, `prefix=a&cursor=${cursor}`, { "kvorum-action": "other" });
    const truncated = await remove(fixture, `prefix=a&cursor=${cursor.slice(0, -2)}`);
    expect([other.statusCode, truncated.statusCode, fixture.rangeDeletes.length]).toEqual([400, 400, 2]);
  });

  it("returns the number of deleted keys and a cursor", async () => {
    const fixture = createFixture();
    const done = await remove(fixture, "prefix=a&timeout=1s");
    expect(done.json()).toEqual({ deleted: 3, cursor: null });
    expect(done.headers).toMatchObject({ "kvorum-shard": "7, 8", "kvorum-served-by": "n2" });
    fixture.onRangeDelete = () => ({
      kind: "range_deleted",
      deleted: 9,
      rest: Buffer.from("ab"),
      shards: [],
      nodes: [],
    });
    const { cursor } = (await remove(fixture, "prefix=a")).json();
    await remove(fixture, `prefix=a&cursor=${cursor}`);
    expect(fixture.rangeDeletes.map(boundsOf)).toEqual([
      ["a", "b"],
      ["a", "b"],
      ["ab", "b"],
    ]);
    expect(fixture.rangeDeletes[0]).toMatchObject({ keyspace: "default", timeoutMs: 1_000 });
  });

  it.each([
    { query: "", names: "prefix" },
    { query: "all=true", names: "prefix" },
    { query: "prefix=", names: "all" },
    { query: "start=&end=", names: "all" },
    { query: "prefix=&all=false", names: "all" },
    { query: "prefix=a&limit=5", names: "limit" },
    { query: "prefix=a&all=maybe", names: "all" },
  ])("does not delete everything by mistake: $query", async ({ query, names }) => {
    const fixture = createFixture();
    const response = await remove(fixture, query);
    expect(response.json()).toMatchObject({ status: 400, code: "bad_parameter", outcome: "not_applied" });
    expect(response.json().detail).toContain(names);
    expect(fixture.rangeDeletes).toEqual([]);
    expect((await remove(fixture, "prefix=&all=true")).statusCode).toBe(200);
  });

  it.each(["if-match", "if-none-match", "idempotency-key"])(
    "rejects %s, which applies to a single key only",
    async (name) => {
      const fixture = createFixture();
      expect((await remove(fixture, "prefix=a", { [name]: "*" })).statusCode).toBe(400);
      expect(fixture.rangeDeletes).toEqual([]);
    },
  );

  it("reports the outcome of a failure (R24)", async () => {
    const fixture = createFixture();
    fixture.onRangeDelete = () => ({ ...unavailable, code: "timeout", outcome: "unknown" });
    expect((await remove(fixture, "prefix=a")).json()).toMatchObject({ status: 504, outcome: "unknown" });
  });
});
