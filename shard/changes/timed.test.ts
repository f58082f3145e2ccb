/** What one shard's change log gives an ordered feed (R79). */
import * as fc from "fast-check";
import { expect, it } from "vitest";
import {
  type ChangesRequest,
  type CommitStep,
  emptyTxn,
  encodeKeepHistory,
  encodeTxn,
  extents,
  type KvOperation,
  latin1Of,
  noAttribution,
  type Txn,
  type TxnOp,
} from "#proto";
import { bytes, getOp, prepareStep, putOp, stepOperation } from "../testing/commit-steps.ts";
import { ReplicaFixture, testCommand, testDescriptor } from "../testing/replica-fixture.ts";
import { readChanges } from "./reader.ts";

const limits = { keepMs: 1_000, keepBytes: 2 ** 30 };
const provenance = { ...noAttribution, extent: extents.severalKeyspaces };
const touchOp = (key: string): TxnOp => ({
  kind: "touch",
  key: bytes(key),
  lifetime: { kind: "for", ms: 9 },
});

/** A replica that is reloaded after every entry. Entry number n has the timestamp 1,000 n. */
class Shard extends ReplicaFixture {
  #sequence = 0;

  keep(isTimed: boolean): this {
    this.apply(1_000 * ++this.#sequence, encodeKeepHistory({ ...limits, isTimed }));
    return this;
  }

  run(then: readonly TxnOp[], mode: Txn["mode"] = emptyTxn.mode): void {
    const body = encodeTxn({ ...emptyTxn, then, mode }, (key) => key);
    this.#send(latin1Of(then[0]?.key ?? bytes("")), { kind: "txn", body });
  }

  step(step: CommitStep): void {
    this.#send("k", stepOperation(step));
  }

  read(
    after: number,
    more: Partial<ChangesRequest> = {},
  ): { lines: string[]; resolved?: number | undefined } | string {
    const { changeLog, clockMicros, resolvedMicros } = this.machine;
    const { id, keyspace, start, end, epoch } = testDescriptor;
    const range = { shard: id, log: id, version: epoch.version, keyspace, start, end };
    const request = {
      ...range,
      values: true,
      floor: false,
      waitMs: 0,
      maxBytes: 1e6,
      resolvedMicros: 0,
      ...more,
    };
    const log = {
      retention: changeLog.retention ?? expect.unreachable(),
      chunks: changeLog.chunks,
      purges: changeLog.purges,
      clockMicros,
      resolvedMicros,
    };
    const result = readChanges(log, request, after, clockMicros);
    if (result.kind !== "changes") return result.kind;
    const lines = result.changes.map(({ key, revision, commit, keptRevision }) =>
      [latin1Of(key), revision, commit?.timeMicros, commit?.id, keptRevision && `keeps ${keptRevision}`]
        .filter(Boolean)
        .join(" "),
    );
    return { lines, resolved: result.resolvedMicros };
  }

  #send(key: string, operation: KvOperation): void {
    const sequence = ++this.#sequence;
    this.one(1_000 * sequence, testCommand({ key: bytes(key), operation, attempt: { sequence } }));
    this.reload();
  }
}

it("a transaction has one id, and the operations of a batch have ascending ones", () => {
  const shard = new Shard().keep(true);
  shard.run([putOp("b", "1"), putOp("c", "1")]);
  shard.run([putOp("b", "2"), putOp("b", "3")], "independent");
  expect(shard.read(1_000)).toEqual({
    lines: ["b 2000 2000 7-000000", "c 2001 2000 7-000000", "b 3000 3000 7-000000", "b 3001 3000 7-000001"],
    resolved: 3_001,
  });
});

it("a touch has a position of its own, and a plain watch does not get it", () => {
  const shard = new Shard().keep(true);
  shard.run([putOp("b", "1"), putOp("c", "1")]);
  shard.run([touchOp("b"), putOp("d", "1"), touchOp("c")]);
  expect(shard.read(2_001)).toMatchObject({
    lines: ["d 3000 3000 7-000000", "b 3001 3000 7-000000 keeps 2000", "c 3002 3000 7-000000 keeps 2001"],
  });
  expect(shard.read(2_001, { resolvedMicros: undefined })).toEqual({ lines: ["d 3000"] });
});

it("R38: a touch moves the clock only in a timed log", () => {
  const clocks = [new Shard().keep(false), new Shard().keep(true)].map((shard) => {
    shard.run([putOp("b", "1"), putOp("c", "1")]);
    shard.run([touchOp("b"), touchOp("c")]);
    return shard.machine.clockMicros;
  });
  expect(clocks).toEqual([3_000, 3_001]);
});

it("a part that may write holds the resolved time, also for a reader that comes after its finish", () => {
  const shard = new Shard().keep(true);
  shard.step(prepareStep("reads", { then: [getOp("g")] }, { provenance }));
  shard.step(prepareStep("writes", { then: [putOp("k", "1")] }, { provenance }));
  shard.run([putOp("b", "1")]);
  shard.run([putOp("c", "1")]);
  expect(shard.read(1_000)).toMatchObject({ resolved: 3_000 });
  shard.step({ kind: "finish", txnId: "writes", verdict: "then", commitMicros: 3_500 });
  shard.run([putOp("d", "1")]);
  expect(shard.read(1_000, { maxBytes: 1 })).toEqual({ lines: ["b 4000 4000 7-000000"], resolved: 3_000 });
  expect(shard.read(5_000, { maxBytes: 1 })).toEqual({ lines: ["k 6001 3500 writes"], resolved: 6_001 });
  expect(shard.read(1_000, { start: bytes("s"), until: 5_500 })).toEqual({ lines: [], resolved: 3_499 });
});

it("a log serves an ordered feed only from the time at which it became timed, and a plain watch keeps it so", () => {
  const shard = new Shard().keep(false);
  shard.run([putOp("b", "1")]);
  expect(shard.read(1_000)).toBe("compacted");
  shard
    .keep(true)
    .keep(false)
    .run([putOp("b", "2")]);
  expect([shard.read(2_999), shard.read(3_000)]).toMatchObject([
    "compacted",
    { lines: ["b 5000 5000 7-000000"] },
  ]);
});

it("a transaction without a commit time ends an ordered feed, and no plain watch", () => {
  const shard = new Shard().keep(true);
  shard.step(prepareStep("old", { then: [putOp("k", "1")] }));
  shard.step({ kind: "finish", txnId: "old", verdict: "then" });
  expect(shard.read(2_000)).toBe("compacted");
  expect(shard.read(2_000, { resolvedMicros: undefined })).toEqual({ lines: ["k 3000"] });
  expect(shard.read(3_000)).toEqual({ lines: [], resolved: 3_000 });
});

it("no change follows a response whose resolved time covers it, and each key's commits ascend", async () => {
  const event = fc.record({
    kind: fc.constantFrom("txn", "batch", "prepare", "finish", "finish", "abort"),
    ops: fc.array(fc.tuple(fc.constantFrom(..."bcdk"), fc.boolean()), { minLength: 1, maxLength: 3 }),
    aheadMicros: fc.nat(3_000),
  });
  const property = fc.property(fc.array(event, { maxLength: 30, size: "max" }), (events) => {
    const shard = new Shard().keep(true);
    /** Pairs of a position and the resolved time that was reported there. */
    const promises: [number, number][] = [];
    const read = (after: number, more?: Partial<ChangesRequest>) => {
      const result = shard.read(after, more);
      return typeof result === "string" ? expect.unreachable(result) : result;
    };
    for (const [i, { kind, ops, aheadMicros }] of events.entries()) {
      const then = ops.map(([key, isTouch]) => (isTouch ? touchOp(key) : putOp(key, "1")));
      const [part] = [...shard.machine.transactions.locks.holders].reverse();
      if (kind === "prepare") shard.step(prepareStep(`t${i}`, { then }, { provenance }));
      else if (kind === "txn" || kind === "batch" || part === undefined)
        shard.run(then, kind === "batch" ? "independent" : emptyTxn.mode);
      else {
        const verdict = kind === "abort" ? "abort" : "then";
        shard.step({
          kind: "finish",
          txnId: part.txnId,
          verdict,
          commitMicros: part.sinceMicros + 1 + aheadMicros,
        });
      }
      promises.push([shard.machine.clockMicros, read(1_000).resolved ?? Number.NaN]);
    }
    const changes = read(1_000).lines.map((line) => line.split(" "));
    for (const [, position] of changes)
      promises.push([Number(position), read(1_000, { until: Number(position) }).resolved ?? Number.NaN]);
    const last = new Map<string | undefined, string>();
    for (const [key, position, time = "", id] of changes) {
      const broken = promises.filter(([at, resolved]) => at < Number(position) && !(resolved < Number(time)));
      const commit = `${time.padStart(9, "0")} ${id}`;
      expect([broken, commit > (last.get(key) ?? "")]).toEqual([[], true]);
      last.set(key, commit);
    }
  });
  await fc.assert(property, { numRuns: 30 });
});
