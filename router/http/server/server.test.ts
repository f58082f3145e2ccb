// @module-tag slow
import { once } from "node:events";
import { METHODS } from "node:http";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import type { InjectOptions } from "fastify";
import { describe, expect, it, onTestFinished } from "vitest";
import { type Code, errorCodes } from "#proto";
import type { ReadOutcome } from "#router/routing";
import { silentLogger } from "#runtime";
import { parseTokenFile, type TokenRule } from "../auth/access.ts";
import { httpFixtures, rawRequest, served, type WriteOutcome } from "../testing/fixture.ts";

const createFixture = httpFixtures(onTestFinished);

const local = { host: "localhost:7401" };

describe("PUT", () => {
  it("passes key, value, type and condition to the router, and returns revision and ETag", async () => {
    const { server, writes } = createFixture();
    const response = await server.inject({
      method: "PUT",
      url: "/v1/kv/a/b%00?timeout=2s",
      headers: { ...local, "content-type": "text/weird; x=y", "if-match": '"5"' },
      payload: "hello",
    });
    expect(response.statusCode).toBe(200);
    expect(response.json()).toEqual({ revision: 42 });
    expect(response.headers).toMatchObject({
      etag: '"42"',
      "kvorum-shard": "7",
      "kvorum-served-by": "n2",
      "content-type": "application/json",
    });
    expect(response.headers["kvorum-request-id"]).toBeTruthy();
    expect(response.headers["date"]).toBeTruthy();
    const [intent] = writes;
    expect(intent).toMatchObject({ keyspace: "default", timeoutMs: 2_000 });
    expect(Buffer.from(intent!.key).toString()).toBe("a/b\0");
    expect(intent!.operation).toMatchObject({
      kind: "put",
      contentType: "text/weird; x=y",
      condition: { match: [5] },
    });
    expect(Buffer.from((intent!.operation as { value: Uint8Array }).value).toString()).toBe("hello");
  });

  it.each([
    { name: "no type and no body", headers: {}, payload: "", type: "application/octet-stream", bytes: 0 },
    { name: "no type", headers: {}, payload: Buffer.from("x"), type: "application/octet-stream", bytes: 1 },
    {
      name: "an empty type",
      headers: { "content-type": "" },
      payload: "x",
      type: "application/octet-stream",
      bytes: 1,
    },
    {
      name: "a malformed type",
      headers: { "content-type": "nonsense" },
      payload: "x",
      type: "nonsense",
      bytes: 1,
    },
    {
      name: "JSON stays bytes",
      headers: { "content-type": "application/json" },
      payload: "[ 1]",
      type: "application/json",
      bytes: 4,
    },
  ])("$name", async ({ headers, payload, type, bytes }) => {
    const { server, writes } = createFixture();
    const { port } = await server.listen("127.0.0.1", 0);
    const head = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
    const response = await rawRequest(
      port,
      `PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${bytes}\r\n${head.join("")}\r\n${payload}`,
    );
    expect(response.status).toBe(200);
    expect(writes[0]?.operation).toMatchObject({ kind: "put", contentType: type });
    expect((writes[0]!.operation as { value: Uint8Array }).value).toHaveLength(bytes);
  });

  it("a failed condition returns the current revision, if there is one", async () => {
    const fixture = createFixture();
    const { server } = fixture;
    fixture.onWrite = () => ({ kind: "rejected", reason: "precondition_failed", revision: 9, ...served });
    const response = await server.inject({
      method: "PUT",
      url: "/v1/kv/k",
      headers: { ...local, "if-match": "*" },
    });
    expect(response.statusCode).toBe(412);
    expect(response.headers["etag"]).toBe('"9"');
    expect(response.json()).toMatchObject({
      code: "precondition_failed",
      revision: 9,
      outcome: "not_applied",
    });
    fixture.onWrite = () => ({ kind: "rejected", reason: "precondition_failed", revision: 0, ...served });
    const absent = await server.inject({ method: "PUT", url: "/v1/kv/k", headers: local });
    expect(absent.headers["etag"]).toBeUndefined();
  });

  it.each<{ outcome: WriteOutcome; status: number; want: object; retryAfter?: string }>([
    {
      outcome: {
        kind: "failed",
        code: "unavailable",
        detail: "d",
        outcome: "not_applied",
        retryAfterMs: 1_000,
        attempts: 3,
      },
      status: 503,
      want: { outcome: "not_applied", retryable: true, retry_after_ms: 1_000 },
      retryAfter: "1",
    },
    {
      outcome: { kind: "failed", code: "timeout", detail: "d", outcome: "unknown", attempts: 3, shard: 7 },
      status: 504,
      want: { outcome: "unknown" },
    },
    {
      outcome: {
        kind: "failed",
        code: "too_busy",
        detail: "d",
        outcome: "not_applied",
        retryAfterMs: 200,
        rejectedBy: "large_reads",
        attempts: 1,
      },
      status: 429,
      want: { outcome: "not_applied", retry_after_ms: 200, rejected_by: "large_reads" },
      retryAfter: "1",
    },
    {
      outcome: { kind: "failed", code: "storage_full", detail: "d", outcome: "not_applied", attempts: 1 },
      status: 507,
      want: { outcome: "not_applied" },
    },
  ])(
    "a failure with code $outcome.code is returned with all its fields",
    async ({ outcome, status, want, retryAfter }) => {
      const fixture = createFixture();
      fixture.onWrite = () => outcome;
      const response = await fixture.server.inject({
        method: "PUT",
        url: "/v1/kv/k",
        headers: { ...local, "x-request-id": "me-1" },
      });
      expect(response.statusCode).toBe(status);
      expect(response.headers["content-type"]).toBe("application/problem+json");
      expect(response.headers["retry-after"]).toBe(retryAfter);
      const { code } = outcome as { code: Code };
      expect(response.headers["kvorum-code"]).toBe(code);
      expect(response.json()).toMatchObject({
        type: `/docs/errors#${code}`,
        title: errorCodes[code].title,
        status,
        code,
        detail: "d",
        request_id: "me-1",
        ...want,
      });
    },
  );
});

describe("DELETE", () => {
  it("returns whether the key existed, and the revision of the delete", async () => {
    const fixture = createFixture();
    fixture.onWrite = () => ({ kind: "deleted", deleted: true, revision: 50, ...served });
    const response = await fixture.server.inject({
      method: "DELETE",
      url: "/v1/kv/k",
      headers: { ...local, "if-match": '"4"' },
    });
    expect(response.json()).toEqual({ deleted: true, revision: 50 });
    expect(fixture.writes[0]?.operation).toMatchObject({ kind: "delete", condition: { match: [4] } });
  });
});

describe("GET and HEAD", () => {
  it("returns the value with its type, its revision and headers that keep browsers from running it", async () => {
    const { server, reads } = createFixture();
    const response = await server.inject({ method: "GET", url: "/v1/kv/k", headers: local });
    expect(response.statusCode).toBe(200);
    expect(response.body).toBe("value");
    expect(response.headers).toMatchObject({
      etag: '"42"',
      "content-type": "text/plain",
      "content-length": "5",
      "x-content-type-options": "nosniff",
      "content-security-policy": "sandbox; default-src 'none'",
      "cache-control": "no-cache",
      "kvorum-shard": "7",
      "kvorum-served-by": "n2",
    });
    expect(reads[0]).toEqual({
      keyspace: "default",
      key: Buffer.from("k"),
      timeoutMs: 5_000,
      consistency: "linearizable",
      requester: expect.anything(),
    });
  });

  it("HEAD has the same headers and no body, for errors the code in a header", async () => {
    const fixture = createFixture();
    const response = await fixture.server.inject({ method: "HEAD", url: "/v1/kv/k", headers: local });
    expect(response.body).toBe("");
    expect(response.headers).toMatchObject({ etag: '"42"', "content-length": "5" });
    fixture.onRead = () => ({ kind: "absent", ...served });
    const absent = await fixture.server.inject({ method: "HEAD", url: "/v1/kv/k", headers: local });
    expect(absent.statusCode).toBe(404);
    expect(absent.body).toBe("");
    expect(absent.headers["kvorum-code"]).toBe("not_found");
  });

  it("a missing key is a problem without an outcome", async () => {
    const fixture = createFixture();
    fixture.onRead = () => ({ kind: "absent", ...served });
    const response = await fixture.server.inject({ method: "GET", url: "/v1/kv/k", headers: local });
    expect(response.statusCode).toBe(404);
    expect(response.json()).not.toHaveProperty("outcome");
    expect(response.headers["kvorum-shard"]).toBe("7");
  });

  it("reads from another keyspace, by query, with + as a space", async () => {
    const { server, reads } = createFixture();
    await server.inject({ method: "GET", url: "/v1/ks/other/kv?key=a+b%2B", headers: local });
    expect(reads[0]).toMatchObject({ keyspace: "other" });
    expect(Buffer.from(reads[0]!.key).toString()).toBe("a b+");
  });

  it.each([
    { query: "consistency=stale", want: { consistency: "stale" } },
    { query: "consistency=leader", want: { consistency: "leader" } },
    { query: "max_staleness=500ms", want: { consistency: "stale", maxStalenessMs: 500 } },
    { query: "min_revision=7", want: { consistency: "stale", minRevision: 7 } },
    { query: "consistency=linearizable&min_revision=7", want: { consistency: "linearizable" } },
    { query: "timeout=60s", want: { timeoutMs: 60_000 } },
  ])("$query", async ({ query, want }) => {
    const { server, reads } = createFixture();
    const response = await server.inject({ method: "GET", url: `/v1/kv/k?${query}`, headers: local });
    expect(response.statusCode).toBe(200);
    expect(reads[0]).toMatchObject(want);
  });

  it.each<{ name: string; headers: Record<string, string>; found: boolean; status: number }>([
    { name: "the current revision", headers: { "if-none-match": '"42"' }, found: true, status: 304 },
    {
      name: "a list that includes it",
      headers: { "if-none-match": '"1", W/"42"' },
      found: true,
      status: 304,
    },
    { name: "any", headers: { "if-none-match": "*" }, found: true, status: 304 },
    { name: "another revision", headers: { "if-none-match": '"41"' }, found: true, status: 200 },
    { name: "a matching If-Match", headers: { "if-match": '"42"' }, found: true, status: 200 },
    { name: "a failing If-Match", headers: { "if-match": '"41"' }, found: true, status: 412 },
    { name: "If-Match of an absent key", headers: { "if-match": "*" }, found: false, status: 404 },
    { name: "If-None-Match of an absent key", headers: { "if-none-match": "*" }, found: false, status: 404 },
    {
      name: "dates are ignored",
      headers: { "if-modified-since": "x", range: "bytes=0-1" },
      found: true,
      status: 200,
    },
  ])("$name: $status", async ({ headers, found, status }) => {
    const fixture = createFixture();
    if (!found) fixture.onRead = () => ({ kind: "absent", ...served });
    const response = await fixture.server.inject({
      method: "GET",
      url: "/v1/kv/k",
      headers: { ...local, ...headers },
    });
    expect(response.statusCode).toBe(status);
    if (status === 304) {
      expect(response.body).toBe("");
      expect(response.headers["etag"]).toBe('"42"');
    }
  });

  it("reports the staleness of a stale read, the expiry of a value with a TTL, and the duration of a traced request", async () => {
    const fixture = createFixture();
    const stored = { revision: 1, contentType: "a/b", value: Buffer.alloc(0), expiresMs: 1_700_000_000_000 };
    fixture.onRead = (): ReadOutcome => ({ kind: "found", stored, stalenessMs: 12.3, ...served });
    const response = await fixture.server.inject({
      method: "GET",
      url: "/v1/kv/k",
      headers: { ...local, "kvorum-trace": "1" },
    });
    expect(response.headers).toMatchObject({
      "kvorum-staleness-ms": "13",
      "kvorum-expires": "2023-11-14T22:13:20.000Z",
      "content-length": "0",
    });
    expect(response.headers["server-timing"]).toMatch(/^total;dur=[\d.]+, shard;desc="7"$/);
  });
});

interface BadRow {
  name: string;
  request: InjectOptions;
  status: number;
  code: Code;
  detail?: string;
  headers?: object;
}

describe("bad input", () => {
  const long = "x".repeat(4097);
  it.each<BadRow>([
    { name: "no key", request: { url: "/v1/kv" }, status: 400, code: "key_empty" },
    { name: "no key after the slash", request: { url: "/v1/kv/" }, status: 400, code: "key_empty" },
    { name: "an empty key", request: { url: "/v1/kv?key=" }, status: 400, code: "key_empty" },
    { name: "a long key", request: { url: `/v1/kv/${long}` }, status: 400, code: "key_too_large" },
    {
      name: "PUT of a long key",
      request: { method: "PUT", url: `/v1/kv/${long}` },
      status: 400,
      code: "key_too_large",
    },
    {
      name: "a badly escaped query",
      request: { url: "/v1/kv?key=%zz" },
      status: 400,
      code: "bad_parameter",
      detail: '"key"',
    },
    {
      name: "an unknown parameter",
      request: { url: "/v1/kv/k?x=1" },
      status: 400,
      code: "bad_parameter",
      detail: '"x"',
    },
    {
      name: "a TTL without unit",
      request: { method: "PUT", url: "/v1/kv/k?ttl=5" },
      status: 400,
      code: "bad_parameter",
      detail: '"ttl"',
    },
    {
      name: "a read's parameter on a write",
      request: { method: "PUT", url: "/v1/kv/k?consistency=stale" },
      status: 400,
      code: "bad_parameter",
    },
    {
      name: "a repeated parameter",
      request: { url: "/v1/kv/k?timeout=1s&timeout=1s" },
      status: 400,
      code: "bad_parameter",
      detail: '"timeout"',
    },
    {
      name: "a key in both path and query",
      request: { url: "/v1/kv/k?key=k" },
      status: 400,
      code: "bad_parameter",
    },
    {
      name: "a timeout without unit",
      request: { url: "/v1/kv/k?timeout=5" },
      status: 400,
      code: "bad_parameter",
    },
    {
      name: "a timeout too long",
      request: { url: "/v1/kv/k?timeout=61s" },
      status: 400,
      code: "bad_parameter",
    },
    {
      name: "a timeout of zero",
      request: { url: "/v1/kv/k?timeout=0ms" },
      status: 400,
      code: "bad_parameter",
    },
    {
      name: "an unknown consistency",
      request: { url: "/v1/kv/k?consistency=strong" },
      status: 400,
      code: "bad_parameter",
    },
    {
      name: "a bad revision",
      request: { url: "/v1/kv/k?min_revision=-1" },
      status: 400,
      code: "bad_parameter",
    },
    {
      name: "a bad staleness",
      request: { url: "/v1/kv/k?max_staleness=1" },
      status: 400,
      code: "bad_parameter",
    },
    {
      name: "a condition without quotes",
      request: { url: "/v1/kv/k", headers: { "if-none-match": "5" } },
      status: 400,
      code: "bad_request",
    },
    {
      name: "an unquoted condition on a write",
      request: { method: "PUT", url: "/v1/kv/k", headers: { "if-match": "5" } },
      status: 400,
      code: "bad_request",
    },
    {
      name: "a condition on too many revisions",
      request: { method: "PUT", url: "/v1/kv/k", headers: { "if-match": Array(257).fill('"5"').join() } },
      status: 400,
      code: "bad_request",
      detail: "256",
    },
    {
      name: "part of a value",
      request: { method: "PUT", url: "/v1/kv/k", headers: { "content-range": "bytes 0-1/2" } },
      status: 400,
      code: "bad_request",
    },
    {
      name: "an encoded value",
      request: { method: "PUT", url: "/v1/kv/k", headers: { "content-encoding": "gzip" }, payload: "x" },
      status: 415,
      code: "unsupported_media_type",
    },
    {
      name: "a long type",
      request: {
        method: "PUT",
        url: "/v1/kv/k",
        headers: { "content-type": `a/${"b".repeat(127)}` },
        payload: "v",
      },
      status: 400,
      code: "bad_request",
    },
    {
      name: "an invalid Idempotency-Key",
      request: { method: "PUT", url: "/v1/kv/k", headers: { "idempotency-key": "x y" } },
      status: 400,
      code: "bad_parameter",
      detail: "Idempotency-Key",
    },
    {
      name: "an invalid keyspace name",
      request: { url: "/v1/ks/Nope/kv/k" },
      status: 404,
      code: "no_such_keyspace",
    },
    {
      name: "a value too large",
      request: { method: "PUT", url: "/v1/kv/k", payload: Buffer.alloc(1024 * 1024 + 1) },
      status: 413,
      code: "value_too_large",
    },
    {
      name: "an unsupported method",
      request: { method: "PATCH", url: "/v1/kv/k" },
      status: 405,
      code: "method_not_allowed",
      headers: { allow: "GET, HEAD, PUT, DELETE, POST, OPTIONS" },
    },
    {
      name: "an unsupported method on an admin route",
      request: { method: "DELETE", url: "/v1/admin/nodes" },
      status: 405,
      code: "method_not_allowed",
      headers: { allow: "GET, HEAD, OPTIONS" },
    },
    { name: "no such path", request: { url: "/v2" }, status: 404, code: "no_such_route" },
    {
      name: "PUT to an unknown path",
      request: { method: "PUT", url: "/v1/keys/a", payload: "x" },
      status: 404,
      code: "no_such_route",
    },
    { name: "a path under an internal name", request: { url: "/key" }, status: 404, code: "no_such_route" },
    {
      name: "a foreign host",
      request: { url: "/v1/kv/k", headers: { host: "evil.example" } },
      status: 403,
      code: "forbidden",
    },
    {
      name: "a foreign origin",
      request: { url: "/v1/kv/k", headers: { origin: "http://evil.example" } },
      status: 403,
      code: "forbidden",
    },
    {
      name: "an Accept header that excludes JSON",
      request: { url: "/v1/admin/nodes", headers: { accept: "image/png" } },
      status: 406,
      code: "not_acceptable",
    },
    {
      name: "a parameter on a route that takes none",
      request: { url: "/healthz?x=1" },
      status: 400,
      code: "bad_parameter",
    },
    { name: "an invalid shard id", request: { url: "/v1/admin/shards/x" }, status: 404, code: "not_found" },
    { name: "a bad limit", request: { url: "/v1/admin/shards?limit=0" }, status: 400, code: "bad_parameter" },
    { name: "locate without a key", request: { url: "/v1/admin/locate" }, status: 400, code: "key_empty" },
  ])("$name: $status $code", async ({ request, status, code, detail, headers }) => {
    const fixture = createFixture();
    const method = request.method ?? "GET";
    const response = await fixture.server.inject({
      ...request,
      method,
      headers: { ...local, ...request.headers },
    });
    expect({ status: response.statusCode, code: response.json().code }).toEqual({ status, code });
    expect(response.headers["kvorum-code"]).toBe(code);
    expect(response.headers["kvorum-served-by"]).toBe("n1");
    if (detail !== undefined) expect(response.json().detail).toContain(detail);
    if (headers !== undefined) expect(response.headers).toMatchObject(headers);
    const isWrite = method !== "GET" && /^\/v1\/(kv|ks|admin)\b/.test(String(request.url));
    expect(response.json().outcome).toBe(isWrite ? "not_applied" : undefined);
    expect([...fixture.writes, ...fixture.reads]).toEqual([]);
  });

  it("an unexpected exception returns the code internal with outcome unknown", async () => {
    const fixture = createFixture();
    fixture.onWrite = () => {
      throw new Error("oops");
    };
    const response = await fixture.server.inject({
      method: "PUT",
      url: "/v1/kv/k",
      headers: local,
      payload: "v",
    });
    expect(response.json()).toMatchObject({ code: "internal", outcome: "unknown" });
    expect(response.body).not.toContain("oops");
  });
});

describe("over a socket", () => {
  it("survives a client that resets its connection after a CONNECT", async () => {
    const fixture = createFixture();
    const { port } = await fixture.server.listen("127.0.0.1", 0);
    const socket = connect({ host: "127.0.0.1", port, allowHalfOpen: true });
    socket.write("CONNECT localhost:80 HTTP/1.1\r\nHost: localhost\r\n\r\n");
    await once(socket, "data");
    await once(socket.resetAndDestroy(), "close");
    // An unhandled error on the server's socket fails the run.
    expect((await rawRequest(port, "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n")).status).toBe(200);
  });

  it("R12: every other method is rejected without a server error", async () => {
    const faults: unknown[] = [];
    const fixture = createFixture({
      logger: { ...silentLogger, error: (...fault) => void faults.push(fault) },
    });
    const { port } = await fixture.server.listen("127.0.0.1", 0);
    const served = ["GET", "HEAD", "DELETE", "OPTIONS"];
    for (const method of [...METHODS, "BREW"].filter((name) => !served.includes(name))) {
      const response = await rawRequest(port, `${method} /v1/scan HTTP/1.1\r\nHost: localhost\r\n\r\n`);
      const want =
        method === "BREW" || method === "CONNECT" ? [400, undefined] : [405, "GET, HEAD, DELETE, OPTIONS"];
      expect([response.status, response.headers["allow"]], method).toEqual(want);
    }
    expect(faults).toEqual([]);
  });

  it.each([
    { name: "a truncated escape", path: "/v1/kv/%f", status: 400, code: "bad_request" },
    { name: "an invalid escape", path: "/v1/kv/%zz", status: 400, code: "bad_request" },
    { name: "any byte, escaped", path: "/v1/kv/%ff%00", status: 200, code: undefined },
    { name: "dots are not resolved", path: "/v1/kv/../../x", status: 200, code: undefined },
    { name: "unescaped bytes above ASCII", path: "/v1/kv/\xe9", status: 400, code: "bad_request" },
    { name: "the absolute form", path: "http://localhost/v1/kv/a", status: 200, code: undefined },
    { name: "a long URL", path: `/v1/kv?key=${"x".repeat(70_000)}`, status: 414, code: "uri_too_long" },
    { name: "a very long URL", path: `/v1/kv/${"x".repeat(400_000)}`, status: 414, code: "uri_too_long" },
    { name: "a space in the URL", path: "/v1/kv/a b", status: 400, code: "bad_request" },
  ])("$name: $status", async ({ path, status, code }) => {
    const { server, reads } = createFixture();
    const { port } = await server.listen("127.0.0.1", 0);
    const text = Buffer.from(`GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`, "latin1");
    const response = await rawRequest(port, text);
    expect({ status: response.status, code: response.headers["kvorum-code"] }).toEqual({ status, code });
    expect(reads).toHaveLength(status === 200 ? 1 : 0);
    if (path.endsWith("%00")) expect([...reads[0]!.key]).toEqual([0xff, 0]);
    if (path.includes("..")) expect(Buffer.from(reads[0]!.key).toString()).toBe("../../x");
  });

  it.each([
    { name: "large headers", text: `X: ${"x".repeat(70_000)}\r\n`, status: 431, code: "headers_too_large" },
    {
      name: "very large headers",
      text: `X: ${"x".repeat(1_000)}\r\n`.repeat(400),
      status: 431,
      code: "headers_too_large",
    },
    {
      name: "many headers",
      text: Array.from({ length: 5_000 }, (_, i) => `X-${i}: abcdefghij\r\n`).join(""),
      status: 431,
      code: "headers_too_large",
    },
    { name: "an invalid header name", text: "a b: c\r\n", status: 400, code: "bad_request" },
    {
      name: "two lengths",
      text: "Content-Length: 1\r\nContent-Length: 2\r\n",
      status: 400,
      code: "bad_request",
    },
    { name: "two hosts", text: "hOST: localhost\r\n", status: 400, code: "bad_request" },
  ])("$name: $status", async ({ text, status, code }) => {
    const { server } = createFixture();
    const { port } = await server.listen("127.0.0.1", 0);
    const response = await rawRequest(port, `PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\n${text}\r\n`);
    expect({ status: response.status, code: response.headers["kvorum-code"] }).toEqual({ status, code });
    expect(JSON.parse(response.body)).toMatchObject({ code, status, outcome: "not_applied" });
  });

  it("Expect: 100-continue gets 100, or an immediate rejection", async () => {
    const { server, writes } = createFixture();
    const { port } = await server.listen("127.0.0.1", 0);
    const head = (bytes: number): string =>
      `PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: ${bytes}\r\n\r\n`;
    expect((await rawRequest(port, head(5))).status).toBe(100);
    const refused = await rawRequest(port, head(9_000_000));
    expect(refused).toMatchObject({ status: 413, headers: { connection: "close" } });
    const small = await rawRequest(port, head(1024 * 1024 + 1));
    expect(small).toMatchObject({ status: 413, headers: { connection: "close" } });
    expect(writes).toHaveLength(0);
  });

  it("an unknown expectation is ignored", async () => {
    const { server } = createFixture();
    const { port } = await server.listen("127.0.0.1", 0);
    const head = "GET /v1/kv/k HTTP/1.1\r\nHost: localhost\r\nExpect: a miracle\r\n";
    expect((await rawRequest(port, `${head}\r\n`)).status).toBe(200);
  });

  it("a request without Host is rejected in HTTP/1.1 and served in 1.0", async () => {
    const { server } = createFixture();
    const { port } = await server.listen("127.0.0.1", 0);
    expect((await rawRequest(port, "GET /v1/kv/k HTTP/1.1\r\n\r\n")).status).toBe(400);
    expect((await rawRequest(port, "GET /v1/kv/k HTTP/1.0\r\n\r\n")).status).toBe(200);
  });

  it("input that is not HTTP gets an error response", async () => {
    const { server } = createFixture();
    const { port } = await server.listen("127.0.0.1", 0);
    const response = await rawRequest(port, "hello\r\n\r\n");
    expect(response.status).toBe(400);
    expect(JSON.parse(response.body)).toMatchObject({ code: "bad_request" });
  });

  it("an oversized value is rejected by its announced length, or else as it arrives", async () => {
    const { server, writes } = createFixture();
    const { port } = await server.listen("127.0.0.1", 0);
    const head = "PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\n";
    const announced = await rawRequest(port, `${head}Content-Length: 9000000\r\n\r\n`);
    expect(announced).toMatchObject({ status: 413, headers: { connection: "close" } });
    const mib = `100000\r\n${"x".repeat(1024 * 1024)}\r\n`;
    const chunked = await rawRequest(
      port,
      `${head}Transfer-Encoding: chunked\r\n\r\n${mib}1\r\nx\r\n0\r\n\r\n`,
    );
    expect(chunked.status).toBe(413);
    expect(JSON.parse(chunked.body)).toMatchObject({ code: "value_too_large", outcome: "not_applied" });
    expect(writes).toHaveLength(0);
    const exactly = await rawRequest(port, `${head}Transfer-Encoding: chunked\r\n\r\n${mib}0\r\n\r\n`);
    expect(exactly.status).toBe(200);
    expect((writes[0]!.operation as { value: Uint8Array }).value).toHaveLength(1024 * 1024);
  });

  it("bodies in flight are limited by a budget, which their responses release", async () => {
    const fixture = createFixture({
      limits: () => ({ maxValueBytes: 1_000_000, maxInflightBytes: 1_500_000 }),
    });
    const { port } = await fixture.server.listen("127.0.0.1", 0);
    const put = `PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000000\r\n\r\n${"x".repeat(1_000_000)}`;
    fixture.onWrite = () => undefined;
    const socket = connect({ host: "127.0.0.1", port }, () => socket.write(put));
    await expect.poll(() => fixture.writes.length).toBe(1);
    const refused = await rawRequest(port, put);
    expect(refused.status).toBe(429);
    expect(JSON.parse(refused.body)).toMatchObject({ code: "too_busy", outcome: "not_applied" });
    fixture.onWrite = () => ({ kind: "put", revision: 1, ...served });
    // The first client disconnects, which releases its reservation.
    socket.resetAndDestroy();
    await expect.poll(async () => (await rawRequest(port, put)).status).toBe(200);
  });

  it("while draining, everything but /healthz gets 503 and closes its connection", async () => {
    const fixture = createFixture();
    const { port } = await fixture.server.listen("127.0.0.1", 0);
    fixture.server.drain();
    const get = (path: string) => rawRequest(port, `GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`);
    const response = await rawRequest(
      port,
      "PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nx",
    );
    expect(response).toMatchObject({ status: 503, headers: { connection: "close", "retry-after": "1" } });
    expect(JSON.parse(response.body)).toMatchObject({ code: "unavailable", outcome: "not_applied" });
    expect((await get("/healthz")).status).toBe(200);
    expect((await get("/readyz")).status).toBe(503);
  });

  it("a request in flight during shutdown gets its response before the connection closes", async () => {
    const fixture = createFixture();
    const { port } = await fixture.server.listen("127.0.0.1", 0);
    fixture.onRead = () => undefined;
    const pending = rawRequest(port, "GET /v1/kv/k HTTP/1.1\r\nHost: localhost\r\n\r\n");
    await expect.poll(() => fixture.reads.length).toBe(1);
    const closed = fixture.server.close(10_000);
    fixture.respondToRead({ kind: "absent", ...served });
    expect(await pending).toMatchObject({ status: 404, headers: { connection: "close" } });
    await closed;
  });

  it("pipelined requests get their responses in order", async () => {
    const fixture = createFixture();
    const { port } = await fixture.server.listen("127.0.0.1", 0);
    const one = "GET /v1/kv/k HTTP/1.1\r\nHost: localhost\r\n\r\n";
    const put = "PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 3\r\n\r\nabc";
    const last = "GET /healthz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    const socket = connect(port, "127.0.0.1");
    socket.write(put + one + put + one + last);
    const responses = await text(socket);
    expect(responses.match(/HTTP\/1\.1 \d+/g)).toEqual(Array.from({ length: 5 }, () => "HTTP/1.1 200"));
    expect([fixture.reads.length, fixture.writes.length]).toEqual([2, 2]);
  });
});

describe("access", () => {
  const tokens = parseTokenFile("reader read\nwriter write users/\nchief admin\n") as TokenRule[];
  it.each([
    { token: undefined, method: "GET", url: "/v1/kv/k", status: 401 },
    { token: "wrong", method: "GET", url: "/v1/kv/k", status: 401 },
    { token: "reader", method: "GET", url: "/v1/kv/k", status: 200 },
    { token: "reader", method: "PUT", url: "/v1/kv/k", status: 403 },
    { token: "writer", method: "PUT", url: "/v1/kv/users/1", status: 200 },
    { token: "writer", method: "GET", url: "/v1/kv/users/1", status: 200 },
    { token: "writer", method: "PUT", url: "/v1/kv/k", status: 403 },
    { token: "writer", method: "DELETE", url: "/v1/kv?key=users", status: 403 },
    { token: "chief", method: "DELETE", url: "/v1/kv/k", status: 200 },
    { token: "reader", method: "GET", url: "/v1/admin/nodes", status: 200 },
    { token: "writer", method: "GET", url: "/v1/admin/nodes", status: 403 },
    { token: undefined, method: "GET", url: "/v1/admin/nodes", status: 401 },
    { token: undefined, method: "GET", url: "/metrics", status: 401 },
    { token: undefined, method: "GET", url: "/docs", status: 200 },
    { token: undefined, method: "GET", url: "/docs/rapidoc.js", status: 200 },
    { token: undefined, method: "GET", url: "/openapi.json", status: 200 },
    { token: "reader", method: "GET", url: "/metrics", status: 200 },
    { token: "writer", method: "GET", url: "/metrics", status: 403 },
    { token: undefined, method: "GET", url: "/healthz", status: 200 },
    { token: undefined, method: "GET", url: "/readyz", status: 200 },
    { token: undefined, method: "OPTIONS", url: "/v1/kv/k", status: 204 },
  ] as const)("$token $method $url: $status", async ({ token, method, url, status }) => {
    const { server } = createFixture({ tokens });
    const authorization = token === undefined ? {} : { authorization: `Bearer ${token}` };
    const response = await server.inject({ method, url, headers: { ...local, ...authorization } });
    expect(response.statusCode).toBe(status);
    if (status === 401) expect(response.headers["www-authenticate"]).toBe("Bearer");
  });
});

describe("browsers", () => {
  it("an allowed origin can read responses and errors, and send a preflight", async () => {
    const fixture = createFixture({ corsOrigins: ["https://app.example"] });
    const headers = { ...local, origin: "https://app.example" };
    const get = await fixture.server.inject({ method: "GET", url: "/v1/kv/k", headers });
    expect(get.headers).toMatchObject({
      "access-control-allow-origin": "https://app.example",
      vary: "Origin",
    });
    expect(get.headers["access-control-expose-headers"]).toContain("ETag");
    const bad = await fixture.server.inject({ method: "GET", url: "/v1/kv", headers });
    expect(bad.headers["access-control-allow-origin"]).toBe("https://app.example");
    const preflight = await fixture.server.inject({
      method: "OPTIONS",
      url: "/v1/kv/k",
      headers: {
        ...headers,
        "access-control-request-method": "PUT",
        "access-control-request-headers": "if-match",
      },
    });
    expect(preflight.statusCode).toBe(204);
    expect(preflight.headers).toMatchObject({
      allow: "GET, HEAD, PUT, DELETE, POST, OPTIONS",
      "access-control-allow-methods": "GET, HEAD, PUT, DELETE, POST",
      "access-control-allow-headers": "if-match",
    });
  });

  it("a request without an origin gets no CORS headers", async () => {
    const { server } = createFixture();
    const response = await server.inject({ method: "GET", url: "/v1/kv/k", headers: local });
    expect(response.headers["access-control-allow-origin"]).toBeUndefined();
  });
});

describe("placement's API", () => {
  it.each([
    { url: "/v1/admin/cluster", want: { operation: "cluster.get", parameters: {} } },
    {
      url: "/v1/admin/shards?limit=5&cursor=9",
      want: { operation: "shards.list", parameters: { limit: 5, cursor: "9" } },
    },
    { url: "/v1/admin/nodes/n%31", want: { operation: "nodes.get", parameters: { name: "n1" } } },
    {
      url: "/v1/admin/shards?node=n1&state=healthy",
      want: { operation: "shards.list", parameters: { node: "n1", state: "healthy" } },
    },
    { url: "/v1/admin/shards/7", want: { operation: "shards.get", parameters: { id: 7 } } },
    { url: "/v1/admin/keyspaces", want: { operation: "keyspaces.list", parameters: {} } },
    { url: "/v1/admin/config", want: { operation: "config.get", parameters: {} } },
  ])("$url", async ({ url, want }) => {
    const { server, adminRequests } = createFixture();
    const response = await server.inject({ method: "GET", url, headers: local });
    expect(response.statusCode).toBe(200);
    expect(response.headers["kvorum-served-by"]).toBe("n1");
    expect(adminRequests).toEqual([want]);
  });

  it("locate sends the key's bytes; problems come through with their fields", async () => {
    const fixture = createFixture();
    fixture.onAdmin = () => ({ kind: "error", code: "blocked", detail: "no", extra: { blockers: [1] } });
    const url = "/v1/admin/locate?key=%ff&keyspace=x";
    const response = await fixture.server.inject({ method: "GET", url, headers: local });
    expect(fixture.adminRequests).toEqual([
      { operation: "locate", parameters: { key: Buffer.of(0xff), keyspace: "x" } },
    ]);
    expect(response.statusCode).toBe(409);
    expect(response.json()).toMatchObject({ code: "blocked", blockers: [1] });
  });
});

describe("for operators", () => {
  it("readiness reports why the node is not ready", async () => {
    const { server } = createFixture({
      readiness: () => ({ ready: false, reasons: ["routes are not loaded"] }),
    });
    const response = await server.inject({ method: "GET", url: "/readyz", headers: local });
    expect(response.statusCode).toBe(503);
    expect(response.json()).toMatchObject({ code: "unavailable", reasons: ["routes are not loaded"] });
  });

  it("metrics: names begin with kvorum_ and end in a unit, _total or _info, each family once", async () => {
    const { server } = createFixture({
      collect: () => [{ kvorum_rpc_failed_total: { timeout: 5, lost: 6 } }],
    });
    for (const url of ["/v1/kv/k", "/v1/kv", "/nothing"]) {
      await server.inject({ method: "GET", url, headers: local });
    }
    const { body, headers } = await server.inject({ method: "GET", url: "/metrics", headers: local });
    expect(headers["content-type"]).toContain("text/plain");
    expect(body).toContain('kvorum_rpc_failed_total{kind="timeout"} 5');
    expect(body).toContain('kvorum_http_requests_total{resource="key",method="GET",status="200"} 1');
    expect(body).toContain('kvorum_http_request_duration_seconds_bucket{resource="key",le="+Inf"} 2');
    expect(body).toContain('kvorum_http_request_duration_seconds_count{resource="key"} 2');
    expect(body).toContain("kvorum_router_writes_total 0");
    const families = [...body.matchAll(/^# TYPE (\S+) /gm)].map((match) => match[1]!);
    expect(families.length).toBeGreaterThan(20);
    expect(new Set(families).size).toBe(families.length);
    for (const name of families)
      expect(name).toMatch(/^kvorum_[a-z0-9_]+_(total|bytes|seconds|requests|records|info)$/);
  });

  it("documents are served", async () => {
    const { server } = createFixture();
    const get = (url: string) => server.inject({ method: "GET", url, headers: local });
    expect((await get("/openapi.json")).json()).toMatchObject({
      openapi: "3.1.0",
      info: { version: "0.0.1" },
    });
    const start = await get("/");
    expect([start.statusCode, start.headers.location]).toEqual([307, "/docs"]);
    expect(start.body).toBe("Kvorum 0.0.1: see /docs, or /openapi.json for the OpenAPI document\n");
    const docs = await get("/docs");
    expect(docs.body).toContain('spec-url="/openapi.json"');
    expect(docs.headers["content-security-policy"]).toContain("script-src 'self';");
    const [, script = ""] = /<script type="module" src="([^"]+)">/.exec(docs.body) ?? [];
    expect((await get(script)).headers["content-type"]).toContain("text/javascript");
    expect((await get(script)).body).toContain("rapi-doc");
    expect((await get("/docs/errors")).body).toContain('id="timeout"');
    expect((await get("/healthz")).json()).toEqual({ status: "ok" });
  });

  it("request ids: the caller's if it is valid, otherwise a unique generated one", async () => {
    const { server } = createFixture();
    const idOf = async (id?: string) =>
      (
        await server.inject({
          method: "GET",
          url: "/healthz",
          headers: { ...local, ...(id && { "x-request-id": id }) },
        })
      ).headers["kvorum-request-id"];
    expect(await idOf("abc")).toBe("abc");
    const own = [await idOf(), await idOf("with space"), await idOf("x".repeat(129))];
    expect(new Set(own).size).toBe(3);
    for (const id of own) expect(id).toMatch(/^[0-9a-f]{8}-[0-9a-z]+$/);
  });
});
