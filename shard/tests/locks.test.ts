import { describe, expect, it } from "vitest";
import {
  type CommitStep,
  type Consistency,
  emptyTxn,
  encodeTxn,
  type KvOperation,
  type NodeId,
  noBytes,
  type ReadResult,
  type ScanResponse,
  type Verdict,
} from "#proto";
import type { SplitOutcome } from "../service/replicas/proposer.ts";
import { ShardCluster, testKeyspace } from "../testing/cluster.ts";
import {
  bytes,
  decideStep,
  getOp,
  prepareStep,
  putOp,
  responseOf,
  stepOperation,
} from "../testing/commit-steps.ts";
import { testCommand } from "../testing/replica-fixture.ts";

/** The response to a request, once there is one. */
interface Pending<Result> {
  result?: Result;
}
type PendingWrite = Pending<ReturnType<typeof responseOf>>;

/** One shard on three nodes. The test plays the routers. */
class Fixture {
  readonly cluster = new ShardCluster({ seed: 1, nodes: 3 });
  readonly shard = this.cluster.create(1, [1, 2, 3], noBytes, noBytes);
  readonly params = { shard: 1, version: 1, keyspace: testKeyspace, minRevision: 0, timeoutMs: 5_000 };
  #sequence = 0;

  constructor() {
    this.cluster.until("a leader", () => this.cluster.leaderOf(1) !== undefined);
    this.cluster.run(300);
  }

  get leader(): NodeId {
    return this.cluster.leaderOf(1) ?? 0;
  }

  get follower(): NodeId {
    return (this.leader % 3) + 1;
  }

  write(operation: KvOperation, timeoutMs = 60_000): PendingWrite {
    const pending: PendingWrite = {};
    const deadlineMicros = this.cluster.clock.wallMicros() + timeoutMs * 1000;
    const command = testCommand({
      version: 1,
      operation,
      attempt: { sequence: ++this.#sequence, deadlineMicros },
    });
    this.cluster.write(this.leader, 1, command, ({ result }) => {
      pending.result = responseOf(result);
    });
    return pending;
  }

  put(timeoutMs?: number): PendingWrite {
    return this.write({ kind: "put", value: bytes("plain"), contentType: "" }, timeoutMs);
  }

  step(step: CommitStep): PendingWrite {
    return this.write(stepOperation(step));
  }

  /** Prepares a write of "k". */
  prepare(txnId: string, priority: number, isSole = false): PendingWrite {
    return this.step(prepareStep(txnId, { then: [putOp("k", txnId)] }, { priority, isSole }));
  }

  finish(txnId: string, verdict: Verdict = "then"): void {
    this.await(this.step({ kind: "finish", txnId, verdict }));
  }

  read(node: NodeId, consistency: Consistency, timeoutMs = 5_000): Pending<ReadResult> {
    const pending: Pending<ReadResult> = {};
    this.cluster.read(node, { ...this.params, key: bytes("k"), consistency, timeoutMs }, ({ result }) => {
      pending.result = result;
    });
    return pending;
  }

  scan(limit: number, node: NodeId = this.leader): Pending<ScanResponse["result"]> {
    const pending: Pending<ScanResponse["result"]> = {};
    const page = {
      start: noBytes,
      end: noBytes,
      reverse: false,
      limit,
      maxBytes: 1_000,
      strict: false,
      keysOnly: false,
    };
    this.cluster
      .node(node)
      .caller.scan({ ...this.params, ...page, consistency: "linearizable" }, ({ result }) => {
        pending.result = result;
      });
    return pending;
  }

  await<Result>(pending: Pending<Result>): Result | undefined {
    this.cluster.until("a response", () => pending.result !== undefined);
    return pending.result;
  }

  expectWaiting(...pending: readonly Pending<unknown>[]): void {
    this.cluster.run(100);
    expect(pending.map(({ result }) => result)).toEqual(pending.map(() => undefined));
  }
}

const voted = { kind: "voted", isLocked: true };
const locked = { kind: "locked" };

it("R45: reads wait for the part that they meet, and not for the next one", () => {
  const f = new Fixture();
  for (const key of ["a", "b"]) f.await(f.step(decideStep(key, { then: [putOp(key, "1")] }, { parts: [] })));
  f.await(f.prepare("first", 1));
  const next = f.prepare("next", 2, true);
  f.cluster.run(50);
  const reads = [
    f.read(f.leader, "linearizable"),
    f.read(f.leader, "leader"),
    f.read(f.follower, "linearizable"),
  ];
  const scan = f.scan(10);
  f.expectWaiting(...reads, scan);
  expect(f.await(f.read(f.follower, "stale"))).toEqual({ kind: "too_stale" });
  expect(f.await(f.read(f.leader, "linearizable", 50))).toMatchObject({
    kind: "timeout",
    holder: { isStalled: false },
  });
  expect(f.await(f.scan(1))).toMatchObject({ kind: "page", rows: [{}] });
  f.finish("first");
  expect(f.await(next)).toMatchObject(voted);
  for (const read of reads)
    expect(f.await(read)).toMatchObject({ kind: "found", stored: { value: bytes("first") } });
  expect(f.await(scan)).toMatchObject({ kind: "page", rows: [{}, {}, {}] });
});

describe("a scan page that meets a later part", () => {
  /** Scans on the leader and a follower have waited for one part, and found the next. */
  function blockedAgain() {
    const f = new Fixture();
    f.await(f.prepare("first", 1));
    const [scan, onFollower] = [f.scan(10), f.scan(10, f.follower)];
    f.expectWaiting(scan, onFollower);
    const write = (key: string, priority = f.cluster.clock.wallMicros(), isSole = true) =>
      f.step(prepareStep(key, { then: [putOp(key, "1")] }, { priority, isSole }));
    expect(f.await(write("later"))).toMatchObject(voted);
    f.finish("first");
    f.expectWaiting(scan);
    const finish = (key: string) => f.await(f.step({ kind: "finish", txnId: key, verdict: "then" }));
    return { f, scan, onFollower, write, finish };
  }

  it("R45, R68: waits for it on the leader, where only older transactions can overtake the page", () => {
    const { f, scan, onFollower, write, finish } = blockedAgain();
    expect(f.await(onFollower)).toEqual({ kind: "not_leader", leader: f.leader });
    const younger = write("younger");
    expect(f.await(write("holds-locks", undefined, false))).toMatchObject(locked);
    expect(f.await(write("older", 2))).toMatchObject(voted);
    expect(f.await(f.put())).toMatchObject({ kind: "put" });
    finish("later");
    f.expectWaiting(scan, younger);
    finish("older");
    expect(f.await(scan)).toMatchObject({ kind: "page", rows: [{}, {}, {}] });
    expect(f.await(younger)).toMatchObject(voted);
  });

  it("R68: lets the writers pass again if that part stalls, and names its home", () => {
    const { f, scan, write } = blockedAgain();
    expect(f.await(write("younger"))).toMatchObject(voted);
    expect(f.await(write("next", undefined, false))).toMatchObject(voted);
    expect(f.await(scan)).toMatchObject({
      kind: "timeout",
      holder: { home: { keyspace: 9 }, isStalled: true },
    });
  });
});

it("wait-die: of the transactions that hold locks, the older waits and the younger gives up", () => {
  const f = new Fixture();
  // The holder is not applied yet when the others arrive.
  f.prepare("holder", 5);
  const [older, oldest, sole] = [f.prepare("older", 4), f.prepare("oldest", 3), f.prepare("sole", 9, true)];
  expect(f.await(f.prepare("younger", 6))).toMatchObject(locked);
  const decide = (priority: number) =>
    f.step(decideStep(`d${priority}`, { then: [putOp("k", "d")] }, { priority }));
  expect(f.await(decide(6))).toMatchObject(locked);
  const olderDecide = decide(4);
  f.expectWaiting(older, oldest, sole, olderDecide);
  f.finish("holder");
  expect(f.await(olderDecide)).toMatchObject({ verdict: "then" });
  expect(f.await(oldest)).toMatchObject(voted);
  expect(f.await(older)).toMatchObject(locked);
  f.expectWaiting(sole);
  f.finish("oldest", "abort");
  expect(f.await(sole)).toMatchObject(voted);
  expect(f.cluster.node(f.leader).service.lockStats).toMatchObject({
    waits: 4,
    conflicts: 3,
    parts: 1,
    commitRecords: 1,
  });
});

it("a stream of shared locks does not starve a plain write", () => {
  const f = new Fixture();
  const share = (txnId: string) =>
    f.step(
      prepareStep(txnId, { then: [getOp("k")] }, { priority: f.cluster.clock.wallMicros(), isSole: true }),
    );
  f.await(share("first"));
  const put = f.put();
  f.expectWaiting(put);
  const second = share("second");
  f.expectWaiting(second);
  f.finish("first");
  expect(f.await(put)).toMatchObject({ kind: "put" });
  expect(f.await(second)).toMatchObject({ ...voted, then: { readBytes: "plain".length } });
});

it("R51: a write that waits until its deadline learns that it was not applied", () => {
  const f = new Fixture();
  f.await(f.prepare("holder", 1));
  expect(f.await(f.put(300))).toMatchObject(locked);
});

it("waiting writes are redirected when the leader changes, and the locks stay", () => {
  const f = new Fixture();
  f.await(f.prepare("holder", 1));
  const put = f.put();
  const { leader, follower } = f;
  f.cluster
    .node(leader)
    .host.transferLeader(1, f.shard.replicas.find((r) => r.nodeId === follower)?.replicaId ?? 0);
  expect(f.await(put)).toMatchObject({ kind: "not_leader" });
  f.cluster.until("the new leader", () => f.cluster.leaderOf(1) === follower);
  expect(f.await(f.put(300))).toMatchObject(locked);
});

it("R53: a split waits for the parts, and keeps new ones out", () => {
  const f = new Fixture();
  f.await(f.prepare("holder", 1));
  const split: Pending<SplitOutcome> = {};
  const replicas = f.shard.replicas.map(({ replicaId }) => ({ parent: replicaId, child: replicaId + 100 }));
  const order = {
    expected: f.shard.epoch,
    partition: "range",
    boundaries: [bytes("m")],
    children: [{ id: 2, replicas }],
  } as const;
  f.cluster.node(f.leader).service.split(1, order, (outcome) => {
    split.result = outcome;
  });
  const late = f.step(prepareStep("late", { then: [putOp("z", "1")] }, { isSole: true }));
  f.expectWaiting(split, late);
  f.finish("holder");
  expect(f.await(split)).toMatchObject({ kind: "split" });
  expect(f.await(late)).toMatchObject({ kind: "epoch_mismatch" });
});

it("R44: a key that expires under a lock stays until the finish, and goes after it", () => {
  const f = new Fixture();
  const txn = encodeTxn({ ...emptyTxn, then: [putOp("k", "v", 200)] }, (key) => key);
  f.await(f.write({ kind: "txn", body: txn }));
  f.await(f.step(prepareStep("holder", { then: [getOp("k")] })));
  f.cluster.run(1_500);
  const read = f.read(f.leader, "linearizable");
  f.expectWaiting(read);
  const finished = f.await(f.step({ kind: "finish", txnId: "holder", verdict: "then" }));
  expect(finished).toMatchObject({ receipt: { results: [{ kind: "found" }] } });
  expect(f.await(read)).toEqual({ kind: "absent" });
  const { service } = f.cluster.node(f.leader);
  f.cluster.until("its deletion", () => service.expiredKeys === 1 && service.machineOf(1)?.watermarkMs === 0);
});

it("R50: the leader settles what a coordinator has left, and keeps a commit record until all parts have finished", () => {
  const f = new Fixture();
  const { service } = f.cluster.node(f.leader);
  let areReachable = false;
  service.setResolver({
    resolve: ({ txnId }, done) =>
      done(areReachable ? { verdict: txnId === "won" ? "then" : "abort" } : undefined),
    finishParts: (_record, done) => done(areReachable),
  });
  f.await(f.prepare("won", 1));
  f.await(f.step(prepareStep("lost", { then: [putOp("l", "1")] })));
  f.await(f.step(decideStep("homed", {})));
  f.cluster.run(2_000);
  expect(service.lockStats).toMatchObject({ parts: 2, commitRecords: 1 });
  areReachable = true;
  f.cluster.until("all are settled", () => service.lockStats.settled === 3);
  expect(service.lockStats).toMatchObject({ parts: 0, commitRecords: 0 });
  expect(f.await(f.scan(10))).toMatchObject({ rows: [{ stored: { value: bytes("won") } }] });
});

it("R56: finish, resolve and forget pass admission limits and a full disk", () => {
  const f = new Fixture();
  f.await(f.prepare("holder", 1));
  const { service, host } = f.cluster.node(f.leader);
  host.spaceStatus = () => "none";
  expect(f.await(f.prepare("other", 0))).toEqual({ kind: "storage_full" });
  service.configure({ maxInflightBytes: 0 });
  expect(f.await(f.write({ kind: "delete" }))).toMatchObject({ kind: "too_busy" });
  expect(f.await(f.step({ kind: "finish", txnId: "holder", verdict: "then" }))).toMatchObject({
    receipt: { at: [0] },
  });
  expect(f.await(f.step({ kind: "resolve", txnId: "t", ticket: 1 }))).toMatchObject({ kind: "resolved" });
  expect(f.await(f.step({ kind: "forget", txnIds: ["t"] }))).toEqual({ kind: "forgotten" });
});
