// @module-tag slow
import { connect } from "node:net";
import { text as textOf } from "node:stream/consumers";
import { describe, expect, it, onTestFinished } from "vitest";
import { parseTokenFile, type TokenRule } from "#router/http";
import { type HttpFixture, httpFixtures } from "#router/http/fixture";
import type { Failure, ScannedItem } from "#router/routing";
import { ConsulService } from "./service.ts";

const make = httpFixtures(onTestFinished);
const failed: Failure = { kind: "failed", code: "timeout", detail: "", outcome: "unknown", attempts: 1 };

type Send = (
  method: string,
  path: string,
  body?: string,
  headers?: Record<string, string>,
) => Promise<TestResponse>;
interface TestResponse {
  readonly status: number;
  readonly index: string | null;
  readonly text: string;
}

/** Starts the Consul service on its own port, over a fixture. */
async function serve(
  options: ConstructorParameters<typeof HttpFixture>[0] = {},
  requestsMax?: number,
  datacenter?: string,
): Promise<{ fixture: HttpFixture; send: Send }> {
  const fixture = make(options);
  const { port } = await fixture.server.listenFor(
    (backend) => new ConsulService(backend, { requestsMax, datacenter }),
    "127.0.0.1",
    0,
  );
  const send: Send = async (method, path, body, headers = {}) => {
    const response = await fetch(`http://127.0.0.1:${port}/v1/${path}`, {
      method,
      headers,
      ...(body === undefined ? {} : { body }),
    });
    return {
      status: response.status,
      index: response.headers.get("x-consul-index"),
      text: await response.text(),
    };
  };
  return { fixture, send };
}

const item = (key: string, bytes = 1): ScannedItem => ({
  key: Buffer.from(key),
  stored: { revision: 7, contentType: "text/plain", value: Buffer.alloc(bytes, "x") },
});

function scanning(fixture: HttpFixture, ...items: readonly ScannedItem[]): void {
  fixture.onScan = () => ({ kind: "scanned", items, clockMicros: 99, shards: [7], nodes: [2] });
}

it("creates its keyspace with one range-partitioned shard", async () => {
  const { fixture } = await serve();
  expect(fixture.adminRequests).toMatchObject([
    { operation: "keyspaces.create", parameters: { name: "consul", partition: "range", shards: 1 } },
  ]);
});

it("serves the data centre that the operator has named, and the default namespace", async () => {
  const { fixture, send } = await serve({}, undefined, "eu-west");
  scanning(fixture, item("a"));
  expect((await send("GET", "kv/a?dc=EU-west&ns=default&partition=")).status).toBe(200);
  expect((await send("GET", "kv/a?dc=dc1")).status).toBe(400);
  expect((await send("GET", "kv/a", undefined, { "x-consul-namespace": "team" })).status).toBe(400);
  expect(JSON.parse((await send("GET", "agent/self")).text).Config.Datacenter).toBe("eu-west");
});

describe("rejected requests", () => {
  const operations = (count: number): string =>
    JSON.stringify(Array.from({ length: count }, () => ({ KV: { Verb: "get", Key: "a" } })));

  it.each([
    ["PUT", "kv/a?acquire=s", "x", 500, 'invalid session "s"'],
    ["PUT", "kv/a?acquire=s&release=s", "x", 400, "acquire and release"],
    ["PUT", "kv/a?flags=-1", "x", 400, "flags"],
    ["PUT", "kv/a?flags=18446744073709551616", "x", 400, "flags"],
    ["PUT", "kv/a?cas=many", "x", 400, "cas"],
    ["PUT", "kv/", "x", 400, "at least one byte"],
    ["PUT", `kv/${"k".repeat(4097)}`, "x", 400, "4096"],
    ["PUT", "kv/a", "x".repeat(2 ** 20 + 1), 413, "1048576"],
    ["GET", "kv/", undefined, 400, "Missing key name"],
    ["GET", "kv/a?index=1&wait=soon", undefined, 400, "wait"],
    ["DELETE", "kv/a?recurse&cas=1", undefined, 400, "recurse and cas"],
    ["DELETE", "kv?recurse", undefined, 400, "/v1/kv/"],
    ["DELETE", "kv/", undefined, 400, "at least one byte"],
    ["DELETE", "kv/a?cas=", undefined, 400, "cas"],
    ["PUT", "kv/a?cas=", "x", 400, "cas"],
    ["PUT", "txn", '[{"KV":{"Verb":"delete-tree"}}]', 400, "Key"],
    ["PUT", "txn", '[{"KV":{"Verb":"delete-tree","Key":null}}]', 400, "Key"],
    ["PUT", "txn", '[{"KV":{"Verb":"delete-tree","Key":"","Prefix":"a/"}}]', 400, "prefix"],
    ["PUT", "txn", '[{"KV":{"Verb":"set","Key":"a","Vlaue":"eA=="}}]', 400, "vlaue"],
    ["PUT", "txn", '[{"KV":{"Verb":"set","Key":"a","Value":"e"}}]', 400, "base64"],
    ["PUT", "txn", '[{"KV":{"Verb":"set","Key":"a","Flags":18446744073709551616}}]', 400, "flags"],
    ["PUT", "txn", '[{"KV":{"Verb":"set","Key":"a","Flags":"18446744073709551615"}}]', 400, "flags"],
    ["PUT", "txn", '[{"KV":{"Verb":"set","Key":"a","Flags":-1}}]', 400, "flags"],
    ["PUT", "kv/a?dc=staging", "x", 400, "--consul-datacenter"],
    ["GET", "kv/a?datacenter=staging", undefined, 400, "staging"],
    ["PUT", "session/create?dc=staging", "", 400, "staging"],
    ["DELETE", "kv/a?recurse&ns=team", undefined, 400, "parameter ns"],
    ["PUT", "kv/a?partition=team", "x", 400, "parameter partition"],
    ["GET", "kv/a?peer=east", undefined, 400, "parameter peer"],
    ["PUT", "txn", '[{"KV":{"Verb":"set","Key":"a","Namespace":"team"}}]', 400, "Namespace"],
    ["PUT", "session/create", '{"Partition":"team"}', 400, "Partition"],
    ["POST", "kv/a", "x", 405, "POST"],
    ["PUT", "txn", "{}", 400, "KV"],
    ["PUT", "txn", '[{"KV":{"Verb":"lock","Key":"a"}}]', 400, "operation 0: Session"],
    ["PUT", "txn", '[{"KV":{"Verb":"set","Key":"a","Value":"?"}}]', 400, "base64"],
    ["PUT", "txn", '[{"KV":{"Verb":"set","Key":"a","Flags":1.5}}]', 400, "flags"],
    ["PUT", "txn", '[{"Node":{}}]', 400, "operation 0"],
    ["PUT", "txn", operations(129), 413, "128"],
    ["PUT", "session/create", "[]", 400, "JSON object"],
    ["PUT", "session/create", '{"TTL":"25h"}', 400, "1s to 24h"],
    ["PUT", "session/create", '{"LockDelay":"soon"}', 400, "LockDelay"],
    ["PUT", "session/create", '{"Behavior":"keep"}', 400, "Behavior"],
    ["PUT", "session/create", '{"Checks":["web"]}', 400, "health checks"],
    ["PUT", "session/create", `{"Name":"${"n".repeat(513)}"}`, 400, "512"],
    ["PUT", "session/renew/s", undefined, 404, "not found"],
    ["GET", "catalog/nodes", undefined, 404, "/v1/kv"],
  ])("%s %s", async (method, path, body, status, names) => {
    const { fixture, send } = await serve();
    const response = await send(method, path, body);
    expect(response).toMatchObject({ status, text: expect.stringContaining(names) });
    expect([fixture.txns, fixture.writes, fixture.rangeDeletes]).toEqual([[], [], []]);
  });

  it("a response that exceeds the size limit or the available memory (R41)", async () => {
    const { fixture, send } = await serve();
    scanning(fixture, ...Array.from({ length: 13 }, () => item("a", 2 ** 20)));
    expect(await send("GET", "kv/?recurse")).toMatchObject({ status: 413 });
    scanning(fixture, ...Array.from({ length: 3 }, () => item("a", 2 ** 20)));
    expect(await send("GET", "kv/?recurse")).toMatchObject({ status: 200 });
    fixture.onRead = () => undefined;
    const put = send("PUT", "kv/a", "x".repeat(2 ** 20));
    await expect.poll(() => fixture.reads.length).toBe(1);
    expect(await send("GET", "kv/?recurse")).toMatchObject({
      status: 500,
      text: expect.stringContaining("too_busy"),
    });
    fixture.respondToRead(failed);
    expect((await put).status).toBe(500);
  });
});

it("an operation may keep the fields of the entry that it was made from", async () => {
  const { send } = await serve();
  const entry = { Key: "a", Value: "eA==", Flags: 0, LockIndex: 0, CreateIndex: 7, ModifyIndex: 7 };
  expect((await send("PUT", "txn", JSON.stringify([{ KV: { ...entry, Verb: "set" } }]))).status).toBe(200);
});

describe("as in Consul", () => {
  it("flags and indexes are unsigned 64-bit integers, also in a transaction", async () => {
    const { fixture, send } = await serve();
    const max = "18446744073709551615";
    const set = `[{"KV":{"Verb":"set","Key":"a \\" 9007199254740993","Flags":${max},"Index":0},"Node":null}]`;
    expect((await send("PUT", "txn", set)).text).toContain(`"Key":"a \\" 9007199254740993","Flags":${max},`);
    expect(fixture.txns[0]?.txn.then).toMatchObject([{ contentType: expect.stringContaining(max) }]);
    expect((await send("PUT", "txn", `[{"KV":{"Verb":"cas","Key":"a","Index":${max}}}]`)).status).toBe(409);
    expect((await send("PUT", `kv/a?cas=${max}`, "x")).text).toBe("false");
  });

  it("an empty index is absent, and base64 may have line breaks", async () => {
    const { fixture, send } = await serve();
    expect((await send("GET", "kv/a?index=")).status).toBe(404);
    await send("PUT", "txn", JSON.stringify([{ KV: { Verb: "set", Key: "a", Value: "YWJj\nZA==\n" } }]));
    expect(fixture.txns[0]?.txn.then).toMatchObject([{ value: Buffer.from("abcd") }]);
  });

  it.each(["unavailable", "timeout", "too_busy", "contention", "storage_full"] as const)(
    "%s has the status 500, which clients retry",
    async (code) => {
      const { fixture, send } = await serve();
      fixture.onRun = () => ({ ...failed, code });
      const { status, text } = await send("PUT", "kv/a", "x");
      expect([status, JSON.parse(text)]).toMatchObject([500, { status: 500, code }]);
    },
  );

  it("so has a request to a node that is shutting down", async () => {
    const { fixture, send } = await serve();
    fixture.server.drain();
    expect(await send("GET", "kv/a")).toMatchObject({
      status: 500,
      text: expect.stringContaining("shutting down"),
    });
  });
});

it("requires a token, and accepts it in a header or the query", async () => {
  const lines = "reader read\nwriter write@consul a/\nstranger write a/";
  const { fixture, send } = await serve({ tokens: parseTokenFile(lines) as TokenRule[] });
  scanning(fixture, item("a/b"));
  expect((await send("GET", "kv/a/b")).status).toBe(401);
  expect((await send("GET", "kv/a/b?token=reader")).status).toBe(200);
  expect((await send("GET", "kv/a/b", undefined, { "x-consul-token": "reader" })).status).toBe(200);
  expect((await send("GET", "kv/a/b", undefined, { authorization: "Bearer reader" })).status).toBe(200);
  expect((await send("PUT", "kv/a/b?token=reader", "x")).status).toBe(403);
  expect((await send("GET", "kv/a/b?token=stranger")).status).toBe(403);
  expect((await send("PUT", "kv/a/b?token=stranger", "x")).status).toBe(403);
  expect((await send("DELETE", "kv/?recurse&token=writer")).status).toBe(403);
  const beside = '[{"KV":{"Verb":"set","Key":"a/b"}},{"KV":{"Verb":"delete","Key":"b"}}]';
  expect((await send("PUT", "txn?token=writer", beside)).status).toBe(403);
  expect(fixture.txns).toEqual([]);
  expect((await send("PUT", "kv/a/b?token=writer", "x")).text).toBe("true");
});

describe("outcomes (R24)", () => {
  it("a write that may have been applied is an error, never `false`", async () => {
    const { fixture, send } = await serve();
    fixture.onRun = () => failed;
    const { status, text } = await send("PUT", "kv/a?cas=42", "x");
    expect([status, JSON.parse(text).outcome]).toEqual([500, "unknown"]);
  });

  it("a deleted keyspace is created again, by one request at a time", async () => {
    const { fixture, send } = await serve();
    fixture.onScan = () => ({ ...failed, code: "no_such_keyspace", outcome: "not_applied" });
    fixture.onAdmin = () => undefined;
    fixture.adminRequests.length = 0;
    for (const key of ["a", "b"]) await send("GET", `kv/${key}`);
    expect(fixture.adminRequests).toMatchObject([
      { operation: "keyspaces.create", parameters: { name: "consul" } },
    ]);
  });

  it("no key is reported absent while the keyspace is being created", async () => {
    const { fixture, send } = await serve();
    fixture.onScan = () => ({ ...failed, code: "no_such_keyspace", outcome: "not_applied" });
    expect(await send("GET", "kv/a")).toMatchObject({ status: 500 });
  });

  it("a transaction is re-evaluated if a key changes between read and commit", async () => {
    const { fixture, send } = await serve();
    let runs = 0;
    fixture.onRun = () => {
      runs += 1;
      const response = {
        kind: "applied",
        succeeded: runs > 1,
        results: [{ kind: "put", revision: 43 }],
      } as const;
      return { ...response, replayed: false, shard: 7, servedBy: 2, attempts: 1 };
    };
    expect(await send("PUT", "kv/a?cas=42", "x")).toMatchObject({ status: 200, text: "true" });
    expect([fixture.reads.length, runs]).toEqual([2, 2]);
    expect(fixture.txns[0]?.txn.if).toMatchObject([{ kind: "revision", revision: 42 }]);
    expect(await send("PUT", "kv/a?cas=41", "x")).toMatchObject({ status: 200, text: "false" });
    expect(runs).toBe(2);
  });
});

describe("a write of the current value and flags", () => {
  // The fixture's keys all hold "value" at revision 42.
  const set = (Key: string, text: string): object => ({ KV: { Verb: "set", Key, Value: btoa(text) } });

  it.each(["kv/a", "kv/a?cas=42", "kv/a?flags=0"])("PUT %s succeeds without a log entry", async (path) => {
    const { fixture, send } = await serve();
    expect(await send("PUT", path, "value")).toMatchObject({ status: 200, text: "true" });
    expect(fixture.txns).toEqual([]);
  });

  it("still fails on a stale cas", async () => {
    const { send } = await serve();
    expect((await send("PUT", "kv/a?cas=41", "value")).text).toBe("false");
  });

  it("is a change if the flags differ or the key has a TTL", async () => {
    const { fixture, send } = await serve();
    await send("PUT", "kv/a?flags=1", "value");
    const stored = { revision: 42, contentType: "a/b", value: Buffer.from("value"), expiresMs: 1 };
    fixture.onRead = () => ({ kind: "found", stored, attempts: 1 });
    await send("PUT", "kv/a", "value");
    expect(fixture.txns.map(({ txn }) => txn.then.length)).toEqual([1, 1]);
  });

  it("keeps its index in a transaction, which commits only if the key is still unchanged", async () => {
    const { fixture, send } = await serve();
    const response = { kind: "applied", succeeded: true, results: [{ kind: "put", revision: 43 }] } as const;
    fixture.onRun = () => ({ ...response, replayed: false, attempts: 1 });
    const { text } = await send("PUT", "txn", JSON.stringify([set("a", "value"), set("b", "new")]));
    expect(JSON.parse(text).Results).toMatchObject([
      { KV: { ModifyIndex: 42 } },
      { KV: { ModifyIndex: 43 } },
    ]);
    expect(fixture.txns[0]?.txn).toMatchObject({
      if: [{ key: Buffer.from("a"), revision: 42 }],
      then: [{ key: Buffer.from("b") }],
    });
  });

  it("of several keys needs no log entry, unless one of them changes meanwhile", async () => {
    const { fixture, send } = await serve();
    const body = JSON.stringify([set("a", "value"), set("b", "value")]);
    expect((await send("PUT", "txn", body)).status).toBe(200);
    expect(fixture.txns).toEqual([]);
    const { onRead } = fixture;
    const changed = { kind: "found", stored: item("a").stored, attempts: 1 } as const;
    fixture.reads.length = 0;
    fixture.onRead = (intent) => (fixture.reads.length > 2 ? changed : onRead(intent));
    await send("PUT", "txn", body);
    expect(fixture.txns[0]?.txn.then).toHaveLength(2);
  });
});

it("R41: requests in flight are limited, not counting blocked queries", async () => {
  const { fixture, send } = await serve({}, 1);
  const waiting = send("GET", "kv/a?index=7");
  await expect.poll(() => fixture.watches.length).toBe(1);
  fixture.onRead = () => undefined;
  const put = send("PUT", "kv/a", "x");
  await expect.poll(() => fixture.reads.length).toBe(1);
  expect(await send("GET", "kv/a")).toMatchObject({ status: 500, text: expect.stringContaining("too_busy") });
  fixture.respondToRead(failed);
  await put;
  expect((await send("GET", "kv/a")).status).toBe(404);
  fixture.server.drain();
  await waiting;
});

it("a compressed body is rejected, not stored", async () => {
  const { fixture, send } = await serve();
  expect((await send("PUT", "kv/a", "x", { "content-encoding": "gzip" })).status).toBe(415);
  expect(fixture.txns).toEqual([]);
});

describe("a blocking query", () => {
  it.each([
    ["0m1.5s", 1_500],
    ["1m30s", 60_000],
    ["0s", 60_000],
  ])("with wait=%s waits for %d ms", async (wait, timeoutMs) => {
    const { fixture, send } = await serve();
    fixture.onWatch = () => fixture.server.drain();
    expect((await send("GET", `kv/a?index=7&wait=${wait}`)).status).toBe(404);
    expect(fixture.watches).toMatchObject([{ timeoutMs }]);
  });

  it("responds when its client half-closes", async () => {
    const fixture = make();
    const { port } = await fixture.server.listenFor((backend) => new ConsulService(backend), "127.0.0.1", 0);
    scanning(fixture, item("a"));
    const socket = connect(port, "127.0.0.1").end("GET /v1/kv/a?index=7 HTTP/1.1\r\nHost: localhost\r\n\r\n");
    expect(await textOf(socket)).toMatch(/^HTTP\/1.1 200 .*X-Consul-Index: 7/s);
  });

  it("responds immediately if the data is newer than its index", async () => {
    const { fixture, send } = await serve();
    scanning(fixture, item("a"));
    expect(await send("GET", "kv/a?index=6&wait=10m")).toMatchObject({ status: 200, index: "7" });
    expect(fixture.watches).toEqual([]);
  });

  it("reserves no memory while it waits (R41)", async () => {
    const { fixture, send } = await serve();
    scanning(fixture, ...Array.from({ length: 3 }, () => item("a", 2 ** 20)));
    const waiting = send("GET", "kv/?recurse&index=99&wait=10m");
    await expect.poll(() => fixture.watches.length).toBe(1);
    expect((await send("GET", "kv/?recurse")).status).toBe(200);
    fixture.server.drain();
    expect((await waiting).status).toBe(200);
  });

  it("responds when the server stops", async () => {
    const { fixture, send } = await serve();
    scanning(fixture, item("a"));
    fixture.onWatch = () => fixture.server.drain();
    expect(await send("GET", "kv/a?index=7&wait=10m")).toMatchObject({ status: 200, index: "7" });
    expect(fixture.watches).toMatchObject([{ keyspace: "consul", values: false, after: 99 }]);
  });

  it("reports a key's own revision after the wait, whatever index it was given", async () => {
    const { fixture, send } = await serve();
    scanning(fixture, item("a"));
    fixture.onWatch = () => fixture.server.drain();
    expect(await send("GET", "kv/a?index=50&wait=10m")).toMatchObject({ status: 200, index: "7" });
  });

  it("is disconnected when its token is revoked", async () => {
    const tokens = (text: string): TokenRule[] => parseTokenFile(text) as TokenRule[];
    const { fixture, send } = await serve({ tokens: tokens("reader read\nother read") });
    scanning(fixture, item("a"));
    const query = (token: string): Promise<TestResponse> =>
      send("GET", `kv/a?index=7&wait=10m&token=${token}`);
    const cut = expect(query("reader")).rejects.toThrow();
    const other = query("other");
    await expect.poll(() => fixture.watches.length).toBe(2);
    fixture.server.replaceTokens(tokens("other read"));
    await cut;
    fixture.server.drain();
    expect((await other).status).toBe(200);
  });
});
