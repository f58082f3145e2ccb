import { describe, expect, it, onTestFinished } from "vitest";
import { type Code, emptyTxn, type TxnOp, type TxnOpFailure, type TxnOpResult, type TxnResult } from "#proto";
import type { TxnOutcome } from "#router/routing";
import { type HttpFixture, httpFixtures, outcomeWith, served } from "../../testing/fixture.ts";

const createFixture = httpFixtures(onTestFinished);

const key = Buffer.from("k");
const at = 1_700_000_000_000;
const iso = "2023-11-14T22:13:20.000Z";

/** @param response - the shard's result */
function fixtureWith(response: TxnResult | TxnOutcome): HttpFixture {
  const fixture = createFixture();
  fixture.onRun = () => ("attempts" in response ? response : outcomeWith(response));
  return fixture;
}

function done(result: TxnOpResult): TxnResult {
  return { kind: "applied", succeeded: true, results: [result] };
}

interface GoodRow {
  readonly request: string;
  readonly headers?: Record<string, string>;
  readonly op: Partial<TxnOp>;
  readonly response: TxnResult;
  readonly body: object;
}

describe("single-key writes that are sent as a transaction", () => {
  const put = done({ kind: "put", revision: 42 });
  const touched = done({ kind: "touched", revision: 42, expiresMs: at });
  const counted = done({ kind: "counted", value: -3, revision: 42 });
  it.each<GoodRow>([
    {
      request: "PUT /v1/kv/k?ttl=30s",
      op: { kind: "put", value: Buffer.from("v"), contentType: "a/b", lifetime: { kind: "for", ms: 30_000 } },
      response: put,
      body: { revision: 42 },
    },
    {
      request: "PUT /v1/ks/other/kv?key=k&ttl=2h&timeout=1s",
      headers: { "if-none-match": '"1", "2"' },
      op: { kind: "put", lifetime: { kind: "for", ms: 7_200_000 }, condition: { noneMatch: [1, 2] } },
      response: put,
      body: { revision: 42 },
    },
    {
      request: "PUT /v1/kv/k?keep_ttl=true",
      headers: { "if-match": '"41"' },
      op: {
        kind: "put",
        value: Buffer.from("v"),
        lifetime: { kind: "kept" },
        condition: { match: [41] },
      },
      response: put,
      body: { revision: 42 },
    },
    {
      request: "POST /v1/kv/k?increment=-3",
      op: { kind: "increment", key, by: -3 },
      response: counted,
      body: { value: -3, revision: 42 },
    },
    {
      request: "POST /v1/kv/k?increment=9007199254740991&ttl=1d",
      op: { kind: "increment", key, by: Number.MAX_SAFE_INTEGER, ttlMs: 86_400_000 },
      response: done({ kind: "counted", value: 1, revision: 42, expiresMs: at }),
      body: { value: 1, revision: 42, expires: iso },
    },
    {
      request: "POST /v1/kv/k?touch=true&ttl=500ms",
      op: { kind: "touch", key, lifetime: { kind: "for", ms: 500 } },
      response: touched,
      body: { revision: 42, expires: iso },
    },
    {
      request: "POST /v1/kv/k?touch=true&ttl=1m",
      headers: { "if-match": '"42"' },
      op: { kind: "touch", key, lifetime: { kind: "for", ms: 60_000 }, condition: { match: [42] } },
      response: touched,
      body: { revision: 42, expires: iso },
    },
  ])("$request", async ({ request, headers, op, response: result, body }) => {
    const fixture = fixtureWith(result);
    const [method, url = ""] = request.split(" ") as ["PUT" | "POST", string];
    const payload = method === "PUT" ? { payload: "v" } : {};
    const type = method === "PUT" ? { "content-type": "a/b" } : {};
    const received = await fixture.server.inject({
      method,
      url,
      headers: { host: "localhost", ...type, ...headers },
      ...payload,
    });
    expect(received.json()).toEqual(body);
    expect(received.headers).toMatchObject({ etag: '"42"', "kvorum-shard": "7", "kvorum-served-by": "n2" });
    expect(fixture.writes).toEqual([]);
    const [intent] = fixture.txns;
    expect(intent?.txn).toMatchObject({ ...emptyTxn, then: [op], mode: "independent" });
    expect(intent).toMatchObject({
      keyspace: url.includes("other") ? "other" : "default",
      timeoutMs: url.includes("timeout=1s") ? 1_000 : 5_000,
    });
  });

  it.each<{ reason: TxnOpFailure; status: number; etag?: string }>([
    { reason: "not_found", status: 404 },
    { reason: "not_a_number", status: 409 },
    { reason: "out_of_range", status: 409 },
    { reason: "precondition_failed", status: 412, etag: '"9"' },
  ])("$reason: $status, not applied", async ({ reason, status, etag }) => {
    const fixture = fixtureWith(done({ kind: "rejected", reason, revision: 9 }));
    const url = "/v1/kv/k?increment=1";
    const received = await fixture.server.inject({ method: "POST", url, headers: { host: "localhost" } });
    expect(received.statusCode).toBe(status);
    expect(received.headers["etag"]).toBe(etag);
    expect(received.json()).toMatchObject({ code: reason, retryable: false, outcome: "not_applied" });
  });

  it("a failure from the router is reported as for a plain write", async () => {
    const fixture = fixtureWith({
      kind: "failed",
      code: "timeout",
      detail: "d",
      outcome: "unknown",
      attempts: 2,
    });
    const url = "/v1/kv/k?ttl=1s";
    const received = await fixture.server.inject({ method: "PUT", url, headers: { host: "localhost" } });
    expect(received.statusCode).toBe(504);
    expect(received.json()).toMatchObject({ code: "timeout", retryable: true, outcome: "unknown" });
  });

  const bad: readonly { request: string; headers?: Record<string, string>; payload?: string; code?: Code }[] =
    [
      { request: "PUT /v1/kv/k?ttl=0s" },
      { request: "PUT /v1/kv/k?ttl=-5s" },
      { request: "PUT /v1/kv/k?ttl=4000d" },
      { request: "PUT /v1/kv/k?increment=1" },
      { request: "PUT /v1/kv/k?ttl=5s&keep_ttl=true" },
      { request: "DELETE /v1/kv/k?ttl=5s" },
      { request: "POST /v1/kv/k" },
      { request: "POST /v1/kv/k", payload: "value", code: "bad_request" },
      { request: "POST /v1/kv/k?increment=" },
      { request: "POST /v1/kv/k?increment=1.5" },
      { request: "POST /v1/kv/k?increment=1e3" },
      { request: "POST /v1/kv/k?increment=9007199254740992" },
      { request: "POST /v1/kv/k?increment=1&touch=true&ttl=1s" },
      { request: "POST /v1/kv/k?increment=1&ttl=1" },
      { request: "POST /v1/kv/k?increment=1", headers: { "if-match": "*" }, code: "bad_request" },
      { request: "POST /v1/kv/k?touch=true" },
      { request: "POST /v1/kv/k?touch=yes&ttl=1s" },
      { request: "POST /v1/kv/k?touch=false&ttl=1s" },
      { request: "POST /v1/kv/k?touch=true&ttl=1s", headers: { "if-match": "5" }, code: "bad_request" },
    ];
  it.each(bad)("$request $headers: nothing is sent", async ({ request, headers, payload = "", code }) => {
    const fixture = fixtureWith(done({ kind: "absent" }));
    const [method, url = ""] = request.split(" ") as ["PUT" | "POST", string];
    const received = await fixture.server.inject({
      method,
      url,
      headers: { host: "localhost", ...headers },
      payload,
    });
    expect(received.statusCode).toBe(400);
    expect(received.json()).toMatchObject({ code: code ?? "bad_parameter", outcome: "not_applied" });
    expect([...fixture.txns, ...fixture.writes]).toEqual([]);
  });
});

describe("a write with an Idempotency-Key", () => {
  const send = (fixture: HttpFixture, method: "PUT" | "DELETE" | "POST", url: string, id: string) =>
    fixture.server.inject({
      method,
      url,
      headers: { host: "localhost", "idempotency-key": id, "if-match": '"5"' },
      ...(method === "PUT" ? { payload: "v" } : {}),
    });

  it.each([
    { method: "PUT", url: "/v1/kv/k", result: { kind: "put", revision: 42 }, body: { revision: 42 } },
    {
      method: "DELETE",
      url: "/v1/kv/k",
      result: { kind: "deleted", deleted: true, revision: 42 },
      body: { deleted: true, revision: 42 },
    },
    {
      method: "POST",
      url: "/v1/kv/k?touch=true&ttl=1s",
      result: { kind: "touched", revision: 42, expiresMs: at },
      body: { revision: 42, expires: iso },
    },
  ] as const)(
    "$method is sent as a transaction with that key, and gets the usual response",
    async ({ method, url, result, body }) => {
      const fixture = fixtureWith({ replayed: false, ...done(result), ...served });
      fixture.onWrite = () => ({ kind: "put", revision: 42, ...served });
      if (method === "DELETE")
        fixture.onWrite = () => ({ kind: "deleted", deleted: true, revision: 42, ...served });
      const under = await send(fixture, method, url, '"a-1"');
      expect(under.json()).toEqual(body);
      expect(under.headers["idempotent-replay"]).toBeUndefined();
      expect(fixture.txns[0]).toMatchObject({
        id: "a-1",
        txn: { then: [{ condition: { match: [5] } }] },
      });
      expect(fixture.writes).toEqual([]);
      if (method === "POST") return;
      const plain = await fixture.server.inject({
        method,
        url,
        headers: { host: "localhost", "x-request-id": "one" },
        ...(method === "PUT" ? { payload: "v" } : {}),
      });
      const namesOf = ({ headers }: typeof plain): string[] => Object.keys(headers).sort();
      expect([fixture.writes.length, plain.body]).toEqual([1, under.body]);
      expect(namesOf(plain)).toEqual(namesOf(under));
    },
  );

  it("marks a replayed response, even a rejection", async () => {
    const fixture = fixtureWith(
      outcomeWith(done({ kind: "rejected", reason: "precondition_failed", revision: 9 }), true),
    );
    const replayed = await send(fixture, "PUT", "/v1/kv/k", "a");
    expect([replayed.statusCode, replayed.headers["idempotent-replay"]]).toEqual([412, "true"]);
    expect(replayed.headers["etag"]).toBe('"9"');
  });

  it.each([
    { code: "idempotency_conflict", status: 422, outcome: "not_applied" },
    { code: "idempotency_expired", status: 409, outcome: "unknown" },
    { code: "bad_parameter", status: 400, outcome: "not_applied" },
  ] as const)("$code is reported as $status", async ({ code, status, outcome }) => {
    const fixture = fixtureWith({ kind: "failed", code, detail: "d", outcome, ...served });
    const response = await send(fixture, "DELETE", "/v1/kv/k", "a");
    expect(response.statusCode).toBe(status);
    expect(response.json()).toMatchObject({ code, outcome, retryable: false });
  });

  it.each(["", "a b", "\u00e9", '""', "x".repeat(129)])("%j is invalid", async (id) => {
    const fixture = fixtureWith(done({ kind: "put", revision: 1 }));
    const response = await send(fixture, "PUT", "/v1/kv/k", id);
    expect([response.statusCode, response.json().code]).toEqual([400, "bad_parameter"]);
    expect(fixture.txns).toEqual([]);
  });
});
