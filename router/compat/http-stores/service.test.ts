// @module-tag slow
import type { InjectOptions, LightMyRequestResponse } from "fastify";
import { describe, expect, it, onTestFinished } from "vitest";
import type { TxnOp } from "#proto";
import { parseTokenFile, type TokenRule } from "#router/http";
import { type HttpFixture, httpFixtures, served } from "#router/http/fixture";
import type { ReadIntent, TxnIntent, TxnOutcome } from "#router/routing";
import { legacyService } from "./service.ts";

const make = httpFixtures(onTestFinished);
const failed = { kind: "failed", code: "timeout", detail: "", outcome: "unknown", attempts: 1 } as const;

const setUp = (isStrict = false, more: ConstructorParameters<typeof HttpFixture>[0] = {}): HttpFixture =>
  make({ compatService: legacyService({ isStrict }), ...more });

function send(
  { server }: HttpFixture,
  method: "GET" | "POST" | "DELETE" | "PUT",
  url: string,
  more: InjectOptions = {},
): Promise<LightMyRequestResponse> {
  return server.inject({ method, url, ...more, headers: { host: "localhost:7401", ...more.headers } });
}

function absent(fixture: HttpFixture): HttpFixture {
  fixture.onRead = () => ({ kind: "absent", ...served });
  return fixture;
}

const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString();
const keysRead = ({ reads }: HttpFixture): string[] => reads.map(({ key }: ReadIntent) => textOf(key));

describe("/key", () => {
  it("POST writes each key of the object, GET returns one, DELETE removes it", async () => {
    const fixture = setUp();
    const put = await send(fixture, "POST", "/key", { payload: '{"foo":"bar","x":"ü"}' });
    expect([put.statusCode, put.body]).toEqual([200, ""]);
    expect(fixture.writes.map(({ keyspace, key }) => [keyspace, textOf(key)])).toEqual([
      ["default", "foo"],
      ["default", "x"],
    ]);
    const got = await send(fixture, "GET", "/key/foo");
    expect(got.json()).toEqual({ foo: "value" });
    expect(got.headers).toMatchObject({ "kvorum-shard": "7", "kvorum-served-by": "n2" });
    const gone = await send(fixture, "DELETE", "/key/foo");
    expect([gone.statusCode, gone.body]).toEqual([200, ""]);
    expect(fixture.writes.at(-1)?.operation.kind).toBe("delete");
  });

  it.each([
    ["stale", "stale"],
    ["default", "linearizable"],
    ["consistent", "linearizable"],
    ["nonsense", "linearizable"],
  ])("level=%s reads %s", async (level, consistency) => {
    const fixture = setUp();
    await send(fixture, "GET", `/key/foo?level=${level}`);
    expect(fixture.reads[0]).toMatchObject({ consistency });
  });

  it("an absent key is 404, and in strict mode an empty string", async () => {
    expect((await send(absent(setUp()), "GET", "/key/foo")).statusCode).toBe(404);
    const strict = await send(absent(setUp(true)), "GET", "/key/foo");
    expect([strict.statusCode, strict.json()]).toEqual([200, { foo: "" }]);
  });

  it.each([
    { name: "no JSON", payload: "{", names: "not valid JSON" },
    { name: "a list", payload: "[]", names: "JSON object" },
    { name: "a number as a value", payload: '{"ok":"1","foo":1}', names: "foo" },
    { name: "an empty key", payload: '{"ok":"1","":"x"}', names: "at least one byte" },
  ])("$name is 400, and nothing is written", async ({ payload, names }) => {
    const fixture = setUp();
    const response = await send(fixture, "POST", "/key", { payload });
    expect(response.statusCode).toBe(400);
    expect(response.json()).toMatchObject({ detail: expect.stringContaining(names), outcome: "not_applied" });
    expect(fixture.writes).toEqual([]);
  });

  it("reports an unknown outcome when one of several keys fails (R24)", async () => {
    const fixture = setUp();
    fixture.onWrite = ({ key }) =>
      textOf(key) === "a"
        ? { ...failed, code: "unavailable", outcome: "not_applied" }
        : { kind: "put", revision: 1, ...served };
    const one = await send(fixture, "POST", "/key", { payload: '{"a":"1"}' });
    expect(one.json()).toMatchObject({ code: "unavailable", outcome: "not_applied" });
    const two = await send(fixture, "POST", "/key", { payload: '{"a":"1","b":"2"}' });
    expect(two.json()).toMatchObject({ code: "unavailable", outcome: "unknown" });
  });

  it("redirect=true redirects to the leader of the key's shard, at most once", async () => {
    const fixture = setUp();
    const { cache } = fixture;
    const replicas = [1, 2].map((id) => ({ replicaId: id, nodeId: id, role: "voter" as const }));
    const epoch = { version: 1, confVersion: 1 };
    const range = { start: new Uint8Array(), end: new Uint8Array() };
    const shard = { id: 7, keyspace: 1, ...range, epoch, replicas };
    cache.heal([shard]);
    cache.setLeader(7, 2);
    const there = await send(fixture, "GET", "/key/a%2Fb?redirect=true&level=stale");
    expect([there.statusCode, there.headers["location"]]).toEqual([
      307,
      "http://127.0.0.1:7402/key/a%2Fb?level=stale",
    ]);
    const put = await send(fixture, "POST", "/key?redirect=true", { payload: '{"foo":"bar"}' });
    expect([put.statusCode, put.headers["location"]]).toEqual([307, "http://127.0.0.1:7402/key"]);
    expect([fixture.reads, fixture.writes]).toEqual([[], []]);
    // A proxy would reject such a Location, so the request is served here.
    expect((await send(fixture, "GET", `/key/${"k".repeat(4_000)}?redirect=true`)).statusCode).toBe(200);
    cache.setLeader(7, 1);
    expect((await send(fixture, "GET", "/key/a?redirect=true")).json()).toEqual({ a: "value" });
  });
});

describe("/rastore", () => {
  it("returns a JSON string", async () => {
    const fixture = setUp();
    expect((await send(fixture, "POST", "/rastore", { payload: '{"k":"v"}' })).body).toBe("");
    expect((await send(fixture, "GET", "/rastore/k")).json()).toBe("value");
    expect((await send(fixture, "DELETE", "/rastore/k")).statusCode).toBe(200);
    expect((await send(fixture, "POST", "/rastore", { payload: "nonsense" })).statusCode).toBe(400);
  });

  it("an absent key is 404, and in strict mode an empty string", async () => {
    expect((await send(absent(setUp()), "GET", "/rastore/k")).statusCode).toBe(404);
    const strict = await send(absent(setUp(true)), "GET", "/rastore/k");
    expect([strict.statusCode, strict.json()]).toEqual([200, ""]);
  });
});

describe("/riot", () => {
  it("stores values unchanged", async () => {
    const fixture = setUp();
    const payload = Buffer.from([0, 255]);
    expect((await send(fixture, "POST", "/riot?key=a%00", { payload })).body).toBe("");
    expect(fixture.writes[0]).toMatchObject({ key: Buffer.from("a\0"), operation: { kind: "put" } });
    const got = await send(fixture, "GET", "/riot?key=a");
    expect([got.body, got.headers["content-type"]]).toEqual(["value", "text/plain"]);
    expect(got.headers["content-security-policy"]).toContain("sandbox");
    const none = await send(absent(fixture), "GET", "/riot?key=a");
    expect([none.statusCode, none.json()]).toEqual([404, { errCode: 40004, msg: "not found" }]);
    expect((await send(fixture, "GET", "/riot")).json()).toMatchObject({ code: "key_empty" });
  });

  it("creates the keyspace with the first bucket", async () => {
    const fixture = setUp();
    let isMade = false;
    fixture.onAdmin = (request) => {
      expect(request).toMatchObject({ operation: "keyspaces.create", parameters: { name: "riot" } });
      isMade = true;
      return { kind: "ok", status: 201, body: {}, servedBy: 1 };
    };
    fixture.onWrite = () =>
      isMade ? { kind: "put", revision: 1, ...served } : { ...failed, code: "no_such_keyspace" };
    expect((await send(fixture, "POST", "/riot/bucket", { payload: "b" })).json()).toEqual({ ret: 0 });
    expect(fixture.writes.map(({ keyspace, key }) => [keyspace, textOf(key)])).toEqual([
      ["riot", "{b}"],
      ["riot", "{b}"],
    ]);
  });

  it("writes a key only if its bucket exists, in one transaction", async () => {
    const fixture = setUp();
    fixture.onRun = ({ txn }) => appliedTxn(txn.if.length === 1);
    const put = await send(fixture, "POST", "/riot/bucket/b%7D/key/x/y", { payload: "1" });
    expect([put.statusCode, put.json()]).toEqual([200, { ret: 0 }]);
    expect(shownTxn(fixture.txns[0])).toEqual({ if: ["{b%7D}"], then: ["put {b%7D}/x/y"] });
    const gone = await send(fixture, "DELETE", "/riot/bucket/b/key/x");
    expect([gone.statusCode, gone.json()]).toEqual([404, { ret: 4 }]);
    expect(shownTxn(fixture.txns[1])).toEqual({ if: ["{b}", "{b}/x"], then: ["delete {b}/x"] });
  });

  it("reads keys and buckets, and responds 404 for missing ones", async () => {
    const fixture = setUp();
    expect((await send(fixture, "GET", "/riot/bucket/b/key/x")).json()).toEqual({ data: "value", ret: 0 });
    expect((await send(fixture, "GET", "/riot/bucket/b/key/x?qs=0")).statusCode).toBe(200);
    expect((await send(fixture, "GET", "/riot/bucket/b")).json()).toEqual({ data: "b", ret: 0 });
    expect(keysRead(fixture)).toEqual(["{b}/x", "{b}/x", "{b}"]);
    expect(fixture.reads.map(({ consistency }) => consistency)).toEqual([
      "linearizable",
      "stale",
      "linearizable",
    ]);
    fixture.onRead = () => ({ ...failed, code: "no_such_keyspace" });
    const none = await send(fixture, "GET", "/riot/bucket/b/key/x");
    expect([none.statusCode, none.json()]).toEqual([404, { ret: 4 }]);
  });

  it("deletes a bucket's marker before its keys, to block further writes", async () => {
    const fixture = setUp();
    fixture.onWrite = () => {
      expect(fixture.rangeDeletes).toEqual([]);
      return { kind: "deleted", deleted: true, revision: 3, ...served };
    };
    expect((await send(fixture, "DELETE", "/riot/bucket/b")).json()).toEqual({ ret: 0 });
    const range = { start: Buffer.from("{b}/"), end: Buffer.from("{b}0") };
    expect(fixture.rangeDeletes).toMatchObject([{ keyspace: "riot", range }]);
  });

  it("reports the leader and the peers", async () => {
    const fixture = setUp();
    const answers = ["leader", "peers", "states"].map(async (what) =>
      (await send(fixture, "GET", `/riot/admin/${what}`)).json(),
    );
    fixture.cache.setPlacementLeader(2);
    expect(await Promise.all(answers)).toEqual([
      { data: "127.0.0.1:7402", ret: 0 },
      { data: ["127.0.0.1:7402", "127.0.0.1:7401"], ret: 0 },
      { data: { "127.0.0.1:7402": "Leader", "127.0.0.1:7401": "Follower" }, ret: 0 },
    ]);
  });
});

describe("strict mode", () => {
  it("serves /get, /set and /status, which do not exist otherwise", async () => {
    const fixture = setUp(true);
    expect((await send(fixture, "GET", "/set?key=a&value=b+c")).body).toBe("ok\n");
    expect(fixture.writes[0]?.operation).toMatchObject({ value: Buffer.from("b c") });
    expect((await send(fixture, "GET", "/get?key=a")).body).toBe("value\n");
    fixture.cache.setPlacementLeader(1);
    const me = { id: "n1", address: "127.0.0.1:7401" };
    const followers = [{ id: "n2", address: "127.0.0.1:7402" }];
    expect((await send(fixture, "GET", "/status")).json()).toEqual({ me, leader: me, followers });
    for (const url of ["/set?key=a&value=b", "/get?key=a", "/status"])
      expect((await send(setUp(), "GET", url)).json()).toMatchObject({ code: "no_such_route" });
  });

  it("rejects a cross-site write through an image tag", async () => {
    const fixture = setUp(true);
    const headers = { "sec-fetch-site": "cross-site" };
    expect((await send(fixture, "GET", "/set?key=a&value=b", { headers })).statusCode).toBe(403);
    expect(fixture.writes).toEqual([]);
  });
});

describe("the rules of the main API apply", () => {
  it("to tokens and their prefixes", async () => {
    const tokens = parseTokenFile("reader read\nwriter write a/") as TokenRule[];
    const fixture = setUp(false, { tokens });
    const as = (token: string): InjectOptions => ({ headers: { authorization: `Bearer ${token}` } });
    expect((await send(fixture, "GET", "/key/a")).statusCode).toBe(401);
    expect((await send(fixture, "GET", "/key/a", as("reader"))).statusCode).toBe(200);
    expect((await send(fixture, "DELETE", "/key/a/b", as("reader"))).statusCode).toBe(403);
    expect((await send(fixture, "DELETE", "/key/a/b", as("writer"))).statusCode).toBe(200);
    const mixed = await send(fixture, "POST", "/key", { ...as("writer"), payload: '{"a/b":"1","c":"2"}' });
    expect(mixed.statusCode).toBe(403);
    expect(fixture.writes).toHaveLength(1);
  });

  it("to hosts, origins, methods, sizes and timeouts", async () => {
    const fixture = setUp();
    expect((await send(fixture, "GET", "/key/a", { headers: { host: "evil.example" } })).statusCode).toBe(
      403,
    );
    const page = { headers: { origin: "https://evil.example" } };
    expect((await send(fixture, "GET", "/riot?key=a", page)).statusCode).toBe(403);
    const put = await send(fixture, "PUT", "/key/a");
    expect([put.statusCode, put.headers["allow"]]).toEqual([405, "GET, HEAD, POST, DELETE, OPTIONS"]);
    const payload = Buffer.alloc(1024 * 1024 + 1);
    expect((await send(fixture, "POST", "/riot?key=a", { payload })).json()).toMatchObject({
      code: "value_too_large",
      outcome: "not_applied",
    });
    await send(fixture, "GET", "/key/a?timeout=2s");
    expect(fixture.reads[0]?.timeoutMs).toBeGreaterThan(1_000);
    expect(fixture.reads[0]?.timeoutMs).toBeLessThanOrEqual(2_000);
    expect((await send(fixture, "GET", "/key/a?timeout=2")).json()).toMatchObject({ code: "bad_parameter" });
  });
});

function appliedTxn(succeeded: boolean): TxnOutcome {
  return { kind: "applied", succeeded, results: [], replayed: false, ...served };
}

function shownTxn(intent: TxnIntent | undefined): object {
  const { if: conditions = [], then: ops = [] } = intent?.txn ?? {};
  return {
    if: conditions.map(({ key }) => textOf(key)),
    then: ops.map(({ kind, key }: TxnOp) => `${kind} ${textOf(key)}`),
  };
}

it.each([
  "/key",
  "/key/",
  "/key?key=a",
  "/rastore",
  "/rastore/",
  "/riot",
  "/riot?key=",
  "/riot?kye=a",
  "/riot/bucket/",
  "/riot/bucket/b/",
  "/riot/bucket/b/key",
  "/riot/bucket/b/key/",
  "/riot/bucket//key/k",
])("DELETE %s, which lacks a name, deletes nothing", async (url) => {
  const fixture = setUp();
  expect([400, 404, 405]).toContain((await send(fixture, "DELETE", url)).statusCode);
  expect([fixture.writes, fixture.txns, fixture.rangeDeletes]).toEqual([[], [], []]);
});
