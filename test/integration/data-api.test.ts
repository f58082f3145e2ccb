import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { decode, encode } from "#proto";
import {
  type CallOptions,
  type HttpClient,
  header,
  type Reply,
  revisionOf,
  textOf,
} from "../support/client/http.ts";
import { printFigure } from "../support/figures.ts";
import { Cluster } from "../support/launcher/cluster.ts";
import { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";

const scope = new Scope();
let n1: HttpClient;
let n2: HttpClient;
let cluster: Cluster;

beforeAll(async () => {
  const folder = scope.folder();
  cluster = await Cluster.startHealthy({ folder, shards: 4, defer: (end) => scope.defer(end) });
  n1 = cluster.member("n1").client;
  n2 = cluster.member("n2").client;
});

afterAll(() => scope.end());

/** @param request - method and target; sent to n2, which leads only some of the shards */
async function ask(request: string, options: CallOptions = {}): Promise<Reply> {
  const [method = "", path = ""] = request.split(" ");
  return await n2.call(method, path, options);
}

function post(path: string, body: unknown): Promise<Reply> {
  return ask(`POST ${path}`, { body: JSON.stringify(body), headers: { "content-type": "application/json" } });
}

// biome-ignore lint/suspicious/noExplicitAny: answers are compared as they came
function jsonOf(reply: Reply): any {
  return JSON.parse(textOf(reply));
}

function failureOf(reply: Reply): object {
  const { code, outcome, retryable } = jsonOf(reply);
  expect(header(reply, "kvorum-code")).toBe(code);
  return { status: reply.status, code, outcome, retryable };
}

const revision = expect.any(Number);
const soon = expect.stringMatching(/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/);

describe("one key", () => {
  it("PUT creates a new revision each time, and a conditional PUT only if its condition holds", async () => {
    const first = await ask("PUT /v1/kv/put", { body: "a", headers: { "if-none-match": "*" } });
    expect(first.status).toBe(200);
    const { revision: at } = jsonOf(first);
    expect(revisionOf(first)).toBe(at);
    const taken = await ask("PUT /v1/kv/put", { body: "b", headers: { "if-none-match": "*" } });
    expect(failureOf(taken)).toEqual({
      status: 412,
      code: "precondition_failed",
      outcome: "not_applied",
      retryable: false,
    });
    expect(revisionOf(taken)).toBe(at);
    const refused = await ask("PUT /v1/kv/put", { body: "b", headers: { "if-none-match": `"7", "${at}"` } });
    expect(refused.status).toBe(412);
    const changed = await ask("PUT /v1/kv/put", { body: "b", headers: { "if-match": `"7", W/"${at}"` } });
    expect(jsonOf(changed).revision).toBeGreaterThan(at);
    const absent = await ask("PUT /v1/kv/put-absent", { body: "b", headers: { "if-match": "*" } });
    expect([absent.status, header(absent, "etag")]).toEqual([412, undefined]);
  });

  it("PUT with a TTL: GET reports the expiry, then the key is gone; without a TTL it stays", async () => {
    const put = await ask("PUT /v1/kv/ttl?ttl=1500ms", { body: "short", headers: { "content-type": "a/b" } });
    expect([put.status, jsonOf(put)]).toEqual([200, { revision: revisionOf(put) }]);
    const got = await n1.call("GET", "/v1/kv/ttl");
    expect([textOf(got), header(got, "content-type")]).toEqual(["short", "a/b"]);
    const leftMs = Date.parse(header(got, "kvorum-expires") ?? "") - Date.now();
    expect(leftMs).toBeLessThanOrEqual(1_500);
    await ask("PUT /v1/kv/ttl-taken?ttl=1s", { body: "x" });
    await ask("PUT /v1/kv/ttl-taken", { body: "y" });
    await until("it has expired", async () => (await ask("GET /v1/kv/ttl")).status === 404);
    const kept = await ask("GET /v1/kv/ttl-taken");
    expect([textOf(kept), header(kept, "kvorum-expires")]).toEqual(["y", undefined]);
  });

  it("GET, HEAD and DELETE", async () => {
    const at = revisionOf(await ask("PUT /v1/kv/get", { body: "value" }));
    const got = await ask("GET /v1/kv/get");
    expect([got.status, textOf(got), revisionOf(got)]).toEqual([200, "value", at]);
    expect((await ask("GET /v1/kv/get", { headers: { "if-none-match": `"${at}"` } })).status).toBe(304);
    expect(header(await ask("HEAD /v1/kv/get"), "content-length")).toBe("5");
    const kept = await ask("DELETE /v1/kv/get", { headers: { "if-match": '"1"' } });
    expect(failureOf(kept)).toMatchObject({ status: 412, outcome: "not_applied" });
    const removed = jsonOf(await ask("DELETE /v1/kv/get"));
    expect(removed).toEqual({ deleted: true, revision });
    expect(removed.revision).toBeGreaterThan(at);
    expect(jsonOf(await ask("DELETE /v1/kv/get"))).toEqual({ deleted: false, revision });
    expect((await ask("GET /v1/kv/get")).status).toBe(404);
  });

  it("POST increment on a counter, and on a value that is not one", async () => {
    const made = await ask("POST /v1/kv/count?increment=5&ttl=1h");
    expect([made.status, jsonOf(made)]).toEqual([
      200,
      { value: 5, revision: revisionOf(made), expires: soon },
    ]);
    const next = await n1.call("POST", "/v1/kv/count?increment=-7&ttl=5d");
    // The TTL applies only to the increment that creates the key.
    expect(jsonOf(next)).toEqual({ value: -2, revision, expires: jsonOf(made).expires });
    const got = await ask("GET /v1/kv/count");
    expect([textOf(got), header(got, "content-type")]).toEqual(["-2", "text/plain"]);
    await ask("PUT /v1/kv/count-text", { body: "five" });
    const refused = { outcome: "not_applied", retryable: false };
    expect(failureOf(await ask("POST /v1/kv/count-text?increment=1"))).toEqual({
      status: 409,
      code: "not_a_number",
      ...refused,
    });
    expect(failureOf(await ask(`POST /v1/kv/count?increment=${Number.MIN_SAFE_INTEGER}`))).toEqual({
      status: 409,
      code: "out_of_range",
      ...refused,
    });
    expect(failureOf(await ask("POST /v1/kv/count?increment=9007199254740992"))).toEqual({
      status: 400,
      code: "bad_parameter",
      ...refused,
    });
  });

  it("POST touch: a new TTL, the same revision", async () => {
    const at = revisionOf(await ask("PUT /v1/kv/touch?ttl=1s", { body: "x" }));
    const touched = await ask("POST /v1/kv/touch?touch=true&ttl=1h", { headers: { "if-match": `"${at}"` } });
    expect([touched.status, jsonOf(touched)]).toEqual([200, { revision: at, expires: soon }]);
    const stale = await ask("POST /v1/kv/touch?touch=true&ttl=1h", { headers: { "if-match": '"1"' } });
    expect([stale.status, revisionOf(stale)]).toEqual([412, at]);
    expect(failureOf(await ask("POST /v1/kv/touch-absent?touch=true&ttl=1h"))).toMatchObject({
      status: 404,
      code: "not_found",
      outcome: "not_applied",
    });
    expect(revisionOf(await ask("GET /v1/kv/touch"))).toBe(at);
  });
});

describe("a batch", () => {
  it("over all shards: every kind of operation, good and bad", async () => {
    await ask("PUT /v1/kv/b-text", { body: "five" });
    const reply = await post("/v1/batch", {
      ops: [
        { put: { key: "b1", value: "one", content_type: "text/x", ttl: "1h", if_revision: 0 } },
        { get: { key: "b1" } },
        { put: { key: "b1", value: "two", if_revision: 0 } },
        { put: { key: { base64: "/wA=" }, value: { base64: "/wA=" } } },
        { get: { key: { base64: "/wA=" } } },
        { increment: { key: "b-count", by: 2 } },
        { increment: { key: "b-count", by: 2 } },
        { increment: { key: "b-text", by: 2 } },
        { touch: { key: "b1", ttl: "2h" } },
        { touch: { key: "b-absent", ttl: "2h" } },
        { delete: { key: "b1", if_revision: 1 } },
        { delete: { key: "b1" } },
        { get: { key: "b1" } },
        { put: { key: "", value: "" } },
        { put: { key: "b2", value: "", ttl: "5" } },
        { put: { key: "b2", value: "x".repeat(2 ** 20 + 1) } },
      ],
    });
    const { results } = jsonOf(reply);
    const error = (code: string) => ({
      error: expect.objectContaining({ code, outcome: "not_applied", retryable: false }),
    });
    expect(results).toEqual([
      { revision },
      { value: "one", revision: results[0].revision, content_type: "text/x", expires: soon },
      error("precondition_failed"),
      { revision },
      { value: { base64: "/wA=" }, revision: results[3].revision, content_type: "application/octet-stream" },
      { value: 2, revision },
      { value: 4, revision },
      error("not_a_number"),
      { revision: results[0].revision, expires: soon },
      error("not_found"),
      error("precondition_failed"),
      { deleted: true, revision },
      { value: null, revision: 0 },
      error("key_empty"),
      error("bad_parameter"),
      error("value_too_large"),
    ]);
    expect(header(reply, "kvorum-shard")).toMatch(/^\d+(, \d+)+$/);
  });

  it("as MessagePack; rejected as a whole", async () => {
    const type = { "content-type": "application/msgpack" };
    const ops = [{ put: { key: Buffer.of(0xff), value: Buffer.of(0) } }, { get: { key: Buffer.of(0xff) } }];
    const reply = await ask("POST /v1/batch", { body: encode({ ops }), headers: type });
    expect(decode(reply.body)).toMatchObject({ results: [{ revision }, { value: new Uint8Array(1) }] });
    const many = Array.from({ length: 1_001 }, () => ({ get: { key: "k" } }));
    const refused = [
      [await post("/v1/batch", { ops: many }), 400, "bad_request"],
      [await post("/v1/batch", { ops: [{ compare: {} }] }), 400, "bad_request"],
      [await post("/v1/batch", { ops: [], pad: "x".repeat(4 * 2 ** 20) }), 413, "request_too_large"],
      [await ask("POST /v1/batch", { body: "{}" }), 415, "unsupported_media_type"],
      [await post("/v1/ks/elsewhere/batch", { ops: many.slice(1) }), 404, "no_such_keyspace"],
    ] as const;
    for (const [answer, status, code] of refused)
      expect(failureOf(answer)).toEqual({ status, code, outcome: "not_applied", retryable: false });
  });

  it("each get beyond 16 MiB of response fails", async () => {
    const value = "x".repeat(2 ** 20);
    const slow = { body: value, timeoutMs: 65_000 };
    for (let i = 0; i < 5; i++)
      expect((await ask(`PUT /v1/kv/large-${i}?timeout=60s`, slow)).status).toBe(200);
    const ops = Array.from({ length: 20 }, (_, i) => ({ get: { key: `large-${i % 5}` } }));
    const { results } = jsonOf(await post("/v1/batch?timeout=15s", { ops }));
    const codes = results.map((result: { error?: { code: string } }) => result.error?.code);
    expect(codes.filter((code: unknown) => code === undefined)).toHaveLength(15);
    expect(codes.filter((code: unknown) => code === "request_too_large")).toHaveLength(5);
  });

  it("a thousand at once, on as many keys and on one", async () => {
    const many = (ops: (i: number) => object) => ({ ops: Array.from({ length: 1_000 }, (_, i) => ops(i)) });
    const time = async (what: string, body: object): Promise<{ error?: object; value?: number }[]> => {
      const startMs = performance.now();
      const { results } = jsonOf(await post("/v1/batch?timeout=60s", body));
      printFigure(`${what}: ${(performance.now() - startMs).toFixed(0)} ms`);
      expect(results.filter(({ error }: { error?: object }) => error !== undefined)).toEqual([]);
      return results;
    };
    await time(
      "1,000 puts on 1,000 keys",
      many((i) => ({ put: { key: `m/${i}`, value: `${i}` } })),
    );
    await time(
      "1,000 gets",
      many((i) => ({ get: { key: `m/${i}` } })),
    );
    await time(
      "1,000 puts with a TTL",
      many((i) => ({ put: { key: `m/${i}`, value: `${i}`, ttl: "1h" } })),
    );
    const counted = await time(
      "1,000 increments of one key",
      many(() => ({ increment: { key: "one", by: 1 } })),
    );
    expect(counted.map(({ value }) => value)).toEqual(Array.from({ length: 1_000 }, (_, i) => i + 1));
  });
});

function under(id: string, more: CallOptions = {}): CallOptions {
  return { ...more, headers: { "idempotency-key": id, ...more.headers } };
}

const replayOf = (reply: Reply): string | undefined => header(reply, "idempotent-replay");

describe("an Idempotency-Key", () => {
  const uuidAt = (ms: number): string => {
    const time = ms.toString(16).padStart(12, "0");
    return `${time.slice(0, 8)}-${time.slice(8)}-7abc-8def-0123456789ab`;
  };
  it("a repeat through any node gets the first response and changes nothing", async () => {
    const first = await ask("POST /v1/kv/id-count?increment=5", under("count-1"));
    expect([first.status, replayOf(first), jsonOf(first).value]).toEqual([200, undefined, 5]);
    for (const client of [n1, n2]) {
      const again = await client.call("POST", "/v1/kv/id-count?increment=5&timeout=9s", under('"count-1"'));
      expect([again.status, replayOf(again), textOf(again)]).toEqual([200, "true", textOf(first)]);
    }
    const together = await Promise.all(
      Array.from({ length: 20 }, (_, i) =>
        (i % 2 === 0 ? n1 : n2).call("POST", "/v1/kv/id-count?increment=1", under("count-2")),
      ),
    );
    expect(new Set(together.map(textOf)).size).toBe(1);
    expect(together.filter((reply) => replayOf(reply) === undefined)).toHaveLength(1);
    expect(textOf(await ask("GET /v1/kv/id-count"))).toBe("6");
  });

  it("rejections are replayed too, and a different request under the same key is rejected", async () => {
    const refused = { body: "v", headers: { "if-match": '"1"' } };
    const first = await ask("PUT /v1/kv/id-put", under("put-1", refused));
    await ask("PUT /v1/kv/id-put", { body: "there" });
    const again = await n1.call("PUT", "/v1/kv/id-put", under("put-1", refused));
    expect([first.status, again.status, replayOf(again)]).toEqual([412, 412, "true"]);
    const others = [
      await ask("PUT /v1/kv/id-put", under("put-1", { ...refused, body: "w" })),
      await ask("PUT /v1/kv/id-put", under("put-1", { body: "v" })),
      await ask("PUT /v1/kv/id-put?ttl=1h", under("put-1", refused)),
      await ask("DELETE /v1/kv/id-put", under("put-1")),
    ];
    for (const other of others)
      expect(failureOf(other)).toEqual({
        status: 422,
        code: "idempotency_conflict",
        outcome: "not_applied",
        retryable: false,
      });
    // An idempotency key is scoped to one key.
    expect((await ask("DELETE /v1/kv/id-other", under("put-1"))).status).toBe(200);
  });

  it("a UUIDv7 carries its creation time", async () => {
    const hour = 3_600_000;
    const old = await ask("PUT /v1/kv/id-old", under(uuidAt(Date.now() - 25 * hour), { body: "v" }));
    expect(failureOf(old)).toMatchObject({ status: 409, code: "idempotency_expired", outcome: "unknown" });
    const early = await ask("PUT /v1/kv/id-old", under(uuidAt(Date.now() + hour), { body: "v" }));
    expect(failureOf(early)).toMatchObject({ status: 400, code: "bad_parameter", outcome: "not_applied" });
    expect((await ask("PUT /v1/kv/id-old", under(uuidAt(Date.now()), { body: "v" }))).status).toBe(200);
  });

  it("covers each operation of a batch by position, and a transaction as a whole", async () => {
    const type = { "content-type": "application/json" };
    const ops = [{ increment: { key: "id-b1", by: 1 } }, { increment: { key: "id-b2", by: 1 } }];
    const batch = (more: object[]) =>
      ask(
        "POST /v1/batch",
        under("batch-1", { body: JSON.stringify({ ops: [...ops, ...more] }), headers: type }),
      );
    const first = await batch([]);
    const longer = await batch([{ increment: { key: "id-b2", by: 1 } }]);
    expect([replayOf(first), replayOf(longer)]).toEqual([undefined, "true"]);
    expect(jsonOf(longer).results).toEqual([...jsonOf(first).results, { value: 2, revision }]);
    const body = JSON.stringify({ then: [{ increment: { key: "id-t", by: 1 } }] });
    const done = await ask("POST /v1/txn", under("txn-1", { body, headers: type }));
    const again = await n1.call("POST", "/v1/txn", under("txn-1", { body, headers: type }));
    expect([replayOf(again), textOf(again)]).toEqual(["true", textOf(done)]);
  });
});

describe("a transaction", () => {
  it("applies one of its two branches atomically", async () => {
    const body = {
      if: [
        { key: "{t}a", exists: false },
        { key: "{t}a", revision: 0 },
      ],
      then: [
        { put: { key: "{t}a", value: "1" } },
        { increment: { key: "{t}b", by: 4 } },
        { get: { key: "{t}a" } },
      ],
      else: [{ delete: { key: "{t}a" } }, { get: { key: "{t}a" } }],
    };
    const first = await post("/v1/txn", body);
    const { succeeded, results } = jsonOf(first);
    expect([first.status, succeeded]).toEqual([200, true]);
    expect(results).toEqual([
      { revision },
      { value: 4, revision },
      { value: "1", revision: results[0].revision, content_type: "application/octet-stream" },
    ]);
    expect(jsonOf(await post("/v1/txn", body))).toEqual({
      succeeded: false,
      results: [
        { deleted: true, revision },
        { value: null, revision: 0 },
      ],
    });
    const value = { if: [{ key: "{t}b", value: "4" }], then: [{ touch: { key: "{t}b", ttl: "1h" } }] };
    expect(jsonOf(await post("/v1/txn", value))).toMatchObject({
      succeeded: true,
      results: [{ expires: soon }],
    });
  });

  it("a failed operation fails the transaction and is named", async () => {
    await ask("PUT /v1/kv/%7Bf%7Dtext", { body: "five" });
    const failing: readonly [object, number, string][] = [
      [{ increment: { key: "{f}text", by: 1 } }, 409, "not_a_number"],
      [{ increment: { key: "{f}new", by: Number.MAX_SAFE_INTEGER } }, 409, "out_of_range"],
      [{ put: { key: "{f}text", value: "", if_revision: 0 } }, 412, "precondition_failed"],
      [{ touch: { key: "{f}absent", ttl: "1h" } }, 404, "not_found"],
    ];
    for (const [op, status, code] of failing) {
      const reply = await post("/v1/txn", { then: [{ increment: { key: "{f}new", by: 1 } }, op] });
      expect(failureOf(reply)).toEqual({ status, code, outcome: "not_applied", retryable: false });
      expect(jsonOf(reply)).toMatchObject({ op: 1, detail: expect.stringContaining("then[1]") });
    }
    expect((await ask("GET /v1/kv/%7Bf%7Dnew")).status).toBe(404);
  });

  it("spans shards, with a condition on a range", async () => {
    const then = Array.from({ length: 40 }, (_, i) => ({ put: { key: `wide/${i}`, value: "x" } }));
    const txn = { if: [{ prefix: "wide/", count: 0 }], then };
    expect(jsonOf(await post("/v1/txn", txn))).toMatchObject({ succeeded: true, results: { length: 40 } });
    expect(jsonOf(await post("/v1/txn", txn))).toEqual({ succeeded: false, results: [] });
  });

  it("of nearly 4 MiB, in one go", async () => {
    const value = "x".repeat(1_000_000);
    const then = Array.from({ length: 4 }, (_, i) => ({ put: { key: `{l}${i}`, value } }));
    expect((await post("/v1/txn", { then })).status).toBe(200);
    expect(textOf(await n1.call("GET", "/v1/kv/%7Bl%7D3"))).toBe(value);
    const read = await post("/v1/txn", { then: then.map((_, i) => ({ get: { key: `{l}${i}` } })) });
    expect(jsonOf(read).results).toHaveLength(4);
  });
});

describe("scans", () => {
  const keys = Array.from({ length: 250 }, (_, i) => `s/${String(i).padStart(3, "0")}`);
  const odd = ["s/\u0000", "s/é", "s/ÿ"].map((key) => Buffer.from(key, "latin1"));

  beforeAll(async () => {
    await post("/v1/batch", { ops: keys.map((key) => ({ put: { key, value: `of ${key}` } })) });
    for (const key of odd)
      await ask(`PUT /v1/kv?key=${key.toString("latin1").replace(/[^\w/]/g, escapeByte)}`);
  });

  const escapeByte = (byte: string): string => `%${byte.charCodeAt(0).toString(16).padStart(2, "0")}`;

  /** Fetches all pages, through both nodes in turn. */
  async function walk(query: string): Promise<unknown[]> {
    const found: unknown[] = [];
    for (let cursor: string | null = ""; cursor !== null;) {
      const more: string = cursor === "" ? "" : `&cursor=${cursor}`;
      const reply = await (found.length % 200 === 0 ? n1 : n2).call("GET", `/v1/scan?${query}${more}`);
      const page = jsonOf(reply);
      found.push(...page.items.map((item: { key: unknown }) => item.key));
      ({ cursor } = page);
    }
    return found;
  }

  it("give all keys of a prefix in order, over all shards, in pages of any size and in both directions", async () => {
    const all = ["s/\u0000", ...keys, { base64: "cy/p" }, { base64: "cy//" }];
    expect(await walk("prefix=s/")).toEqual(all);
    expect(await walk("prefix=s/&limit=7&keys_only=true&reverse=true")).toEqual([...all].reverse());
    const [first] = jsonOf(await ask("GET /v1/scan?start=s/1&end=s/2&limit=1")).items;
    expect(first).toEqual({
      key: "s/100",
      value: "of s/100",
      revision,
      content_type: "application/octet-stream",
    });
  });

  it("stream as lines, and delete their range", async () => {
    const headers = { accept: "application/x-ndjson" };
    const lines = async (): Promise<string[]> =>
      textOf(await ask("GET /v1/scan?prefix=s/", { headers }))
        .split("\n")
        .slice(0, -1);
    expect(await lines()).toHaveLength(keys.length + odd.length);
    expect(jsonOf(await ask("DELETE /v1/scan?start=s/1&end=s/2"))).toEqual({
      deleted: 100,
      cursor: null,
      action: expect.stringMatching(/^delete-/),
      since: expect.any(Number),
      until: expect.any(Number),
    });
    expect(await lines()).toHaveLength(keys.length + odd.length - 100);
    expect((await ask("DELETE /v1/scan?prefix=")).status).toBe(400);
  });
});

/** These come last, because they leave the cluster without a quorum. */
describe("nodes that are killed", () => {
  it("lose no idempotency record", async () => {
    const keys = Array.from({ length: 16 }, (_, i) => `POST /v1/kv/killed/${i}?increment=1&timeout=15s`);
    const before = await Promise.all(keys.map((request, i) => ask(request, under(`killed-${i}`))));
    await cluster.member("n1").kill();
    const after = await Promise.all(keys.map((request, i) => ask(request, under(`killed-${i}`))));
    expect(after.map(textOf)).toEqual(before.map(textOf));
    expect(after.map(replayOf)).toEqual(keys.map(() => "true"));
  });

  it("without a quorum, every write reports a truthful outcome in time", async () => {
    await Promise.all(["n1", "n3"].map((name) => cluster.member(name).kill()));
    const keys = Array.from({ length: 32 }, (_, i) => `q/${i}`);
    const check = (failure: { code: string; outcome?: string; retryable: boolean }): void => {
      expect(failure.retryable).toBe(true);
      // If n2 led the shard, the write may be in its log.
      expect([
        ["unavailable", "not_applied"],
        ["timeout", "unknown"],
      ]).toContainEqual([failure.code, failure.outcome]);
    };
    const replies = await Promise.all([
      ...keys.map((key) => ask(`PUT /v1/kv/${key}?timeout=1s`, { body: "v" })),
      ...keys.map((key) => ask(`POST /v1/kv/${key}?timeout=1s&increment=1`)),
      ...keys.map((key) => post("/v1/txn?timeout=1s", { then: [{ delete: { key } }] })),
    ]);
    for (const reply of replies) {
      check(jsonOf(reply));
      expect(reply.status).toBe(jsonOf(reply).code === "timeout" ? 504 : 503);
      if (reply.status === 503) expect(Number(header(reply, "retry-after"))).toBeGreaterThan(0);
    }
    const batch = await post("/v1/batch?timeout=1s", {
      ops: keys.map((key) => ({ put: { key, value: "v" } })),
    });
    // The whole batch fails if none of its operations could be sent.
    const { results = [{ error: jsonOf(batch) }] } = jsonOf(batch);
    for (const { error } of results) check(error);
    const read = await ask("GET /v1/kv/q/1?timeout=1s");
    expect([503, 504]).toContain(read.status);
    expect(jsonOf(read)).not.toHaveProperty("outcome");
  });
});
