// @module-tag slow
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { Kvorum } from "#client";
import { type ApiType, noBytes, prefixEnd } from "#proto";
import type { CountIntent, CountOutcome } from "#router/routing";
import { TokenCluster } from "../testing/token-cluster.ts";
import { add, of, TxnCluster } from "../testing/txn-cluster.ts";

const named = (prefix: string, length: number): string[] => Array.from({ length }, (_, i) => prefix + i);

function round(cluster: TxnCluster, prefix: string, more: Partial<CountIntent> = {}): CountOutcome {
  const start = Buffer.from(prefix);
  const range = { start, end: prefixEnd(start) ?? noBytes };
  const spec = { keyspace: "default", consistency: "linearizable", timeoutMs: 5_000 } as const;
  return cluster.wait("a round", (done) =>
    cluster.front.router.count({ ...spec, range, parts: undefined, limit: 1_000, ...more }, done),
  );
}

it.each(["hash", "range"] as const)(
  "R13: a count of a %s keyspace has each key once, over slices, a split and a lost node",
  (partition) => {
    const cluster = new TxnCluster(partition, partition === "hash" ? 2 : 1);
    const keys = [...named("k/", 150), ...named("k/{one slot}", 150), ...named("j", 20), ...named("z", 20)];
    expect(cluster.execute(of(...keys.map((key) => add(key))))).toMatchObject({ kind: "applied" });
    const countOf = (prefix: string, between?: (rounds: number) => void): number => {
      let parts: CountIntent["parts"];
      for (let total = 0, rounds = 1; ; rounds++) {
        const outcome = round(cluster, prefix, { parts, limit: 100 });
        if (outcome.kind === "failed") throw new Error(outcome.detail);
        expect(outcome.count).toBeLessThanOrEqual(100 + 16);
        total += outcome.count;
        parts = outcome.rest;
        if (parts.length === 0) return total;
        between?.(rounds);
      }
    };
    const disturb = (rounds: number): void => {
      if (rounds === 1)
        cluster.reshape("shards.split", { id: 1, ...(partition === "range" && { at: "k/9" }) }, 3);
      if (rounds === 2) cluster.crash("n1");
    };
    expect(countOf("k/", disturb)).toBe(300);
    expect(cluster.nodes.size).toBe(2);
    expect(["", "k/{one slot}", "none"].map((prefix) => countOf(prefix))).toEqual([340, 150, 0]);
  },
);

it("R13: a count ends at the last slot, although large values have kept it from skipping empty ones", () => {
  const cluster = new TxnCluster("hash", 1);
  const value = Buffer.alloc(400_000);
  for (const key of named("blob", 4))
    cluster.execute(of({ kind: "put", key: Buffer.from(key), value, contentType: "" }));
  cluster.execute(of(add("k")));
  let [parts, total]: [CountIntent["parts"], number] = [undefined, 0];
  do {
    const outcome = round(cluster, "k", { parts, limit: 2_000 });
    if (outcome.kind === "failed") throw new Error(outcome.detail);
    [parts, total] = [outcome.rest, total + outcome.count];
  } while (parts.length > 0);
  expect(total).toBe(1);
});

it("R45: a count waits for a transaction that is decided but not finished", () => {
  const cluster = new TxnCluster();
  cluster.onStep("finish", (send) => void cluster.clock.after(300, () => send()));
  cluster.begin(of(add("a"), add("z")), {}, () => {});
  cluster.clock.advance(100);
  expect(round(cluster, "")).toMatchObject({ count: 2, rest: [] });
});

describe("GET /v1/count", () => {
  let cluster: TokenCluster;
  let kv: Kvorum;
  const get = (query: string, token = "root") =>
    cluster.send<ApiType<"KeyCount"> & { code?: string }>(token, `GET /v1/count?${query}`);

  beforeAll(async () => {
    cluster = new TokenCluster();
    kv = new Kvorum({ urls: (await cluster.listenAll()).http, token: "root" });
    for (const part of ["a/a", "a/b", "a/c"]) cluster.execute(of(...named(part, 700).map((key) => add(key))));
  });
  afterAll(() => cluster.close());

  /** Makes each round take so long that the response has a cursor. */
  async function slowly<T>(work: () => Promise<T>): Promise<T> {
    const { router } = cluster.front;
    const count = router.count.bind(router);
    using _spy = vi
      .spyOn(router, "count")
      .mockImplementation((intent, done) => void cluster.clock.after(1_000, () => count(intent, done)));
    return await work();
  }

  it("counts in several rounds, and returns a cursor when they take long", async () => {
    expect((await get("prefix=a/")).body).toEqual({ count: 2_100, cursor: null });
    const { body } = await slowly(() => get("prefix=a/"));
    expect(body.count).toBe(2_000);
    expect((await get(`prefix=a/&cursor=${body.cursor}`)).body).toEqual({ count: 100, cursor: null });
    expect(await slowly(() => cluster.settled(kv.at("a/").count({})))).toBe(2_100);
    expect((await get("start=b&end=a")).body).toEqual({ count: 0, cursor: null });
  });

  it("R83: a token counts only within its prefix, whatever the cursor", async () => {
    const grants = [{ role: "read", prefix: "b/" }] as const;
    const { secret } = await cluster.settled(kv.admin.createToken({ name: "b", grants }));
    const { cursor } = (await slowly(() => get("prefix=a/"))).body;
    const scanned = (await cluster.send<{ cursor: string }>("root", "GET /v1/scan?limit=1")).body.cursor;
    const queries = [
      "prefix=b/",
      "prefix=a/",
      "",
      `prefix=b/&cursor=${cursor}`,
      `prefix=b/&cursor=${scanned}`,
    ];
    const statuses: number[] = [];
    for (const query of queries) statuses.push((await get(query, secret)).status);
    expect(statuses).toEqual([200, 403, 403, 400, 400]);
  });

  it("R26: omits expired keys and those of an ended lease, which a snapshot and the past still have", async () => {
    cluster.setHistory(60_000);
    const keys = kv.at("x/");
    const lease = (await cluster.send<{ id: string }>("root", "POST /v1/leases", { ttl: "1h" })).body.id;
    await cluster.send("root", `PUT /v1/kv/x/leased?lease=${lease}`, 1);
    const put = await cluster.send<{ revision: number }>("root", "PUT /v1/kv/x/expiring?ttl=20s", 1);
    const { revision } = put.body;
    const snapshot = await cluster.settled(kv.snapshot());
    await cluster.send("root", `DELETE /v1/leases/${lease}`);
    expect(await cluster.settled(keys.count({}))).toBe(1);
    cluster.clock.advance(20_001);
    const counts = [keys.count({}), snapshot.at("x/").count({}), keys.count({}, { at: revision })];
    expect(await cluster.settled(Promise.all(counts))).toEqual([0, 2, 2]);
    await cluster.settled(snapshot.close());
  });
});
