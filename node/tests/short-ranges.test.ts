// @module-tag slow
import { afterEach, describe, expect, it, vi } from "vitest";
import { noBytes, prefixEnd } from "#proto";
import type {
  CountOutcome,
  RangeDeleteIntent,
  RangeDeleteOutcome,
  Router,
  ScanIntent,
  ScanOutcome,
} from "#router/routing";
import { NodeEngine } from "../assembly/node-engine.ts";
import { TestCluster } from "../testing/cluster.ts";
import { add, of, TxnCluster } from "../testing/txn-cluster.ts";

const named = (prefix: string, length: number): string[] => Array.from({ length }, (_, i) => prefix + i);
const spec = { keyspace: "default", consistency: "linearizable", timeoutMs: 5_000 } as const;

function rangeOf(prefix: string): ScanIntent["range"] {
  const start = Buffer.from(prefix);
  return { start, end: prefixEnd(start) ?? noBytes };
}

function scan(
  cluster: TestCluster,
  router: Router,
  prefix: string,
  more: Partial<ScanIntent> = {},
): ScanOutcome {
  const page = { range: rangeOf(prefix), reverse: false, keysOnly: false, limit: 1_000, maxBytes: 2 ** 22 };
  return cluster.wait("a page", (done) => router.scan({ ...spec, ...page, ...more }, done));
}

function list(...request: Parameters<typeof scan>): string[] {
  const outcome = scan(...request);
  if (outcome.kind === "failed") throw new Error(outcome.detail);
  return outcome.items.map(({ key }) => Buffer.from(key).toString());
}

function count(cluster: TestCluster, router: Router, prefix: string): CountOutcome {
  const intent = { ...spec, range: rangeOf(prefix), parts: undefined, limit: 32_000 };
  return cluster.wait("a count", (done) => router.count(intent, done));
}

function remove(
  cluster: TestCluster,
  prefix: string,
  more: Partial<RangeDeleteIntent> = {},
): RangeDeleteOutcome {
  const intent = { ...spec, range: rangeOf(prefix), ...more };
  return cluster.wait("a range delete", (done) => cluster.any.router.deleteRange(intent, done));
}

/** The router's calls during `work`, and the seeks of all nodes among user rows. */
function costOf(router: Router, work: () => void): { calls: number; seeks: number } {
  const scans = vi.spyOn(NodeEngine.prototype, "scan");
  const before = router.stats.attempts;
  work();
  const seeks = scans.mock.calls.filter(([{ family }]) => family === "data").length;
  scans.mockRestore();
  return { calls: router.stats.attempts - before, seeks };
}

/** 16 hash shards with the prefixes `p0/` to `p99/`, each of 20 keys. */
function filledCluster(): TxnCluster {
  const cluster = new TxnCluster("hash", 16);
  const keys = named("p", 100).flatMap((prefix) => named(`${prefix}/`, 20));
  let written = 0;
  for (const key of keys) cluster.write(key, "v", () => written++);
  cluster.until("the keys are written", () => written === keys.length);
  return cluster;
}

afterEach(() => void vi.restoreAllMocks());

describe("a short range of a hash keyspace", () => {
  it("takes one call to each shard, and after two lists no seek, also if it was never listed", () => {
    const cluster = filledCluster();
    const { router } = cluster.any;
    const listed = (prefix: string, more?: Partial<ScanIntent>, through = router) =>
      costOf(through, () => expect(list(cluster, through, prefix, more)).toEqual(named(prefix, 20).sort()));
    const cold = listed("p50/");
    expect(cold.calls).toBe(16);
    expect(cold.seeks).toBeLessThan(256 + 3 * 16);
    listed("p51/");
    cluster.clock.advance(500);
    expect(listed("p7/")).toEqual({ calls: 16, seeks: 0 });
    expect(listed("p99/", { limit: 20 })).toEqual({ calls: 16, seeks: 0 });
    expect(listed("p13/", { consistency: "stale" })).toEqual({ calls: 16, seeks: 0 });
    const counted = () => expect(count(cluster, router, "p8/")).toMatchObject({ count: 20, rest: [] });
    expect(costOf(router, counted)).toEqual({ calls: 16, seeks: 0 });
    for (const key of named("new/", 20)) cluster.put(key);
    expect(listed("new/")).toEqual({ calls: 16, seeks: 0 });
    cluster.put("one/key");
    const deleted = () => expect(remove(cluster, "one/")).toMatchObject({ deleted: 1 });
    expect(costOf(router, deleted)).toEqual({ calls: 17, seeks: 0 });
    expect(listed("p9/", {}, cluster.front.router).calls).toBe(16);
  });

  it("needs no seek after two counts either", () => {
    const cluster = filledCluster();
    const { router } = cluster.any;
    const counted = (prefix: string) => expect(count(cluster, router, prefix)).toMatchObject({ count: 20 });
    counted("p1/");
    counted("p2/");
    cluster.clock.advance(500);
    expect(costOf(router, () => counted("p0/"))).toEqual({ calls: 16, seeks: 0 });
  });

  it("R45: waits for a decided transaction in each shard", () => {
    const cluster = new TxnCluster("hash", 16);
    const keys = named("k", 10);
    cluster.onStep("finish", (send) => void cluster.clock.after(600, () => send()));
    cluster.begin(of(...keys.map((key) => add(key))), {}, () => {});
    cluster.clock.advance(100);
    expect(list(cluster, cluster.any.router, "k")).toEqual(keys);
  });

  it("R18: is complete after a split, and after the loss of a node", () => {
    const cluster = new TxnCluster("hash", 4);
    const keys = named("k", 10);
    const { router } = cluster.front;
    for (const key of keys) cluster.put(key);
    for (let i = 0; i < 3; i++) expect(list(cluster, router, "k")).toEqual(keys);
    cluster.reshape("shards.split", { id: 2 }, 5);
    expect(list(cluster, router, "k")).toEqual(keys);
    cluster.crash("n1");
    for (const through of [router, cluster.any.router]) expect(list(cluster, through, "k")).toEqual(keys);
    expect([router.inFlight, router.inFlightBytes]).toEqual([0, 0]);
  });
});

describe("a short range delete", () => {
  it("takes one call if one shard has the range", () => {
    const cluster = new TxnCluster("range");
    for (const key of ["a", "a/1", "a/2", "a/3", "a0"]) cluster.put(key);
    const deleted = () => expect(remove(cluster, "a/")).toMatchObject({ deleted: 3 });
    expect(costOf(cluster.any.router, deleted).calls).toBe(1);
    expect(list(cluster, cluster.any.router, "a")).toEqual(["a", "a0"]);
  });

  it("of the only shard of a hash keyspace writes one entry, however many slots are occupied", () => {
    const cluster = new TestCluster(["n1"], { shards: 1, replicas: 1, partition: "hash" });
    const { stats } = cluster.any.router;
    const keys = [...named("other/", 300), "a/1", "{a}1"];
    let written = 0;
    for (const key of keys) cluster.write(key, "v", () => written++);
    cluster.until("the keys are written", () => written === keys.length);
    const requestsOf = (prefix: string): { scans: number; writes: number } => {
      const before = { ...stats };
      expect(remove(cluster, prefix)).toMatchObject({ deleted: 1 });
      return { scans: stats.scans - before.scans, writes: stats.writes - before.writes };
    };
    expect(requestsOf("a/")).toEqual({ scans: 1, writes: 1 });
    expect(requestsOf("{a}")).toEqual({ scans: 0, writes: 1 });
  });

  it.each([
    { partition: "hash", scans: 1 },
    { partition: "range", scans: 0 },
  ] as const)(
    "R84: of a $partition keyspace writes only when permitted, however late",
    ({ partition, scans }) => {
      const cluster = new TxnCluster(partition);
      const { stats } = cluster.any.router;
      cluster.put("a/1");
      const before = { ...stats };
      const whenPermitted = vi.fn((resume: () => void) => {
        cluster.clock.after(500, () => {
          expect([stats.scans - before.scans, stats.writes - before.writes]).toEqual([scans, 0]);
          resume();
        });
      });
      expect(remove(cluster, "a/", { timeoutMs: 200, whenPermitted })).toMatchObject({ deleted: 1 });
      expect(whenPermitted).toHaveBeenCalledOnce();
    },
  );
});
