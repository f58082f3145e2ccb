import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { CliFixture, type MockResponse, ndjson, problem } from "../../testing/fixture.ts";

let fixture: CliFixture;

beforeEach(async () => {
  fixture = await CliFixture.open();
});

afterEach(() => fixture.close());

const row = (key: unknown, value = "v"): object => ({ key, value, revision: 1, content_type: "text/plain" });
/** Responds with each of these in order. */
const respondWith = (...responses: readonly (MockResponse | "hang up")[]): void => {
  fixture.respond = () => responses[fixture.requests.length - 1] ?? problem(500, "internal");
};
const urls = (): readonly string[] => fixture.requests.map(({ url }) => url);

it("prints one key and value per line, or the rows with --json", async () => {
  const body = ndjson(row("a"), row("b", "x\ty\u001b[2J"), row({ base64: "/w==" }));
  respondWith({ body }, { body });
  expect(await fixture.kvorum(["scan", "--prefix", "u/", "--reverse"])).toEqual({
    code: 0,
    out: "a\tv\nb\tx\\ty\\x1b[2J\nbase64:/w==\tv\n",
    err: "",
  });
  expect((await fixture.kvorum(["export", "--inconsistent"])).out).toBe(body);
  expect(urls()).toEqual(["/v1/scan?prefix=u%2F&reverse=true", "/v1/scan?prefix="]);
  expect(fixture.requests[0]?.headers.accept).toBe("application/x-ndjson");
});

describe("an export shows one instant (R81)", () => {
  const opened = { body: '{"id":"s1"}' };
  const gone = { error: { status: 410, code: "snapshot_gone", detail: "ended" } };

  it("of a snapshot of its keys, which it then deletes", async () => {
    respondWith(opened, { body: ndjson(row("u/1")) }, {});
    expect(await fixture.kvorum(["export", "--prefix", "u/"])).toMatchObject({ code: 0, err: "" });
    expect(urls()).toEqual(["/v1/snapshots", "/v1/scan?prefix=u%2F&snapshot=s1", "/v1/snapshots/s1"]);
    expect(JSON.parse(fixture.requests[0]?.body ?? "")).toMatchObject({
      keyspaces: ["default"],
      prefix: "u/",
    });
  });

  it.each([
    ["of the history, if its snapshot ends before the first row", [], 0],
    ["or fails, if it ends later", [row("a")], 1],
  ])("%s", async (_, rows, code) => {
    fixture.respond = ({ url }) => {
      if (url.startsWith("/v1/snapshots")) return opened;
      if (url.includes("snapshot=")) return { body: ndjson(...rows, gone) };
      const isFuture = Number(/at=(\d+)/.exec(url)?.[1]) / 1_000 > Date.now() + 2_000;
      return isFuture ? problem(400, "bad_parameter") : { body: ndjson(row("a")) };
    };
    expect(await fixture.kvorum(["export"])).toMatchObject({ code, out: ndjson(row("a")) });
  });
});

it("stops at the limit, even if the server sends more", async () => {
  respondWith({ body: ndjson(row("a"), row("b"), row("c")), afterBody: "go on" });
  expect(await fixture.kvorum(["scan", "--limit", "2"])).toMatchObject({ code: 0, out: "a\tv\nb\tv\n" });
});

describe("resumes after the last row", () => {
  const unavailable = { error: { status: 503, code: "unavailable", detail: "no leader" }, cursor: "c" };

  it.each([
    {
      name: "when the connection breaks",
      argv: ["--prefix", "a"],
      first: { body: `${ndjson(row("a1"))}{"key":"a2`, afterBody: "hang up" as const },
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
    respondWith(first, { body: ndjson(row("a9")) });
    expect(await fixture.kvorum(["scan", ...argv])).toEqual({ code: 0, out: "a1\tv\na9\tv\n", err: "" });
    expect(urls()[1]).toBe(next);
  });

  it.each([
    { argv: ["--prefix", "a"], next: "/v1/scan?prefix=a&delimiter=%2F&start=%61%31%30" },
    {
      argv: ["--prefix", "a", "--reverse"],
      next: "/v1/scan?prefix=a&delimiter=%2F&end=%61%31%2f&reverse=true",
    },
  ])("or beyond the last common prefix: $argv", async ({ argv, next }) => {
    respondWith({ body: ndjson({ prefix: "a1/" }, unavailable) }, { body: ndjson(row("a9")) });
    const outcome = await fixture.kvorum(["scan", "--delimiter", "/", ...argv]);
    expect(outcome).toEqual({ code: 0, out: "a1/\na9\tv\n", err: "" });
    expect(urls()[1]).toBe(next);
  });

  it("R138: or at the cursor of a response without rows, and through a restart of the node", async () => {
    const down = Array.from({ length: 5 }, () => "hang up" as const);
    respondWith({ body: `\n\n${ndjson(unavailable)}` }, ...down, { body: `\n${ndjson(row("a9"))}` });
    expect(await fixture.kvorum(["scan"])).toEqual({ code: 0, out: "a9\tv\n", err: "" });
    expect(urls().at(-1)).toBe("/v1/scan?prefix=&cursor=c");
    expect(fixture.requests[0]?.headers["kvorum-heartbeat"]).toBe("1");
  });

  it("but not forever", async () => {
    fixture.respond = () => ({ body: ndjson(...(urls().length === 1 ? [row("a1")] : []), unavailable) });
    expect(await fixture.kvorum(["scan"])).toMatchObject({
      code: 5,
      out: "a1\tv\n",
      err: "kvorum: unavailable: no leader\n",
    });
  });
});

it("exits with 1 if the server is not Kvorum", async () => {
  respondWith({ body: "<html>" });
  expect(await fixture.kvorum(["scan"])).toMatchObject({
    code: 1,
    out: "",
    err: expect.stringContaining("JSON"),
  });
});

it("erases its progress before it prints rows to the same terminal", async () => {
  fixture.respond = () => {
    fixture.pass(1_000);
    return { body: ndjson(row("a")) };
  };
  let screen = "";
  const show = (text: string): void => {
    screen += text;
  };
  await fixture.kvorum(["scan"], { terminal: true, onOut: show, onErr: show });
  expect(screen).toMatch(/^\r.\[Kread 0 keys in [\d.]+ s\r.\[Ka\tv\n/);
});
