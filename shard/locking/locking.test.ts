import { expect, it } from "vitest";
import { type CommitStep, decodeWrite, encodeCommand, type KvCommand } from "#proto";
import type { GroupView } from "#raft/host";
import { VirtualClock } from "#runtime";
import { bytes, decideStep, prepareStep, putOp, stepOperation } from "../testing/commit-steps.ts";
import { ReplicaFixture, testCommand } from "../testing/replica-fixture.ts";
import { keyFootprint } from "../transactions/footprint.ts";
import { LockTable } from "../transactions/lock-table.ts";
import { Locking } from "./locking.ts";
import type { ContendingWrite } from "./write-waits.ts";

/** A leader on which transaction "t" has locked "k". Waiting requests are reported in `events`. */
class Leader extends ReplicaFixture {
  readonly time = new VirtualClock(0);
  readonly locking = new Locking(
    this.engine,
    { clock: this.time, roundTripMs: () => 0 },
    () => {},
    () => this.isOpen,
  );
  readonly events: string[] = [];
  isOpen = true;
  #sequence = 0;

  constructor() {
    super();
    this.machine.leadershipChanged({ role: "leader", term: 1 } as GroupView);
    this.one(1, this.command(prepareStep("t", { then: [putOp("k", "1")] })));
  }

  /** The step, or else a put of "k". */
  command(step?: CommitStep): KvCommand {
    const attempt = { sequence: ++this.#sequence };
    return testCommand(step === undefined ? { attempt } : { attempt, operation: stepOperation(step) });
  }

  write(command: KvCommand, timeoutMs = 1_000): void {
    const write: ContendingWrite = {
      command: encodeCommand(command),
      timeoutMs,
      propose: () => this.events.push("proposed"),
      reject: ({ kind }) => this.events.push(kind),
    };
    this.locking.writes.enter(this.machine, write, decodeWrite(write.command));
  }

  read(timeoutMs: number): void {
    const { machine, events } = this;
    const [part] = machine.transactions.locks.holders;
    const footprint = keyFootprint(bytes("k"), "read");
    const read = { machine, footprint, reserves: undefined, timeoutMs, earlier: undefined };
    const resume = () => events.push("resumed");
    this.locking.reads.wait({ ...read, resume, reject: ({ kind }) => events.push(kind) }, part!);
  }
}

it("R22, R56: the retry of a recorded write does not wait for a lock, and neither does a finish", () => {
  const leader = new Leader();
  const put = leader.command();
  leader.one(2, put);
  leader.write(put);
  leader.write(leader.command({ kind: "finish", txnId: "t", verdict: "then" }));
  leader.write(leader.command());
  expect(leader.events).toEqual(["proposed", "proposed"]);
});

it("R41: the numbers of waiting writes and reads are limited", () => {
  const leader = new Leader();
  const put = leader.command();
  for (let i = 0; i <= 4_096; i++) leader.write(put);
  for (let i = 0; i <= 16_384; i++) leader.read(1_000);
  expect(leader.events).toEqual(["too_busy", "too_busy"]);
});

it("a waiting read is rejected when its replica is closed", () => {
  const leader = new Leader();
  leader.read(1_000);
  leader.isOpen = false;
  leader.locking.changed(leader.machine);
  leader.time.advance(2_000);
  expect(leader.events).toEqual(["no_replica"]);
});

it("R111: reads and writes do not stay at a lock that has stalled, and none begins to wait there", () => {
  const leader = new Leader();
  leader.time.advance(100);
  leader.write(leader.command(), 60_000);
  leader.read(60_000);
  leader.time.advance(2_100);
  expect(leader.events).toEqual(["proposed", "resumed"]);
  leader.write(leader.command(), 60_000);
  leader.read(60_000);
  expect(leader.events.slice(2)).toEqual(["proposed", "timeout"]);
});

it("R53: a split does not wait for a stalled part, and leaves the waiting writes in place", () => {
  const leader = new Leader();
  leader.time.advance(1_500);
  leader.write(leader.command());
  leader.time.advance(600);
  leader.locking.writes.drain(leader.machine, () => leader.events.push("drained"));
  leader.one(2, leader.command({ kind: "finish", txnId: "t", verdict: "abort" }));
  leader.locking.changed(leader.machine);
  leader.time.advance(0);
  expect(leader.events).toEqual(["drained", "proposed"]);
});

it("R50: a commit record whose parts are unreachable is tried again, until the node stops", () => {
  const leader = new Leader();
  const { locking, time, machine } = leader;
  leader.one(2, leader.command(decideStep("u", {})));
  let tries = 0;
  locking.settler.resolver = {
    resolve: () => {},
    finishParts: (_record, done) => {
      tries += 1;
      done(false);
    },
  };
  locking.changed(machine);
  time.advance(4_500);
  expect([tries, locking.stats.settled]).toEqual([2, 0]);
  locking.settler.close();
  locking.changed(machine);
  expect(time.pending).toBe(0);
});

it("R50: records that fail again and again do not keep the others from being settled", () => {
  const leader = new Leader();
  const { locking, time } = leader;
  leader.apply(2, ...Array.from({ length: 2_100 }, (_, i) => leader.command(decideStep(`u${i}`, {}))));
  const tried = new Set<string>();
  locking.settler.resolver = {
    resolve: () => {},
    finishParts: ({ txnId }, done) => {
      tried.add(txnId);
      time.after(1_010, () => done(false));
    },
  };
  locking.changed(leader.machine);
  time.advance(5_000);
  expect(tried.size).toBe(1_024);
  time.advance(20_000);
  expect(tried.size).toBe(2_100);
});

it("R44: a lock table stops the node if a holder locks or unlocks twice", () => {
  const table = new LockTable();
  const holder = { txnId: "t", priority: 1, footprint: keyFootprint(bytes("k"), "write"), expiresMs: 1 };
  table.add(holder);
  expect(() => table.add(holder)).toThrow("takes its locks once");
  table.remove(holder);
  expect(() => table.remove(holder)).toThrow("releases its locks once");
});
