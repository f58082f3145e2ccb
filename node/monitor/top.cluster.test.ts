// @module-tag slow
import { describe, expect, it, onTestFinished } from "vitest";
import type { ApiType } from "#proto";
import { legacyService } from "#router/compat";
import { type ClusterTop, parseTokenFile, type TokenRule } from "#router/http";
import { Accounts, KeyTraffic } from "#router/routing";
import { seededRandom, VirtualClock } from "#runtime";
import { createMonitor } from "../server/monitor.ts";
import { ServedCluster } from "../testing/served-cluster.ts";
import { SharedTop, sumReports } from "./top.ts";
import { TopLog } from "./top-log.ts";

const complete = { missing: [], isStored: () => false };

/** Three processes that each receive 2,000 reads a second for a minute. */
function load(keyOf: (fraction: number) => number) {
  const clock = new VirtualClock();
  const random = seededRandom(1);
  const processes = ["n1", "n2", "n3"].map((name) => {
    const traffic = new KeyTraffic(random.fork(name));
    const accounts = new Accounts();
    const log = new TopLog(traffic, accounts, clock);
    log.start();
    return { name, log, traffic, accounts };
  });
  const counts = new Map<number, number>();
  const key = Buffer.alloc(4);
  for (let second = 0; second < 60; second++) {
    for (const { traffic } of processes)
      for (let i = 0; i < 2_000; i++) {
        const n = keyOf(random.below(2 ** 32) / 2 ** 32);
        counts.set(n, (counts.get(n) ?? 0) + 1);
        key.writeUInt32BE(n);
        traffic.count("default", key, false);
      }
    clock.advance(1_000);
  }
  const top = (): ClusterTop =>
    sumReports({ found: processes.map(({ name, log }) => [name, log.report()]), ...complete });
  const keys = top().keys.map(({ head, reads, error }) => {
    const n = Buffer.from(head).readUInt32BE();
    return { n, reads, error, isWithinError: Math.abs(reads - counts.get(n)! / 60) <= error };
  });
  return { clock, top, keys, counts };
}

it("adds the rates at which processes hold a token's requests", () => {
  const clock = new VirtualClock();
  const accounts = new Accounts();
  const log = new TopLog(new KeyTraffic(seededRandom(1)), accounts, clock);
  log.start();
  Object.assign(accounts.of({ name: "flood" }).usage, { operations: 100, held: 80 });
  clock.advance(10_000);
  const { tokens } = sumReports({ found: ["n1", "n2"].map((name) => [name, log.report()]), ...complete });
  expect(tokens).toMatchObject([{ name: "flood", requests: 20, held: 16 }]);
});

describe("the estimate of the hottest keys", () => {
  it("finds the hottest of a million keys of a skewed load within its error, and forgets them", () => {
    const { clock, top, keys, counts } = load((fraction) => Math.floor(1_000_000 ** fraction));
    expect(top().reads).toBeCloseTo(6_000);
    expect(keys.slice(0, 3).map(({ n }) => n)).toEqual([1, 2, 3]);
    expect(keys[0]!.error / keys[0]!.reads).toBeLessThan(0.1);
    expect(keys.filter(({ isWithinError }) => isWithinError).length / keys.length).toBeGreaterThan(0.98);
    const listed = new Set(keys.map(({ n }) => n));
    expect([...counts].filter(([n, count]) => count > 0.005 * 360_000 && !listed.has(n))).toEqual([]);
    clock.advance(55_000);
    expect(top().keys[0]!.reads).toBeLessThan(keys[0]!.reads / 8);
    clock.advance(10_000);
    expect(top()).toMatchObject({ reads: 0, keys: [] });
  });

  it("names no key of a uniform load over a million keys", () => {
    expect(load((fraction) => Math.floor(fraction * 1_000_000)).keys).toEqual([]);
  });

  it("gives the keys of a uniform load over a thousand an error that covers their true rate", () => {
    const { keys } = load((fraction) => Math.floor(fraction * 1_000));
    expect(keys.length).toBeGreaterThan(10);
    expect(keys.filter(({ isWithinError }) => !isWithinError)).toEqual([]);
  });
});

it("a thousand requests share one gathering, which is reused for a second", () => {
  const clock = new VirtualClock();
  let [gatherings, responses] = [0, 0];
  const shared = new SharedTop(clock, (done) => {
    gatherings += 1;
    clock.after(100, () => done({ found: [], ...complete }));
  });
  for (let ms = 0; ms < 1_200; ms++) {
    shared.get(() => responses++);
    clock.advance(1);
  }
  expect([gatherings, responses]).toEqual([2, 1_200]);
});

it("GET /v1/top adds up all processes, names a dead one, and shows a token only what it may read", async () => {
  const cluster = new ServedCluster();
  const monitorOf = (name: string, service: Parameters<typeof createMonitor>[0]["service"]) =>
    createMonitor({ name, service, clock: cluster.clock, localView: () => undefined });
  for (const [name, node] of cluster.nodes) monitorOf(name, node);
  const roles = ["root root:admin", "reader read", "app app:write@default app/", "other read@other"];
  const file = [...roles, "scraper metrics"].map((line) => `token-of-${line}`).join("\n");
  const url = await cluster.listen({
    tokens: parseTokenFile(file) as TokenRule[],
    dashboard: { folder: "", monitor: monitorOf("front", cluster.front) },
    compatService: legacyService({ isStrict: false }),
  });
  onTestFinished(() => cluster.close());
  const send = (token: string, path: string, init: RequestInit = {}): Promise<Response> => {
    const headers = { authorization: `Bearer token-of-${token}`, "content-type": "application/json" };
    return cluster.settled(fetch(url + path, { ...init, headers }));
  };
  const topOf = async (token: string, query = "") =>
    (await cluster.settled((await send(token, `/v1/top${query}`)).json())) as ApiType<"Top">;

  const long = `app/x${"€".repeat(100)}`;
  cluster.put("secret", "12345678", cluster.node("n1"));
  for (let i = 0; i < 4; i++) cluster.get("secret", cluster.node(i < 2 ? "n1" : "n2"));
  await send("app", "/v1/kv/app/%FF", { method: "PUT", body: "123" });
  const ops = [{ get: { key: "app/a" } }, { get: { key: "app/a" } }, { put: { key: long, value: "1" } }];
  await send("app", "/v1/batch", { method: "POST", body: JSON.stringify({ ops }) });
  await send("root", "/v1/scan?prefix=secret");
  await send("root", "/key", { method: "POST", body: '{"legacy":"v"}' });
  cluster.crash("n3");

  const all = await topOf("root");
  expect([all.sources, all.missing]).toEqual([["front", "n1", "n2"], ["n3"]]);
  const [first, second] = all.keys;
  expect([first, second?.key]).toMatchObject([{ key: "secret", error_per_s: 0 }, "app/a"]);
  expect(first!.reads_per_s / first!.writes_per_s).toBeCloseTo(4, 0);
  expect(all.keys.map(({ key }) => key)).toContain("legacy");
  expect(all.values[0]).toMatchObject({ key: "secret", bytes: 8 });
  expect(all.tokens).toMatchObject([
    { name: "app", stored: false, address: "127.0.0.1", address_share: 1 },
    { name: "root" },
  ]);
  expect(all.tokens[0]!.requests_per_s / all.tokens[1]!.requests_per_s).toBeCloseTo(2, 1);
  expect((await topOf("reader", "?limit=1")).keys).toMatchObject([{ key: "secret" }]);
  expect((await topOf("reader")).tokens.map(({ address }) => address)).toEqual([undefined, undefined]);

  const own = await topOf("app");
  expect(JSON.stringify(own)).not.toMatch(/secret|legacy|root/);
  expect([own.keys.length, own.reads_per_s, own.tokens.length]).toEqual([3, undefined, 1]);
  expect(own.values).toMatchObject([
    { key: { base64: "YXBwL/8=" }, truncated: false, bytes: 3, operation: "write" },
    { key: long.slice(0, 88), truncated: true },
  ]);
  expect(await topOf("other")).toMatchObject({ keys: [], values: [], tokens: [] });
  expect(await topOf("scraper")).toMatchObject({ code: "forbidden" });
  expect(await topOf("root", "?limit=101")).toMatchObject({ code: "bad_parameter" });
});
