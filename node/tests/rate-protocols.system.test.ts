// @module-tag slow
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { Kvorum } from "#client";
import { encodeFrames, multiplexType } from "#client/shared";
import { TenantCluster } from "../testing/tenants.ts";

const cluster = new TenantCluster("hash", 1, 1);
const account = () => cluster.front.services.accounts.of({ name: "tenant" });
const value = "v".repeat(1_000);
const put = (key: string) => ({ put: { key, value } });
const keys = Array.from({ length: 40 }, (_, i) => `s/${i}`);

/** Starts with empty buckets. */
function limit(rates: { requestsPerS?: number; bytesPerS?: number }): void {
  cluster.front.services.rates.set([]);
  cluster.front.services.rates.set([{ name: "tenant", ...rates }]);
}

/** Uses up the rate of 1 request per second for some seconds. */
async function exhaust(seconds: number): Promise<void> {
  limit({ requestsPerS: 1 });
  expect((await cluster.send("POST /v1/batch", { ops: keys.slice(0, seconds).map(put) })).status).toBe(200);
}

beforeAll(async () => {
  await cluster.open();
  await cluster.send("POST /v1/batch", { ops: keys.map(put) });
});
afterAll(() => cluster.close());

describe("R85: a token that is over its rate", () => {
  let lease = "";
  let session = "";
  beforeAll(async () => {
    lease = JSON.parse((await cluster.send("POST /v1/leases", { ttl: "1h" })).text).id;
    session = JSON.parse((await cluster.send("PUT consul:/v1/session/create", { TTL: "60s" })).text).ID;
    await exhaust(40);
  });

  it.each<[string, object?]>([
    ["GET /v1/kv/a"],
    ["PUT /v1/kv/a", {}],
    ["POST /v1/txn", { then: [put("a")] }],
    ["POST /v1/batch", { ops: [put("a")] }],
    ["GET /v1/scan"],
    ["DELETE /v1/scan?prefix=s"],
    ["GET /v1/watch?prefix=s"],
    ["GET /v1/count"],
    ["GET /v1/history"],
    ["POST /v1/undo?prefix=s&since=2023-01-01T00:00:00Z"],
    ["POST /v1/reservations", { id: "0123456789abcdef", keys: [{ key: "a" }], ttl: "1s" }],
    ["GET /v1/backup"],
    ["POST /v1/snapshots", {}],
    ["POST /v1/leases", { ttl: "1h" }],
    ["GET /key/a"],
    ["PUT consul:/v1/kv/a", {}],
  ])("is rejected at %s", async (request, body) => {
    const { status, headers, text } = await cluster.send(request, body);
    const outcome = request.startsWith("GET") ? {} : { outcome: "not_applied" };
    const detail = expect.stringContaining("the token tenant exceeds its rate of 1 requests per second");
    expect([status, JSON.parse(text)]).toMatchObject([429, { code: "rate_limited", detail, ...outcome }]);
    expect(Number(headers.get("retry-after"))).toBeGreaterThan(20);
    expect(cluster.values("a", "s/1")).toEqual([undefined, value]);
  });

  it("is rejected inside a multiplexed request, and by Redis", async () => {
    const body = encodeFrames([{ head: "GET /v1/kv/a", body: "" }]);
    const headers = { authorization: "Bearer secret", "content-type": multiplexType };
    const sent = fetch(`${cluster.url}/v1/multiplex`, { method: "POST", headers, body });
    expect(await cluster.settled(sent.then((response) => response.text()))).toContain("0 429\r\n");
    const replies = await cluster.redis("GET a", "MULTI", "SET a 1", "EXEC");
    expect(replies.map((line) => line.split(" ")[0])).toEqual(["-THROTTLED", "+OK", "+QUEUED", "-EXECABORT"]);
  });

  it("still renews its leases and sessions, and reads health and metrics", async () => {
    for (const request of [
      `POST /v1/leases/${lease}/renew`,
      `PUT consul:/v1/session/renew/${session}`,
      "GET /readyz",
      "GET /v1/admin/keyspaces",
    ])
      expect([request, (await cluster.send(request)).status]).toEqual([request, 200]);
    expect((await cluster.send("GET /metrics")).text).toContain(
      'kvorum_router_rate_limited_total{token="tenant"} 19',
    );
  });

  it("still renews the client's locks", async () => {
    const kv = new Kvorum({ urls: cluster.url, token: "secret", retry: false });
    const revision = Number(
      (await cluster.send("GET /v1/kv/s/2", undefined, "admin")).headers.get("etag")?.slice(1, -1),
    );
    expect(
      await cluster.settled(kv.touch("s/2", "1h", { ifRevision: revision, idempotencyKey: "a" })),
    ).toMatchObject({
      ok: true,
    });
    await expect(cluster.settled(kv.touch("s/2", "1h"))).rejects.toMatchObject({ code: "rate_limited" });
  });

  it("delays no other token, and passes after Retry-After", async () => {
    await exhaust(3);
    expect((await cluster.send("GET /v1/kv/s/1", undefined, "admin")).status).toBe(200);
    const { headers } = await cluster.send("GET /v1/kv/s/1");
    cluster.clock.advance(Number(headers.get("retry-after")) * 1_000);
    expect((await cluster.send("GET /v1/kv/s/1")).status).toBe(200);
  });
});

it("R85: every protocol counts its operations, and completes its requests", async () => {
  limit({});
  const operationsOf = async (work: () => Promise<unknown>): Promise<number> => {
    const before = account().usage.operations;
    await work();
    return account().usage.operations - before;
  };
  const txn = { if: [{ key: "t", exists: false }], then: [put("t"), put("u")], else: [put("t")] };
  const consul = ["a", "b"].map((Key) => ({ KV: { Verb: "get-or-empty", Key } }));
  expect(await operationsOf(() => cluster.send("POST /v1/txn", txn))).toBe(3);
  expect(await operationsOf(() => cluster.send("PUT consul:/v1/txn", consul))).toBe(2);
  expect(await operationsOf(() => cluster.redis("MGET a b c", "MULTI", "GET a", "GET b", "EXEC"))).toBe(5);
  expect(await operationsOf(() => cluster.send("POST /key", { t: "1", u: "1" }))).toBe(2);
  expect(await operationsOf(() => cluster.send("GET /v1/kv/a?bad=1"))).toBe(1);
  expect(account().inFlight).toBe(0);
});

describe("R85: a byte rate slows a stream down, and loses nothing", () => {
  it.each(["/v1/scan?prefix=s/", "/v1/backup", "/v1/watch?prefix=s/&initial=true"])("%s", async (path) => {
    limit({ bytesPerS: 10_000 });
    const startMs = cluster.clock.nowMs();
    const response = await cluster.settled(
      cluster.fetch(`GET ${path}`, undefined, "secret", "application/x-ndjson"),
    );
    let text = "";
    const read = async (): Promise<void> => {
      for await (const chunk of response.body ?? []) {
        text += Buffer.from(chunk);
        if (text.includes('"ready":true')) break;
      }
    };
    await cluster.settled(read());
    expect(text.match(/(?<="key":")s\/\d+/g)?.sort()).toEqual(keys.toSorted());
    const seconds = (cluster.clock.nowMs() - startMs) / 1_000;
    // The burst, and the last slice, take no time.
    expect(seconds).toBeGreaterThan(text.length / 10_000 - 2.1);
    expect(seconds).toBeLessThan(text.length / 10_000 + 1);
  });
});
