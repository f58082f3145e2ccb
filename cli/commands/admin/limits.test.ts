import { afterEach, beforeEach, expect, it } from "vitest";
import { CliFixture, problem } from "../../testing/fixture.ts";

let fixture: CliFixture;

beforeEach(async () => {
  fixture = await CliFixture.open();
});
afterEach(() => fixture.close());

it.each([
  { flag: "2GiB", sent: [{ max_bytes: 2 ** 31 }] },
  { flag: "off", sent: [{ max_bytes: 0 }] },
  { flag: "0", sent: [] },
  { flag: "10", sent: [] },
  { flag: "", sent: [] },
])("keyspaces set --max-bytes=$flag", async ({ flag, sent }) => {
  fixture.respond = () => ({ body: "{}" });
  const { code } = await fixture.kvorum(["keyspaces", "set", "users", `--max-bytes=${flag}`]);
  expect([code, fixture.requests.map(({ body }) => JSON.parse(body))]).toEqual([
    sent.length === 0 ? 2 : 0,
    sent,
  ]);
});

it("keyspaces lists sizes and limits", async () => {
  fixture.respond = () => ({
    body: JSON.stringify({
      items: [{ name: "users", bytes: 3_072, max_bytes: 2_048, full: true }],
      cursor: null,
    }),
  });
  expect(String((await fixture.kvorum(["keyspaces"])).out)).toMatch(/3\.0 KiB +2\.0 KiB \(full\)/);
});

it("R85: a command waits for its token's rate, unless --timeout is shorter", async () => {
  const limited = problem(429, "rate_limited", {
    retryable: true,
    retry_after_ms: 30_000,
    outcome: "not_applied",
  });
  fixture.respond = () => (fixture.requests.length < 3 ? limited : { body: '{"revision":1}' });
  expect((await fixture.kvorum(["put", "k", "v", "--timeout", "10s"])).err).toContain("rate_limited");
  const { code, err } = await fixture.kvorum(["put", "k", "v"]);
  expect([code, err, fixture.requests.length]).toEqual([0, expect.stringContaining("waiting"), 3]);
});

it("R85: a wait for the token's rate does not shorten the timeout of the next attempt", async () => {
  const facts = { retryable: true, retry_after_ms: 4_000, outcome: "not_applied" };
  fixture.respond = () =>
    fixture.requests.length === 1 ? problem(429, "rate_limited", facts) : { body: '{"revision":1}' };
  expect((await fixture.kvorum(["put", "k", "v"])).code).toBe(0);
  expect(fixture.requests[1]?.timeoutMs).toBeGreaterThan(1_000);
});

it("R24: a write that a proxy may have resent keeps its generated key through a wait for the rate", async () => {
  const limited = problem(429, "rate_limited", {
    retryable: true,
    retry_after_ms: 100,
    outcome: "not_applied",
  });
  const relayed = { ...limited, headers: { ...limited.headers, server: "nginx" } };
  fixture.respond = () => (fixture.requests.length === 1 ? relayed : { body: '{"revision":1}' });
  expect((await fixture.kvorum(["put", "k", "v"])).code).toBe(0);
  const [first, second] = fixture.requests.map(({ headers }) => headers["idempotency-key"]);
  expect([first, second]).toEqual([expect.any(String), first]);
});

it("R85: a full keyspace is a failure that no retry helps", async () => {
  const facts = { retryable: false, outcome: "unknown", attempt_outcome: "not_applied" };
  fixture.respond = () => problem(507, "keyspace_full", facts);
  const { code, err } = await fixture.kvorum(["put", "k", "v"]);
  expect([code, err, fixture.requests.length]).toEqual([1, expect.stringContaining("keyspace_full"), 1]);
  expect(err).toContain("(not applied)");
  // R24: an earlier command may have applied it.
  expect((await fixture.kvorum(["put", "k", "v", "--id", "given"])).err).toContain("(unknown)");
});
