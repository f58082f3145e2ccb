import { expect, it, onTestFinished } from "vitest";
import { gates } from "#proto";
import { parseTokenFile, type TokenRule } from "../../auth/access.ts";
import type { Exchange } from "../../server/exchange.ts";
import { httpFixtures } from "../../testing/fixture.ts";
import { serveAddresses } from "./addresses.ts";

const fixture = httpFixtures(onTestFinished);

it("R123: a token for any keys gets the addresses, and /readyz names the same cluster without a token", async () => {
  const f = fixture({ tokens: parseTokenFile("secret-token-0123456789 read@sorted m/") as TokenRule[] });
  const headers = { authorization: "Bearer secret-token-0123456789" };
  const { clusterId, nodes } = f.cache;
  expect(nodes).not.toEqual([]);
  expect((await f.server.inject({ url: "/v1/addresses?timeout=1s", headers })).json()).toEqual({
    cluster_id: clusterId,
    nodes: nodes.map(({ name, http }) => ({ name, address: http })),
  });
  expect((await f.server.inject({ url: "/v1/addresses" })).statusCode).toBe(401);
  expect((await f.server.inject({ url: "/readyz" })).headers["kvorum-cluster"]).toBe(clusterId);
});

it("gives no addresses that may be outdated, or that a client could verify only in part", () => {
  const exchange = {
    permissions: { scopes: [{ level: "read" }] },
    query: () => ({ timeoutMs: () => 1_000 }),
    header: () => undefined,
    headers: {},
  } as unknown as Exchange;
  const cache = { clusterId: "c", nodes: [{ id: 1, name: "n1", http: "a:1" }], mayBeStale: false };
  const stale = { ...cache, mayBeStale: true };
  expect(() => serveAddresses(exchange, stale, gates.discovery)).toThrow(
    expect.objectContaining({ code: "unavailable" }),
  );
  expect(() => serveAddresses(exchange, cache, gates.discovery - 1)).toThrow(/needs cluster version 10/);
});
