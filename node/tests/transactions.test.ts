import { describe, expect, it } from "vitest";
import type { CommitStep, TxnOp } from "#proto";
import type { TxnIntent, TxnOutcome, TxnRequest } from "#router/routing";
import { silentLogger } from "#runtime";
import { type AssembledRouter, assembleRouter } from "../assembly/router.ts";
import { TestCluster } from "../testing/cluster.ts";

const bytes = (text: string): Buffer => Buffer.from(text);
const add = (key: string, by = 1, keyspace?: string) =>
  ({ kind: "increment", key: bytes(key), by, keyspace }) as const;
const of = (...steps: TxnOp[]): TxnRequest => ({ guards: [], steps, otherwise: [] });
const counted = (...values: number[]) => ({
  kind: "done",
  succeeded: true,
  results: values.map((value) => ({ value })),
});

/** Three nodes and a stateless router. The keys `a` and `z` are in different shards. */
class Fixture extends TestCluster {
  front: AssembledRouter;

  constructor(partition: "hash" | "range" = "range", shards = partition === "hash" ? 4 : 1) {
    super(["n1", "n2", "n3"], { shards, replicas: 3, partition });
    if (partition === "range") this.reshape("shards.split", { id: 1, at: "m" }, 2);
    this.front = this.startRouter();
  }

  startRouter(): AssembledRouter {
    const { clock } = this;
    const name = `r${++this.boots}`;
    const options = { cluster: "test", wire: this.network.wire(name), clock, logger: silentLogger };
    const router = this.wait<AssembledRouter>("joined", (done) =>
      assembleRouter({ ...options, random: this.random.fork(name) }, done),
    );
    this.until("the router is ready", () => router.ready());
    return router;
  }

  reshape(operation: string, parameters: Record<string, unknown>, shards: number): void {
    this.until(operation, () => this.admin(operation, parameters).kind === "ok");
    this.until(`${shards} shards`, () => this.model?.shards.size === shards && this.isHealthy);
  }

  begin(program: TxnRequest, more: Partial<TxnIntent>, done: (outcome: TxnOutcome) => void): void {
    this.front.router.execute({ keyspace: "default", program, timeoutMs: 5_000, ...more }, done);
  }

  execute(program: TxnRequest, more: Partial<TxnIntent> = {}): TxnOutcome {
    return this.wait("the transaction", (done) => this.begin(program, more, done));
  }

  values(...keys: string[]): (string | undefined)[] {
    return keys.map((key) => {
      const read = this.get(key);
      return read.kind === "found"
        ? Buffer.from(read.stored.value).toString()
        : read.kind === "absent"
          ? undefined
          : read.code;
    });
  }

  /** Lets `intercept` decide when, and whether, the router sends each step of a kind. */
  onStep(kind: CommitStep["kind"], intercept: (send: (isAnswered?: boolean) => void) => void): void {
    const { sender } = this.front.router.transactions;
    const send = sender.send.bind(sender);
    const lost = {
      kind: "failed",
      code: "timeout",
      detail: "lost",
      outcome: "unknown",
      attempts: 1,
    } as const;
    sender.send = (target, step, timeoutMs, done, identity) => {
      if (step.kind !== kind) return send(target, step, timeoutMs, done, identity);
      intercept((isAnswered = true) =>
        send(target, step, timeoutMs, isAnswered ? done : () => done(lost), identity),
      );
    };
  }

  settle(): void {
    const hasNo = (kind: "parts" | "commitRecords") => (): boolean =>
      [...this.nodes.values()].every(({ shards }) => shards.lockStats[kind] === 0);
    this.until("no lock is left", hasNo("parts"), 3_000);
    this.until("no commit record is left", hasNo("commitRecords"), 10_000);
  }
}

const transfer = of(add("a", -1), add("z", 1));

describe("a transaction over two shards", () => {
  it("returns results in order, runs the second branch, and applies nothing if an operation fails", () => {
    const cluster = new Fixture();
    expect(cluster.execute(of(add("a"), add("z", 2), add("a", 3)))).toMatchObject({
      answer: counted(1, 2, 4),
    });
    const guards = [
      { kind: "exists", key: bytes("a"), exists: true },
      { kind: "exists", key: bytes("z"), exists: false },
    ] as const;
    expect(cluster.execute({ ...transfer, guards })).toMatchObject({
      answer: { succeeded: false, results: [] },
    });
    expect(cluster.execute({ ...transfer, guards, otherwise: [add("z"), add("b")] })).toMatchObject({
      answer: { ...counted(3, 1), succeeded: false },
    });
    expect(cluster.execute(of(add("a"), { kind: "touch", key: bytes("y"), ttlMs: 1 }))).toMatchObject({
      answer: { kind: "failed", step: 1, reason: "not_found" },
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
      const cluster = new Fixture();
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
        answer: counted(1, 1),
        replayed,
      });
      expect(cluster.execute(transfer, { id: "once" })).toMatchObject({ code: "idempotency_conflict" });
      expect(cluster.values("a", "z")).toEqual(["1", "1"]);
    },
  );

  it("R47: a decide that arrives after its part was resolved is fenced, and the next try commits", () => {
    const cluster = new Fixture();
    let decides = 0;
    cluster.onStep("decide", (send) => cluster.clock.after(decides++ === 0 ? 3_000 : 0, send));
    expect(cluster.execute(transfer, { timeoutMs: 10_000 })).toMatchObject({ answer: counted(-1, 1) });
    expect(decides).toBe(2);
  });

  it("R48: a decide without a response is unknown, and is neither aborted nor repeated", () => {
    const cluster = new Fixture();
    cluster.onStep("decide", (send) => send(false));
    expect(cluster.execute(transfer)).toMatchObject({ code: "timeout", outcome: "unknown" });
    expect(cluster.values("a", "z")).toEqual(["-1", "1"]);
  });

  it("R51: a write that a lock outlasts fails with contention, and is never applied", () => {
    const cluster = new Fixture();
    cluster.wait<void>("z is locked", (locked) => {
      cluster.onStep("decide", () => locked());
      cluster.begin(transfer, {}, () => {});
    });
    for (const program of [of(add("z")), of(add("b"), add("z"))])
      expect(cluster.execute(program, { timeoutMs: 300 })).toMatchObject({
        code: "contention",
        outcome: "not_applied",
      });
    cluster.settle();
    expect(cluster.values("b", "z")).toEqual([undefined, undefined]);
  });

  it("R22: a retry replays the result after a merge or split, although its condition has become false", () => {
    const cluster = new Fixture();
    const guards = [
      { kind: "exists", key: bytes("a"), exists: false },
      { kind: "exists", key: bytes("z"), exists: false },
    ] as const;
    const spanning = { ...transfer, guards };
    const replayOf = (...values: number[]) => ({ answer: counted(...values), replayed: true });
    expect(cluster.execute(spanning, { id: "spanning" })).toMatchObject({ answer: counted(-1, 1) });
    expect(cluster.execute(spanning, { id: "spanning" })).toMatchObject(replayOf(-1, 1));
    cluster.reshape("shards.merge", { id: 1, with: 2 }, 1);
    expect(cluster.execute(spanning, { id: "spanning" })).toMatchObject(replayOf(-1, 1));
    expect(cluster.execute(transfer, { id: "local" })).toMatchObject({ answer: counted(-2, 2) });
    cluster.reshape("shards.split", { id: 1, at: "n" }, 2);
    expect(cluster.execute(transfer, { id: "local" })).toMatchObject(replayOf(-2, 2));
    expect(cluster.values("a", "z")).toEqual(["-2", "2"]);
  });

  it("R46: a range is planned again if its shard splits before the prepare", () => {
    const cluster = new Fixture();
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
    expect(outcome).toMatchObject({ answer: counted(1) });
  });
});

describe("R69: a retry is replayed", () => {
  const get = (key: string) => ({ kind: "get", key: bytes(key) }) as const;
  const once = [of(add("c")), of(add("x")), of(add("d"), add("w"))];

  function expectReplaysAfter(keepPerShard: number, load: (cluster: Fixture) => void): void {
    const cluster = new Fixture();
    const changes = { idempotency_keep_per_shard: keepPerShard };
    expect(cluster.admin("config.set", { changes }).kind).toBe("ok");
    cluster.clock.advance(2_000);
    for (const key of ["b", "y"]) cluster.put(key, Buffer.alloc(200_000));
    for (const program of once) cluster.execute(program, { id: "once" });
    load(cluster);
    for (const program of once)
      expect(cluster.execute(program, { id: "once" })).toMatchObject({ replayed: true });
    expect(cluster.values("c", "x", "d", "w")).toEqual(["1", "1", "1", "1"]);
  }

  it("after transactions with large results, whose own retries are not applied again", () => {
    expectReplaysAfter(1_000, (cluster) => {
      const programs = [of(add("a"), get("b")), of(add("e"), get("y"))];
      for (let i = 0; i < 7; i++)
        for (const program of programs) cluster.execute(program, { id: `large-${i}` });
      for (const program of programs) {
        expect(cluster.execute(program, { id: "large-6" })).toMatchObject({ replayed: true });
        expect(cluster.execute(program, { id: "large-0" })).toMatchObject({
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
        for (const program of [of(get("b")), of(get("b"), get("y"))])
          expect(cluster.execute(program, { id: `read-${i}` })).toMatchObject({
            answer: { succeeded: true },
          });
        cluster.execute(transfer);
      }
    });
  });
});

describe("in a hash keyspace", () => {
  it("counts ranges with and without a tag", () => {
    const cluster = new Fixture("hash");
    cluster.execute(of(..."abcdefgh".split("").flatMap((key) => [add(`p/${key}`), add(`{t}${key}`)])));
    const holds = (start: string, end: string, count: number): unknown => {
      const outcome = cluster.execute({ ...of(), counts: [{ start: bytes(start), end: bytes(end), count }] });
      return outcome.kind === "ran" && outcome.answer.kind === "done" ? outcome.answer.succeeded : outcome;
    };
    expect([0, 7, 8, 9].map((count) => holds("p/", "p0", count))).toEqual([false, false, true, false]);
    expect([2, 3].map((count) => holds("{t}b", "{t}d", count))).toEqual([true, false]);
    expect([holds("", "", 16), holds("z", "a", 0), holds("z", "a", 1)]).toEqual([true, true, false]);
  });

  it("conflicting transactions all commit, each once", () => {
    const cluster = new Fixture("hash");
    const keys = "abcdef".split("");
    const outcomes: TxnOutcome[] = [];
    for (let i = 0; i < 30; i++) {
      const steps = [0, 1, 3].map((n) => add(keys[(i + n) % keys.length] ?? ""));
      cluster.begin(of(...steps), {}, (outcome) => outcomes.push(outcome));
    }
    cluster.until("all have ended", () => outcomes.length === 30);
    expect(outcomes.filter(({ kind }) => kind !== "ran")).toEqual([]);
    expect(cluster.values(...keys)).toEqual(keys.map(() => "15"));
    expect(cluster.front.router.stats.txnConflicts).toBeGreaterThan(0);
  });

  it("R50: spans keyspaces, and its commit record goes when a part's keyspace is deleted", () => {
    const cluster = new Fixture("hash", 1);
    for (const name of ["x", "y"]) cluster.admin("keyspaces.create", { name, shards: 1 });
    const both = of(add("k", 1, "x"), add("k", 2, "y"));
    for (const replayed of [false, true])
      expect(cluster.execute(both, { id: "i" })).toMatchObject({ answer: counted(1, 2), replayed });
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
    expect(cluster.execute(of(add("k", 0, "x")))).toMatchObject({ answer: counted(2) });
  });
});
