import { describe, expect, it, onTestFinished } from "vitest";
import type { Code, ProgramResult, Step } from "#proto";
import type { ProgramOutcome } from "#router/routing";
import { benches, type HttpBench } from "../testing/fixture.ts";

const bench = benches(onTestFinished);

const served = { shard: 7, servedBy: 2, attempts: 1 };
const key = Buffer.from("k");
const at = 1_700_000_000_000;
const iso = "2023-11-14T22:13:20.000Z";

/** @param answer - the shard's */
function benchWith(answer: ProgramResult | ProgramOutcome): HttpBench {
  const made = bench();
  made.onRun = () =>
    answer.kind === "ran" || (answer.kind === "failed" && "code" in answer)
      ? answer
      : { kind: "ran", answer, replayed: false, ...served };
  return made;
}

function done(result: Extract<ProgramResult, { kind: "series" }>["results"][number]): ProgramResult {
  return { kind: "series", results: [result] };
}

interface GoodRow {
  readonly request: string;
  readonly headers?: Record<string, string>;
  readonly step: Partial<Step>;
  readonly answer: ProgramResult;
  readonly body: object;
}

describe("changes of one key that go as a program", () => {
  const put = done({ kind: "put", revision: 42 });
  const touched = done({ kind: "touched", revision: 42, expiresMs: at });
  const counted = done({ kind: "counted", value: -3, revision: 42 });
  it.each<GoodRow>([
    {
      request: "PUT /v1/kv/k?ttl=30s",
      step: { kind: "put", value: Buffer.from("v"), contentType: "a/b", ttlMs: 30_000 },
      answer: put,
      body: { revision: 42 },
    },
    {
      request: "PUT /v1/ks/other/kv?key=k&ttl=2h&timeout=1s",
      headers: { "if-none-match": '"1", "2"' },
      step: { kind: "put", ttlMs: 7_200_000, condition: { noneMatch: [1, 2] } },
      answer: put,
      body: { revision: 42 },
    },
    {
      request: "PUT /v1/kv/k?keep_ttl=true",
      headers: { "if-match": '"41"' },
      step: {
        kind: "replace",
        value: Buffer.from("v"),
        lifetime: { kind: "kept" },
        condition: { match: [41] },
      },
      answer: put,
      body: { revision: 42 },
    },
    {
      request: "POST /v1/kv/k?increment=-3",
      step: { kind: "increment", key, by: -3 },
      answer: counted,
      body: { value: -3, revision: 42 },
    },
    {
      request: "POST /v1/kv/k?increment=9007199254740991&ttl=1d",
      step: { kind: "increment", key, by: Number.MAX_SAFE_INTEGER, ttlMs: 86_400_000 },
      answer: done({ kind: "counted", value: 1, revision: 42, expiresMs: at }),
      body: { value: 1, revision: 42, expires: iso },
    },
    {
      request: "POST /v1/kv/k?touch=true&ttl=500ms",
      step: { kind: "touch", key, ttlMs: 500 },
      answer: touched,
      body: { revision: 42, expires: iso },
    },
    {
      request: "POST /v1/kv/k?touch=true&ttl=1m",
      headers: { "if-match": '"42"' },
      step: { kind: "touch", key, ttlMs: 60_000, condition: { match: [42] } },
      answer: touched,
      body: { revision: 42, expires: iso },
    },
  ])("$request", async ({ request, headers, step, answer, body }) => {
    const made = benchWith(answer);
    const [method, url = ""] = request.split(" ") as ["PUT" | "POST", string];
    const payload = method === "PUT" ? { payload: "v" } : {};
    const type = method === "PUT" ? { "content-type": "a/b" } : {};
    const told = await made.server.inject({
      method,
      url,
      headers: { host: "localhost", ...type, ...headers },
      ...payload,
    });
    expect(told.json()).toEqual(body);
    expect(told.headers).toMatchObject({ etag: '"42"', "kvorum-shard": "7", "kvorum-served-by": "n2" });
    expect(made.writes).toEqual([]);
    const [intent] = made.programs;
    expect(intent?.program).toMatchObject({ guards: [], otherwise: [], steps: [step] });
    expect(intent).toMatchObject({
      keyspace: url.includes("other") ? "other" : "default",
      timeoutMs: url.includes("timeout=1s") ? 1_000 : 5_000,
    });
  });

  it.each<{ reason: Extract<ProgramResult, { kind: "failed" }>["reason"]; status: number; etag?: string }>([
    { reason: "not_found", status: 404 },
    { reason: "not_a_number", status: 409 },
    { reason: "out_of_range", status: 409 },
    { reason: "precondition_failed", status: 412, etag: '"9"' },
  ])("$reason: $status, not applied", async ({ reason, status, etag }) => {
    const made = benchWith(done({ kind: "refused", reason, revision: 9 }));
    const url = "/v1/kv/k?increment=1";
    const told = await made.server.inject({ method: "POST", url, headers: { host: "localhost" } });
    expect(told.statusCode).toBe(status);
    expect(told.headers["etag"]).toBe(etag);
    expect(told.json()).toMatchObject({ code: reason, retryable: false, outcome: "not_applied" });
  });

  it("what the router says of a failure is told as with plain writes", async () => {
    const made = benchWith({
      kind: "failed",
      code: "timeout",
      detail: "d",
      outcome: "unknown",
      attempts: 2,
    });
    const url = "/v1/kv/k?ttl=1s";
    const told = await made.server.inject({ method: "PUT", url, headers: { host: "localhost" } });
    expect(told.statusCode).toBe(504);
    expect(told.json()).toMatchObject({ code: "timeout", retryable: true, outcome: "unknown" });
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
    const made = benchWith(done({ kind: "absent" }));
    const [method, url = ""] = request.split(" ") as ["PUT" | "POST", string];
    const told = await made.server.inject({
      method,
      url,
      headers: { host: "localhost", ...headers },
      payload,
    });
    expect(told.statusCode).toBe(400);
    expect(told.json()).toMatchObject({ code: code ?? "bad_parameter", outcome: "not_applied" });
    expect([...made.programs, ...made.writes]).toEqual([]);
  });
});

describe("a write with an Idempotency-Key", () => {
  const send = (made: HttpBench, method: "PUT" | "DELETE" | "POST", url: string, id: string) =>
    made.server.inject({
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
  ] as const)("$method is a program under it, answered as without", async ({ method, url, result, body }) => {
    const made = benchWith({ kind: "ran", replayed: false, answer: done(result), ...served });
    made.onWrite = () => ({ kind: "put", revision: 42, ...served });
    if (method === "DELETE")
      made.onWrite = () => ({ kind: "deleted", deleted: true, revision: 42, ...served });
    const under = await send(made, method, url, '"a-1"');
    expect(under.json()).toEqual(body);
    expect(under.headers["idempotent-replay"]).toBeUndefined();
    expect(made.programs[0]).toMatchObject({
      id: "a-1",
      program: { steps: [{ condition: { match: [5] } }] },
    });
    expect(made.writes).toEqual([]);
    if (method === "POST") return;
    const plain = await made.server.inject({
      method,
      url,
      headers: { host: "localhost", "x-request-id": "one" },
      ...(method === "PUT" ? { payload: "v" } : {}),
    });
    const namesOf = ({ headers }: typeof plain): string[] => Object.keys(headers).sort();
    expect([made.writes.length, plain.body]).toEqual([1, under.body]);
    expect(namesOf(plain)).toEqual(namesOf(under));
  });

  it("says when the answer is that of an earlier request, a refusal too", async () => {
    const made = benchWith({
      kind: "ran",
      replayed: true,
      answer: done({ kind: "refused", reason: "precondition_failed", revision: 9 }),
      ...served,
    });
    const replayed = await send(made, "PUT", "/v1/kv/k", "a");
    expect([replayed.statusCode, replayed.headers["idempotent-replay"]]).toEqual([412, "true"]);
    expect(replayed.headers["etag"]).toBe('"9"');
  });

  it.each([
    { code: "idempotency_conflict", status: 422, outcome: "not_applied" },
    { code: "idempotency_expired", status: 409, outcome: "unknown" },
    { code: "bad_parameter", status: 400, outcome: "not_applied" },
  ] as const)("$code is told as $status", async ({ code, status, outcome }) => {
    const made = benchWith({ kind: "failed", code, detail: "d", outcome, ...served });
    const answer = await send(made, "DELETE", "/v1/kv/k", "a");
    expect(answer.statusCode).toBe(status);
    expect(answer.json()).toMatchObject({ code, outcome, retryable: false });
  });

  it.each(["", "a b", "\u00e9", '""', "x".repeat(129)])("%j is none", async (id) => {
    const made = benchWith(done({ kind: "put", revision: 1 }));
    const answer = await send(made, "PUT", "/v1/kv/k", id);
    expect([answer.statusCode, answer.json().code]).toEqual([400, "bad_parameter"]);
    expect(made.programs).toEqual([]);
  });
});
