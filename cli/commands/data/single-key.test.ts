import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { CliBench, problem } from "../../testing/fixture.ts";

let bench: CliBench;

beforeEach(async () => {
  bench = await CliBench.open();
});

afterEach(() => bench.close());

const answers = (document: object): void => {
  bench.answer = () => ({ body: JSON.stringify(document) });
};

describe("the requests and output of single-key commands", () => {
  it.each([
    {
      line: "incr visits",
      answer: { value: 5, revision: 9 },
      asked: "POST /v1/kv/visits?increment=1",
      out: "5\n",
    },
    {
      line: "incr stock -5 --ttl 1m",
      answer: { value: -5, revision: 9, expires: "2026-01-01T00:00:00.000Z" },
      asked: "POST /v1/kv/stock?increment=-5&ttl=60000ms",
      out: "-5\n",
    },
    {
      line: "touch session --ttl 30s",
      answer: { revision: 9, expires: "2026-01-01T00:00:00.000Z" },
      asked: "POST /v1/kv/session?touch=true&ttl=30000ms",
      out: "expires 2026-01-01T00:00:00.000Z\n",
    },
    {
      line: "put k v --keyspace app",
      answer: { revision: 9 },
      asked: "PUT /v1/ks/app/kv/k",
      out: "revision 9\n",
    },
    {
      line: "get .. --keyspace default",
      answer: {},
      asked: "GET /v1/kv?key=..",
      out: "{}",
    },
    {
      line: "incr visits --json",
      answer: { value: 5, revision: 9 },
      asked: "POST /v1/kv/visits?increment=1",
      out: '{"value":5,"revision":9}\n',
    },
  ])("kvorum $line", async ({ line, answer, asked, out }) => {
    answers(answer);
    expect(await bench.kvorum(line.split(" "))).toEqual({ code: 0, out, err: "" });
    expect(bench.requests.map(({ method, url }) => `${method} ${url}`)).toEqual([asked]);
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
    const { code, err } = await bench.kvorum(line.split(" "));
    expect(code).toBe(2);
    expect(err).toContain(names);
    expect(bench.requests).toEqual([]);
  });

  it("incr exits with 1 if the value is not a number", async () => {
    bench.answer = () => problem(409, "not_a_number", { outcome: "not_applied" });
    expect(await bench.kvorum(["incr", "k"])).toMatchObject({ code: 1, out: "" });
  });
});

describe("del --prefix", () => {
  it("follows the cursor to the end, and counts the keys", async () => {
    const pages = [
      { deleted: 1000, cursor: "c1" },
      { deleted: 17, cursor: null },
    ];
    bench.answer = () => ({ body: JSON.stringify(pages[bench.requests.length - 1]) });
    expect(await bench.kvorum(["del", "--prefix", "a/", "--yes"])).toMatchObject({
      code: 0,
      out: "deleted 1017 keys\n",
    });
    expect(bench.requests.map(({ method, url }) => `${method} ${url}`)).toEqual([
      "DELETE /v1/scan?prefix=a%2F",
      "DELETE /v1/scan?prefix=a%2F&cursor=c1",
    ]);
  });

  it("sets all=true for an empty prefix", async () => {
    answers({ deleted: 1, cursor: null });
    expect((await bench.kvorum(["del", "--prefix", "", "--yes"])).out).toBe("deleted 1 key\n");
    expect(bench.requests[0]?.url).toBe("/v1/scan?prefix=&all=true");
  });

  it.each([
    { name: "yes", answer: "y", code: 0, asked: 1 },
    { name: "no", answer: "n", code: 1, asked: 0 },
    { name: "nothing", answer: "", code: 1, asked: 0 },
    { name: "stdin is not a terminal", answer: undefined, code: 2, asked: 0 },
  ])("prompts first: $name", async ({ answer, code, asked }) => {
    answers({ deleted: 1, cursor: null });
    const given = answer === undefined ? {} : { answer };
    expect(await bench.kvorum(["del", "--prefix", "a"], given)).toMatchObject({ code });
    expect(bench.requests.length).toBe(asked);
  });

  it("exits with 6 if it fails after deleting some keys", async () => {
    bench.answer = () =>
      bench.requests.length === 1
        ? { body: '{"deleted":3,"cursor":"c"}' }
        : problem(503, "unavailable", { outcome: "not_applied" });
    const { code, err } = await bench.kvorum(["del", "--prefix", "a", "--yes"]);
    expect(code).toBe(6);
    expect(err).toContain("3 keys were deleted before");
  });
});

describe("batch", () => {
  const ops = '{"ops":[{"get":{"key":"a"}}]}';

  it("prints the results in order, and exits with the most severe code", async () => {
    answers({
      results: [
        { revision: 7 },
        { value: "one\ntwo", revision: 3 },
        { value: null, revision: 0 },
        { error: { status: 503, code: "unavailable", detail: "no leader", outcome: "not_applied" } },
        { error: { status: 412, code: "precondition_failed", detail: "it is at 4" } },
      ],
    });
    const { code, out } = await bench.kvorum(["batch"], { input: ops });
    expect(code).toBe(5);
    expect(out.split("\n")).toEqual([
      "revision 7",
      "one\\ntwo",
      "absent",
      "unavailable: no leader (not applied)",
      "precondition_failed: it is at 4",
      "",
    ]);
    expect(bench.requests[0]).toMatchObject({ method: "POST", url: "/v1/batch", body: ops });
    expect(bench.requests[0]?.headers["content-type"]).toBe("application/json");
  });

  it("prints one result per line with --json, and reads --file", async () => {
    answers({ results: [{ revision: 7 }, { deleted: true, revision: 8 }] });
    expect(await bench.kvorum(["batch", "--json", "--file", "f"], { files: { f: ops } })).toMatchObject({
      code: 0,
      out: '{"revision":7}\n{"deleted":true,"revision":8}\n',
    });
  });

  it("exits with 2 for invalid JSON, before sending anything", async () => {
    expect(await bench.kvorum(["batch"], { input: "{ops:" })).toMatchObject({ code: 2 });
    expect(bench.requests).toEqual([]);
  });
});

describe("txn", () => {
  it.each([
    { succeeded: true, code: 0, out: "succeeded\nrevision 7\n" },
    { succeeded: false, code: 4, out: "did not succeed\nrevision 7\n" },
  ])("succeeded: $succeeded", async ({ succeeded, code, out }) => {
    answers({ succeeded, results: [{ revision: 7 }] });
    expect(await bench.kvorum(["txn", "--keyspace", "app"], { input: "{}" })).toMatchObject({ code, out });
    expect(bench.requests[0]?.url).toBe("/v1/ks/app/txn");
  });
});
