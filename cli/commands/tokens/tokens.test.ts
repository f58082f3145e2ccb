import { afterAll, beforeAll, beforeEach, expect, it } from "vitest";
import { CliFixture } from "../../testing/fixture.ts";

let fixture: CliFixture;
beforeAll(async () => {
  fixture = await CliFixture.open();
});
afterAll(() => fixture.close());
beforeEach(() => void fixture.requests.splice(0));

function tokens(line: string, response: object = {}) {
  fixture.respond = () => ({ body: JSON.stringify(response) });
  return fixture.kvorum(["tokens", ...line.split(" ")], { environment: { KVORUM_TTL: "1s" } });
}

it("create prints only the secret on stdout, and takes no TTL from the environment", async () => {
  const outcome = await tokens("create a --grant write@users:a,b:c --grant metrics", { secret: "kvorum_1" });
  expect(outcome).toMatchObject({ code: 0, out: "kvorum_1\n" });
  const grants = [{ role: "write", keyspace: "users", prefix: "a,b:c" }, { role: "metrics" }];
  expect(JSON.parse(fixture.requests[0]?.body ?? "")).toEqual({ name: "a", grants });
});

it("set removes limits with null", async () => {
  await tokens("set a --ttl never --requests-per-s unlimited --bytes-per-s 1KiB");
  const body = '{"ttl":null,"requests_per_s":null,"bytes_per_s":1024}';
  expect(fixture.requests).toMatchObject([{ method: "PATCH", url: "/v1/admin/tokens/a", body }]);
});

it("sends a TTL in its largest unit, which the audit log then shows", async () => {
  await tokens("set a --ttl 90d");
  expect(fixture.requests).toMatchObject([{ body: '{"ttl":"90d"}' }]);
});

it("revoke names the processes that have not confirmed", async () => {
  const outcome = await tokens("revoke a", { name: "a", unconfirmed: ["n3"] });
  expect(outcome).toEqual({ code: 0, out: "revoked token a\n", err: expect.stringContaining("by n3") });
});

it("list shows grants as --grant takes them", async () => {
  const grants = [{ role: "read", keyspace: "k", prefix: "a b" }];
  const { out } = await tokens("list", { items: [{ name: "a", grants, expired: true, last_used: null }] });
  expect(out).toMatch(/^a +read@k:'a b' +- +- +expired +never$/m);
});

it.each([
  "create a",
  "create a --grant write@",
  "create a --grant write@users:",
  "create a --grant write@billing/",
  "set a",
  "rotate a",
  "revoke ..",
])("%s sends nothing", async (line) => {
  expect(await tokens(line)).toMatchObject({ code: 2 });
  expect(fixture.requests).toEqual([]);
});
