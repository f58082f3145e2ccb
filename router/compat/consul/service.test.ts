import { connect } from "node:net";
import { text as textOf } from "node:stream/consumers";
import { describe, expect, it, onTestFinished } from "vitest";
import { parseTokenFile, type TokenRule } from "#router/http";
import { benches, type HttpBench } from "#router/http/fixture";
import type { Failure, ScannedItem } from "#router/routing";
import { ConsulService } from "./service.ts";

const make = benches(onTestFinished);
const failed: Failure = { kind: "failed", code: "timeout", detail: "", outcome: "unknown", attempts: 1 };

type Ask = (method: string, path: string, body?: string, headers?: Record<string, string>) => Promise<Answer>;
interface Answer {
  readonly status: number;
  readonly index: string | null;
  readonly text: string;
}

/** A bench, and the API's port of its own. */
async function serve(
  options: ConstructorParameters<typeof HttpBench>[0] = {},
  requestsMax?: number,
): Promise<{ made: HttpBench; ask: Ask }> {
  const made = make(options);
  const { port } = await made.server.listenFor(
    (behind) => new ConsulService(behind, requestsMax),
    "127.0.0.1",
    0,
  );
  const ask: Ask = async (method, path, body, headers = {}) => {
    const answer = await fetch(`http://127.0.0.1:${port}/v1/${path}`, {
      method,
      headers,
      ...(body === undefined ? {} : { body }),
    });
    return {
      status: answer.status,
      index: answer.headers.get("x-consul-index"),
      text: await answer.text(),
    };
  };
  return { made, ask };
}

const item = (key: string, bytes = 1): ScannedItem => ({
  key: Buffer.from(key),
  stored: { revision: 7, contentType: "text/plain", value: Buffer.alloc(bytes, "x") },
});

function scanning(made: HttpBench, ...items: readonly ScannedItem[]): void {
  made.onScan = () => ({ kind: "scanned", items, clockMicros: 99, shards: [7], nodes: [2] });
}

it("makes its keyspace: one shard, by range", async () => {
  const { made } = await serve();
  expect(made.adminRequests).toMatchObject([
    { operation: "keyspaces.create", parameters: { name: "consul", partition: "range", shards: 1 } },
  ]);
});

describe("what is refused", () => {
  const operations = (count: number): string =>
    JSON.stringify(Array.from({ length: count }, () => ({ KV: { Verb: "get", Key: "a" } })));

  it.each([
    ["PUT", "kv/a?acquire=s", "x", 400, "sessions"],
    ["PUT", "kv/a?release=s", "x", 400, "sessions"],
    ["PUT", "kv/a?flags=-1", "x", 400, "flags"],
    ["PUT", "kv/a?flags=18446744073709551616", "x", 400, "flags"],
    ["PUT", "kv/a?cas=many", "x", 400, "cas"],
    ["PUT", "kv/", "x", 400, "at least one byte"],
    ["PUT", `kv/${"k".repeat(4097)}`, "x", 400, "4096"],
    ["PUT", "kv/a", "x".repeat(2 ** 20 + 1), 413, "1048576"],
    ["GET", "kv/", undefined, 400, "Missing key name"],
    ["GET", "kv/a?index=1&wait=soon", undefined, 400, "wait"],
    ["DELETE", "kv/a?recurse&cas=1", undefined, 400, "recurse and cas"],
    ["POST", "kv/a", "x", 405, "POST"],
    ["PUT", "txn", "{}", 400, "KV"],
    ["PUT", "txn", '[{"KV":{"Verb":"lock","Key":"a"}}]', 400, "operation 0: sessions"],
    ["PUT", "txn", '[{"KV":{"Verb":"set","Key":"a","Value":"?"}}]', 400, "base64"],
    ["PUT", "txn", '[{"KV":{"Verb":"set","Key":"a","Flags":1.5}}]', 400, "flags"],
    ["PUT", "txn", '[{"Node":{}}]', 400, "operation 0"],
    ["PUT", "txn", operations(129), 413, "128"],
    ["PUT", "session/create", "{}", 404, "/v1/kv"],
  ])("%s %s", async (method, path, body, status, names) => {
    const { made, ask } = await serve();
    const answer = await ask(method, path, body);
    expect(answer).toMatchObject({ status, text: expect.stringContaining(names) });
    expect([made.programs, made.writes, made.rangeDeletes]).toEqual([[], [], []]);
  });

  it("an answer that is too large, or than there is room for (R41)", async () => {
    const { made, ask } = await serve();
    scanning(made, ...Array.from({ length: 13 }, () => item("a", 2 ** 20)));
    expect(await ask("GET", "kv/?recurse")).toMatchObject({ status: 413 });
    scanning(made, ...Array.from({ length: 3 }, () => item("a", 2 ** 20)));
    expect(await ask("GET", "kv/?recurse")).toMatchObject({ status: 200 });
    made.onRead = () => undefined;
    const put = ask("PUT", "kv/a", "x".repeat(2 ** 20));
    await expect.poll(() => made.reads.length).toBe(1);
    expect(await ask("GET", "kv/?recurse")).toMatchObject({ status: 429 });
    made.answerRead(failed);
    expect((await put).status).toBe(504);
  });
});

it("tokens are asked for, wherever the client says them", async () => {
  const lines = "reader read\nwriter write@consul a/\nstranger write a/";
  const { made, ask } = await serve({ tokens: parseTokenFile(lines) as TokenRule[] });
  scanning(made, item("a/b"));
  expect((await ask("GET", "kv/a/b")).status).toBe(401);
  expect((await ask("GET", "kv/a/b?token=reader")).status).toBe(200);
  expect((await ask("GET", "kv/a/b", undefined, { "x-consul-token": "reader" })).status).toBe(200);
  expect((await ask("GET", "kv/a/b", undefined, { authorization: "Bearer reader" })).status).toBe(200);
  expect((await ask("PUT", "kv/a/b?token=reader", "x")).status).toBe(403);
  expect((await ask("GET", "kv/a/b?token=stranger")).status).toBe(403);
  expect((await ask("PUT", "kv/a/b?token=stranger", "x")).status).toBe(403);
  expect((await ask("DELETE", "kv/?recurse&token=writer")).status).toBe(403);
  const beside = '[{"KV":{"Verb":"set","Key":"a/b"}},{"KV":{"Verb":"delete","Key":"b"}}]';
  expect((await ask("PUT", "txn?token=writer", beside)).status).toBe(403);
  expect(made.programs).toEqual([]);
  expect((await ask("PUT", "kv/a/b?token=writer", "x")).text).toBe("true");
});

describe("honest outcomes (R24)", () => {
  it("a write that may have been done is an error, never `false`", async () => {
    const { made, ask } = await serve();
    made.onRun = () => failed;
    const { status, text } = await ask("PUT", "kv/a?cas=42", "x");
    expect([status, JSON.parse(text).outcome]).toEqual([504, "unknown"]);
  });

  it("while the keyspace is being made no key is said to be absent", async () => {
    const { made, ask } = await serve();
    made.onScan = () => ({ ...failed, code: "no_such_keyspace", outcome: "not_applied" });
    expect(await ask("GET", "kv/a")).toMatchObject({ status: 503 });
  });

  it("what changed between look and deed is looked at again", async () => {
    const { made, ask } = await serve();
    let runs = 0;
    made.onRun = () => {
      runs += 1;
      const answer = { kind: "done", succeeded: runs > 1, results: [{ kind: "put", revision: 43 }] } as const;
      return { kind: "ran", answer, replayed: false, shard: 7, servedBy: 2, attempts: 1 };
    };
    expect(await ask("PUT", "kv/a?cas=42", "x")).toMatchObject({ status: 200, text: "true" });
    expect([made.reads.length, runs]).toEqual([2, 2]);
    expect(made.programs[0]?.program.guards).toMatchObject([{ kind: "revision", revision: 42 }]);
    expect(await ask("PUT", "kv/a?cas=41", "x")).toMatchObject({ status: 200, text: "false" });
    expect(runs).toBe(2);
  });
});

describe("a write of the present value and flags", () => {
  // The fixture's keys all hold "value" at revision 42.
  const set = (Key: string, text: string): object => ({ KV: { Verb: "set", Key, Value: btoa(text) } });

  it.each(["kv/a", "kv/a?cas=42", "kv/a?flags=0"])("PUT %s succeeds without a log entry", async (path) => {
    const { made, ask } = await serve();
    expect(await ask("PUT", path, "value")).toMatchObject({ status: 200, text: "true" });
    expect(made.programs).toEqual([]);
  });

  it("still fails on a stale cas", async () => {
    const { ask } = await serve();
    expect((await ask("PUT", "kv/a?cas=41", "value")).text).toBe("false");
  });

  it("is a change if the flags differ or the key has a TTL", async () => {
    const { made, ask } = await serve();
    await ask("PUT", "kv/a?flags=1", "value");
    const stored = { revision: 42, contentType: "a/b", value: Buffer.from("value"), expiresMs: 1 };
    made.onRead = () => ({ kind: "found", stored, attempts: 1 });
    await ask("PUT", "kv/a", "value");
    expect(made.programs.map(({ program }) => program.steps.length)).toEqual([1, 1]);
  });

  it("keeps its index in a transaction, which commits only if the key is still unchanged", async () => {
    const { made, ask } = await serve();
    const answer = { kind: "done", succeeded: true, results: [{ kind: "put", revision: 43 }] } as const;
    made.onRun = () => ({ kind: "ran", answer, replayed: false, attempts: 1 });
    const { text } = await ask("PUT", "txn", JSON.stringify([set("a", "value"), set("b", "new")]));
    expect(JSON.parse(text).Results).toMatchObject([
      { KV: { ModifyIndex: 42 } },
      { KV: { ModifyIndex: 43 } },
    ]);
    expect(made.programs[0]?.program).toMatchObject({
      guards: [{ key: Buffer.from("a"), revision: 42 }],
      steps: [{ key: Buffer.from("b") }],
    });
  });

  it("of several keys needs no log entry, unless one of them changes meanwhile", async () => {
    const { made, ask } = await serve();
    const body = JSON.stringify([set("a", "value"), set("b", "value")]);
    expect((await ask("PUT", "txn", body)).status).toBe(200);
    expect(made.programs).toEqual([]);
    const { onRead } = made;
    const changed = { kind: "found", stored: item("a").stored, attempts: 1 } as const;
    made.reads.length = 0;
    made.onRead = (intent) => (made.reads.length > 2 ? changed : onRead(intent));
    await ask("PUT", "txn", body);
    expect(made.programs[0]?.program.steps).toHaveLength(2);
  });
});

it("R41: requests in flight are limited, not counting queries that wait", async () => {
  const { made, ask } = await serve({}, 1);
  const waiting = ask("GET", "kv/a?index=7");
  await expect.poll(() => made.watches.length).toBe(1);
  made.onRead = () => undefined;
  const put = ask("PUT", "kv/a", "x");
  await expect.poll(() => made.reads.length).toBe(1);
  expect((await ask("GET", "kv/a")).status).toBe(429);
  made.answerRead(failed);
  await put;
  expect((await ask("GET", "kv/a")).status).toBe(404);
  made.server.drain();
  await waiting;
});

it("a compressed body is rejected, not stored", async () => {
  const { made, ask } = await serve();
  expect((await ask("PUT", "kv/a", "x", { "content-encoding": "gzip" })).status).toBe(415);
  expect(made.programs).toEqual([]);
});

describe("a query that waits", () => {
  it.each([
    ["0m1.5s", 1_500],
    ["1m30s", 60_000],
    ["0s", 60_000],
  ])("with wait=%s waits for %d ms", async (wait, timeoutMs) => {
    const { made, ask } = await serve();
    made.onWatch = () => made.server.drain();
    expect((await ask("GET", `kv/a?index=7&wait=${wait}`)).status).toBe(404);
    expect(made.watches).toMatchObject([{ timeoutMs }]);
  });

  it("is answered when its client half-closes", async () => {
    const made = make();
    const { port } = await made.server.listenFor((behind) => new ConsulService(behind), "127.0.0.1", 0);
    scanning(made, item("a"));
    const socket = connect(port, "127.0.0.1").end("GET /v1/kv/a?index=7 HTTP/1.1\r\nHost: localhost\r\n\r\n");
    expect(await textOf(socket)).toMatch(/^HTTP\/1.1 200 .*X-Consul-Index: 7/s);
  });

  it("is told at once of what is newer than its index", async () => {
    const { made, ask } = await serve();
    scanning(made, item("a"));
    expect(await ask("GET", "kv/a?index=6&wait=10m")).toMatchObject({ status: 200, index: "7" });
    expect(made.watches).toEqual([]);
  });

  it("holds no room while it waits (R41)", async () => {
    const { made, ask } = await serve();
    scanning(made, ...Array.from({ length: 3 }, () => item("a", 2 ** 20)));
    const waiting = ask("GET", "kv/?recurse&index=99&wait=10m");
    await expect.poll(() => made.watches.length).toBe(1);
    expect((await ask("GET", "kv/?recurse")).status).toBe(200);
    made.server.drain();
    expect((await waiting).status).toBe(200);
  });

  it("is answered when the server stops", async () => {
    const { made, ask } = await serve();
    scanning(made, item("a"));
    made.onWatch = () => made.server.drain();
    expect(await ask("GET", "kv/a?index=7&wait=10m")).toMatchObject({ status: 200, index: "7" });
    expect(made.watches).toMatchObject([{ keyspace: "consul", values: false, after: 99 }]);
  });

  it("reports a key's own revision after the wait, whatever index it was given", async () => {
    const { made, ask } = await serve();
    scanning(made, item("a"));
    made.onWatch = () => made.server.drain();
    expect(await ask("GET", "kv/a?index=50&wait=10m")).toMatchObject({ status: 200, index: "7" });
  });

  it("is cut when its token is taken away", async () => {
    const tokens = (text: string): TokenRule[] => parseTokenFile(text) as TokenRule[];
    const { made, ask } = await serve({ tokens: tokens("reader read\nother read") });
    scanning(made, item("a"));
    const query = (token: string): Promise<Answer> => ask("GET", `kv/a?index=7&wait=10m&token=${token}`);
    const cut = expect(query("reader")).rejects.toThrow();
    const other = query("other");
    await expect.poll(() => made.watches.length).toBe(2);
    made.server.replaceTokens(tokens("other read"));
    await cut;
    made.server.drain();
    expect((await other).status).toBe(200);
  });
});
