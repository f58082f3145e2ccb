/** The decisions of ADR 38, case by case. `arguments.fuzz.isolated.test.ts` covers wrong types everywhere. */
import { runInNewContext } from "node:vm";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import * as z from "zod";
import { bytes, type Keys, Kvorum, KvorumError, op, text, type Value, when } from "../mod.ts";
import { ClientFixture } from "../testing/fixture.ts";

/** What JavaScript can pass. */
const any = (value: unknown): never => value as never;
const absent = any(undefined);

type Use = (kv: Kvorum, view: Keys<Value>) => unknown;

async function run(use: Use, times = 1): Promise<{ fixture: ClientFixture; error: unknown }> {
  const fixture = new ClientFixture();
  fixture.answer = () => ({ body: { revision: 1, items: [], results: [], deleted: 0, cursor: null } });
  try {
    for (let i = 0; i < times; i++) {
      const result = await use(fixture.kv, fixture.kv.at("v/"));
      if (Symbol.asyncIterator in Object(result))
        for await (const _ of result as AsyncIterable<unknown>) break;
    }
    return { fixture, error: undefined };
  } catch (error) {
    return { fixture, error };
  }
}

describe("R66: an argument that could do harm is rejected by name, and nothing is sent", () => {
  const ranges: [string, unknown][] = [
    ["range.prefx", { prefx: "logs/" }],
    ["range.prefx", { prefx: undefined }],
    ["range.limit", { prefix: "logs/", limit: 10 }],
    ["range.prefix", { prefix: undefined }],
    ["range.prefix", { prefix: 7 }],
    ["range.start", { start: undefined }],
    ["range.start", { start: undefined, end: "b" }],
    ["range.end", { prefix: "log/", end: undefined }],
    ["range.end", { prefix: "log/", end: "" }],
    ["range.start", { prefix: "log/", start: "" }],
    ["range.all", { all: false }],
    ["range.all", { all: undefined }],
    ["{ all: true }", {}],
    ["{ all: true }", { prefix: "" }],
    ["{ all: true }", { prefix: new Uint8Array() }],
    ["{ all: true }", { prefix: "", start: "a" }],
    ["{ all: true }", { start: "" }],
    ["range", "logs/"],
    ["range", []],
    ["range", undefined],
  ];
  const cases: [string, Use][] = [
    ...ranges.flatMap(([name, range]): [string, Use][] => [
      [name, (kv) => kv.deleteRange(any(range))],
      [name, (_, view) => view.deleteRange(any(range))],
      [name, (kv) => kv.undo(any(range), { action: "a" })],
    ]),
    ["range.delimiter", (kv) => kv.scan(any({ prefix: "a/", delimiter: "/" }))],
    ["options.delimiter", (kv) => kv.count({}, any({ delimiter: "/" }))],
    ["options.delimiter", (kv) => kv.transaction((tx) => tx.scan({}, any({ delimiter: "/" })))],
    [
      "options.delimiter",
      (kv) => {
        const users = kv.collection("users", { codec: text, indexes: { name: { by: (name) => name } } });
        return users.index("name").scan({}, any({ delimiter: "/" }));
      },
    ],
    ["{ all: true }", (kv) => kv.deleteRange({ prefix: "" }, { purge: true })],
    ["options.ttl", (kv) => kv.put("k", 1, { ttl: any("3600") })],
    ["touch: ttl", (kv) => kv.touch("k", any("3600"))],
    ["options.delay", (kv) => kv.queue("q").add(1, { delay: any("3600") })],
    ["options.wait", (kv) => kv.lock("k", { ttl: "5s", wait: any("30") })],
    ["options.timeout", () => new Kvorum({ timeout: any("30") })],
    ["options.merge", (kv) => kv.put("k", 1, any({ merge: true }))],
    ["op.put: options.note", () => op.put("k", 1, any({ note: 1 }))],
    ["options.ttl", (kv) => kv.get("k", any({ ttl: 5 }))],
    ["options.ttl", (kv) => kv.delete("k", any({ ttl: 5 }))],
    ["options.idempotencyKey", (kv) => kv.lock("k", any({ ttl: "5s", idempotencyKey: "a" }))],
    ["options.onCompacted", (kv) => kv.watch({}, { onCompacted: any("fail") })],
    ["range.limit", (kv) => kv.scan(any({ prefix: "a", limit: 1 }))],
    ["scan: options", (kv) => kv.scan({}, any(10))],
    ["transaction.if", (kv) => kv.txn({ if: absent, then: [op.put("k", 1)] })],
    ["options.discovery", () => new Kvorum({ discovery: any("no") })],
    ["options.password", () => new Kvorum(any({ url: "n1", password: "a" }))],
    ["options.end", (kv) => kv.deleteRange({ prefix: "a" }, any({ end: "a5" }))],
    ["options.limit", (kv) => kv.deleteRange({ prefix: "a" }, any({ limit: 5 }))],
    ["range.prefx", (kv) => kv.scan(any({ prefx: "a" }))],
    ["options.prefix", (kv) => kv.scan({}, any({ prefix: "a" }))],
    ["options.keyspace", (kv) => kv.get("k", any({ keyspace: "other" }))],
    ["consistency.snapshot", (kv) => kv.get("k", { consistency: { snapshot: absent } })],
    ["key must be a string or a Uint8Array, not 1", (_, view) => view.put(any(1), "ada")],
    ["options.ifRevision", (kv) => kv.put("k", 1, { ifRevision: absent })],
    ["options.ifRevision", (kv) => kv.put("k", 1, { ifRevision: absent, ifAbsent: any(false) })],
    ["options.ifRevision", (kv) => kv.increment("k", 1, any({ ifRevision: 3 }))],
    ["options.ifRevision", (kv) => kv.update("k", () => 1, any({ ifRevision: 3 }))],
    ["options.ifRevision", () => (op.touch as (...args: unknown[]) => unknown)("k", 5, { ifRevision: 3 })],
    ["tx.put: options.ifAbsent", (kv) => kv.transaction((tx) => tx.put("k", 1, any({ ifAbsent: true })))],
    ["options.ttl", (kv) => kv.transaction((tx) => tx.put("k", 1, { ttl: Number.MAX_SAFE_INTEGER }))],
    ["tx.scan: range.prefix", (kv) => kv.transaction((tx) => tx.scan({ prefix: absent }))],
    ["options.ifAbsent", (kv) => kv.put("k", 1, { ifRevision: 3, ifAbsent: true })],
    ["options.ifAbsent", (kv) => kv.put("k", 1, { ifAbsent: any(1) })],
    ["options.lease", (kv) => kv.put("k", 1, { lease: any(Promise.resolve({ id: "a" })) })],
    ["options.idempotencyKey", (kv) => kv.increment("k", 1, { idempotencyKey: "" })],
    ["options.ttl", (kv) => kv.batch([op.put("k", 1)], any({ ttl: "1s" }))],
    ["options", (kv) => kv.put("k", 1, any(60))],
    ["options", (kv) => kv.delete("k", any(3))],
    ..."expireIn expiresAt expirationTtl TTL ttlMs tll EX px maxAge NX cas ifRevison ifMatch if_revision revision version onlyIfNew keepTTL leaseId idempotency_key"
      .split(" ")
      .map((name): [string, Use] => [`options.${name}`, (kv) => kv.put("k", 1, any({ [name]: 1 }))]),
    ["transaction.when", (kv) => kv.txn(any({ when: [when.absent("k")], then: [op.put("k", 1)] }))],
    ["transaction.if[0]", (kv) => kv.txn({ if: [op.get("k")], then: [op.put("k", 1)] })],
    ["name", (kv) => kv.keyspace(absent)],
    ["codec", (kv) => kv.at("u/", any(z.string()))],
    ["keyspace", (kv) => kv.admin.removeKeyspace(absent)],
    ["fields", (kv) => kv.admin.rebalance(any(true))],
    ["options.dry_run", (kv) => kv.admin.rebalance({}, any({ dry_run: true }))],
    ["options.token is undefined", () => new Kvorum({ url: "n1", token: absent })],
    ["options.keyspace is undefined", () => new Kvorum({ url: "n1", keyspace: absent })],
    ["options.url is undefined", () => new Kvorum({ url: absent })],
    ["options.urls is undefined", () => new Kvorum({ urls: absent, token: "a" })],
    ["options.urls is undefined", () => new Kvorum(absent)],
    ["url or urls, not both", () => new Kvorum({ url: "n1", urls: "n2" })],
    ["options.prefix is undefined", (kv) => kv.queue("q", undefined, { prefix: absent })],
    ["options.by is undefined", (kv) => kv.undo({ all: true }, { action: "a", by: absent })],
    [
      "grants[0].prefix is undefined",
      (kv) => kv.admin.createToken({ name: "a", grants: [{ role: "write", prefix: absent }] }),
    ],
    [
      "grants[0].keyspace is undefined",
      (kv) => kv.admin.changeToken("a", { grants: [{ role: "admin", keyspace: absent }] }),
    ],
    ["options.keySpace", () => new Kvorum(any({ keySpace: "a" }))],
    ["options.endpoints", () => new Kvorum(any({ endpoints: ["n1:7401"] }))],
    ["second argument", () => Reflect.construct(Kvorum, ["n1:7401", { token: "a" }])],
  ];
  it.each(cases)("%s (%#)", async (name, use) => {
    const { fixture, error } = await run(use);
    expect(error).toBeInstanceOf(KvorumError);
    const message = expect.stringContaining(name);
    expect(error).toMatchObject({ code: "bad_parameter", outcome: "not_applied", message });
    expect(fixture.trail).toEqual([]);
  });

  const cycle: Record<string, unknown> = {};
  cycle["self"] = cycle;
  it.each<[string, Use]>([
    ["a Promise", (kv) => kv.put("k", any(Promise.resolve(1)))],
    ['an Error in the field "e"', (kv) => kv.put("k", any({ e: Object.assign(new Error(), { code: 1 }) }))],
    ["a Response", (kv) => kv.put("k", any(new Response()))],
    ["a Generator", (kv) => kv.put("k", any((function* () {})()))],
    ["circular", (kv) => kv.put("k", any(cycle))],
    ["undefined", (kv) => kv.at("", text).put("k", absent)],
    ["an object", (kv) => kv.at("", bytes).put("k", any({}))],
    ["a Promise", (kv) => kv.lock("k", { ttl: "5s", value: any(Promise.resolve()) })],
    ["NaN", (kv) => kv.admin.changeSettings({ watch_keep_ms: Number.NaN })],
  ])("a value: %s (%#)", async (name, use) => {
    const { fixture, error } = await run(use);
    expect(error).toMatchObject({ code: "invalid_value", message: expect.stringContaining(name) });
    expect(fixture.trail).toEqual([]);
  });

  it("an invalid address is a TypeError too, and is not shown", async () => {
    const { error } = await run(() => new Kvorum("http://user:secret@"));
    expect([error instanceof TypeError, error instanceof KvorumError]).toEqual([true, true]);
    expect(String(error)).not.toContain("secret");
  });
});

describe("a harmless or documented argument keeps working", () => {
  it.each<[string, Use, string]>([
    ["options.limit", (kv) => kv.scan({}, { limit: any("5") }), "GET /v1/scan?prefix=&limit=5"],
    ["options.ifRevision", (kv) => kv.put("k", 1, { ifRevision: any("3") }), "PUT /v1/kv/k"],
    ["options.ifAbsent", (kv) => kv.put("k", 1, { ifAbsent: absent }), "PUT /v1/kv/k"],
    ["minRevision", (kv) => kv.get("k", { consistency: { minRevision: absent } }), "GET /v1/kv/k"],
    [
      "op.put: options.ifRevision",
      (kv) => kv.txn({ then: [op.put("k", 1, { ifRevision: any("3") })] }),
      "POST /v1/txn",
    ],
    ["by", (kv) => kv.increment("k", any("5")), "POST /v1/kv/k?increment=5"],
    ["name", (kv) => kv.keyspace(any(7)).get("k"), "GET /v1/ks/7/kv/k"],
    ["codec", (kv) => kv.at("", any({ decode: () => 1 })).get("k"), "GET /v1/kv/k"],
    ["options.idempotencyKey", (kv) => kv.put("k", 1, { idempotencyKey: any(null) }), "PUT /v1/kv/k"],
    ["put: options", (kv) => kv.put("k", 1, any(false)), "PUT /v1/kv/k"],
    ["get: options", (kv) => kv.get("k", any(false)), "GET /v1/kv/k"],
    ["fields.dry_run", (kv) => kv.admin.rebalance({ dry_run: absent }), "POST /v1/admin/rebalance"],
  ])("with one warning about %s (%#)", async (name, use, request) => {
    const { fixture, error } = await run(use, 2);
    expect(error).toBeUndefined();
    expect(fixture.received.map(({ what }) => what)).toEqual([request, request]);
    expect(fixture.warnings).toEqual([expect.stringContaining(name)]);
  });

  class Options {
    get ttl(): number {
      return 5;
    }
  }
  it.each<[Use, string]>([
    [(kv) => kv.deleteRange({ all: true }), "DELETE /v1/scan?prefix=&all=true"],
    [(_, view) => view.deleteRange({ all: true }), "DELETE /v1/scan?prefix=v%2F"],
    [(kv) => kv.scan({ start: absent, end: absent }), "GET /v1/scan?prefix=&limit=1000"],
    [(kv) => kv.put("k", 1, { ifRevision: absent, ifAbsent: true }), "PUT /v1/kv/k"],
    [
      (kv) => kv.put("k", { a: undefined }, any({ ttl: absent, lease: absent, signal: null, merge: absent })),
      "PUT /v1/kv/k",
    ],
    [(kv) => kv.put("k", any({ at: new Date(0) })), "PUT /v1/kv/k"],
    [(kv) => kv.put("k", any({ url: new URL("http://a") }), new Options()), "PUT /v1/kv/k?ttl=5ms"],
    [(kv) => kv.put(runInNewContext("Uint8Array.of(1)"), 1, runInNewContext("({})")), "PUT /v1/kv/%01"],
    [
      (kv) => kv.get("k", { consistency: { minRevision: 3, maxStaleness: 5 } }),
      "GET /v1/kv/k?min_revision=3&max_staleness=5ms",
    ],
  ])("without a warning (%#)", async (use, request) => {
    const { fixture, error } = await run(use);
    expect([error, fixture.trail, fixture.warnings]).toEqual([undefined, [`n1 ${request}`], []]);
  });

  it("an empty token sends none, whatever the variable holds", async () => {
    vi.stubEnv("KVORUM_TOKEN", "secret");
    onTestFinished(() => void vi.unstubAllEnvs());
    const { kv, received } = new ClientFixture({ token: "" });
    await kv.put("k", 1);
    expect(received[0]?.headers.get("authorization")).toBeNull();
  });

  it("the default warning goes to the process once, for any number of clients", () => {
    const emitted = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
    onTestFinished(() => emitted.mockRestore());
    for (let i = 0; i < 3; i++) new Kvorum(any({ url: "n1", retry: "false" }));
    expect(emitted.mock.calls).toEqual([[expect.stringContaining("options.retry"), "KvorumWarning"]]);
  });

  it("warnings are bounded", async () => {
    const { fixture } = await run((kv) => {
      for (let i = 0; i < 1_000; i++)
        kv.collection(`c${i}`, { indexes: { [`i${i}`]: { by: String, unique: any(1) } } });
    });
    expect(fixture.warnings).toHaveLength(100);
  });
});
