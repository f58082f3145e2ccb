// @module-tag slow
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import {
  CliFixture,
  type MockRequest,
  type MockResponse,
  ndjson,
  type Outcome,
  problem,
} from "../../testing/fixture.ts";

let fixture: CliFixture;

/** An empty cluster with the default limit, which responds to batches with `results`. */
const serving =
  (results = (request: MockRequest): readonly object[] => opsOf(request).map(() => ({ revision: 1 }))) =>
  (request: MockRequest): MockResponse => {
    if (request.url.includes("/scan")) return { body: "" };
    if (request.method === "GET") return { body: JSON.stringify({ max_value_bytes: 2 ** 20 }) };
    return {
      body: JSON.stringify(request.method === "PUT" ? { revision: 1 } : { results: results(request) }),
    };
  };

beforeEach(async () => {
  fixture = await CliFixture.open();
  fixture.respond = serving();
});

afterEach(() => fixture.close());

interface Put {
  readonly put: { readonly key: string; readonly ttl?: string };
}

const opsOf = ({ body }: MockRequest): readonly Put[] => JSON.parse(body).ops;
const keysOf = (request: MockRequest): readonly string[] => opsOf(request).map(({ put }) => put.key);
const row = (key: string, more: object = {}): object => ({
  key,
  value: "v",
  revision: 1,
  content_type: "text/plain",
  ...more,
});
const importing = (input: string | Uint8Array, ...flags: string[]): Promise<Outcome> =>
  fixture.kvorum(["import", ...flags], { input });
const writes = (): readonly MockRequest[] => fixture.requests.filter(({ method }) => method !== "GET");
const puts = (): readonly object[] => writes().flatMap((request) => opsOf(request).map(({ put }) => put));
const manyRows = (count: number): string => ndjson(...Array.from({ length: count }, (_, i) => row(`k${i}`)));

it("R99: names the collections and queues that it has written, and the repair", async () => {
  const keys = ["users!records/ada", "users!lists/ada", "posts!definition", "app/queues/{mail/0}/waiting/1"];
  const { code, err } = await importing(ndjson(...keys.map((key) => row(key))));
  expect(code).toBe(0);
  expect(err).toMatch(/collections users, posts in keyspace default .* checkIndexes\(\{ repair: true \}\)/);
  expect(err).toMatch(/queue mail in keyspace default .* may now exist twice/);
  expect((await importing(ndjson(row("sacme!users!records/1")))).err).toContain("collection sacme!users");
  expect((await importing(ndjson(row("hello!"), row("users!definitions")))).err).toBe("");
});

it("writes rows in order, in batches of the maximum size", async () => {
  const keys = Array.from({ length: 2_001 }, (_, i) => `k${i}`);
  expect(await importing(ndjson(...keys.map((key) => row(key))))).toEqual({
    code: 0,
    out: "imported 2001 keys\n",
    err: "",
  });
  expect(writes().map((request) => keysOf(request).length)).toEqual([1000, 1000, 1]);
  expect(writes().flatMap(keysOf)).toEqual(keys);
});

it("preserves remaining TTLs, and skips expired rows", async () => {
  const inAnHour = new Date(Date.now() + 3_600_000).toISOString();
  const past = row("past", { expires: "2020-01-01T00:00:00.000Z" });
  expect(await importing(ndjson(past, row("later", { expires: inAnHour })))).toEqual({
    code: 0,
    out: "imported 1 key\n",
    err: "kvorum: skipped 1 key that had expired\n",
  });
  const [{ put } = { put: { key: "" } }] = writes().flatMap(opsOf);
  expect(put.key).toBe("later");
  expect(Number.parseInt(put.ttl ?? "", 10)).toBeGreaterThan(3_000_000);
  expect(Number.parseInt(put.ttl ?? "", 10)).toBeLessThanOrEqual(3_600_000);
});

it("sends a row that is too large for a batch as a PUT", async () => {
  const large = "\u0001".repeat(2 ** 20);
  expect(await importing(ndjson(row("a"), row("..", { value: large }), row("b")))).toMatchObject({ code: 0 });
  expect(writes().map(({ method, url }) => `${method} ${url}`)).toEqual([
    "POST /v1/batch",
    "PUT /v1/kv?key=%2e%2e",
    "POST /v1/batch",
  ]);
  expect(writes()[1]?.body).toBe(large);
});

describe("rows that fail", () => {
  const failing = (retryable: boolean): object => ({
    error: { status: 503, code: "unavailable", detail: "no leader", outcome: "not_applied", retryable },
  });

  it("are resent with their batch, so that the later of two values stays", async () => {
    fixture.respond = serving(() => [writes().length < 3 ? failing(true) : {}, {}]);
    expect(await importing(ndjson(row("a"), row("a")))).toMatchObject({ code: 0, out: "imported 2 keys\n" });
    expect(writes().map(keysOf)).toEqual([
      ["a", "a"],
      ["a", "a"],
      ["a", "a"],
    ]);
  });

  it("end the import with a report of the written lines", async () => {
    const unknown = { error: { status: 504, code: "timeout", outcome: "unknown", retryable: false } };
    fixture.respond = serving((request) =>
      writes().length === 1 ? opsOf(request).map(() => ({})) : [{}, failing(false), {}, {}, unknown],
    );
    expect(await importing(manyRows(1_005))).toEqual({
      code: 5,
      out: "",
      err:
        "kvorum: k1001: unavailable: no leader (not applied)\n" +
        "  imported 1003 keys from lines 1-1001, 1003-1004; line 1005 may have been written; no other line was written\n",
    });
    expect(writes().length).toBe(2);
  });

  it("include a batch that exceeds the default of --timeout, which is that of every release", async () => {
    await importing(manyRows(2));
    expect(writes()[0]?.timeoutMs).toBeLessThanOrEqual(5_000);
  });

  it("are reported as unknown if the response was lost", async () => {
    fixture.respond = (request) => (request.method === "GET" ? serving()(request) : "hang up");
    expect(await importing(manyRows(2))).toMatchObject({
      code: 6,
      err: expect.stringContaining("imported 0 keys; lines 1-2 may have been written"),
    });
  });
});

it.each(["--no-stream", "--stream"])("reports what was written after Ctrl-C: %s", async (flag) => {
  fixture.respond = (request) => {
    if (request.method === "POST") fixture.stop();
    return serving()(request);
  };
  expect(await importing(manyRows(1_001), flag)).toMatchObject({
    code: 1,
    err: "kvorum: interrupted\n  imported 1000 keys from lines 1-1000; no other line was written\n",
  });
});

it.each([
  ['{"key":"b",', "not JSON"],
  ["[", "one complete object per line"],
  ['[{"key":"b","value":"v"}]', "one object per line"],
  ['{"key":"b","revision":1}', '"value" is missing'],
  ['{"error":{"code":"unavailable"},"cursor":"c"}', "the export failed here"],
  ['{"key":"","value":"v"}', '"key" must have 1 to 4096 bytes'],
  ['{"key":7,"value":"v"}', '"key" must be a string'],
  ['{"id":7}', '"key" is missing among "id": to store each whole record'],
  ['{"key":"b","value":{"base64":1}}', '"value" must be a string'],
  ['{"key":"b","value":null}', '"value" of the key "b" is null'],
  ['{"key":"b","value":{"base64":"a-b_"}}', "invalid base64"],
  ['{"key":"\\ud800","value":"v"}', "surrogate"],
  ['{"key":"b","value":"v","content_type":"a\\nb"}', '"content_type"'],
  ['{"key":"b","value":"v","ttl":30}', "with a unit"],
  ['{"key":"b","value":"v","ttl":"0s"}', "with a unit"],
  ['{"key":"b","value":"v","ttl":"1s","expires":"2030-01-01"}', "not both"],
  ['{"key":"b","value":"v","expires":1900000000}', "with its zone"],
  ['{"key":"b","value":"v","expires":"01/02/2030"}', "with its zone"],
  ['{"key":"b","value":"v","expires":"2030-01-02T12:00:00"}', "with its zone"],
  ['{"key":"b","value":"v","expires":"2030-02-30T12:00:00Z"}', "with its zone"],
  ['{"key":"b","value":"v","expires":"9999-12-31T00:00:00Z"}', "more than 3650 days"],
  ['{"key":"josé","value":"v"}', "not UTF-8"],
])("writes nothing if a late line is %s", async (line, cause) => {
  const { code, err } = await importing(Buffer.from(`${manyRows(1_001)}\n${line}\n`, "latin1"));
  expect(code).toBe(1);
  expect(err).toMatch(/^kvorum: standard input, line 1003: .*\n {2}nothing was imported\n$/);
  expect(err).toContain(cause);
  expect(writes()).toEqual([]);
});

it("--stream writes as it reads, and reports how far it got", async () => {
  const { code, err } = await importing(`${manyRows(1_500)}oops\n`, "--stream");
  expect(code).toBe(1);
  expect(err).toMatch(
    /line 1501: not JSON.*\n {2}imported 1000 keys from lines 1-1000; no other line was written/,
  );
  expect(puts()).toHaveLength(1_000);
});

it("writes nothing if a value exceeds max_value_bytes", async () => {
  const { code, err } = await importing(ndjson(row("a"), row("b", { value: "é".repeat(2 ** 19 + 1) })));
  expect(code).toBe(1);
  expect(err).toContain(
    'line 2: the value of the key "b" has 1048578 bytes, but max_value_bytes of this cluster is 1048576',
  );
  expect(writes()).toEqual([]);
});

it("works with a token that may not read the settings", async () => {
  fixture.respond = (request) =>
    request.url.includes("/admin/") ? problem(403, "forbidden") : serving()(request);
  expect(await importing(manyRows(1))).toEqual({ code: 0, out: "imported 1 key\n", err: "" });
});

it.each([
  { form: "UTF-8 with a byte order mark", encoding: "utf8" },
  { form: "UTF-16", encoding: "utf16le" },
] as const)("reads $form with CRLF, from stdin and from --file", async ({ encoding }) => {
  const rows = [
    { key: "josé", value: "1" },
    { key: "josè", value: "2" },
  ];
  const input = Buffer.from(`\ufeff${ndjson(...rows).replaceAll("\n", "\r\n")}`, encoding);
  await importing(input);
  await fixture.kvorum(["import", "--file", "f"], { files: { f: input } });
  expect(puts()).toEqual([...rows, ...rows]);
});

it("applies ttl, and ignores the fields that are named", async () => {
  const input = ndjson(
    { key: "a", value: "1", ttl: "30s", note: 1 },
    { key: "b", value: "2", ttl: null, note: 2 },
  );
  expect(await importing(input, "--skip-fields", "note")).toMatchObject({ code: 0, err: "" });
  expect(puts()).toEqual([
    { key: "a", value: "1", ttl: "30000ms" },
    { key: "b", value: "2" },
  ]);
});

it("sends a content type that only a PUT accepts, and invents none", async () => {
  const large = { key: "c", value: "\u0001".repeat(2 ** 20) };
  await importing(ndjson(row("a"), row("b", { content_type: "text/plain; name=é" }), large));
  expect(writes().map(({ method, headers }) => [method, headers["content-type"]])).toEqual([
    ["POST", "application/json"],
    ["PUT", "text/plain; name=é"],
    ["PUT", undefined],
  ]);
});

it("buffers a large input in a temporary file, and names TMPDIR if that fails", async () => {
  const rows = Array.from({ length: 10 }, (_, i) => ({ key: `k${i}`, value: `${i} é`.padEnd(900_000, "x") }));
  const input = ndjson(...rows, { key: "last", value: "" });
  vi.stubEnv("TMPDIR", "/nonexistent/kvorum");
  const failed = await importing(input).finally(() => vi.unstubAllEnvs());
  expect(failed).toMatchObject({
    code: 1,
    err: expect.stringMatching(/set TMPDIR.*\n {2}nothing was imported/),
  });
  expect(await importing(input)).toMatchObject({ code: 0, out: "imported 11 keys\n" });
  expect(ndjson(...puts()) === input).toBe(true);
});

it("takes an empty input for a failed export, unless it is allowed", async () => {
  expect(await importing("\n")).toMatchObject({ code: 1, err: expect.stringContaining("--allow empty") });
  expect(await importing("\n", "--allow", "empty")).toMatchObject({
    code: 0,
    err: "kvorum: warning: standard input has no rows\n",
  });
});
