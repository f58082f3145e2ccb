// @module-tag slow
import { expect, it, onTestFinished } from "vitest";
import { parseTokenFile, type TokenRule } from "../../auth/access.ts";
import { httpFixtures } from "../../testing/fixture.ts";

const createFixture = httpFixtures(onTestFinished);
const tokens = parseTokenFile(
  "all read\nprefixed read a/\nelsewhere write@users\nroot admin\n",
) as TokenRule[];
/** Cover the prefix `a/` and all keys of `default`, and all keys of a keyspace that is not known. */
const ids = {
  prefix: "lgHEAQDN6mCRAcQCYS_EAmEw",
  whole: "lgHEAQDN6mCRAcQAxAA",
  unknown: "lgHEAQDN6mCRCcQAxAA",
};

/** The fixture's router has no shards, so it responds with 503 to every request that passes the checks. */
it.each<[string, "POST" | "DELETE", string, object | undefined, number]>([
  ["all", "POST", "", undefined, 503],
  ["prefixed", "POST", "", { prefix: "a/b" }, 503],
  ["prefixed", "POST", "", undefined, 403],
  ["prefixed", "POST", "", { start: "a/", end: "b" }, 403],
  ["prefixed", "POST", "", { prefix: "a/", keyspaces: ["default", "users"] }, 403],
  ["elsewhere", "POST", "", { keyspaces: ["users"] }, 503],
  ["elsewhere", "POST", "", undefined, 403],
  ["prefixed", "POST", `/${ids.prefix}/renew`, undefined, 503],
  ["prefixed", "POST", `/${ids.whole}/renew`, undefined, 403],
  ["prefixed", "DELETE", `/${ids.whole}`, undefined, 403],
  ["elsewhere", "DELETE", `/${ids.unknown}`, undefined, 403],
  ["nobody", "DELETE", `/${ids.whole}`, undefined, 401],
  ["all", "DELETE", "/abc", undefined, 400],
  ["all", "POST", `/${ids.whole}/renew`, { ttl: "1m" }, 400],
  ["all", "POST", "", { keyspaces: "default" }, 400],
  ["all", "POST", "", { backup: true }, 503],
  ["all", "POST", "", { backup: "yes" }, 400],
  ["prefixed", "POST", "", { backup: true, prefix: "a/" }, 400],
  ["all", "POST", "", { tll: "1m" }, 400],
])("token %s: %s /v1/snapshots%s %j gets %i", async (token, method, path, payload, status) => {
  const headers = { host: "localhost", authorization: `Bearer ${token}` };
  const request = {
    method,
    url: `/v1/snapshots${path}`,
    headers,
    ...(payload === undefined ? {} : { payload }),
  };
  const response = await createFixture({ tokens }).server.inject(request);
  expect(response.statusCode).toBe(status);
  if (status === 503) expect(response.json().detail).toContain("has no shards");
});

it.each<[string, "GET" | "DELETE", string, number]>([
  ["all", "GET", "", 403],
  ["root", "GET", "", 503],
  ["root", "GET", "?cursor=x", 400],
  ["root", "GET", "?keyspace=_system", 404],
  ["all", "DELETE", `/${"a".repeat(32)}`, 403],
  ["all", "DELETE", `/${ids.whole}`, 403],
  ["root", "DELETE", `/${"a".repeat(32)}`, 503],
  ["root", "DELETE", "/abc", 400],
])("token %s: %s /v1/admin/snapshots%s gets %i", async (token, method, path, status) => {
  const headers = { host: "localhost", authorization: `Bearer ${token}` };
  const response = await createFixture({ tokens }).server.inject({
    method,
    url: `/v1/admin/snapshots${path}`,
    headers,
  });
  expect(response.statusCode).toBe(status);
  if (status === 503) expect(response.json().detail).toContain("has no shards");
});

it("a read cannot combine a snapshot with a consistency level", async () => {
  const fixture = createFixture();
  const url = `/v1/kv/a?snapshot=${ids.whole}&consistency=stale`;
  const response = await fixture.server.inject({ method: "GET", url, headers: { host: "localhost" } });
  expect([response.json().code, fixture.reads]).toEqual(["bad_parameter", []]);
});
