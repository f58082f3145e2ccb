import { describe, expect, it, onTestFinished, vi } from "vitest";
import { encodeFrames, multiplexType } from "#client/shared";
import { seededRandom } from "#runtime";
import { firstClusterId, recoveredClusterId } from "#transport";
import { parseTokenFile, type TokenRule } from "../../auth/access.ts";
import type { Exchange } from "../../server/exchange.ts";
import { type HttpFixture, httpFixtures, rawRequest } from "../../testing/fixture.ts";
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

it("gives no addresses that may be outdated", () => {
  const exchange = {
    permissions: { scopes: [{ level: "read" }] },
    query: () => ({ timeoutMs: () => 1_000 }),
    header: () => undefined,
    headers: {},
  } as unknown as Exchange;
  const cache = { clusterId: "c", nodes: [{ id: 1, name: "n1", http: "a:1" }], mayBeStale: false };
  const stale = { ...cache, mayBeStale: true };
  expect(() => serveAddresses(exchange, stale)).toThrow(expect.objectContaining({ code: "unavailable" }));
});

describe("a request for another cluster (R137)", () => {
  const headers = { "kvorum-cluster": "theirs" };

  it.each(["PUT /v1/kv/a", "GET /v1/kv/a", "POST /v1/batch", "GET /v1/watch", "POST /v1/admin/keyspaces"])(
    "%s is rejected before its token is checked",
    async (line) => {
      const f = fixture({ tokens: parseTokenFile("secret-token-0123456789 admin") as TokenRule[] });
      const { port } = await f.server.listen("127.0.0.1", 0);
      for (const token of ["secret-token-0123456789", "unknown"]) {
        const fields = `Host: localhost\r\nKvorum-Cluster: theirs\r\nAuthorization: Bearer ${token}`;
        const response = await rawRequest(port, `${line} HTTP/1.1\r\n${fields}\r\n\r\n`);
        expect([response.status, response.headers["kvorum-cluster"]]).toEqual([421, undefined]);
      }
      expect([f.writes, f.txns, f.reads, f.watches, f.adminRequests].flat()).toEqual([]);
    },
  );

  it("is not applied, and may be retried", async () => {
    const response = await fixture().server.inject({ method: "PUT", url: "/v1/kv/a", headers, payload: "1" });
    expect(response.json()).toMatchObject({ code: "misdirected", retryable: true, outcome: "not_applied" });
  });

  it("is served only by a cluster that was recovered from it", async () => {
    const secret = "0".repeat(32);
    const first = firstClusterId(secret);
    const [second, rival] = ["a", "b"].map((suffix) => recoveredClusterId(secret, first, suffix)!);
    const third = recoveredClusterId(secret, second!, "c");
    const f = fixture();
    vi.spyOn(f.cache, "clusterId", "get").mockReturnValue(second!);
    const probe = async (id: string | undefined) => {
      const headers = { "kvorum-cluster": id, "kvorum-pad": "1" };
      const response = await f.server.inject({ url: "/readyz", headers });
      return [response.statusCode, response.headers["kvorum-cluster"], "kvorum-pad" in response.headers];
    };
    for (const id of [first, second]) expect(await probe(id)).toEqual([200, second, true]);
    for (const id of [rival, third, ""]) expect(await probe(id)).toEqual([421, undefined, false]);
  });

  it("is rejected inside a multiplexed request", async () => {
    const f = fixture();
    const frames = ["theirs", f.cache.clusterId].map((id) => ({
      head: `PUT /v1/kv/${id}\r\nkvorum-cluster: ${id}`,
      body: "1",
    }));
    const { body } = await f.server.inject({
      method: "POST",
      url: "/v1/multiplex",
      headers: { "content-type": multiplexType },
      payload: Buffer.from(encodeFrames(frames)),
    });
    expect(body).toContain("0 421");
    expect(f.writes.map(({ key }) => `${Buffer.from(key)}`)).toEqual([f.cache.clusterId]);
  });
});

describe("a masked token (R123)", () => {
  const token = "secret-token-0123456789";
  const tokens = parseTokenFile(`${token} read`) as TokenRule[];
  const padOf = (f: HttpFixture, bytes: string) =>
    f.server.inject({ url: "/readyz", headers: { "kvorum-pad": bytes } });
  const statusOf = async (f: HttpFixture, masked: string): Promise<number> =>
    (await f.server.inject({ url: "/v1/kv/a", headers: { "kvorum-masked-token": masked } })).statusCode;

  async function mask(f: HttpFixture, text: string): Promise<string> {
    const [id, serial, pad] = `${(await padOf(f, `${text.length}`)).headers["kvorum-pad"]}`.split(".");
    const bytes = Buffer.from(pad!, "hex").map((byte, i) => byte ^ text.charCodeAt(i));
    return `${id}.${serial}.${Buffer.from(bytes).toString("hex")}`;
  }

  it("is accepted only by the process that issued its pad, and no pad is issued twice", async () => {
    const [f, restarted] = [fixture({ tokens }), fixture({ tokens, random: seededRandom(2) })];
    const masked = await mask(f, token);
    expect((await mask(f, token)).split(".")[2]).not.toBe(masked.split(".")[2]);
    await mask(restarted, token);
    expect([await statusOf(f, masked), await statusOf(restarted, masked)]).toEqual([200, 421]);
    expect([await statusOf(f, await mask(f, "wrong")), await statusOf(f, await mask(f, ""))]).toEqual([
      401, 401,
    ]);
  });

  it("can be had from a node that is not ready", async () => {
    const f = fixture({ tokens, readiness: () => ({ ready: false, reasons: ["a shard has no leader"] }) });
    expect(await statusOf(f, await mask(f, token))).toBe(200);
  });

  it("is rejected if it is malformed, as is a pad that is too long", async () => {
    const f = fixture();
    for (const masked of ["", "a.1", "a.1.f", "a.x.ff"]) expect(await statusOf(f, masked)).toBe(400);
    for (const bytes of ["", "-1", "4097"]) expect((await padOf(f, bytes)).statusCode).toBe(400);
    expect((await padOf(f, "4096")).statusCode).toBe(200);
  });
});
