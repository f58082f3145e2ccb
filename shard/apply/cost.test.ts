import { beforeEach, describe, expect, it } from "vitest";
import {
  type CommitStep,
  dataKey,
  decodeCommitResponse,
  emptyTxn,
  encodeCommand,
  encodeCommitStep,
  encodeExpire,
  encodeHistoryLimits,
  encodePurge,
  encodeSettle,
  encodeTxn,
  encodeValueRow,
  type KvOperation,
  type LeaseId,
  noBytes,
  type Txn,
  type TxnOp,
  txnKeys,
} from "#proto";
import { expiryRow, expiryValue } from "../store/ttl-index.ts";
import { encodeAnyEntry } from "../testing/entries.ts";
import { ReplicaFixture, testCommand, writeRows } from "../testing/replica-fixture.ts";
import type { CommandResult, PurgeApplied } from "./command.ts";
import { deferredWrite } from "./write.ts";

const expiresMs = 5_000_000;
const lease = "0".repeat(32) as LeaseId;
/** All keys share this row, so that the tests need little memory. */
const row = encodeValueRow({ revision: 1, contentType: "", expiresMs, value: Buffer.alloc(8 * 2 ** 20) });
const keysOf = (count: number, from = 0) =>
  Array.from({ length: count }, (_, i) => Buffer.from(`k${from + i}`));
const touch = (key: Uint8Array): TxnOp => ({ kind: "touch", key, lifetime: { kind: "for", ms: 1 } });
const remove = (key: Uint8Array): TxnOp => ({ kind: "delete", key });
const put = (key: Uint8Array): TxnOp => ({ kind: "put", key, value: key, contentType: "" });
const overLimit = (limit: string) => ({ kind: "over_limit", limit });

let replica: ReplicaFixture;
let sequence = 0;

beforeEach(() => {
  replica = new ReplicaFixture();
  writeRows(replica.engine, (tx) => {
    for (const key of keysOf(40)) {
      tx.put("data", dataKey(1, key), row);
      tx.put("meta", expiryRow(1, key), expiryValue(expiresMs, undefined));
    }
  });
});

function write(key: Uint8Array, operation: KvOperation): Uint8Array {
  return encodeCommand(testCommand({ key, operation, attempt: { sequence: ++sequence } }));
}

function txn(part: Partial<Txn>): Uint8Array {
  const whole = { ...emptyTxn, ...part };
  return write(txnKeys(whole)[0]!, { kind: "txn", body: encodeTxn(whole, (key) => key) });
}

function step(key: Uint8Array, content: CommitStep): Uint8Array {
  return write(key, { kind: "step", body: encodeCommitStep(content) });
}

function prepare(txnId: string, ops: readonly TxnOp[], isUnlimited?: true): Uint8Array {
  const part = {
    txn: { ...emptyTxn, then: ops },
    ranges: [],
    positions: { then: [...ops.keys()], else: [] },
  };
  const home = { keyspace: 1, key: Buffer.from("z") };
  const provenance = { by: "", action: "", extent: 0 };
  const fields = { txnId, ticket: 1, priority: 1, hasElse: false, part, home, isSole: true };
  return step(ops[0]!.key, { kind: "prepare", ...fields, provenance, isUnlimited });
}

function apply(commands: readonly Uint8Array[], isBounded = true): readonly CommandResult[] {
  return replica.applyData(encodeAnyEntry({ stampMicros: 1_000, commands, isBounded }));
}

function respond(command: Uint8Array, isBounded = true): unknown {
  const { result } = apply([command], isBounded)[0]!;
  return result?.kind === "evaluated" ? decodeCommitResponse(result.response) : result;
}

const keepHistory = () =>
  apply([encodeHistoryLimits({ serial: 1, partition: "range", keepMs: 3_600_000, keepBytes: 2 ** 40 })]);
const unchanged = () =>
  keysOf(40).filter(
    (key) =>
      Buffer.compare(
        replica.engine.get("data", dataKey(1, key))?.subarray(0, 17) ?? key,
        row.subarray(0, 17),
      ) === 0,
  ).length;

describe("R115: a transaction", () => {
  const exists = (key: Uint8Array) => ({ kind: "exists", key, exists: true }) as const;

  it.each<[string, Partial<Txn>, string]>([
    ["touches", { then: keysOf(9).map(touch) }, "rewritten"],
    [
      "touches in else, of keys that then overwrites",
      { then: keysOf(9).map(put), else: keysOf(9).map(touch) },
      "rewritten",
    ],
    ["deletes", { then: keysOf(33).map(remove), mode: "best_effort" }, "loaded"],
    ["conditions", { if: keysOf(33).map(exists), then: keysOf(1).map(put) }, "loaded"],
  ])("is rejected without effect for too many %s", (_, part, limit) => {
    expect(respond(txn(part))).toEqual(overLimit(limit));
    expect(unchanged()).toBe(40);
  });

  it("is applied at each limit, and its blind puts cost nothing", () => {
    expect(respond(txn({ then: keysOf(8).map(touch) }))).toMatchObject({ kind: "applied" });
    expect(respond(txn({ then: keysOf(32, 8).map(remove) }))).toMatchObject({ kind: "applied" });
    expect(respond(txn({ then: Array(40).fill(put(Buffer.from("k0"))) }))).toMatchObject({ kind: "applied" });
  });

  it("counts the values that key history saves", () => {
    keepHistory();
    expect(respond(txn({ then: keysOf(9).map(put) }))).toEqual(overLimit("rewritten"));
  });

  it("still fails at the get that exceeds the limit of a response", () => {
    const gets = keysOf(40).map((key): TxnOp => ({ kind: "get", key }));
    expect(respond(txn({ then: gets }))).toMatchObject({ kind: "aborted", index: 0 });
  });

  it("has no limit in an entry of the earlier format (R11)", () => {
    expect(respond(txn({ then: keysOf(40).map(remove) }), false)).toMatchObject({ kind: "applied" });
    expect(unchanged()).toBe(0);
  });

  it("has no limit if it ends one lease (R62), but has if it ends several", () => {
    const evict = (key: Uint8Array): TxnOp => ({ kind: "evict", key, lease });
    const ops = keysOf(40).map(evict);
    expect(respond(txn({ then: ops }))).toMatchObject({ kind: "applied" });
    const other: TxnOp = { kind: "evict", key: Buffer.from("k0"), lease: "1".repeat(32) as LeaseId };
    expect(respond(txn({ then: [...ops, other] }))).toEqual(overLimit("loaded"));
  });

  it("runs one slice in independent mode", () => {
    const response = respond(txn({ then: keysOf(40).map(remove), mode: "independent" }));
    expect(response).toMatchObject({ results: [{ kind: "deleted" }] });
    expect(unchanged()).toBe(39);
  });
});

describe("R115: a part", () => {
  it("is rejected without a lock, unless its router exempts it", () => {
    expect(respond(prepare("a", keysOf(33).map(put)))).toEqual(overLimit("loaded"));
    expect(replica.machine.transactions.locks.size).toBe(0);
    expect(respond(prepare("a", keysOf(33).map(put), true))).toMatchObject({ kind: "voted" });
  });

  it("finishes although it has since outgrown the limit (R46)", () => {
    const keys = keysOf(9);
    respond(prepare("a", keys.map(remove)));
    keepHistory();
    respond(step(keys[0]!, { kind: "finish", txnId: "a", verdict: "then" }));
    expect(unchanged()).toBe(31);
  });

  it("is settled by its leader after any writes, but not after a slice of other parts", () => {
    const [a, b] = [keysOf(4, 10), keysOf(4, 20)];
    for (const [txnId, keys] of Object.entries({ a, b })) respond(prepare(txnId, keys.map(remove)));
    const settles = Object.entries({ a, b }).map(([txnId, [key]]) =>
      encodeSettle({ kind: "finish", txnId, key: key!, verdict: "then" }),
    );
    apply([txn({ then: keysOf(4).map(remove) }), ...settles]);
    expect(unchanged()).toBe(32);
    apply(settles);
    expect(unchanged()).toBe(28);
  });
});

describe("R115: an entry", () => {
  it("leaves the writes after one slice unrecorded, so that a later entry applies them", () => {
    const deletes = keysOf(2).map((key) => write(key, { kind: "delete" }));
    expect(apply(deletes).map(({ result }) => result === deferredWrite)).toEqual([false, true]);
    expect(unchanged()).toBe(39);
    expect(apply(deletes).map(({ result }) => result)).toMatchObject(Array(2).fill({ deleted: true }));
  });

  it("expires one slice of keys, or all in the earlier format", () => {
    const expire = encodeExpire({ keyspace: 1, keys: keysOf(40).map((key) => ({ key, expiresMs })) });
    expect(apply([expire])).toMatchObject([{ expired: 1 }]);
    expect(apply([expire], false)).toMatchObject([{ expired: 39 }]);
  });

  it("purges the versions of one slice of live values, or of all in the earlier format", () => {
    keepHistory();
    const small = encodeValueRow({ revision: 1, contentType: "", value: Buffer.from("1") });
    const setAll = (stored: Uint8Array) =>
      writeRows(replica.engine, (tx) => {
        for (const key of keysOf(4)) tx.put("data", dataKey(1, key), stored);
      });
    setAll(small);
    for (const key of keysOf(4)) apply([txn({ then: [put(key)] })]);
    // The versions are small, and the live values that a purge reads are large.
    setAll(row);
    const purge = encodePurge({ span: { start: Buffer.from("k"), end: noBytes }, inSlots: undefined });
    const restOf = (isBounded: boolean) => {
      const [{ purged }] = apply([purge], isBounded) as [PurgeApplied];
      return Buffer.from(purged?.rest ?? noBytes).toString();
    };
    expect(restOf(true)).toMatch(/^k/);
    // The shard ends there.
    expect(restOf(false)).toBe("t");
  });
});
