// @module-tag slow
import { connect } from "node:net";
import { describe, expect, it, onTestFinished } from "vitest";
import { decode, encode } from "#proto";
import type { Failure } from "#router/routing";
import { parseTokenFile, type TokenRule } from "../../auth/access.ts";
import { type HttpFixture, httpFixtures, outcomeWith, served } from "../../testing/fixture.ts";

const createFixture = httpFixtures(onTestFinished);

const local = { host: "localhost", "content-type": "application/json" };

function post(
  fixture: HttpFixture,
  payload: object | string | Buffer,
  headers: object = {},
  url = "/v1/batch",
) {
  return fixture.server.inject({ method: "POST", url, headers: { ...local, ...headers }, payload });
}

describe("a batch", () => {
  it("in bulk has one shared command", async () => {
    const fixture = createFixture();
    fixture.onRun = () => ({ kind: "failed", code: "unavailable", detail: "", attempts: 0 });
    const ops = ["a", "b"].map((key) => ({ put: { key, value: "1", if_revision: 0 } }));
    await post(fixture, { ops }, { "kvorum-bulk": "1" });
    expect([fixture.writes.length, fixture.txns.length]).toEqual([0, 1]);
  });

  it("runs each kind of operation, and returns the results in order", async () => {
    const fixture = createFixture();
    fixture.onRun = ({ txn }) => {
      const [op] = txn.then;
      const result =
        op?.kind === "touch"
          ? ({ kind: "touched", revision: 3, expiresMs: 0 } as const)
          : ({ kind: "counted", value: 8, revision: 4 } as const);
      return {
        replayed: false,
        kind: "applied",
        succeeded: true,
        results: [result],
        ...served,
        shard: 9,
      };
    };
    fixture.onWrite = ({ operation }) =>
      operation.kind === "put"
        ? { kind: "put", revision: 1, ...served }
        : { kind: "deleted", deleted: true, revision: 2, ...served, servedBy: 1 };
    const ops = [
      { put: { key: "a", value: "1" } },
      { get: { key: "b" } },
      { delete: { key: "c", if_revision: 5 } },
      { touch: { key: "d", ttl: "1s" } },
      { increment: { key: "e", by: 8 } },
    ];
    const response = await post(fixture, { ops }, {}, "/v1/ks/other/batch?timeout=2s");
    expect(response.statusCode).toBe(200);
    expect(response.json()).toEqual({
      results: [
        { revision: 1 },
        { value: "value", revision: 42, content_type: "text/plain" },
        { deleted: true, revision: 2 },
        { revision: 3, expires: "1970-01-01T00:00:00.000Z" },
        { value: 8, revision: 4 },
      ],
    });
    expect(response.headers).toMatchObject({ "kvorum-shard": "7, 9", "kvorum-served-by": "n1, n2" });
    for (const { keyspace, timeoutMs } of [...fixture.writes, ...fixture.reads, ...fixture.txns]) {
      expect(keyspace).toBe("other");
      expect(timeoutMs).toBeGreaterThan(1_000);
      expect(timeoutMs).toBeLessThanOrEqual(2_000);
    }
    expect([fixture.writes.length, fixture.reads.length, fixture.txns.length]).toEqual([2, 1, 2]);
  });

  it("reads at the requested consistency level", async () => {
    const fixture = createFixture();
    await post(fixture, { ops: [{ get: { key: "a" } }] }, {}, "/v1/batch?max_staleness=500ms");
    await post(fixture, { ops: [{ get: { key: "a" } }] });
    expect(fixture.reads).toMatchObject([
      { consistency: "stale", maxStalenessMs: 500 },
      { consistency: "linearizable" },
    ]);
  });

  it("a failed operation gets its own error and does not affect the others", async () => {
    const fixture = createFixture({ tokens: parseTokenFile("writer write u/\n") as TokenRule[] });
    fixture.onWrite = ({ key }) => {
      const name = Buffer.from(key).toString();
      if (name === "u/412")
        return { kind: "rejected", reason: "precondition_failed", revision: 9, ...served };
      if (name === "u/504")
        return { kind: "failed", code: "timeout", detail: "d", outcome: "unknown", attempts: 1 };
      return { kind: "put", revision: 1, ...served };
    };
    fixture.onRun = () =>
      outcomeWith({
        kind: "applied",
        succeeded: true,
        results: [{ kind: "rejected", reason: "not_a_number", revision: 5 }],
      });
    fixture.onRead = () => ({ kind: "absent", ...served });
    const ops = [
      { put: { key: "u/good", value: "" } },
      { put: { key: "", value: "" } },
      { put: { key: "u/k", value: "", ttl: "5" } },
      { put: { key: "u/k", value: "x".repeat(1024 * 1024 + 1) } },
      { put: { key: "foreign", value: "" } },
      { put: { key: "u/412", value: "" } },
      { put: { key: "u/504", value: "" } },
      { increment: { key: "u/text", by: 1 } },
      { get: { key: "u/absent" } },
      { get: { key: "foreign" } },
    ];
    const headers = { authorization: "Bearer writer", "x-request-id": "me-1" };
    const response = await post(fixture, { ops }, headers);
    const { results } = response.json() as { results: { error?: { code: string; outcome?: string } }[] };
    expect(response.statusCode).toBe(200);
    expect(results.map(({ error }) => `${error?.code} ${error?.outcome}`)).toEqual([
      "undefined undefined",
      "key_empty not_applied",
      "bad_parameter not_applied",
      "value_too_large not_applied",
      "forbidden not_applied",
      "precondition_failed not_applied",
      "timeout unknown",
      "not_a_number not_applied",
      "undefined undefined",
      "forbidden undefined",
    ]);
    expect(results[5]?.error).toMatchObject({
      status: 412,
      revision: 9,
      retryable: false,
      request_id: "me-1",
    });
    expect(results[8]).toEqual({ value: null, revision: 0 });
  });

  it("operations on one key wait for each other, others do not", async () => {
    const fixture = createFixture();
    const begun: string[] = [];
    fixture.onWrite = ({ key, operation }) => {
      begun.push(`${operation.kind} ${Buffer.from(key)}`);
      return { kind: "put", revision: begun.length, ...served };
    };
    fixture.onRead = ({ key }) => {
      begun.push(`get ${Buffer.from(key)}`);
      return undefined;
    };
    const ops = [{ get: { key: "a" } }, { put: { key: "a", value: "" } }, { put: { key: "b", value: "" } }];
    const response = post(fixture, { ops });
    await expect.poll(() => begun).toEqual(["put b", "get a"]);
    fixture.respondToRead({ kind: "absent", ...served });
    expect((await response).json().results).toEqual([
      { value: null, revision: 0 },
      { revision: 3 },
      { revision: 1 },
    ]);
  });

  it("consecutive writes to one key are sent to its shard as one request", async () => {
    const fixture = createFixture();
    fixture.onRun = () =>
      outcomeWith({
        kind: "applied",
        succeeded: true,
        results: [
          { kind: "put", revision: 1 },
          { kind: "rejected", reason: "precondition_failed", revision: 1 },
          { kind: "deleted", deleted: true, revision: 2 },
        ],
      });
    const ops = [
      { put: { key: "a", value: "" } },
      { put: { key: "b", value: "" } },
      { put: { key: "a", value: "", if_revision: 9 } },
      { delete: { key: "a" } },
      { get: { key: "a" } },
    ];
    const { results } = (await post(fixture, { ops })).json();
    expect(results).toMatchObject([
      { revision: 1 },
      { revision: 42 },
      { error: { code: "precondition_failed", revision: 1 } },
      { deleted: true, revision: 2 },
      { value: "value" },
    ]);
    expect([fixture.txns.length, fixture.writes.length, fixture.reads.length]).toEqual([1, 1, 1]);
    expect(fixture.txns[0]?.txn).toMatchObject({ mode: "independent", then: [{}, {}, {}] });
  });

  it("with an Idempotency-Key each write gets a key derived from its position, and gets are read again", async () => {
    const fixture = createFixture();
    fixture.onRun = ({ id }) =>
      outcomeWith(
        { kind: "applied", succeeded: true, results: [{ kind: "put", revision: 1 }] },
        id === "x 3",
      );
    const put = { put: { key: "a", value: "" } };
    const response = await post(
      fixture,
      { ops: [put, { get: { key: "a" } }, put, put] },
      { "idempotency-key": "x" },
    );
    expect(fixture.txns.map(({ id }) => id)).toEqual(["x 0", "x 2", "x 3"]);
    expect(response.headers["idempotent-replay"]).toBe("true");
    expect(response.json().results).toHaveLength(4);
    const bad = await post(fixture, { ops: [put] }, { "idempotency-key": "x y" });
    expect(bad.json()).toMatchObject({ status: 400, code: "bad_parameter" });
  });

  it("only the gets that exceed 16 MiB of response fail", async () => {
    const fixture = createFixture({
      limits: () => ({ maxValueBytes: 8 * 2 ** 20, maxInflightBytes: 64 * 2 ** 20 }),
    });
    const value = Buffer.alloc(6 * 2 ** 20, "x");
    fixture.onRead = ({ key }) => ({
      kind: "found",
      stored: { revision: 1, contentType: "a/b", value: key[0] === 0x73 ? Buffer.of(0x78) : value },
      ...served,
    });
    const ops = ["1", "2", "3", "4", "small"].map((key) => ({ get: { key } }));
    const { results } = (await post(fixture, { ops })).json() as { results: { error?: object }[] };
    expect(results.map(({ error }) => error === undefined)).toEqual([true, true, false, false, true]);
    expect(results[2]?.error).toMatchObject({ code: "request_too_large", status: 413 });
    expect(results[2]?.error).not.toHaveProperty("outcome");
  });

  it("values that are read count as bytes in flight", async () => {
    const fixture = createFixture({ limits: () => ({ maxValueBytes: 3_000, maxInflightBytes: 8_000 }) });
    const stored = { revision: 1, contentType: "a/b", value: Buffer.alloc(1_000, "x") };
    fixture.onRead = () => ({ kind: "found", stored, ...served });
    fixture.onWrite = () => undefined;
    const ops = Array.from({ length: 8 }, (_, i) => ({ get: { key: String(i) } }));
    const { port } = await fixture.server.listen("127.0.0.1", 0);
    const put = `PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 3000\r\n\r\n${"x".repeat(3_000)}`;
    const other = connect({ host: "127.0.0.1", port }, () => other.write(put));
    await expect.poll(() => fixture.writes.length).toBe(1);
    const { results } = (await post(fixture, { ops })).json() as { results: { error?: { code: string } }[] };
    expect(results.filter(({ error }) => error === undefined)).toHaveLength(4);
    expect(results.at(-1)?.error).toMatchObject({ code: "too_busy", retryable: true, retry_after_ms: 200 });
    // The response releases the reservation.
    expect((await post(fixture, { ops: ops.slice(0, 4) })).json().results[3]).not.toHaveProperty("error");
    other.destroy();
  });

  it.each<{ failure: Failure; status: number }>([
    {
      failure: {
        kind: "failed",
        code: "unavailable",
        detail: "d",
        outcome: "not_applied",
        attempts: 0,
        retryAfterMs: 1_000,
      },
      status: 503,
    },
    {
      failure: { kind: "failed", code: "no_such_keyspace", detail: "d", outcome: "not_applied", attempts: 0 },
      status: 404,
    },
  ])("fails as a whole if no shard was contacted: $failure.code", async ({ failure, status }) => {
    const fixture = createFixture();
    fixture.onWrite = () => failure;
    const response = await post(fixture, { ops: [{ delete: { key: "a" } }, { delete: { key: "b" } }] });
    expect(response.statusCode).toBe(status);
    expect(response.json()).toMatchObject({ code: failure.code, outcome: "not_applied" });
    expect(response.headers["retry-after"]).toBe(failure.retryAfterMs === undefined ? undefined : "1");
  });

  it("an empty batch succeeds", async () => {
    const response = await post(createFixture(), { ops: [] });
    expect([response.statusCode, response.json()]).toEqual([200, { results: [] }]);
  });

  it("accepts and returns MessagePack, and follows Accept", async () => {
    const fixture = createFixture();
    fixture.onRead = () => ({
      kind: "found",
      stored: { revision: 2 ** 50, contentType: "a/b", value: Buffer.of(0xff) },
      ...served,
    });
    const ops = [
      { put: { key: Buffer.of(0xff, 0), value: "text" } },
      { get: { key: "k" } },
      { get: { key: Buffer.alloc(0) } },
    ];
    const type = "application/msgpack";
    const payload = Buffer.from(encode({ ops }));
    const response = await post(fixture, payload, { "content-type": type });
    expect(response.headers["content-type"]).toBe(type);
    expect(decode(response.rawPayload)).toEqual({
      results: [
        { revision: 42 },
        { value: new Uint8Array([0xff]), revision: 2 ** 50, content_type: "a/b" },
        { error: expect.objectContaining({ code: "key_empty" }) },
      ],
    });
    expect([...fixture.writes[0]!.key]).toEqual([0xff, 0]);
    const asJson = await post(fixture, payload, { "content-type": type, accept: "application/json" });
    expect(asJson.json().results[1]).toEqual({
      value: { base64: "/w==" },
      revision: 2 ** 50,
      content_type: "a/b",
    });
  });
});

it("MessagePack strings are preserved byte for byte, even if they are not UTF-8", async () => {
  const fixture = createFixture();
  const value = Buffer.from(`\ufeff${"é".repeat(200)}`);
  const put = { key: "k", value: value.toString(), content_type: "a/b", ttl: "5s" };
  const ops = [{ put }, { delete: { key: "~" } }, { delete: { key: { base64: "/w==" } } }];
  const payload = Buffer.from(encode({ ops }));
  payload[payload.indexOf("~")] = 0xff;
  await post(fixture, payload, { "content-type": "application/msgpack" });
  const [[op] = [], deletions] = fixture.txns.map(({ txn }) => txn.then);
  expect(op).toMatchObject({ kind: "put", contentType: "a/b", lifetime: { kind: "for", ms: 5_000 } });
  expect(op?.kind === "put" && value.equals(op.value)).toBe(true);
  expect(deletions?.map(({ key }) => [...key])).toEqual([[0xff], [0xff]]);
});

describe("a batch that is rejected as a whole", () => {
  const many = { ops: Array.from({ length: 1_001 }, () => ({ get: { key: "k" } })) };
  const json = "application/json";
  it.each([
    { name: "no body", payload: "", status: 400, code: "bad_request" },
    { name: "no JSON", payload: "{", status: 400, code: "bad_request" },
    { name: "no UTF-8", payload: Buffer.of(0x22, 0xff, 0x22), status: 400, code: "bad_request" },
    { name: "a list", payload: "[]", status: 400, code: "bad_request" },
    { name: "no operations", payload: "{}", status: 400, code: "bad_request" },
    { name: "an extra field", payload: '{"ops":[],"more":1}', status: 400, code: "bad_request" },
    {
      name: "an unknown operation",
      payload: '{"ops":[{"get":{"key":"k"}},{"cas":{}}]}',
      status: 400,
      code: "bad_request",
    },
    { name: "too many", payload: JSON.stringify(many), status: 400, code: "bad_request" },
    { name: "very deep", payload: "[".repeat(2_000_000), status: 400, code: "bad_request" },
    {
      name: "deeply nested JSON",
      payload: `{"ops":[${"[".repeat(1_000_000)}${"]".repeat(1_000_000)}]}`,
      status: 400,
      code: "bad_request",
    },
    { name: "more than 4 MiB", payload: " ".repeat(4 * 2 ** 20 + 1), status: 413, code: "request_too_large" },
    { name: "no type", type: "", payload: "{}", status: 415, code: "unsupported_media_type" },
    { name: "another type", type: "text/plain", payload: "{}", status: 415, code: "unsupported_media_type" },
    {
      name: "another charset",
      type: `${json}; charset=latin1`,
      payload: "{}",
      status: 415,
      code: "unsupported_media_type",
    },
    { name: "compressed", encoding: "gzip", payload: "{}", status: 415, code: "unsupported_media_type" },
    {
      name: "no acceptable response type",
      accept: "text/html",
      payload: '{"ops":[]}',
      status: 406,
      code: "not_acceptable",
    },
    {
      name: "no MessagePack",
      type: "application/msgpack",
      payload: Buffer.of(0xdd, 255, 255, 255, 255),
      status: 400,
      code: "bad_request",
    },
    {
      name: "an unknown parameter",
      url: "/v1/batch?ttl=1s",
      payload: '{"ops":[]}',
      status: 400,
      code: "bad_parameter",
    },
    {
      name: "an invalid keyspace name",
      url: "/v1/ks/A/batch",
      payload: '{"ops":[]}',
      status: 404,
      code: "no_such_keyspace",
    },
  ])("$name: $status $code", async ({ payload, type = json, encoding, accept, url, status, code }) => {
    const fixture = createFixture();
    const headers = {
      "content-type": type,
      ...(encoding === undefined ? {} : { "content-encoding": encoding }),
      ...(accept === undefined ? {} : { accept }),
    };
    const response = await post(fixture, payload, headers, url);
    expect({ status: response.statusCode, ...response.json() }).toMatchObject({
      status,
      code,
      outcome: "not_applied",
    });
    expect([...fixture.reads, ...fixture.writes]).toEqual([]);
  });

  it("rejects conditional headers instead of ignoring them", async () => {
    const fixture = createFixture();
    for (const url of ["/v1/batch", "/v1/txn"]) {
      const response = await post(fixture, { then: [{ delete: { key: "k" } }] }, { "if-match": "*" }, url);
      expect(response.json()).toMatchObject({ status: 400, code: "bad_parameter" });
    }
    expect(fixture.txns).toEqual([]);
  });

  it("supports only POST", async () => {
    const response = await createFixture().server.inject({ method: "GET", url: "/v1/batch", headers: local });
    expect([response.statusCode, response.headers["allow"]]).toEqual([405, "POST, OPTIONS"]);
  });
});
