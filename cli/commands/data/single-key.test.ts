import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { CliFixture, problem } from "../../testing/fixture.ts";

let fixture: CliFixture;

beforeEach(async () => {
  fixture = await CliFixture.open();
});

afterEach(() => fixture.close());

const respondWith = (document: object): void => {
  fixture.respond = () => ({ body: JSON.stringify(document) });
};

describe("the requests and output of single-key commands", () => {
  it.each([
    {
      line: "incr visits",
      answer: { value: 5, revision: 9 },
      request: "POST /v1/kv/visits?increment=1",
      out: "5\n",
    },
    {
      line: "incr stock -5 --ttl 1m",
      answer: { value: -5, revision: 9, expires: "2026-01-01T00:00:00.000Z" },
      request: "POST /v1/kv/stock?increment=-5&ttl=60000ms",
      out: "-5\n",
    },
    {
      line: "touch session --ttl 30s",
      answer: { revision: 9, expires: "2026-01-01T00:00:00.000Z" },
      request: "POST /v1/kv/session?touch=true&ttl=30000ms",
      out: "expires 2026-01-01T00:00:00.000Z\n",
    },
    {
      line: "put k v --keyspace app",
      answer: { revision: 9 },
      request: "PUT /v1/ks/app/kv/k",
      out: "revision 9\n",
    },
    {
      line: "get .. --keyspace default",
      answer: {},
      request: "GET /v1/kv?key=..",
      out: "{}",
    },
    {
      line: "incr visits --json",
      answer: { value: 5, revision: 9 },
      request: "POST /v1/kv/visits?increment=1",
      out: '{"value":5,"revision":9}\n',
    },
  ])("kvorum $line", async ({ line, answer, request, out }) => {
    respondWith(answer);
    expect(await fixture.kvorum(line.split(" "))).toEqual({ code: 0, out, err: "" });
    expect(fixture.requests.map(({ method, url }) => `${method} ${url}`)).toEqual([request]);
  });

  it.each([
    { line: "incr k 1.5", names: "integer" },
    { line: "incr k 9007199254740993", names: "integer" },
    { line: "touch k", names: "--ttl" },
    { line: "del", names: "key" },
    { line: "del k --prefix k", names: "--prefix" },
    { line: "del --prefix k --yes --if-revision 3", names: "--if-revision" },
    { line: "scan --prefix a --start b", names: "--start" },
    { line: "watch k --prefix a", names: "--prefix" },
    { line: "get k --keyspace No", names: "--keyspace" },
  ])("kvorum $line: 2, names $names", async ({ line, names }) => {
    const { code, err } = await fixture.kvorum(line.split(" "));
    expect(code).toBe(2);
    expect(err).toContain(names);
    expect(fixture.requests).toEqual([]);
  });

  it("incr exits with 1 if the value is not a number", async () => {
    fixture.respond = () => problem(409, "not_a_number", { outcome: "not_applied" });
    expect(await fixture.kvorum(["incr", "k"])).toMatchObject({ code: 1, out: "" });
  });
});

describe("del --prefix", () => {
  it("follows the cursor to the end, and counts the keys", async () => {
    const pages = [
      { deleted: 1000, cursor: "c1" },
      { deleted: 17, cursor: null },
    ];
    fixture.respond = () => ({ body: JSON.stringify(pages[fixture.requests.length - 1]) });
    expect(await fixture.kvorum(["del", "--prefix", "a/", "--yes"])).toMatchObject({
      code: 0,
      out: "deleted 1017 keys\n",
      err: "The keyspace keeps no key history, so this cannot be undone.\n",
    });
    expect(fixture.requests.map(({ method, url }) => `${method} ${url}`)).toEqual([
      "DELETE /v1/scan?prefix=a%2F",
      "DELETE /v1/scan?prefix=a%2F&cursor=c1",
    ]);
  });

  it("sets all=true for --all", async () => {
    respondWith({ deleted: 1, cursor: null });
    expect((await fixture.kvorum(["del", "--all", "--yes"])).out).toBe("deleted 1 key\n");
    expect(fixture.requests[0]?.url).toBe("/v1/scan?prefix=&all=true");
  });

  it.each([
    { name: "yes", answer: "y", code: 0, request: 1 },
    { name: "no", answer: "n", code: 1, request: 0 },
    { name: "nothing", answer: "", code: 1, request: 0 },
    { name: "stdin is not a terminal", answer: undefined, code: 2, request: 0 },
  ])("prompts first: $name", async ({ answer, code, request }) => {
    respondWith({ deleted: 1, cursor: null });
    const given = answer === undefined ? {} : { answer };
    expect(await fixture.kvorum(["del", "--prefix", "a"], given)).toMatchObject({ code });
    expect(fixture.requests.filter(({ url }) => !url.includes("dry_run=true"))).toHaveLength(request);
  });

  it("exits with 6 if it fails after deleting some keys", async () => {
    fixture.respond = () =>
      fixture.requests.length === 1
        ? { body: '{"deleted":3,"cursor":"c"}' }
        : problem(503, "unavailable", { outcome: "not_applied" });
    const { code, err } = await fixture.kvorum(["del", "--prefix", "a", "--yes"]);
    expect(code).toBe(6);
    expect(err).toContain("3 keys were deleted before");
  });
});

describe("batch", () => {
  const ops = '{"ops":[{"get":{"key":"a"}}]}';

  it("prints the results in order, and exits with the most severe code", async () => {
    respondWith({
      results: [
        { revision: 7 },
        { value: "one\ntwo", revision: 3 },
        { value: null, revision: 0 },
        { error: { status: 503, code: "unavailable", detail: "no leader", outcome: "not_applied" } },
        { error: { status: 412, code: "precondition_failed", detail: "it is at 4" } },
      ],
    });
    const { code, out } = await fixture.kvorum(["batch"], { input: ops });
    expect(code).toBe(5);
    expect(out.split("\n")).toEqual([
      "revision 7",
      "one\\ntwo",
      "absent",
      "unavailable: no leader (not applied)",
      "precondition_failed: it is at 4",
      "",
    ]);
    expect(fixture.requests[0]).toMatchObject({ method: "POST", url: "/v1/batch", body: ops });
    expect(fixture.requests[0]?.headers["content-type"]).toBe("application/json");
  });

  it("prints one result per line with --json, and reads --file", async () => {
    respondWith({ results: [{ revision: 7 }, { deleted: true, revision: 8 }] });
    expect(await fixture.kvorum(["batch", "--json", "--file", "f"], { files: { f: ops } })).toMatchObject({
      code: 0,
      out: '{"revision":7}\n{"deleted":true,"revision":8}\n',
    });
  });

  it("exits with 2 for invalid JSON, before sending anything", async () => {
    expect(await fixture.kvorum(["batch"], { input: "{ops:" })).toMatchObject({ code: 2 });
    expect(fixture.requests).toEqual([]);
  });
});

describe("txn", () => {
  it.each([
    { succeeded: true, code: 0, out: "succeeded\nrevision 7\n" },
    { succeeded: false, code: 4, out: "did not succeed\nrevision 7\n" },
  ])("succeeded: $succeeded", async ({ succeeded, code, out }) => {
    respondWith({ succeeded, results: [{ revision: 7 }] });
    expect(await fixture.kvorum(["txn", "--keyspace", "app"], { input: "{}" })).toMatchObject({ code, out });
    expect(fixture.requests[0]?.url).toBe("/v1/ks/app/txn");
  });
});
