import { describe, expect, it } from "vitest";
import {
  type CommitStep,
  type Decide,
  emptyTxn,
  encodeExpire,
  encodeHistoryLimits,
  encodeNoop,
  encodeSettle,
  encodeTxn,
  encodeWatermark,
  type KvOperation,
  type TxnOp,
  timeMicrosMax,
} from "#proto";
import { versionsRange } from "../store/owned-rows.ts";
import { decodeVersion } from "../store/versions.ts";
import {
  bytes,
  decideStep,
  getOp,
  type PartSpec,
  prepareStep,
  putOp,
  responseOf,
  stepOperation,
} from "../testing/commit-steps.ts";
import { ReplicaFixture, testCommand, testDescriptor } from "../testing/replica-fixture.ts";

const nowMicros = 1_000_000;
/** The clock of another shard, whose leader is a second ahead. */
const aheadMicros = 2_000_000;
const provenance = { by: "ada", action: "", extent: 0 };
const limits = encodeHistoryLimits({ serial: 1, keepMs: 60_000, keepBytes: 2 ** 20, partition: "range" });

/** One replica that keeps key history. It is reloaded after every entry, so all state must be in its rows. */
class Shard {
  readonly replica = new ReplicaFixture();
  #sequence = 0;

  constructor() {
    this.internal(limits);
  }

  get clockMicros(): number {
    return this.replica.machine.clockMicros;
  }

  internal(command: Uint8Array): void {
    this.replica.apply(nowMicros, command);
    this.replica.reload();
  }

  send(operation: KvOperation): ReturnType<typeof responseOf> {
    const attempt = { sequence: ++this.#sequence, deadlineMicros: Number.MAX_SAFE_INTEGER };
    const result = this.replica.one(nowMicros, testCommand({ operation, attempt }));
    this.replica.reload();
    return responseOf(result);
  }

  run(...ops: TxnOp[]): ReturnType<typeof responseOf> {
    return this.send({ kind: "txn", body: encodeTxn({ ...emptyTxn, then: ops }, (same) => same) });
  }

  step(step: CommitStep, id?: string): ReturnType<typeof responseOf> {
    return this.send(stepOperation(step, id));
  }

  prepare(spec: PartSpec): void {
    expect(this.step(prepareStep("t", spec, { provenance }))).toMatchObject({ isLocked: true });
  }

  decide(rest: Partial<Decide>, id?: string): ReturnType<typeof responseOf> {
    return this.step(decideStep("t", { then: [putOp("k", "v")] }, { provenance, ...rest }), id);
  }

  /** By key, and then oldest first. */
  get versions(): { micros: number; kind: string; revision: number; by: string }[] {
    const { rows } = this.replica.engine.scan(versionsRange(testDescriptor), { limit: 100 });
    return rows.flatMap((row, i) => {
      const value = rows[i + 1];
      if (i % 2 === 1 || value === undefined) return [];
      return { ...decodeVersion(value), micros: Buffer.from(row).readDoubleBE(row.length - 8) };
    });
  }
}

describe("R75: a write within one shard", () => {
  it("has its first revision as the commit time of all its changes", () => {
    const shard = new Shard();
    const micros = shard.clockMicros + 1;
    shard.run(putOp("k", "1"), putOp("l", "2"));
    expect(shard.versions).toMatchObject([
      { micros, revision: micros },
      { micros, revision: micros + 1 },
    ]);
  });

  it("comes after the expiry of a hidden key that it replaces", () => {
    const shard = new Shard();
    shard.run(putOp("k", "old", 5));
    shard.internal(encodeWatermark({ kind: "raise", ms: 1_005 }));
    const micros = shard.clockMicros + 1;
    shard.run(putOp("k", "new"));
    expect(shard.versions.slice(1)).toMatchObject([
      { kind: "expire", micros },
      { kind: "put", micros: micros + 1 },
    ]);
  });

  it("gives a touch and an expiry times of their own", () => {
    const shard = new Shard();
    const micros = shard.clockMicros + 1;
    shard.run(putOp("k", "v"));
    shard.run({ kind: "touch", key: bytes("k"), lifetime: { kind: "for", ms: 5 } });
    shard.internal(encodeExpire({ keyspace: 1, keys: [{ key: bytes("k"), expiresMs: 1_005 }] }));
    expect(shard.versions).toMatchObject([
      { kind: "put", micros },
      { kind: "touch", micros: micros + 1, revision: micros },
      { kind: "expire", micros: micros + 2 },
    ]);
  });
});

describe("R75: the home", () => {
  it("chooses a time above every vote, and raises its clock to it", () => {
    const shard = new Shard();
    const commitMicros = aheadMicros + 1;
    expect(shard.decide({ votedMicros: aheadMicros })).toMatchObject({ commitMicros });
    expect(shard.versions).toMatchObject([{ micros: commitMicros, revision: commitMicros, by: "ada" }]);
    expect(shard.clockMicros).toBe(commitMicros);
  });

  it("chooses a time above its own clock if the votes lag", () => {
    const shard = new Shard();
    shard.internal(encodeNoop(aheadMicros));
    shard.decide({ votedMicros: 5 });
    expect(shard.versions[0]?.micros).toBeGreaterThan(aheadMicros);
  });

  it("R22, R50: repeats its choice to a retry, and to a leader that resolves a part", () => {
    const shard = new Shard();
    const commitMicros = aheadMicros + 1;
    shard.decide({ votedMicros: aheadMicros }, "once");
    const retry = { txnId: "u", votedMicros: 2 * aheadMicros };
    expect(shard.decide(retry, "once")).toMatchObject({ txnId: "t", commitMicros });
    const resolution = { kind: "resolved", verdict: "then", commitMicros };
    expect(shard.step({ kind: "resolve", txnId: "t", ticket: 1 })).toEqual(resolution);
    expect(shard.step({ kind: "resolve", txnId: "u", ticket: 1 })).toEqual({
      kind: "resolved",
      verdict: "abort",
    });
  });

  it("R12: can read its commit record after a vote with the highest clock that a step may name", () => {
    const shard = new Shard();
    const commitMicros = timeMicrosMax + 1;
    expect(shard.decide({ votedMicros: timeMicrosMax })).toMatchObject({ commitMicros });
    expect(shard.replica.machine.transactions.commits.get("t")).toMatchObject({ commitMicros });
  });
});

describe("R75: a finish", () => {
  const finish = { kind: "finish", txnId: "t", verdict: "then", commitMicros: aheadMicros } as const;

  it.each<[string, PartSpec, "then" | "else"]>([
    ["writes", { then: [putOp("k", "v")] }, "then"],
    ["only reads", { then: [getOp("k")] }, "then"],
    ["only has a condition", { if: [{ kind: "exists", key: bytes("k"), exists: false }] }, "then"],
    ["only counts a range", { ranges: [{ start: bytes("c"), end: bytes("m") }] }, "then"],
    [
      "has failed its condition",
      { if: [{ kind: "exists", key: bytes("k"), exists: true }], else: [getOp("l")] },
      "else",
    ],
  ])("of a part that %s gives the next write a later time", (_, spec, verdict) => {
    const shard = new Shard();
    shard.prepare(spec);
    shard.step({ ...finish, verdict });
    shard.run(putOp("k", "later"));
    expect(shard.versions.at(-1)?.micros).toBeGreaterThan(aheadMicros);
  });

  it("by the leader has the same effect as one by a router", () => {
    const shard = new Shard();
    shard.prepare({ then: [putOp("k", "v")] });
    shard.internal(encodeSettle({ ...finish, key: bytes("k") }));
    expect(shard.versions).toMatchObject([{ micros: aheadMicros, revision: aheadMicros, by: "ada" }]);
  });

  it("R52: keeps the commit time on a shard whose clock has passed it, and draws a later revision", () => {
    const shard = new Shard();
    shard.prepare({ then: [putOp("k", "v")] });
    shard.internal(encodeNoop(2 * aheadMicros));
    shard.step(finish);
    expect(shard.versions[0]?.micros).toBe(aheadMicros);
    expect(shard.versions[0]?.revision).toBeGreaterThan(2 * aheadMicros);
  });
});

describe("R11: the steps of a router of cluster version 5", () => {
  it("advance the clock as they did in that version, and end the history up to them", () => {
    const shard = new Shard();
    const micros = shard.clockMicros;
    shard.step(prepareStep("p", { then: [getOp("l")] }));
    expect(shard.replica.machine.versions.sinceMicros).toBe(micros + 1);
    shard.step({ kind: "finish", txnId: "p", verdict: "then" });
    expect([shard.clockMicros, shard.replica.machine.versions.sinceMicros]).toEqual([micros + 2, micros + 2]);
    expect(shard.decide({ provenance: undefined })).not.toHaveProperty("commitMicros");
    expect([shard.clockMicros, shard.replica.machine.versions.sinceMicros]).toEqual([micros + 3, micros + 3]);
  });
});
