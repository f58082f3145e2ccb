import { describe, expect, it } from "vitest";
import { emptyTxn, type TxnOp } from "#proto";
import type { TxnOutcome } from "#router/routing";
import { add, bytes, get, of, TxnCluster } from "../testing/txn-cluster.ts";

const counted = (...values: number[]) => ({
  kind: "applied",
  succeeded: true,
  results: values.map((value) => ({ value })),
});

const transfer = of(add("a", -1), add("z", 1));

describe("a transaction over two shards", () => {
  it("returns results in order, runs the second branch, and applies nothing if an operation fails", () => {
    const cluster = new TxnCluster();
    expect(cluster.execute(of(add("a"), add("z", 2), add("a", 3)))).toMatchObject({
      ...counted(1, 2, 4),
    });
    const conditions = [
      { kind: "exists", key: bytes("a"), exists: true },
      { kind: "exists", key: bytes("z"), exists: false },
    ] as const;
    expect(cluster.execute({ ...transfer, if: conditions })).toMatchObject({
      succeeded: false,
      results: [],
    });
    expect(
      cluster.execute({ ...emptyTxn, ...transfer, if: conditions, else: [add("z"), add("b")] }),
    ).toMatchObject({
      ...counted(3, 1),
      succeeded: false,
    });
    expect(
      cluster.execute(of(add("a"), { kind: "touch", key: bytes("y"), lifetime: { kind: "for", ms: 1 } })),
    ).toMatchObject({
      kind: "aborted",
      index: 1,
      rejection: { reason: "not_found" },
    });
    expect(cluster.values("a", "z")).toEqual(["4", "3"]);
    cluster.settle();
    expect([cluster.front.router.inFlight, cluster.front.router.inFlightBytes]).toEqual([0, 0]);
  });

  it.each([
    ["decide", undefined],
    ["finish", "1"],
    ["forget", "1"],
  ] as const)(
    "R47, R50: a router that dies before its %s leaves all or nothing, and a retry applies once",
    (kind, value) => {
      const cluster = new TxnCluster();
      cluster.wait<void>("the router has died", (died) => {
        cluster.onStep(kind, () => died());
        cluster.begin(of(add("a"), add("z")), { id: "once" }, () => {});
      });
      cluster.front.kill();
      cluster.settle();
      expect(cluster.values("a", "z")).toEqual([value, value]);
      cluster.front = cluster.startRouter();
      const replayed = value !== undefined;
      expect(cluster.execute(of(add("a"), add("z")), { id: "once" })).toMatchObject({
        ...counted(1, 1),
        replayed,
      });
      expect(cluster.execute(transfer, { id: "once" })).toMatchObject({ code: "idempotency_conflict" });
      expect(cluster.values("a", "z")).toEqual(["1", "1"]);
    },
  );

  it("R47: a decide that arrives after its part was resolved is rejected, and the next try commits", () => {
    const cluster = new TxnCluster();
    let decides = 0;
    cluster.onStep("decide", (send) => cluster.clock.after(decides++ === 0 ? 3_000 : 0, send));
    expect(cluster.execute(transfer, { timeoutMs: 10_000 })).toMatchObject({ ...counted(-1, 1) });
    expect(decides).toBe(2);
  });

  it("R48: a decide without a response is unknown, and is neither aborted nor repeated", () => {
    const cluster = new TxnCluster();
    cluster.onStep("decide", (send) => send(false));
    expect(cluster.execute(transfer)).toMatchObject({ code: "timeout", outcome: "unknown" });
    expect(cluster.values("a", "z")).toEqual(["-1", "1"]);
  });

  it("R51: a write that a lock outlasts fails with contention, and is never applied", () => {
    const cluster = new TxnCluster();
    cluster.wait<void>("z is locked", (locked) => {
      cluster.onStep("decide", () => locked());
      cluster.begin(transfer, {}, () => {});
    });
    for (const txn of [of(add("z")), of(add("b"), add("z"))])
      expect(cluster.execute(txn, { timeoutMs: 300 })).toMatchObject({
        code: "contention",
        outcome: "not_applied",
      });
    cluster.settle();
    expect(cluster.values("b", "z")).toEqual([undefined, undefined]);
  });

  it("R22: a retry replays the result after a merge or split, although its condition has become false", () => {
    const cluster = new TxnCluster();
    const conditions = [
      { kind: "exists", key: bytes("a"), exists: false },
      { kind: "exists", key: bytes("z"), exists: false },
    ] as const;
    const spanning = { ...transfer, if: conditions };
    const replayOf = (...values: number[]) => ({ ...counted(...values), replayed: true });
    expect(cluster.execute(spanning, { id: "spanning" })).toMatchObject({ ...counted(-1, 1) });
    expect(cluster.execute(spanning, { id: "spanning" })).toMatchObject(replayOf(-1, 1));
    cluster.reshape("shards.merge", { id: 1, with: 2 }, 1);
    expect(cluster.execute(spanning, { id: "spanning" })).toMatchObject(replayOf(-1, 1));
    expect(cluster.execute(transfer, { id: "local" })).toMatchObject({ ...counted(-2, 2) });
    cluster.reshape("shards.split", { id: 1, at: "n" }, 2);
    expect(cluster.execute(transfer, { id: "local" })).toMatchObject(replayOf(-2, 2));
    expect(cluster.values("a", "z")).toEqual(["-2", "2"]);
  });

  it("R46: a range is planned again if its shard splits before the prepare", () => {
    const cluster = new TxnCluster();
    cluster.execute(of(add("n"), add("z")));
    const counts = [{ start: bytes("m"), end: bytes(""), count: 2 }];
    let outcome: TxnOutcome | undefined;
    const held: (() => void)[] = [];
    cluster.onStep("prepare", (send) => (held.length === 0 ? held.push(send) : send()));
    cluster.begin({ ...of(add("a")), counts }, { timeoutMs: 30_000 }, (given) => {
      outcome = given;
    });
    cluster.reshape("shards.split", { id: 2, at: "t" }, 3);
    held[0]?.();
    cluster.until("it has ended", () => outcome !== undefined);
    expect(outcome).toMatchObject({ ...counted(1) });
  });
});

it("a home that is down is named as the cause of its locks, and gets no new ones", { tags: ["slow"] }, () => {
  const cluster = new TxnCluster("range", 1, 1);
  const [home, other] = cluster.shards().map(({ replicas }) => replicas[0]?.nodeId);
  const names = [...cluster.nodes].flatMap(([name, { nodeId }]) => (nodeId === home ? [] : [name]));
  const [homeName = ""] = [...cluster.nodes.keys()].filter((name) => !names.includes(name));
  if (home === other) {
    expect(cluster.admin("shards.move", { id: 2, from: homeName, to: names[0] }).kind).toBe("ok");
    cluster.until(
      "the move",
      () =>
        cluster.shards()[1]?.replicas.every(({ nodeId }) => nodeId !== home) === true && cluster.isHealthy,
    );
  }
  let decides = 0;
  cluster.onStep("decide", (send) => {
    if (decides++ === 0) cluster.crash(homeName);
    send();
  });
  expect(cluster.execute(transfer, { timeoutMs: 2_000 }).kind).toBe("failed");
  const detail = expect.stringContaining(
    "a lock on the key, and waits for its home, shard 1, which is unavailable",
  );
  const read = { keyspace: "default", consistency: "stale", timeoutMs: 2_000 } as const;
  const page = {
    range: { start: bytes("m"), end: bytes("") },
    reverse: false,
    keysOnly: false,
    limit: 9,
    maxBytes: 999,
  };
  for (const { router } of [cluster.front, ...cluster.nodes.values()]) {
    expect(cluster.wait("a get", (done) => router.read({ ...read, key: bytes("z") }, done))).toMatchObject({
      code: "timeout",
      detail,
    });
    expect(cluster.wait("a scan", (done) => router.scan({ ...read, ...page }, done))).toMatchObject({
      code: "timeout",
      detail,
    });
    const execute = (...ops: TxnOp[]) =>
      cluster.wait("a write", (done) =>
        router.execute({ keyspace: "default", txn: of(...ops), timeoutMs: 2_000 }, done),
      );
    expect(execute(add("z"))).toMatchObject({ code: "contention", outcome: "not_applied", detail });
    expect(execute(add("b"), add("y"))).toMatchObject({
      code: "unavailable",
      outcome: "not_applied",
      detail: expect.stringContaining("the transaction's home, shard 1"),
    });
    expect(execute(add("y"))).toMatchObject({ kind: "applied" });
  }
  cluster.start(homeName);
  cluster.until("the lock is released", () => cluster.get("z").kind !== "failed");
  expect(cluster.execute(of(add("b"), add("y")))).toMatchObject({ ...counted(1, 4) });
});

describe("R69: a retry is replayed", () => {
  const once = [of(add("c")), of(add("x")), of(add("d"), add("w"))];

  function expectReplaysAfter(keepPerShard: number, load: (cluster: TxnCluster) => void): void {
    const cluster = new TxnCluster();
    const changes = { idempotency_keep_per_shard: keepPerShard };
    expect(cluster.admin("config.set", { changes }).kind).toBe("ok");
    cluster.clock.advance(2_000);
    for (const key of ["b", "y"]) cluster.put(key, Buffer.alloc(200_000));
    for (const txn of once) cluster.execute(txn, { id: "once" });
    load(cluster);
    for (const txn of once) expect(cluster.execute(txn, { id: "once" })).toMatchObject({ replayed: true });
    expect(cluster.values("c", "x", "d", "w")).toEqual(["1", "1", "1", "1"]);
  }

  it("after transactions with large results, whose own retries are not applied again", {
    tags: ["slow"],
  }, () => {
    expectReplaysAfter(1_000, (cluster) => {
      const txns = [of(add("a"), get("b")), of(add("e"), get("y"))];
      for (let i = 0; i < 7; i++) for (const txn of txns) cluster.execute(txn, { id: `large-${i}` });
      for (const txn of txns) {
        expect(cluster.execute(txn, { id: "large-6" })).toMatchObject({ replayed: true });
        expect(cluster.execute(txn, { id: "large-0" })).toMatchObject({
          code: "idempotency_expired",
          outcome: "unknown",
        });
      }
      expect(cluster.values("a", "e")).toEqual(["7", "7"]);
    });
  });

  it("after any number of reads, and of transactions without an idempotency key", () => {
    expectReplaysAfter(5, (cluster) => {
      for (let i = 0; i < 7; i++) {
        for (const txn of [of(get("b")), of(get("b"), get("y"))])
          expect(cluster.execute(txn, { id: `read-${i}` })).toMatchObject({
            succeeded: true,
          });
        cluster.execute(transfer);
      }
    });
  });
});

describe("in a hash keyspace", () => {
  it("counts ranges with and without a tag", () => {
    const cluster = new TxnCluster("hash");
    cluster.execute(of(..."abcdefgh".split("").flatMap((key) => [add(`p/${key}`), add(`{t}${key}`)])));
    const holds = (start: string, end: string, count: number): unknown => {
      const outcome = cluster.execute({ ...of(), counts: [{ start: bytes(start), end: bytes(end), count }] });
      return outcome.kind === "applied" ? outcome.succeeded : outcome;
    };
    expect([0, 7, 8, 9].map((count) => holds("p/", "p0", count))).toEqual([false, false, true, false]);
    expect([2, 3].map((count) => holds("{t}b", "{t}d", count))).toEqual([true, false]);
    expect([holds("", "", 16), holds("z", "a", 0), holds("z", "a", 1)]).toEqual([true, true, false]);
  });

  it("counts a range beside 48,000 other keys in 65,536 slots", { tags: ["slow"] }, () => {
    const cluster = new TxnCluster("hash", 1, 1);
    cluster.admin("keyspaces.create", { name: "wide", shards: 1, slots: 65_536 });
    const inWide = { keyspace: "wide" };
    for (let from = 0; from < 48_000; from += 1_000)
      cluster.execute(of(...Array.from({ length: 1_000 }, (_, i) => add(`other/${from + i}`))), inWide);
    const counts = [{ start: bytes("p/"), end: bytes("p0"), count: 0 }];
    for (const succeeded of [true, false])
      expect(cluster.execute({ ...of(add("p/1")), counts }, inWide)).toMatchObject({ succeeded });
  });

  it("conflicting transactions all commit, each once", () => {
    const cluster = new TxnCluster("hash");
    const keys = "abcdef".split("");
    const outcomes: TxnOutcome[] = [];
    for (let i = 0; i < 30; i++) {
      const ops = [0, 1, 3].map((n) => add(keys[(i + n) % keys.length] ?? ""));
      cluster.begin(of(...ops), {}, (outcome) => outcomes.push(outcome));
    }
    cluster.until("all have ended", () => outcomes.length === 30);
    expect(outcomes.filter(({ kind }) => kind !== "applied")).toEqual([]);
    expect(cluster.values(...keys)).toEqual(keys.map(() => "15"));
    expect(cluster.front.router.stats.txnConflicts).toBeGreaterThan(0);
  });

  it("R50: spans keyspaces, and its commit record goes when a part's keyspace is deleted", () => {
    const cluster = new TxnCluster("hash", 1);
    for (const name of ["x", "y"]) cluster.admin("keyspaces.create", { name, shards: 1 });
    const both = of(add("k", 1, "x"), add("k", 2, "y"));
    for (const replayed of [false, true])
      expect(cluster.execute(both, { id: "i" })).toMatchObject({ ...counted(1, 2), replayed });
    expect(cluster.execute(of(add("k"), add("k", 1, "none")))).toMatchObject({
      code: "no_such_keyspace",
      outcome: "not_applied",
    });
    cluster.wait<void>("it is decided", (decided) => {
      cluster.onStep("finish", () => decided());
      cluster.begin(both, {}, () => {});
    });
    cluster.admin("keyspaces.delete", { name: "y" });
    cluster.clock.advance(3_000);
    cluster.settle();
    expect(cluster.execute(of(add("k", 0, "x")))).toMatchObject({ ...counted(2) });
  });
});
