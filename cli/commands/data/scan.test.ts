import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { type Answer, CliBench, ndjson, problem } from "../../testing/fixture.ts";

let bench: CliBench;

beforeEach(async () => {
  bench = await CliBench.open();
});

afterEach(() => bench.close());

const row = (key: unknown, value = "v"): object => ({ key, value, revision: 1, content_type: "text/plain" });
/** Responds with each of these in order. */
const answerWith = (...answers: readonly (Answer | "hang up")[]): void => {
  bench.answer = () => answers[bench.requests.length - 1] ?? problem(500, "internal");
};
const urls = (): readonly string[] => bench.requests.map(({ url }) => url);

it("prints one key and value per line, or the rows with --json", async () => {
  const body = ndjson(row("a"), row("b", "x\ty\u001b[2J"), row({ base64: "/w==" }));
  answerWith({ body }, { body });
  expect(await bench.kvorum(["scan", "--prefix", "u/", "--reverse"])).toEqual({
    code: 0,
    out: "a\tv\nb\tx\\ty\\x1b[2J\nbase64:/w==\tv\n",
    err: "",
  });
  expect((await bench.kvorum(["export"])).out).toBe(body);
  expect(urls()).toEqual(["/v1/scan?prefix=u%2F&reverse=true", "/v1/scan?prefix="]);
  expect(bench.requests[0]?.headers.accept).toBe("application/x-ndjson");
});

it("stops at the limit, even if the server sends more", async () => {
  answerWith({ body: ndjson(row("a"), row("b"), row("c")), behind: "go on" });
  expect(await bench.kvorum(["scan", "--limit", "2"])).toMatchObject({ code: 0, out: "a\tv\nb\tv\n" });
});

describe("resumes after the last row", () => {
  const unavailable = { error: { status: 503, code: "unavailable", detail: "no leader" }, cursor: "c" };

  it.each([
    {
      name: "when the connection breaks",
      argv: ["--prefix", "a"],
      first: { body: `${ndjson(row("a1"))}{"key":"a2`, behind: "hang up" as const },
      next: "/v1/scan?start=%61%31%00&end=%62",
    },
    {
      name: "when a shard has no leader",
      argv: ["--start", "a", "--end", "c"],
      first: { body: ndjson(row("a1"), unavailable) },
      next: "/v1/scan?start=%61%31%00&end=c",
    },
    {
      name: "backwards",
      argv: ["--prefix", "a", "--reverse", "--limit", "9"],
      first: { body: ndjson(row("a1"), unavailable) },
      next: "/v1/scan?start=a&end=%61%31&limit=8&reverse=true",
    },
  ])("$name", async ({ argv, first, next }) => {
    answerWith(first, { body: ndjson(row("a9")) });
    expect(await bench.kvorum(["scan", ...argv])).toEqual({ code: 0, out: "a1\tv\na9\tv\n", err: "" });
    expect(urls()[1]).toBe(next);
  });

  it("but not forever", async () => {
    answerWith({ body: ndjson(row("a1"), unavailable) }, { body: ndjson(unavailable) });
    expect(await bench.kvorum(["scan"])).toMatchObject({
      code: 5,
      out: "a1\tv\n",
      err: "kvorum: unavailable: no leader\n",
    });
  });
});

it("exits with 1 if the server is not Kvorum", async () => {
  answerWith({ body: "<html>" });
  expect(await bench.kvorum(["scan"])).toMatchObject({
    code: 1,
    out: "",
    err: expect.stringContaining("JSON"),
  });
});
