import { expect, it } from "vitest";
import {
  dataKey,
  decodeTxnResponse,
  type Expired,
  emptyTxn,
  encodeExpire,
  encodeTxn,
  encodeValueRow,
  type KvCommand,
  type Lifetime,
  lifetimeOf,
  type PutOp,
  type TouchOp,
  type Txn,
  type TxnCompare,
  type TxnOp,
  type TxnResponse,
  txnKeys,
  txnReadBytesMax,
} from "#proto";
import { ttlIndexRange } from "../store/owned-rows.ts";
import { allRows } from "../store/ranges.ts";
import { ReplicaFixture, testCommand, testDescriptor } from "../testing/replica-fixture.ts";

const k = Buffer.from("k");
const l = Buffer.from("l");
let sequence = 0;

function txnCommand(txn: Partial<Txn>, attempt: Partial<KvCommand["attempt"]> = {}): KvCommand {
  const whole = { ...emptyTxn, ...txn };
  sequence += 1;
  return testCommand({
    key: txnKeys(whole)[0]!,
    attempt: { sequence, lowestUnanswered: 0, ...attempt },
    operation: { kind: "txn", body: encodeTxn(whole, (key) => key) },
  });
}

/** Like `run`, but returns the results of the ops. */
function run(replica: ReplicaFixture, stampMicros: number, ...ops: readonly TxnOp[]): TxnResponse {
  return responseTo(replica, stampMicros, txnCommand({ then: ops }));
}

function responseTo(replica: ReplicaFixture, stampMicros: number, command: KvCommand): TxnResponse {
  const result = replica.one(stampMicros, command);
  if (result?.kind !== "evaluated") throw new Error(`it was not run: ${result?.kind}`);
  return decodeTxnResponse(result.response);
}

const put = (key: Uint8Array, value: string, more: Partial<PutOp> = {}): TxnOp => ({
  kind: "put",
  key,
  value: Buffer.from(value),
  contentType: "text/plain",
  ...more,
});
const get = (key: Uint8Array): TxnOp => ({ kind: "get", key });

function textAt(replica: ReplicaFixture, key: Uint8Array): string | undefined {
  const response = run(replica, 0, get(key));
  const [result] = response.kind === "applied" ? response.results : [];
  return result?.kind === "found" ? Buffer.from(result.stored.value).toString() : undefined;
}

it("ops see earlier ops, and each change has its own revision", () => {
  const replica = new ReplicaFixture();
  expect(
    run(
      replica,
      1_000,
      put(k, "1"),
      get(k),
      { kind: "increment", key: k, by: 2 },
      { kind: "delete", key: k },
      get(k),
    ),
  ).toEqual({
    kind: "applied",
    succeeded: true,
    results: [
      { kind: "put", revision: 1_000 },
      {
        kind: "found",
        stored: { revision: 1_000, contentType: "text/plain", value: new Uint8Array(Buffer.from("1")) },
      },
      { kind: "counted", value: 3, revision: 1_001 },
      { kind: "deleted", deleted: true, revision: 1_002 },
      { kind: "absent" },
    ],
  });
  expect(replica.machine.clockMicros).toBe(1_002);
});

it("a failing op rolls back the ops before it", () => {
  const replica = new ReplicaFixture();
  run(replica, 1, put(k, "x"));
  const response = run(replica, 2, put(l, "new"), { kind: "increment", key: k, by: 1 });
  expect(response).toEqual({
    kind: "aborted",
    succeeded: true,
    index: 1,
    rejection: { kind: "rejected", reason: "not_a_number", revision: 1 },
  });
  expect(textAt(replica, l)).toBeUndefined();
});

it.each<[string, TxnCompare, boolean]>([
  ["the current revision", { kind: "revision", key: k, revision: 5 }, true],
  ["another revision", { kind: "revision", key: k, revision: 6 }, false],
  ["revision 0 for an absent key", { kind: "revision", key: l, revision: 0 }, true],
  ["the current value", { kind: "value", key: k, value: Buffer.from("v") }, true],
  ["another value", { kind: "value", key: k, value: Buffer.from("w") }, false],
  ["an empty value for an absent key", { kind: "value", key: l, value: Buffer.from("") }, false],
  ["the key exists", { kind: "exists", key: k, exists: true }, true],
  ["the key does not exist", { kind: "exists", key: k, exists: false }, false],
])("compares select the branch: %s", (_, condition, succeeded) => {
  const replica = new ReplicaFixture();
  run(replica, 5, put(k, "v"));
  const command = txnCommand({ ...emptyTxn, if: [condition], then: [put(l, "yes")], else: [put(l, "no")] });
  expect(responseTo(replica, 9, command)).toMatchObject({ kind: "applied", succeeded });
  expect(textAt(replica, l)).toBe(succeeded ? "yes" : "no");
});

it.each([
  ["0", 1, "counted"],
  ["-7", 7, "counted"],
  ["9007199254740991", 1, "out_of_range"],
  ["-9007199254740991", -1, "out_of_range"],
  ["9007199254740992", 0, "not_a_number"],
  ["01", 1, "not_a_number"],
  ["-0", 1, "not_a_number"],
  ["1 ", 1, "not_a_number"],
  ["", 1, "not_a_number"],
])("incrementing %j by %d gives %s", (text, by, what) => {
  const replica = new ReplicaFixture();
  run(replica, 1, put(k, text));
  const response = run(replica, 2, { kind: "increment", key: k, by });
  if (what === "counted") expect(response).toMatchObject({ results: [{ value: Number(text) + by }] });
  else expect(response).toMatchObject({ kind: "aborted", rejection: { reason: what } });
});

it("R22: a duplicate gets the first response and has no effect, also after a restart", () => {
  const replica = new ReplicaFixture();
  const command = txnCommand({ then: [{ kind: "increment", key: k, by: 5 }] });
  const first = responseTo(replica, 1, command);
  expect(responseTo(replica, 2, command)).toEqual(first);
  replica.reload();
  expect(responseTo(replica, 3, command)).toEqual(first);
  expect(textAt(replica, k)).toBe("5");
});

it("independent ops succeed or fail one by one, in order", () => {
  const replica = new ReplicaFixture();
  run(replica, 1, put(k, "x"));
  const count: TxnOp = { kind: "increment", key: k, by: 1 };
  const ops = [count, put(k, "7"), count, put(k, "8", { condition: { match: [1] } }), get(k)];
  expect(responseTo(replica, 100, txnCommand({ then: ops, mode: "independent" }))).toMatchObject({
    kind: "applied",
    succeeded: true,
    results: [
      { kind: "rejected", reason: "not_a_number", revision: 1 },
      { kind: "put", revision: 100 },
      { kind: "counted", value: 8, revision: 101 },
      { kind: "rejected", reason: "precondition_failed", revision: 101 },
      { kind: "found", stored: { revision: 101 } },
    ],
  });
  expect(replica.machine.clockMicros).toBe(101);
});

it("a transaction with keys of another shard has no effect", () => {
  const replica = new ReplicaFixture();
  expect(run(replica, 1, put(k, "v"), put(Buffer.from("z"), "v"))).toEqual({ kind: "cross_shard" });
  expect(textAt(replica, k)).toBeUndefined();
});

it("the total size of the values that a transaction reads is limited", () => {
  const replica = new ReplicaFixture();
  run(replica, 1, put(k, "x".repeat(txnReadBytesMax / 2 + 1)));
  expect(run(replica, 2, get(k))).toMatchObject({ kind: "applied" });
  expect(run(replica, 3, get(k), get(k))).toMatchObject({
    kind: "aborted",
    index: 1,
    rejection: { reason: "request_too_large" },
  });
});

// TTL

const startMicros = 5_000_000_123;
const startMs = 5_000_000;

function expire(replica: ReplicaFixture, ...keys: readonly Expired[]): unknown {
  return replica.apply(startMicros, encodeExpire({ keyspace: 1, keys }))[0];
}

function notedExpiries(replica: ReplicaFixture): number {
  return [...allRows(replica.engine, ttlIndexRange(testDescriptor))].length;
}

it("R25: a TTL counts from the leader's wall clock, not from the revision", () => {
  const replica = new ReplicaFixture();
  run(replica, startMicros + 10 ** 9, put(k, "v"));
  const expiresMs = startMs + 30;
  expect(run(replica, startMicros, put(k, "v", { lifetime: { kind: "for", ms: 30 } }), get(k))).toMatchObject(
    {
      results: [{ revision: startMicros + 10 ** 9 + 1 }, { stored: { expiresMs } }],
    },
  );
  expect(
    run(replica, startMicros, { kind: "touch", key: k, lifetime: { kind: "for", ms: 40 } }),
  ).toMatchObject({
    results: [{ revision: startMicros + 10 ** 9 + 1, expiresMs: expiresMs + 10 }],
  });
});

it("a touch of an absent key reports not_found if its condition holds", () => {
  const replica = new ReplicaFixture();
  const touch = (match: readonly number[]): TxnOp => ({
    kind: "touch",
    key: k,
    lifetime: { kind: "for", ms: 1 },
    condition: { match },
  });
  expect(run(replica, 1, touch([0]))).toMatchObject({ kind: "aborted", rejection: { reason: "not_found" } });
  expect(run(replica, 2, touch([1]))).toMatchObject({
    kind: "aborted",
    rejection: { reason: "precondition_failed" },
  });
});

it("an increment sets a TTL only if it creates the key, and returns the expiry", () => {
  const replica = new ReplicaFixture();
  const count: TxnOp = { kind: "increment", key: k, by: 1, ttlMs: 1_000 };
  const expiresMs = startMs + 1_000;
  expect(run(replica, startMicros, count)).toMatchObject({ results: [{ value: 1, expiresMs }] });
  expect(run(replica, startMicros + 500_000, count)).toMatchObject({ results: [{ value: 2, expiresMs }] });
});

it("R26: expire is void for a key written or touched since, and deletes a stale index entry", () => {
  const replica = new ReplicaFixture();
  run(replica, startMicros, put(k, "v", { lifetime: { kind: "for", ms: 1 } }));
  const first = { key: k, expiresMs: startMs + 1 };
  run(replica, startMicros, { kind: "touch", key: k, lifetime: { kind: "for", ms: 2 } });
  expect(expire(replica, first)).toMatchObject({ expired: 0 });
  expect(notedExpiries(replica)).toBe(1);
  const touched = { ...first, expiresMs: startMs + 2 };
  replica.one(startMicros, testCommand({ attempt: { sequence: 9_999, lowestUnanswered: 0 } }));
  expect(expire(replica, touched)).toMatchObject({ expired: 0 });
  expect([textAt(replica, k), notedExpiries(replica)]).toEqual(["v", 0]);
});

it("R26: a key and its index entry are deleted when its TTL ends, even if it was incremented since", () => {
  const replica = new ReplicaFixture();
  run(
    replica,
    startMicros,
    put(k, "v", { lifetime: { kind: "for", ms: 1 } }),
    put(l, "v", { lifetime: { kind: "for", ms: 1 } }),
  );
  const expiresMs = startMs + 1;
  run(replica, startMicros, put(k, "1", { lifetime: { kind: "for", ms: 1 } }), {
    kind: "increment",
    key: k,
    by: 1,
  });
  expect(expire(replica, { key: k, expiresMs }, { key: l, expiresMs })).toMatchObject({ expired: 2 });
  expect([textAt(replica, k), textAt(replica, l), notedExpiries(replica)]).toEqual([undefined, undefined, 0]);
});

it("a transaction reads a row that an older build has stored", () => {
  const replica = new ReplicaFixture();
  const row = encodeValueRow({ revision: 3, contentType: "a/b", value: Buffer.from("old") });
  const batch = replica.engine.batch();
  batch.put("data", dataKey(1, k), row);
  replica.engine.write(batch, { sync: false }, () => {});
  expect(run(replica, 9, get(k))).toMatchObject({
    results: [{ stored: { revision: 3, contentType: "a/b" } }],
  });
});

// Ops that depend on the current value or TTL

function expiryAt(replica: ReplicaFixture, key: Uint8Array): number | undefined {
  const response = run(replica, 0, get(key));
  const [result] = response.kind === "applied" ? response.results : [];
  return result?.kind === "found" ? result.stored.expiresMs : undefined;
}

it.each<[string, Lifetime, number | undefined]>([
  ["kept", { kind: "kept" }, startMs + 50],
  ["endless", { kind: "endless" }, undefined],
  ["for 70 ms", { kind: "for", ms: 70 }, startMs + 70],
  ["until a time", { kind: "until", ms: startMs + 90 }, startMs + 90],
])("the lifetime of a put or a touch: %s", (_, lifetime, expiresMs) => {
  const replica = new ReplicaFixture();
  run(replica, startMicros, put(k, "v", { lifetime: { kind: "for", ms: 50 } }), put(k, "w", { lifetime }));
  expect([textAt(replica, k), expiryAt(replica, k)]).toEqual(["w", expiresMs]);
  const response = run(replica, startMicros, put(k, "v", { lifetime: { kind: "for", ms: 50 } }), {
    kind: "touch",
    key: k,
    lifetime,
  });
  const revision = expect.any(Number);
  const touched = { kind: "touched", revision, ...(expiresMs === undefined ? {} : { expiresMs }) };
  expect(response).toEqual({
    kind: "applied",
    succeeded: true,
    results: [{ kind: "put", revision }, touched],
  });
  expect([textAt(replica, k), expiryAt(replica, k)]).toEqual(["v", expiresMs]);
});

it("a lifetime that has already ended deletes the key", () => {
  const replica = new ReplicaFixture();
  const lifetime = { kind: "until", ms: startMs } as const;
  run(replica, startMicros, put(k, "v"));
  expect(run(replica, startMicros, { kind: "touch", key: k, lifetime })).toMatchObject({
    results: [{ kind: "deleted", deleted: true }],
  });
  expect(run(replica, startMicros, put(k, "v", { lifetime }))).toMatchObject({
    results: [{ kind: "deleted", deleted: false }],
  });
  expect(textAt(replica, k)).toBeUndefined();
});

it.each([
  ["a", "a", true, true],
  ["a", "b", true, false],
  ["a", "a", false, false],
  ["a", "b", false, true],
  [undefined, "a", true, false],
  [undefined, "a", false, true],
])("replacing %j if its equality with %j is %j: %j", (present, value, equal, isDone) => {
  const replica = new ReplicaFixture();
  if (present !== undefined) run(replica, 1, put(k, present));
  run(replica, 2, put(k, "new", { compare: { value: Buffer.from(value), equal } }));
  expect(textAt(replica, k)).toBe(isDone ? "new" : present);
});

it("an append keeps the content type and TTL, and enforces the size limit", () => {
  const replica = new ReplicaFixture();
  const append: TxnOp = {
    kind: "append",
    key: k,
    value: Buffer.from("bc"),
    contentType: "a/b",
    valueBytesMax: 3,
  };
  expect(run(replica, startMicros, append)).toMatchObject({ results: [{ kind: "counted", value: 2 }] });
  run(replica, startMicros, put(k, "a", { lifetime: { kind: "for", ms: 9 } }));
  const expiresMs = startMs + 9;
  expect(run(replica, startMicros, append, get(k))).toMatchObject({
    results: [{ value: 3, expiresMs }, { stored: { contentType: "text/plain", expiresMs } }],
  });
  expect(textAt(replica, k)).toBe("abc");
  expect(run(replica, startMicros, append)).toMatchObject({
    kind: "aborted",
    rejection: { reason: "value_too_large" },
  });
});

it.each<[number | undefined, Partial<TouchOp>, boolean]>([
  [undefined, { ifEnding: false }, true],
  [50, { ifEnding: false }, false],
  [undefined, { ifEnding: true }, false],
  [50, { ifEnding: true }, true],
  [undefined, { ifMoved: "later" }, false],
  [50, { ifMoved: "later" }, true],
  [60, { ifMoved: "later" }, false],
  [undefined, { ifMoved: "sooner" }, true],
  [60, { ifMoved: "sooner" }, false],
  [70, { ifMoved: "sooner" }, true],
])("changing a TTL of %j to 60 ms on condition %j: %j", (ttlMs, condition, isDone) => {
  const replica = new ReplicaFixture();
  run(replica, startMicros, put(k, "v", { lifetime: lifetimeOf(ttlMs) }));
  run(replica, startMicros, { kind: "touch", key: k, lifetime: { kind: "for", ms: 60 }, ...condition });
  const beforeMs = ttlMs === undefined ? undefined : startMs + ttlMs;
  expect(expiryAt(replica, k)).toBe(isDone ? startMs + 60 : beforeMs);
});

it("a best-effort transaction commits its successful ops together, or nothing if a compare fails", () => {
  const replica = new ReplicaFixture();
  run(replica, 1, put(k, "x"));
  const ops: TxnOp[] = [{ kind: "increment", key: k, by: 1 }, put(l, "y"), get(l)];
  const bestEffort = (revision: number): TxnResponse =>
    responseTo(
      replica,
      2,
      txnCommand({ if: [{ kind: "revision", key: k, revision }], then: ops, mode: "best_effort" }),
    );
  expect(bestEffort(7)).toEqual({ kind: "applied", succeeded: false, results: [] });
  expect(textAt(replica, l)).toBeUndefined();
  expect(bestEffort(1)).toMatchObject({
    kind: "applied",
    succeeded: true,
    results: [{ reason: "not_a_number" }, { kind: "put" }, { kind: "found" }],
  });
  expect(textAt(replica, l)).toBe("y");
});

it("a best-effort transaction that exceeds the read limit changes nothing", () => {
  const replica = new ReplicaFixture();
  run(replica, 1, put(k, "v".repeat(txnReadBytesMax)), put(l, "v"));
  const ops: TxnOp[] = [get(k), { kind: "delete", key: k }, get(l), { kind: "delete", key: l }];
  expect(responseTo(replica, 2, txnCommand({ then: ops, mode: "best_effort" }))).toMatchObject({
    kind: "aborted",
    index: 2,
    rejection: { reason: "request_too_large" },
  });
  expect(textAt(replica, l)).toBe("v");
  expect(textAt(replica, k)).toHaveLength(txnReadBytesMax);
});
