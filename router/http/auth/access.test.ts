import { expect, it, onTestFinished } from "vitest";
import { httpFixtures } from "../testing/fixture.ts";
import { parseTokenFile, type TokenRule } from "./access.ts";

const createFixture = httpFixtures(onTestFinished);

it("a token for one keyspace gives no access to any other resource", async () => {
  const fixture = createFixture({ tokens: parseTokenFile("t write@users\np write a") as TokenRule[] });
  fixture.onWatch = (listener) => listener.ended("unavailable", "enough");
  const json = { "content-type": "application/json" };
  const requests = [
    { method: "GET", path: "/kv/a" },
    { method: "PUT", path: "/kv/a", payload: "x" },
    { method: "DELETE", path: "/kv/a" },
    { method: "GET", path: "/scan?prefix=a" },
    { method: "DELETE", path: "/scan?prefix=a" },
    { method: "POST", path: "/batch", payload: '{"ops":[{"get":{"key":"a"}}]}', headers: json },
    { method: "POST", path: "/txn", payload: '{"then":[{"delete":{"key":"a"}}]}', headers: json },
    { method: "GET", path: "/watch?prefix=a" },
  ] as const;
  const send = async (token: string, base: string): Promise<number[]> => {
    const statuses: number[] = [];
    for (const { path, ...request } of requests) {
      const headers = { ...("headers" in request ? request.headers : {}), authorization: `Bearer ${token}` };
      statuses.push((await fixture.server.inject({ ...request, url: base + path, headers })).statusCode);
    }
    return statuses;
  };
  const allowed = [200, 200, 200, 200, 200, 200, 200, 503];
  const forbidden = requests.map(() => 403);
  expect(await send("t", "/v1/ks/users")).toEqual(allowed);
  expect(await send("t", "/v1")).toEqual(forbidden);
  // A prefix without a keyspace applies to the keyspace `default`.
  expect(await send("p", "/v1")).toEqual(allowed);
  expect(await send("p", "/v1/ks/users")).toEqual(forbidden);
  for (const url of ["/metrics", "/v1/admin/nodes"]) {
    const { statusCode } = await fixture.server.inject({ url, headers: { authorization: "Bearer t" } });
    expect(statusCode, url).toBe(403);
  }
});
