import { expect, it } from "vitest";
import { emptyTxn } from "#proto";
import { isUnchanged, type TxnOutcome } from "#router/routing";
import type { AssembledNode } from "../assembly/node.ts";
import { add, bytes, get, of, TxnCluster } from "../testing/txn-cluster.ts";

const transfer = of(add("a", -1), add("z", 1));
const found = (value: string) => ({ kind: "found", stored: { value: new Uint8Array(bytes(value)) } });

function proposed({ nodes }: TxnCluster): number {
  return [...nodes.values()].reduce((sum, { host }) => sum + host.stats.commandsProposed, 0);
}

it("R87: without results, the response precedes the finish, and reads and purges wait for that", () => {
  const cluster = new TxnCluster();
  const finishes: (() => void)[] = [];
  cluster.onStep("finish", (send) => finishes.push(send));
  const bare = { id: "once", omitsResults: true };
  expect(cluster.execute(transfer, bare)).toMatchObject({ kind: "applied", succeeded: true, results: [] });
  const ended: unknown[] = [];
  const { router } = cluster.front;
  const own = { keyspace: "default", timeoutMs: 2_000 };
  for (const consistency of ["linearizable", "leader", "stale"] as const)
    router.read({ ...own, key: bytes("z"), consistency }, (outcome) => ended.push(outcome));
  let purge: unknown;
  router.purge({ ...own, keys: bytes("z") }, (outcome) => {
    purge = outcome;
  });
  cluster.clock.advance(200);
  expect([ended, purge]).toEqual([[], undefined]);
  for (const send of finishes.splice(0)) send();
  cluster.until("all have ended", () => ended.length === 3 && purge !== undefined);
  expect([...ended, purge]).toMatchObject([found("1"), found("1"), found("1"), { kind: "purged" }]);
  expect(cluster.execute(transfer, bare)).toMatchObject({ kind: "applied", replayed: true });
  expect(cluster.values("a", "z")).toEqual(["-1", "1"]);
});

it.each(["router", "node"])("R87: a %s finishes its acknowledged transactions before it stops", (kind) => {
  const cluster = new TxnCluster();
  const { front, nodes } = cluster;
  const node = [...nodes.values()].find(({ host }) =>
    host.groups().every((id) => id === 0 || host.view(id)?.role !== "leader"),
  );
  if (node === undefined) throw new Error("two shards have at most two leaders");
  const intent = { keyspace: "default", txn: transfer, timeoutMs: 5_000, omitsResults: true };
  const others = [...nodes.values()].filter((one) => one !== node);
  const stats = cluster.wait<AssembledNode["shards"]["lockStats"][]>("the process has stopped", (done) => {
    const stopped = (): void => done(others.map(({ shards }) => shards.lockStats));
    if (kind === "router") front.router.execute(intent, () => front.stop(stopped));
    else node.router.execute(intent, () => node.stop({ handOver: false }, stopped));
  });
  expect(stats.some(({ commitRecords }) => commitRecords > 0)).toBe(true);
  expect(stats.map(({ parts }) => parts)).toEqual([0, 0]);
});

it("R87: a router stops after a second although a finish has no response", () => {
  const cluster = new TxnCluster();
  const { front, clock } = cluster;
  const tookMs = cluster.wait<number>("the router has stopped", (stopped) =>
    cluster.begin(transfer, { omitsResults: true }, () => {
      const startMs = clock.nowMs();
      for (const node of cluster.nodes.values()) node.kill();
      front.stop(() => stopped(clock.nowMs() - startMs));
    }),
  );
  expect(tookMs).toBeCloseTo(1_000, -2);
});

it("R88: a read-only transaction proposes nothing, and takes the log only after a change", () => {
  const cluster = new TxnCluster();
  cluster.execute(transfer);
  cluster.settle();
  const before = proposed(cluster);
  const exists = (key: string) => ({ kind: "exists", key: bytes(key), exists: true }) as const;
  expect(cluster.execute(of(get("a"), get("z"), get("y")))).toMatchObject({
    results: [found("-1"), found("1"), { kind: "absent" }],
  });
  expect(cluster.execute({ ...emptyTxn, if: [exists("a"), exists("z")] })).toMatchObject({ succeeded: true });
  expect(cluster.execute({ ...emptyTxn, if: [exists("y")], else: [get("a")] })).toMatchObject({
    succeeded: false,
    results: [found("-1")],
  });
  expect(proposed(cluster)).toBe(before);

  const sums: number[] = [];
  const note = (outcome: TxnOutcome): void => {
    const results = outcome.kind === "applied" ? outcome.results : [];
    const values = results.map((one) => (one.kind === "found" ? `${Buffer.from(one.stored.value)}` : "?"));
    sums.push(Number(values[0]) + Number(values[1]));
  };
  for (let i = 0; i < 60; i++) {
    if (i % 6 === 0) cluster.begin(transfer, {}, () => {});
    cluster.begin(of(get("a"), get("z")), {}, note);
    cluster.clock.advance(1);
  }
  cluster.until("all have ended", () => sums.length === 60);
  expect(new Set(sums)).toEqual(new Set([0]));
  cluster.settle();
  expect([cluster.front.router.inFlight, cluster.front.router.inFlightBytes]).toEqual([0, 0]);

  const absent = { kind: "absent", shard: 1, clockMicros: 5 } as const;
  expect(isUnchanged(absent, { ...absent, clockMicros: 6 })).toBe(false);
});

it("R88: a read-only transaction with one absent key needs no log while that key's shard is written", () => {
  const cluster = new TxnCluster();
  cluster.execute(transfer);
  cluster.settle();
  const { stats } = cluster.front.router;
  const { crossShardTxns } = stats;
  const kinds: string[] = [];
  for (let i = 0; i < 20; i++) {
    cluster.begin(of({ kind: "put", key: bytes("x"), value: bytes("1"), contentType: "" }), {}, () => {});
    cluster.begin(of(get("a"), get("y")), {}, ({ kind }) => kinds.push(kind));
    cluster.clock.advance(1);
  }
  cluster.until("all have ended", () => kinds.length === 20);
  expect(new Set(kinds)).toEqual(new Set(["applied"]));
  expect(stats.crossShardTxns).toBe(crossShardTxns);
});

it("R41: the values that a read-only transaction holds are charged, and limited like those it returns", {
  tags: ["slow"],
}, () => {
  const cluster = new TxnCluster();
  const { router } = cluster.front;
  const value = Buffer.alloc(900_000);
  const large = ["b", "c", "d", "e", "f"];
  for (const key of large) cluster.execute(of({ kind: "put", key: bytes(key), value, contentType: "" }));
  const finishes: (() => void)[] = [];
  cluster.onStep("finish", (send) => finishes.push(send));
  cluster.execute(transfer, { omitsResults: true });
  const heldBytesWith = (keys: readonly string[], ended: unknown[]): number => {
    const before = router.inFlightBytes;
    const conditions = [...keys, "z"].map(
      (key) => ({ kind: "exists", key: bytes(key), exists: true }) as const,
    );
    cluster.begin({ ...emptyTxn, if: conditions }, {}, (outcome) => ended.push(outcome));
    cluster.clock.advance(100);
    return router.inFlightBytes - before;
  };
  const ended: unknown[] = [];
  expect(heldBytesWith(large.slice(0, 2), ended)).toBeGreaterThan(2 * value.length);
  const { crossShardTxns } = router.stats;
  expect(heldBytesWith(large, ended)).toBeLessThan(value.length);
  expect(router.stats.crossShardTxns).toBe(crossShardTxns + 1);
  cluster.until("both have ended", () => {
    for (const send of finishes.splice(0)) send();
    return ended.length === 2;
  });
  expect(ended).toMatchObject([{ succeeded: true }, { succeeded: true }]);
  cluster.settle();
  expect([router.inFlight, router.inFlightBytes]).toEqual([0, 0]);
});

it("R89: reservations that wait leave the router's capacity to other requests", () => {
  const cluster = new TxnCluster();
  const { router, services } = cluster.front;
  router.setLimits({ ...router.limits, requests: 8 });
  const wanted = { keyspace: "default", keys: [{ key: bytes("hot") }], owner: "greedy", isExclusive: false };
  for (let i = 0; i < 20; i++) {
    services.reservations.reserve(
      { ...wanted, id: `${i}`, ageMs: 0, ttlMs: 2_000, timeoutMs: 5_000 },
      () => {},
    );
    cluster.clock.advance(5);
  }
  expect(cluster.execute(of(add("a")))).toMatchObject({ kind: "applied" });
});
