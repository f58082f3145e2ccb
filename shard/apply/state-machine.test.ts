import { describe, expect, it } from "vitest";
import {
  type Condition,
  confContextCodec,
  dataKey,
  decodeValueRow,
  encode,
  encodeNoop,
  hexOf,
  type KvCommand,
  type KvOperation,
  revisionOfRow,
  timeMicrosMax,
} from "#proto";
import type { ConfState } from "#raft/core";
import { InvariantError } from "#runtime";
import { OverlayBatch, type Range } from "#storage";
import { dataRange } from "../store/owned-rows.ts";
import { allRows } from "../store/ranges.ts";
import { routerSessionsRange } from "../store/state-rows.ts";
import { ReplicaFixture, testCommand, testDescriptor, testSession } from "../testing/replica-fixture.ts";
import { decodeEntry, encodeEntry } from "./entry.ts";
import { validateSplit } from "./split.ts";

const put = (value: string, condition?: Condition): KvOperation => ({
  kind: "put",
  value: Buffer.from(value),
  contentType: "text/plain",
  ...(condition === undefined ? {} : { condition }),
});
const remove = (condition?: Condition): KvOperation => ({
  kind: "delete",
  ...(condition === undefined ? {} : { condition }),
});
const countRows = (replica: ReplicaFixture, range: Range): number =>
  [...allRows(replica.engine, range)].length;
const attemptRows = (replica: ReplicaFixture): number =>
  countRows(replica, routerSessionsRange(testDescriptor.id));
const revisionOf = (replica: ReplicaFixture, key: string): number =>
  revisionOfRow(replica.engine.get("data", dataKey(testDescriptor.keyspace, Buffer.from(key))));

describe("conditions, evaluated at apply", () => {
  const absent = 0;
  const present = 100;
  it.each<{ name: string; before: number; condition: Condition; holds: boolean }>([
    { name: "If-Match of the current revision", before: present, condition: { match: [100] }, holds: true },
    { name: "If-Match of another revision", before: present, condition: { match: [99] }, holds: false },
    { name: "If-Match of several revisions", before: present, condition: { match: [1, 100] }, holds: true },
    { name: "If-Match of an empty list", before: present, condition: { match: [] }, holds: false },
    { name: "If-Match * for an existing key", before: present, condition: { match: "any" }, holds: true },
    { name: "If-Match * for an absent key", before: absent, condition: { match: "any" }, holds: false },
    { name: "revision 0 for an absent key", before: absent, condition: { match: [0] }, holds: true },
    { name: "revision 0 for an existing key", before: present, condition: { match: [0] }, holds: false },
    {
      name: "If-None-Match * for an absent key",
      before: absent,
      condition: { noneMatch: "any" },
      holds: true,
    },
    {
      name: "If-None-Match * for an existing key",
      before: present,
      condition: { noneMatch: "any" },
      holds: false,
    },
    {
      name: "If-None-Match of the current revision",
      before: present,
      condition: { noneMatch: [100] },
      holds: false,
    },
    {
      name: "If-None-Match of another revision",
      before: present,
      condition: { noneMatch: [99] },
      holds: true,
    },
    { name: "both hold", before: present, condition: { match: "any", noneMatch: [3] }, holds: true },
    {
      name: "one of the two fails",
      before: present,
      condition: { match: [100], noneMatch: "any" },
      holds: false,
    },
  ])("$name: $holds", ({ before, condition, holds }) => {
    for (const operation of [put("new", condition), remove(condition)]) {
      const replica = new ReplicaFixture();
      if (before === present) replica.one(100, testCommand());
      const result = replica.one(200, testCommand({ operation, attempt: { sequence: 2 } }));
      if (!holds)
        expect(result).toEqual({ kind: "rejected", reason: "precondition_failed", revision: before });
      else expect(result).toMatchObject({ revision: 200 });
    }
  });

  it("sees earlier commands of the same entry", () => {
    const replica = new ReplicaFixture();
    const results = replica.apply(
      100,
      testCommand({ operation: put("a", { noneMatch: "any" }) }),
      testCommand({ operation: put("b", { noneMatch: "any" }), attempt: { sequence: 2 } }),
      testCommand({ operation: put("c", { match: [100] }), attempt: { sequence: 3 } }),
    );
    expect(results.map((r) => r.result)).toEqual([
      { kind: "put", revision: 100 },
      { kind: "rejected", reason: "precondition_failed", revision: 100 },
      { kind: "put", revision: 102 },
    ]);
  });
});

describe("revisions (R25)", () => {
  it("follow the entry's timestamp and increase with every command", () => {
    const replica = new ReplicaFixture();
    const revisions = (stamp: number, sequences: number[]) =>
      replica
        .apply(stamp, ...sequences.map((sequence) => testCommand({ attempt: { sequence } })))
        .map((r) => r.clockMicros);
    expect(revisions(1000, [1, 2])).toEqual([1000, 1001]);
    expect(revisions(500, [3])).toEqual([1002]);
    expect(revisions(2000, [4])).toEqual([2000]);
    expect(replica.reload().clockMicros).toBe(2000);
  });

  it("keep growing after a delete, although no row is left", () => {
    const replica = new ReplicaFixture();
    replica.one(1000, testCommand());
    expect(replica.one(900, testCommand({ operation: remove(), attempt: { sequence: 2 } }))).toEqual({
      kind: "deleted",
      deleted: true,
      revision: 1001,
    });
    expect(countRows(replica, dataRange(testDescriptor))).toBe(0);
    expect(replica.one(800, testCommand({ attempt: { sequence: 3 } }))).toEqual({
      kind: "put",
      revision: 1002,
    });
  });

  it("a timestamp above 2^52 changes nothing", () => {
    const replica = new ReplicaFixture();
    replica.one(1000, testCommand());
    const hash = replica.machine.stateHash();
    const far = testCommand({ attempt: { sequence: 2, deadlineMicros: Number.MAX_SAFE_INTEGER } });
    expect(replica.one(timeMicrosMax + 1, far)).toMatchObject({ kind: "not_now" });
    expect(replica.machine.stateHash()).toBe(hash);
    expect(replica.one(timeMicrosMax, far)).toEqual({ kind: "put", revision: timeMicrosMax });
  });

  it("the leader takes timestamps from its own wall clock", () => {
    const replica = new ReplicaFixture();
    const data = replica.machine.encodeEntry([encodeNoop()]);
    expect(replica.applyData(data)).toEqual([{ clockMicros: replica.clock.wallMicros() }]);
  });

  it("a no-op only advances the clock (R24)", () => {
    const replica = new ReplicaFixture();
    expect(replica.apply(5000, encodeNoop())).toEqual([{ clockMicros: 5000 }]);
    expect(replica.reload().clockMicros).toBe(5000);
    expect(countRows(replica, dataRange(testDescriptor)) + attemptRows(replica)).toBe(0);
  });
});

describe("dedup (R22, R23)", () => {
  it.each<{ name: string; operation: KvOperation }>([
    { name: "a put", operation: put("x") },
    {
      name: "a create-only put, which would fail against its own write",
      operation: put("x", { noneMatch: "any" }),
    },
    { name: "a delete of an existing key", operation: remove({ match: "any" }) },
    { name: "a delete of an absent key", operation: remove() },
    { name: "a 412", operation: put("x", { match: [77] }) },
  ])("a retry gets the first response: $name", ({ name, operation }) => {
    const replica = new ReplicaFixture();
    if (name.includes("something")) replica.one(50, testCommand({ attempt: { sequence: 1 } }));
    const command = testCommand({ operation, attempt: { sequence: 2 } });
    const first = replica.one(100, command);
    const rows = replica.engine.scan(dataRange(testDescriptor), { limit: 10 }).rows;
    expect(replica.one(200, command)).toEqual(first);
    replica.reload();
    expect(replica.one(300, command)).toEqual(first);
    expect(replica.engine.scan(dataRange(testDescriptor), { limit: 10 }).rows).toEqual(rows);
  });

  it("two duplicates in one entry have one effect", () => {
    const replica = new ReplicaFixture();
    const [first, second] = replica.apply(100, testCommand(), testCommand());
    expect(second?.result).toEqual(first?.result);
    expect(second?.clockMicros).toBe(101);
  });

  it("is checked before deadline, epoch and condition", () => {
    const replica = new ReplicaFixture();
    const command = testCommand({ attempt: { deadlineMicros: 150 } });
    const first = replica.one(100, command);
    expect(replica.one(1000, { ...command, version: 99 })).toEqual(first);
  });

  it("the deadline is checked before the epoch, and the epoch before the condition", () => {
    const replica = new ReplicaFixture();
    const wrong = testCommand({
      version: 2,
      operation: put("x", { match: [5] }),
      attempt: { deadlineMicros: 50 },
    });
    expect(replica.one(100, wrong)).toEqual({ kind: "deadline" });
    const inTime = { ...wrong, attempt: { ...wrong.attempt, deadlineMicros: 500 } };
    expect(replica.one(101, inTime)).toEqual({ kind: "epoch_mismatch", current: [testDescriptor] });
    expect(replica.one(102, { ...inTime, version: 3 })).toEqual({
      kind: "rejected",
      reason: "precondition_failed",
      revision: 0,
    });
  });

  it("a command is applied exactly at its deadline, and always rejected after it", () => {
    const replica = new ReplicaFixture();
    const late = testCommand({ attempt: { sequence: 2, deadlineMicros: 99 } });
    expect(replica.one(100, testCommand({ attempt: { deadlineMicros: 100 } }))).toMatchObject({
      kind: "put",
    });
    expect(replica.one(100, late)).toEqual({ kind: "deadline" });
    expect(replica.one(0, late)).toEqual({ kind: "deadline" });
    expect(replica.one(0, testCommand({ attempt: { sequence: 2, deadlineMicros: 500 } }))).toMatchObject({
      kind: "put",
    });
  });

  it("rejections for the deadline or epoch leave no record", () => {
    const replica = new ReplicaFixture();
    replica.one(100, testCommand({ attempt: { deadlineMicros: 50 } }));
    replica.one(100, testCommand({ attempt: { sequence: 2 }, version: 9 }));
    expect(attemptRows(replica)).toBe(0);
  });

  it.each([
    { name: "another version", part: { version: 4 } },
    { name: "another keyspace", part: { keyspace: 2 } },
    { name: "a key before the range", part: { key: Buffer.from("A") } },
    { name: "the end of the range", part: { key: Buffer.from("t") } },
  ])("the epoch is checked for each command of a shared entry: $name", ({ part }) => {
    const replica = new ReplicaFixture();
    const results = replica.apply(100, testCommand(), testCommand({ attempt: { sequence: 2 }, ...part }));
    expect(results.map((r) => r.result?.kind)).toEqual(["put", "epoch_mismatch"]);
  });

  it("a sequence number that is reused for another key is rejected", () => {
    const replica = new ReplicaFixture();
    replica.one(100, testCommand());
    expect(replica.one(200, testCommand({ key: Buffer.from("l") }))).toMatchObject({ kind: "bad_command" });
  });

  it("a lower sequence number is applied after higher ones", () => {
    const replica = new ReplicaFixture();
    replica.one(100, testCommand({ attempt: { sequence: 9 } }));
    expect(replica.one(200, testCommand({ attempt: { sequence: 3 } }))).toEqual({
      kind: "put",
      revision: 200,
    });
  });
});

describe("acknowledged writes (R23, R24)", () => {
  const later = { sequence: 2, lowestUnanswered: 2 };

  it("are not applied again, although their deadline is far off and their record is gone", () => {
    const replica = new ReplicaFixture();
    const first = testCommand({ operation: { kind: "put", value: Buffer.from("old"), contentType: "" } });
    replica.one(100, first);
    replica.one(200, testCommand({ attempt: later }));
    const hash = replica.machine.stateHash();
    const before = replica.machine.clockMicros;
    for (const version of [3, 4]) {
      // This response has no receiver, and must not contradict the earlier outcome.
      expect(replica.one(300, { ...first, version })).toEqual({ kind: "unknown" });
      replica.reload();
    }
    expect(replica.machine.clockMicros).toBeGreaterThan(before);
    expect(replica.machine.stateHash()).not.toBe(hash);
    expect(revisionOf(replica, "k")).toBe(200);
  });

  it("leave one small row per session, however many there were", () => {
    const replica = new ReplicaFixture();
    for (let sequence = 1; sequence <= 1000; sequence++)
      replica.one(sequence, testCommand({ attempt: { sequence, lowestUnanswered: sequence } }));
    expect(attemptRows(replica)).toBe(1);
  });

  it("keep their records until acknowledged, or until 10 min after their deadline", () => {
    const replica = new ReplicaFixture();
    const open = testCommand({ attempt: { deadlineMicros: 1000 } });
    const first = replica.one(100, open);
    replica.apply(600_001_000, encodeNoop());
    expect(replica.one(0, open)).toEqual(first);
    replica.apply(700_000_000, encodeNoop());
    expect(attemptRows(replica)).toBe(0);
    expect(replica.one(0, open)).toEqual({ kind: "deadline" });
  });
});

describe("the rows that an entry writes", () => {
  const rowsOf = (replica: ReplicaFixture, ...commands: (KvCommand | Uint8Array)[]): number => {
    const before = replica.rowsWritten;
    replica.apply(0, ...commands);
    return replica.rowsWritten - before;
  };

  it("are one per put and one for the session", () => {
    const replica = new ReplicaFixture();
    const put = (sequence: number, key: string): KvCommand =>
      testCommand({ key: Buffer.from(key), attempt: { sequence, lowestUnanswered: sequence } });
    expect(rowsOf(replica, put(1, "b"))).toBe(2);
    expect(rowsOf(replica, put(2, "c"), put(3, "d"), put(4, "e"))).toBe(4);
    const last = replica.machine.clockMicros;
    expect(replica.reload().clockMicros).toBe(last);
  });

  it("include the clock if no revision is recorded, so that it never goes back (R25)", () => {
    const replica = new ReplicaFixture();
    for (const command of [
      encodeNoop(),
      testCommand({ version: 9 }),
      testCommand({ operation: put("x", { match: [5] }) }),
    ]) {
      replica.apply(0, testCommand({ attempt: { sequence: 100 + replica.machine.clockMicros } }), command);
      const last = replica.machine.clockMicros;
      expect(replica.reload().clockMicros).toBe(last);
    }
  });
});

describe("a committed entry that does not decode stops the replica (R11)", () => {
  it.each([
    { name: "invalid MessagePack", data: Buffer.from([0xc1]) },
    { name: "an unknown format", data: encode([2, 1, []]) },
    { name: "an unknown operation", data: encodeEntry({ stampMicros: 1, commands: [encode([63])] }) },
    { name: "a malformed command", data: encodeEntry({ stampMicros: 1, commands: [encode([1, "x"])] }) },
  ])("$name", ({ data }) => {
    expect(() => new ReplicaFixture().applyData(data)).toThrow(InvariantError);
  });
});

describe("configuration changes", () => {
  const conf = (part: Partial<ConfState>): ConfState => ({
    voters: [],
    outgoing: [],
    learners: [],
    learnersNext: [],
    autoLeave: false,
    ...part,
  });
  const change = (replica: ReplicaFixture, next: ConfState, context: Uint8Array, changes = 1): boolean => {
    const tx = new OverlayBatch(replica.engine);
    const accepted = replica.machine.applyConfChange(
      { index: 50, term: 1, kind: "conf", data: new Uint8Array() },
      {
        transition: "explicit",
        changes: Array.from({ length: changes }, () => ({ kind: "voter", id: 14 }) as const),
        context,
      },
      next,
      tx,
    );
    replica.engine.write(tx.batch, { sync: false }, () => {});
    return accepted;
  };
  const joint = conf({ voters: [11, 12, 14], outgoing: [11, 12, 13], learnersNext: [13] });

  it("keep the nodes of the last 16 removed replicas (R10)", () => {
    const replica = new ReplicaFixture();
    for (let i = 0; i < 18; i++) {
      const replicas = [{ replicaId: 20 + i, nodeId: 4 }];
      const context = confContextCodec.encode({ expectedConfVersion: 5 + i, replicas });
      expect(change(replica, conf({ voters: [11, 12, 13], learners: [20 + i] }), context)).toBe(true);
    }
    expect([20, 21, 37].map((id) => replica.machine.nodeOf(id))).toEqual([undefined, 4, 4]);
  });

  it("enter and leave a joint state, with nodes and roles in the descriptor", () => {
    const replica = new ReplicaFixture();
    const context = confContextCodec.encode({
      expectedConfVersion: 5,
      replicas: [{ replicaId: 14, nodeId: 4 }],
    });
    expect(change(replica, joint, context)).toBe(true);
    expect(replica.reload().descriptor).toMatchObject({
      epoch: { version: 3, confVersion: 6 },
      replicas: [
        { replicaId: 11, nodeId: 1, role: "voter" },
        { replicaId: 12, nodeId: 2, role: "voter" },
        { replicaId: 13, nodeId: 3, role: "outgoing" },
        { replicaId: 14, nodeId: 4, role: "incoming" },
      ],
    });
    const machine = replica.machine;
    expect(change(replica, conf({ voters: [11, 12, 14], learners: [13] }), new Uint8Array(), 0)).toBe(true);
    expect(machine.descriptor?.replicas.map((r) => r.role)).toEqual(["voter", "voter", "learner", "voter"]);
    const next = confContextCodec.encode({ expectedConfVersion: 7, replicas: [] });
    expect(change(replica, conf({ voters: [11, 12, 14] }), next)).toBe(true);
    expect(machine.descriptor?.epoch.confVersion).toBe(8);
    expect([machine.nodeOf(14), machine.nodeOf(13), machine.nodeOf(99)]).toEqual([4, 3, undefined]);
  });

  it.each([
    {
      name: "another epoch was expected (R6)",
      context: confContextCodec.encode({ expectedConfVersion: 4, replicas: [{ replicaId: 14, nodeId: 4 }] }),
    },
    {
      name: "a new replica's node is missing",
      context: confContextCodec.encode({ expectedConfVersion: 5, replicas: [] }),
    },
    { name: "no epoch is expected", context: new Uint8Array() },
  ])("are void if $name", ({ context }) => {
    const replica = new ReplicaFixture();
    const before = replica.machine.descriptor;
    expect(change(replica, joint, context)).toBe(false);
    expect(replica.machine.descriptor).toEqual(before);
    expect(replica.reload().descriptor).toEqual(before);
  });
});

describe("rows", () => {
  it("keep value, content type and revision", () => {
    const replica = new ReplicaFixture();
    replica.one(
      100,
      testCommand({ operation: { kind: "put", value: Buffer.alloc(3, 255), contentType: "a/ü" } }),
    );
    const row = replica.engine.scan(dataRange(testDescriptor), { limit: 1 }).rows[1] as Uint8Array;
    expect(decodeValueRow(row)).toEqual({ revision: 100, contentType: "a/ü", value: Buffer.alloc(3, 255) });
  });

  it("of a snapshot are all that the shard wrote, and none of another shard", () => {
    const replica = new ReplicaFixture();
    replica.one(100, testCommand());
    const rows = replica.machine.snapshotRanges().map((range) => countRows(replica, range));
    expect(rows.reduce((sum, count) => sum + count, 0)).toBe(4);
    const other = new ReplicaFixture(
      { ...testDescriptor, id: 8, start: Buffer.from("t"), end: Buffer.from("z") },
      replica.engine,
    );
    expect(other.machine.snapshotRanges().map((range) => countRows(other, range))).toEqual([
      2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
    ]);
  });

  it("of a session with many records survive a reload", () => {
    const replica = new ReplicaFixture();
    for (let sequence = 1; sequence <= 2500; sequence++)
      replica.one(sequence, testCommand({ attempt: { sequence, session: testSession } }));
    replica.reload();
    for (const sequence of [1, 1024, 1025, 2048, 2500])
      expect(replica.one(9000, testCommand({ attempt: { sequence } }))).toEqual({
        kind: "put",
        revision: sequence,
      });
  });
});

it("R11: a truncated entry does not decode, and one of cluster version 1 does", () => {
  const commands = [encodeNoop()];
  const { machine } = new ReplicaFixture();
  expect(machine.canDecode(encodeEntry({ stampMicros: 5, commands }).subarray(0, -1))).toBe(false);
  const legacy = decodeEntry(encode([1, 5, commands]));
  expect([legacy.stampMicros, ...legacy.commands.map(hexOf)]).toEqual([5, ...commands.map(hexOf)]);
});

it("R12: a split without a child for each boundary is void before it is proposed", () => {
  const split = { expected: testDescriptor.epoch, boundaries: [Buffer.from("m")], children: [] };
  expect(validateSplit({ ...split, partition: "range" }, testDescriptor)).toBe("0 children for 1 boundaries");
});

it("an uninitialised replica writes no row at a checkpoint", () => {
  const replica = new ReplicaFixture();
  const tx = new OverlayBatch(replica.engine);
  replica.open(8, 21).checkpoint(tx);
  expect(tx.size).toBe(0);
});
