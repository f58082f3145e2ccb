// @module-tag slow
import * as fc from "fast-check";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { openApi } from "./api/openapi.ts";
import { resourceNames } from "./api/resources.ts";
import { directTarget } from "./request/direct-target.ts";
import { keyTarget, type Target } from "./request/target.ts";
import { ClientErrors } from "./server/client-errors.ts";
import { httpFixtures, rawRequest } from "./testing/fixture.ts";

const createFixture = httpFixtures(onTestFinished);

/**
 * Starts a server.
 * @returns a function that reports how fastify routes a raw URL
 */
async function startRouter(): Promise<(url: string) => Promise<Target>> {
  const { port } = await createFixture().server.listen("127.0.0.1", 0);
  const requests = vi.spyOn(ClientErrors.prototype, "follow");
  onTestFinished(() => requests.mockRestore());
  return async (url) => {
    requests.mockClear();
    await rawRequest(port, `OPTIONS ${url} HTTP/1.1\r\nHost: localhost\r\n\r\n`);
    return requests.mock.calls[0]![0].target;
  };
}

describe("routing", () => {
  it.each([
    { url: "/v1/kv", want: { name: "key", captured: {}, query: "" } },
    { url: "/v1/kv/?key=a", want: { name: "key", captured: {}, query: "key=a" } },
    { url: "/v1/kv?key=a?b", want: { name: "key", captured: {}, query: "key=a?b" } },
    {
      url: "/v1/ks/other/kv/a/b",
      want: { name: "key", captured: { keyspace: "other", key: "a/b" } },
    },
    { url: "/v1/ks/other/kv", want: { name: "key", captured: { keyspace: "other" } } },
    { url: "/v1/ks//kv/a", want: { name: undefined } },
    { url: "/v1/ks/kv/a", want: { name: undefined } },
    { url: "/v1/ks/a/ks/b/kv/c", want: { name: undefined } },
    { url: "/v1/ks/a/admin/nodes", want: { name: undefined } },
    { url: "/v1/ks/a/healthz", want: { name: undefined } },
    { url: "/v1/admin/nodes/n1", want: { name: "node", captured: { name: "n1" } } },
    { url: "/v1/admin/nodes/n1/x", want: { name: undefined } },
    { url: "/v1/admin/shards/7", want: { name: "shard", captured: { id: "7" } } },
    { url: "/v1/kvx", want: { name: undefined } },
    { url: "//v1/kv/a", want: { name: undefined } },
    { url: "http://h:1/v1/kv/a", want: { name: "key", captured: { key: "a" } } },
    { url: "*", want: { name: undefined } },
    { url: "/toString", want: { name: undefined } },
    { url: "/v1/kv/%ff%zz#a", want: { name: "key", captured: { key: "%ff%zz#a" } } },
    { url: "/v1/%6bv/a", want: { name: undefined } },
    { url: "/v1/admin/nodes/", want: { name: undefined } },
    { url: "/v1/admin/nodes//drain", want: { name: undefined } },
    {
      url: "/v1/ks/a%2Fb/scan?prefix=%",
      want: { name: "scan", captured: { keyspace: "a%2Fb" }, query: "prefix=%" },
    },
    { url: "/healthz/", want: { name: undefined } },
    { url: "ftp://h/healthz", want: { name: undefined } },
  ])("$url", async ({ url, want }) => {
    const route = await startRouter();
    expect(await route(url)).toMatchObject(want);
  });

  it("the OpenAPI document lists every resource of the server", async () => {
    const route = await startRouter();
    const names = new Set<unknown>();
    for (const path of Object.keys(openApi("1.2.3")["paths"] as object)) {
      names.add((await route(path.replaceAll(/\{\w+\}/g, "7"))).name);
    }
    expect([...names].sort()).toEqual([...resourceNames].sort());
  });

  it("the fast path and fastify agree on which URLs name a key", async () => {
    const route = await startRouter();
    const starts = fc.constantFrom("/v1", "/v1/kv", "/v1/ks/", "/v1/ks/a", "/v1/ks/a/kv");
    const pieces = fc.constantFrom("/", "/kv", "/ks", "a", "%", "%25", "%2F", "#", "?", ";", ":", "*", "..");
    await fc.assert(
      fc.property(starts, fc.array(pieces, { maxLength: 5 }), async (start, rest) => {
        const url = start + rest.join("");
        const target = await route(url);
        expect(keyTarget(url)).toEqual(target.name === "key" ? target : undefined);
      }),
      { numRuns: 300 },
    );
  });

  it("the fast path matches the URLs of its other routes as fastify does", async () => {
    const route = await startRouter();
    const spaces = ["/v1", "/v1/ks/a", "/v1/ks/a%2F#", "/v1/ks/", "/v1/ks/a?", "/v1/ks/a/b", "/v1/kv"];
    const ranges = [
      "/scan",
      "/count",
      "/scan?",
      "/count?a=/scan?b",
      "/scan/",
      "/scans",
      "/scan#a",
      "/scan;a",
    ];
    const leases = [
      "/leases",
      "/leases/",
      "/leases/a%2F?b",
      "/leases/a/renew",
      "/leases//renew",
      "/leases/a/b",
    ];
    const ends = [...ranges, ...leases, "/txn?a", "/batch", "/multiplex", "/routes", "/watch", "/history"];
    const names = [
      "key",
      "scan",
      "count",
      "txn",
      "batch",
      "multiplex",
      "leases",
      "lease",
      "leaseRenewal",
      "routes",
      "readyz",
    ];
    const pages = ["/readyz", "/readyz?a", "/readyz/", "/healthz"];
    for (const url of [...pages, ...spaces.flatMap((space) => ends.map((end) => space + end))]) {
      const target = await route(url);
      expect(directTarget(url), url).toEqual(names.includes(target.name ?? "") ? target : undefined);
    }
  });

  it.each(["TRACE", "PROPFIND", "PURGE"])(
    "%s gets 405 on a known path, and 404 on any other",
    async (method) => {
      const { port } = await createFixture().server.listen("127.0.0.1", 0);
      const send = (path: string) =>
        rawRequest(port, `${method} ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`);
      const known = await send("/v1/scan");
      expect(known).toMatchObject({ status: 405, headers: { allow: "GET, HEAD, DELETE, OPTIONS" } });
      expect(known.body).toContain(method);
      expect((await send("/nothing")).headers["kvorum-code"]).toBe("no_such_route");
    },
  );

  it("a value keeps a Content-Type that is not a media type", async () => {
    const { server, writes } = createFixture();
    const headers = { host: "localhost", "content-type": "not a type" };
    expect((await server.inject({ method: "PUT", url: "/v1/kv/k", headers, payload: "v" })).statusCode).toBe(
      200,
    );
    expect(writes).toMatchObject([{ operation: { contentType: "not a type" } }]);
  });

  it("a plain fastify route gets the same origin checks and error format", async () => {
    const { server } = createFixture({
      compatService: () => ({ register: (app) => void app.get("/page", () => "hello") }),
    });
    expect((await server.inject({ url: "/page", headers: { host: "localhost" } })).body).toBe("hello");
    const foreign = await server.inject({ url: "/page", headers: { host: "other.example" } });
    expect(foreign.json()).toMatchObject({ code: "forbidden" });
  });
});
