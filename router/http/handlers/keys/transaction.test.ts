import { describe, expect, it, onTestFinished } from "vitest";
import { emptyTxn, type Txn, type TxnResult } from "#proto";
import { parseTokenFile, type TokenRule } from "../../auth/access.ts";
import { type HttpFixture, httpFixtures, outcomeWith, served } from "../../testing/fixture.ts";

const createFixture = httpFixtures(onTestFinished);

const local = { host: "localhost", "content-type": "application/json" };

function post(fixture: HttpFixture, payload: object | string, headers: object = {}, url = "/v1/txn") {
  return fixture.server.inject({ method: "POST", url, headers: { ...local, ...headers }, payload });
}

const key = Buffer.from("k");

describe("a transaction", () => {
  it("R87: omits its results with Kvorum-Results: none, and rejects any other value", async () => {
    const fixture = createFixture();
    fixture.onRun = () => outcomeWith({ kind: "applied", succeeded: true, results: [{ kind: "absent" }] });
    const body = { then: [{ get: { key: "k" } }] };
    const response = await post(fixture, body, { "kvorum-results": "none" });
    expect(response.json()).toEqual({ succeeded: true, results: [] });
    expect((await post(fixture, body, { "kvorum-results": "all" })).statusCode).toBe(400);
    expect(fixture.txns).toMatchObject([{ omitsResults: true }]);
  });

  it("is sent as one transaction, and returns its results", async () => {
    const fixture = createFixture();
    fixture.onRun = () =>
      outcomeWith({
        kind: "applied",
        succeeded: false,
        results: [{ kind: "put", revision: 5 }, { kind: "absent" }],
      });
    const response = await post(
      fixture,
      {
        if: [
          { key: "k", revision: 0 },
          { key: "k", value: { base64: "dg==" } },
          { key: "k", exists: false },
        ],
        then: [{ get: { key: "k" } }],
        else: [{ put: { key: "k", value: "v", if_revision: 3 } }, { get: { key: "k" } }],
      },
      {},
      "/v1/ks/other/txn?timeout=3s",
    );
    expect(response.statusCode).toBe(200);
    expect(response.json()).toEqual({
      succeeded: false,
      results: [{ revision: 5 }, { value: null, revision: 0 }],
    });
    expect(response.headers).toMatchObject({ "kvorum-shard": "7", "kvorum-served-by": "n2" });
    const txn: Txn = {
      ...emptyTxn,
      if: [
        { kind: "revision", key, revision: 0 },
        { kind: "value", key, value: Buffer.from("v") },
        { kind: "exists", key, exists: false },
      ],
      then: [{ kind: "get", key }],
      else: [
        {
          kind: "put",
          key,
          value: Buffer.from("v"),
          contentType: "application/octet-stream",
          condition: { match: [3] },
        },
        { kind: "get", key },
      ],
    };
    const requester = expect.anything();
    expect(fixture.txns).toEqual([{ keyspace: "other", timeoutMs: 3_000, isRebuild: false, txn, requester }]);
  });

  type Aborted = Extract<TxnResult, { kind: "aborted" }>;
  it.each<{ result: Aborted; status: number; detail: string }>([
    {
      result: {
        kind: "aborted",
        succeeded: true,
        index: 2,
        rejection: { kind: "rejected", reason: "precondition_failed", revision: 9 },
      },
      status: 412,
      detail: "then[2]",
    },
    {
      result: {
        kind: "aborted",
        succeeded: false,
        index: 0,
        rejection: { kind: "rejected", reason: "not_a_number", revision: 1 },
      },
      status: 409,
      detail: "else[0]",
    },
    {
      result: {
        kind: "aborted",
        succeeded: true,
        index: 1,
        rejection: { kind: "rejected", reason: "out_of_range", revision: 1 },
      },
      status: 409,
      detail: "then[1]",
    },
    {
      result: {
        kind: "aborted",
        succeeded: true,
        index: 0,
        rejection: { kind: "rejected", reason: "not_found", revision: 0 },
      },
      status: 404,
      detail: "then[0]",
    },
    {
      result: {
        kind: "aborted",
        succeeded: true,
        index: 3,
        rejection: { kind: "rejected", reason: "request_too_large", revision: 1 },
      },
      status: 413,
      detail: "then[3]",
    },
  ])(
    "one failed operation fails the whole transaction: $result.rejection.reason",
    async ({ result, status, detail }) => {
      const fixture = createFixture();
      fixture.onRun = () => ({ replayed: false, ...result, ...served });
      const response = await post(fixture, { then: [{ get: { key: "k" } }] });
      expect(response.json()).toMatchObject({
        status,
        code: result.rejection.reason,
        op: result.index,
        succeeded: result.succeeded,
        outcome: "not_applied",
        detail: expect.stringContaining(detail),
      });
      expect(response.statusCode).toBe(status);
      expect(response.json().revision).toBe(
        result.rejection.reason === "precondition_failed" ? 9 : undefined,
      );
    },
  );

  it("is sent with its Idempotency-Key, and marks a replay", async () => {
    const fixture = createFixture();
    const result = { kind: "applied", succeeded: true, results: [] } as const;
    fixture.onRun = () => ({ replayed: true, ...result, ...served });
    const response = await post(fixture, { then: [{ get: { key: "k" } }] }, { "idempotency-key": "a" });
    expect([response.statusCode, response.headers["idempotent-replay"]]).toEqual([200, "true"]);
    expect(fixture.txns[0]?.id).toBe("a");
  });

  it("keys in several shards: the router's error is returned", async () => {
    const fixture = createFixture();
    const detail = "the keys are in the shards 3, 7";
    fixture.onRun = () => ({
      kind: "failed",
      code: "cross_shard",
      detail,
      outcome: "not_applied",
      ...served,
    });
    const response = await post(fixture, { then: [{ get: { key: "k" } }] });
    expect(response.json()).toMatchObject({
      status: 409,
      code: "cross_shard",
      detail,
      outcome: "not_applied",
    });
  });

  const get = { get: { key: "k" } };
  it.each([
    { name: "an empty transaction", body: {}, code: "bad_request" },
    { name: "no object", body: [], code: "bad_request" },
    { name: "an unknown part", body: { than: [get] }, code: "bad_request" },
    { name: "a part that is not an array", body: { then: get }, code: "bad_request" },
    {
      name: "too many operations",
      body: { then: Array(500).fill(get), else: Array(501).fill(get) },
      code: "bad_request",
    },
    { name: "an unknown operation", body: { then: [get, { cas: {} }] }, code: "bad_request", op: 1 },
    { name: "a bad key", body: { else: [{ get: { key: "" } }] }, code: "key_empty", op: 0 },
    { name: "a bad TTL", body: { then: [{ touch: { key: "k", ttl: "1" } }] }, code: "bad_parameter", op: 0 },
    { name: "a condition without a comparison", body: { if: [{ key: "k" }] }, code: "bad_request" },
    {
      name: "a condition with two comparisons",
      body: { if: [{ key: "k", revision: 1, exists: true }] },
      code: "bad_request",
    },
    { name: "an unknown condition", body: { if: [{ key: "k", version: 1 }] }, code: "bad_parameter" },
    {
      name: "a condition with an invalid revision",
      body: { if: [{ key: "k", revision: "1" }] },
      code: "bad_parameter",
    },
    {
      name: "a condition with an invalid boolean",
      body: { if: [{ key: "k", exists: 1 }] },
      code: "bad_parameter",
    },
    {
      name: "a condition with an invalid value",
      body: { if: [{ key: "k", value: null }] },
      code: "bad_parameter",
    },
  ])("$name: $code, nothing is sent", async ({ body, code, op }) => {
    const fixture = createFixture();
    const response = await post(fixture, JSON.stringify(body));
    expect([response.statusCode, fixture.txns]).toEqual([400, []]);
    expect(response.json()).toMatchObject({ code, outcome: "not_applied" });
    expect(response.json().op).toBe(op);
  });

  it.each([
    { token: "reader", body: { if: [{ key: "k", revision: 1 }], then: [get] }, status: 200 },
    { token: "reader", body: { then: [{ delete: { key: "k" } }] }, status: 403 },
    { token: "reader", body: { then: [get], else: [{ delete: { key: "k" } }] }, status: 403 },
    { token: "writer", body: { then: [{ delete: { key: "u/k" } }] }, status: 200 },
    {
      token: "writer",
      body: { if: [{ key: "k", exists: true }], then: [{ delete: { key: "u/k" } }] },
      status: 403,
    },
  ])("$token may $body: $status", async ({ token, body, status }) => {
    const fixture = createFixture({
      tokens: parseTokenFile("reader read\nwriter write u/\n") as TokenRule[],
    });
    const response = await post(fixture, body, { authorization: `Bearer ${token}` });
    expect([response.statusCode, fixture.txns.length]).toEqual([status, status === 200 ? 1 : 0]);
  });

  it("an oversized value is rejected before anything is sent", async () => {
    const fixture = createFixture();
    const body = { then: [get, { put: { key: "k", value: "x".repeat(2 ** 20 + 1) } }] };
    expect((await post(fixture, body)).json()).toMatchObject({ status: 413, code: "value_too_large", op: 1 });
    expect(fixture.txns).toEqual([]);
  });
});
