import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { commands } from "./commands/catalog.ts";
import {
  CliFixture,
  closedUrl,
  type Given,
  type MockRequest,
  type MockResponse,
  type Outcome,
  problem as problemOf,
} from "./testing/fixture.ts";

let fixture: CliFixture;
let requests: readonly MockRequest[];
let answer: MockResponse | "hang up";

beforeEach(async () => {
  fixture = await CliFixture.open();
  requests = fixture.requests;
  answer = {};
  fixture.respond = () => answer;
});

afterEach(() => fixture.close());

const kvorum = (argv: readonly string[], given?: Given): Promise<Outcome> => fixture.kvorum(argv, given);
const problem = (status: number, code: string, outcome?: string): MockResponse =>
  problemOf(status, code, outcome === undefined ? {} : { outcome });

describe("put", () => {
  beforeEach(() => {
    answer = { body: '{"revision":12}' };
  });

  it("takes the value from its argument, stdin or a file", async () => {
    await kvorum(["put", "k", "v1"]);
    await kvorum(["put", "k"], { input: "v2" });
    expect(await kvorum(["put", "k", "--file", "f"], { files: { f: "v3" } })).toMatchObject({
      code: 0,
      out: "revision 12\n",
    });
    expect(requests.map(({ body }) => body)).toEqual(["v1", "v2", "v3"]);
  });

  it("sends conditions, content type, TTL and idempotency key", async () => {
    const flags = ["--if-revision", "7", "--content-type", "text/plain", "--ttl", "30s", "--id", "a1"];
    await kvorum(["put", "a/b c", "v", ...flags]);
    expect(requests[0]).toMatchObject({
      method: "PUT",
      url: "/v1/kv/a%2Fb%20c?ttl=30000ms",
      headers: { "if-match": '"7"', "content-type": "text/plain", "idempotency-key": "a1" },
    });
    await kvorum(["put", "k", "v", "--if-absent"]);
    expect(requests[1]?.headers["if-none-match"]).toBe("*");
  });

  it("sends keys that a URL parser would rewrite as a query parameter", async () => {
    await kvorum(["put", "..", "v"]);
    expect(requests[0]?.url).toBe("/v1/kv?key=..");
  });

  it("sends the token of the environment", async () => {
    await kvorum(["put", "k", "v"], { environment: { KVORUM_TOKEN: "secret" } });
    expect(requests[0]?.headers.authorization).toBe("Bearer secret");
  });
});

describe("get", () => {
  beforeEach(() => {
    answer = { body: "hi", headers: { etag: '"5"', "content-type": "text/plain" } };
  });

  it("prints the value as it is, with a newline on a terminal only", async () => {
    expect((await kvorum(["get", "k"])).out).toBe("hi");
    expect((await kvorum(["get", "k"], { terminal: true })).out).toBe("hi\n");
  });

  it("prints a row with --json", async () => {
    const { out } = await kvorum(["get", "k", "--json"]);
    expect(JSON.parse(out)).toEqual({ key: "k", value: "hi", revision: 5, content_type: "text/plain" });
  });

  it("prints binary values as base64", async () => {
    answer = { body: Buffer.from([0xff, 0]), headers: { etag: '"5"' } };
    expect(JSON.parse((await kvorum(["get", "k", "--json"])).out)).toMatchObject({
      value: { base64: "/wA=" },
    });
  });

  it("requests the given consistency level", async () => {
    await kvorum(["get", "k", "--consistency", "stale", "--max-staleness", "500ms", "--min-revision", "3"]);
    expect(requests[0]?.url).toBe("/v1/kv/k?consistency=stale&max_staleness=500ms&min_revision=3");
  });
});

it("del of an absent key succeeds", async () => {
  answer = { body: '{"deleted":false,"revision":9}' };
  expect(await kvorum(["del", "k"])).toMatchObject({ code: 0, out: "was absent\n" });
});

describe("exit codes", () => {
  it.each([
    { name: "absent", argv: ["get", "k"], answer: problem(404, "not_found"), code: 3 },
    {
      name: "a condition failed",
      argv: ["put", "k", "v"],
      answer: problem(412, "precondition_failed"),
      code: 4,
    },
    {
      name: "unavailable",
      argv: ["put", "k", "v"],
      answer: problem(503, "unavailable", "not_applied"),
      code: 5,
    },
    { name: "too busy", argv: ["put", "k", "v"], answer: problem(429, "too_busy", "not_applied"), code: 5 },
    {
      name: "unavailable, outcome unknown",
      argv: ["put", "k", "v"],
      answer: problem(503, "unavailable", "unknown"),
      code: 6,
    },
    {
      name: "a write timed out",
      argv: ["put", "k", "v"],
      answer: problem(504, "timeout", "unknown"),
      code: 6,
    },
    { name: "a read timed out", argv: ["get", "k"], answer: problem(504, "timeout"), code: 5 },
    {
      name: "rejected permanently",
      argv: ["put", "k", "v"],
      answer: problem(413, "value_too_large", "not_applied"),
      code: 1,
    },
    { name: "a write lost its connection", argv: ["put", "k", "v"], answer: "hang up" as const, code: 6 },
    { name: "a read lost its connection", argv: ["get", "k"], answer: "hang up" as const, code: 5 },
  ])("$code: $name", async ({ argv, answer: given, code }) => {
    answer = given;
    const outcome = await kvorum(argv);
    expect(outcome).toMatchObject({ code, out: "" });
    expect(outcome.err).toMatch(/^kvorum: [^\n]+\n$/);
  });

  it("5: connection refused", async () => {
    expect(await kvorum(["put", "k", "v", "--url", await closedUrl()])).toMatchObject({ code: 5 });
  });

  it.each([
    { argv: ["get"], names: "key" },
    { argv: ["get", "k", "l"], names: "too many arguments" },
    { argv: ["lock", "k", "echo", "hi"], names: "put -- before the command" },
    { argv: ["get", "k", "--nope"], names: "--nope" },
    { argv: ["gett", "k"], names: "gett" },
    { argv: ["get", ""], names: "key" },
    { argv: ["get", "k".repeat(4097)], names: "4096" },
    { argv: ["put", "k", "v", "--ttl", "30"], names: "--ttl" },
    { argv: ["put", "k", "v", "--file", "f"], names: "--file" },
    { argv: ["put", "k", "v", "--if-absent", "--if-revision", "3"], names: "--if-absent" },
    { argv: ["get", "k", "--url", "ftp://localhost"], names: "--url" },
    { argv: ["get", "k", "--config", "missing.json"], names: "config file" },
    { argv: ["nodes", "shwo", "n1"], names: "shwo" },
    { argv: ["http://u:secret@h"], names: "http://***@h" },
    { argv: ["nodes", "http://u:secret@h"], names: "http://***@h" },
    { argv: ["standby", "http://u:secret@h"], names: "http://***@h" },
    { argv: ["backup", "a", "http://u:secret@h"], names: "http://***@h" },
    { argv: ["dev", "--replicas", "2"], names: "--replicas" },
    { argv: ["dev", "--nodes", "0"], names: "--nodes" },
    { argv: ["dev", "add", "extra"], names: "too many arguments" },
    { argv: ["dev", "--data", "d", "--ephemeral"], names: "--ephemeral" },
    { argv: ["node", "--name", "n1"], names: "--http" },
    { argv: ["node", "--name", "N 1"], names: "--name" },
    {
      argv: ["router", "--cluster", "c", "--nats", "nats://h", "--http", "0.0.0.0:1"],
      names: "--token-file",
    },
    { argv: ["completion", "tcsh"], names: "tcsh" },
    { argv: [], names: "Usage" },
  ])("2: $argv names $names", async ({ argv, names }) => {
    const { code, err } = await kvorum(argv);
    expect(code).toBe(2);
    expect(err).toContain(names);
    expect(requests).toEqual([]);
  });

  it("2: a bad variable and an unknown key are named", async () => {
    expect((await kvorum(["get", "k"], { environment: { KVORUM_TIMEOUT: "1" } })).err).toContain(
      "KVORUM_TIMEOUT",
    );
    const given = { files: { "c.json": '{"nodez":3}' } };
    expect((await kvorum(["get", "k", "--config", "c.json"], given)).err).toContain("unknown key nodez");
  });
});

describe("several URLs", () => {
  it("are tried in order if nothing was applied", async () => {
    answer = { body: '{"revision":1}' };
    expect(await kvorum(["put", "k", "v", "--url", `${await closedUrl()},${fixture.url}`])).toMatchObject({
      code: 0,
    });
  });

  it("a write with an unknown outcome is not retried without an idempotency key", async () => {
    answer = "hang up";
    // Before its confirmation, `del` sends one such request.
    await kvorum(["del", "--prefix", "a", "--url", `${fixture.url},${fixture.url}`]);
    expect(requests.map(({ method }) => method)).toEqual(["POST"]);
  });

  it("a read is retried", async () => {
    answer = "hang up";
    expect(await kvorum(["get", "k", "--url", `${fixture.url},${fixture.url}`])).toMatchObject({ code: 5 });
    expect(requests.length).toBe(2);
  });
});

describe("lists", () => {
  const shards = [
    {
      id: 1,
      leader: "n1",
      replicas: [
        { node: "n1", role: "voter" },
        { node: "n2", role: "learner" },
      ],
      bytes: 2048,
    },
    { id: 12, leader: null, replicas: [], health: "leaderless" },
  ];

  beforeEach(() => {
    answer = { body: JSON.stringify({ items: shards, cursor: null }) };
  });

  it("are tables by default", async () => {
    const lines = (await kvorum(["shards"])).out.split("\n");
    expect(lines[0]).toMatch(/^ID {2}KEYSPACE/);
    expect(lines[1]).toMatch(/^ 1 .* n1,n2\(learner\) .* 2\.0 KiB/);
    expect(lines[2]).toMatch(/^12 .* leaderless +-$/);
  });

  it("are NDJSON with --json", async () => {
    const { out } = await kvorum(["shards", "--json"]);
    expect(
      out
        .trimEnd()
        .split("\n")
        .map((line) => JSON.parse(line)),
    ).toEqual(shards);
  });
});

describe("help, version and completion", () => {
  it.each(["bash", "zsh", "fish"])("completion %s knows every command", async (shell) => {
    const { code, out } = await kvorum(["completion", shell]);
    expect(code).toBe(0);
    for (const { name } of commands) expect(out).toContain(name);
  });

  it("the overview lists each command once, under its task, and begins with the everyday ones", async () => {
    const { out } = await kvorum(["--help"]);
    const listed = [...out.matchAll(/^ {2}(\S+) {2,}\S/gm)].map(([, name]) => name);
    expect(listed.toSorted()).toEqual(commands.map(({ name }) => name).toSorted());
    expect(out).toMatch(/Get started:\n {2}dev .*Read and write keys:\n {2}get .*Recover from a disaster:/s);
  });

  it("version", async () => {
    expect((await kvorum(["version"])).out).toMatch(/^kvorum \d+\.\d+\.\d+ \(Node /);
  });

  it.each(commands.map(({ name }) => name))(
    "%s --help exits with 0 and names each flag's variable",
    async (name) => {
      const { code, out } = await kvorum([name, "--help"]);
      expect(code).toBe(0);
      expect(out).toContain("KVORUM_CONFIG");
    },
  );
});

it.each([
  ["get", "k", "--url", "::1:7401"],
  ["router", "--http", "2001:db8::1:7401"],
  ["router", "--nats", "nats://::1:4222"],
])("asks for brackets around an IPv6 address: %s %s %s", async (...argv) => {
  expect(await kvorum(argv)).toMatchObject({ code: 2, err: expect.stringContaining("in brackets") });
});
