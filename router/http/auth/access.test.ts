import { expect, it, onTestFinished } from "vitest";
import { resources } from "../api/resources.ts";
import { httpFixtures } from "../testing/fixture.ts";
import {
  authorise,
  authoriseLevel,
  authoriseRange,
  fullPermissions,
  type Permissions,
  parseTokenFile,
  permissionsWithin,
  type TokenRule,
} from "./access.ts";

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

it("a metrics token reads /metrics and its own permissions, and nothing else", async () => {
  const fixture = createFixture({ tokens: parseTokenFile("m prometheus:metrics") as TokenRule[] });
  const allowed: string[] = [];
  for (const { path, isOpen, methods } of Object.values(resources)) {
    if (isOpen === true || !methods.includes("GET")) continue;
    const url = path.replace(/\{\w+\}/g, "1");
    const { statusCode } = await fixture.server.inject({ url, headers: { authorization: "Bearer m" } });
    // A route may reject its missing parameters first.
    if (statusCode !== 403 && statusCode !== 400) allowed.push(`${path} ${statusCode}`);
  }
  expect(allowed.sort()).toEqual(["/metrics 200", "/v1/access 200"]);
  expect(parseTokenFile("m metrics@users")).toContain("metrics takes no keyspace");
});

it("a grant for the whole cluster gets no level from a grant for another keyspace", () => {
  const permissions: Permissions = {
    ...fullPermissions,
    scopes: [{ level: "metrics" }, { level: "admin", keyspace: "logs" }],
  };
  authoriseLevel(permissionsWithin(permissions, "logs"), "read");
  expect(() => authoriseLevel(permissionsWithin(permissions, "users"), "read")).toThrow("has metrics access");
});

it("each grant of a token keeps its own level, keyspace and prefix", () => {
  const key = (text: string) => Buffer.from(text);
  const permissions: Permissions = {
    ...fullPermissions,
    scopes: [
      { level: "read", keyspace: "users" },
      { level: "write", keyspace: "users", prefix: key("a/") },
      { level: "write", keyspace: "users", prefix: key("c/") },
      { level: "admin", keyspace: "logs" },
    ],
  };
  const users = permissionsWithin(permissions, "users");
  authorise(users, "read", key("b/1"));
  authorise(users, "write", key("c/1"));
  authoriseRange(users, "write", { start: key("c/"), end: key("c0") });
  expect(() => authorise(users, "write", key("b/1"))).toThrow("has read access");
  expect(() => authorise(users, "admin", key("a/1"))).toThrow("has write access");
  expect(() => authoriseRange(users, "write", { start: key("a/"), end: key("c0") })).toThrow("beyond");
  expect(() => authorise(permissions, "read")).toThrow("keys of the keyspaces users, logs");
  expect(() => permissionsWithin(users, "default")).toThrow("restricted to the keyspaces users, logs");
  expect(() =>
    authorise(permissionsWithin(permissionsWithin(permissions, "logs"), "users"), "admin"),
  ).toThrow("write access");
});
