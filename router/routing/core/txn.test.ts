import { expect, it } from "vitest";
import { emptyTxn, encodeTxnResponse, type Txn, type TxnOp, type TxnResponse } from "#proto";
import { commandOf, Fixture, respondToWrite } from "../testing/fixture.ts";
import type { TxnOutcome } from "./outcome.ts";

const txn: Txn = {
  ...emptyTxn,
  then: [
    { kind: "get", key: Buffer.from("a") },
    { kind: "delete", key: Buffer.from("b") },
  ],
};

/** The outcome that the caller gets for this shard response. */
function reported(response: TxnResponse, replayed: boolean): TxnOutcome | undefined {
  // A router runs an atomic transaction by two-phase commit after `cross_shard`.
  const mode = response.kind === "cross_shard" ? "independent" : txn.mode;
  const fixture = new Fixture();
  let outcome: TxnOutcome | undefined;
  fixture.router.execute({ keyspace: "default", txn: { ...txn, mode }, id: "x", timeoutMs: 1_000 }, (o) => {
    outcome = o;
  });
  expect(commandOf(fixture.writes[0]!).operation).toMatchObject({ kind: "txn", id: "x" });
  respondToWrite(fixture.writes[0], {
    kind: "evaluated",
    revision: 1,
    response: encodeTxnResponse(response),
    replayed,
  });
  return outcome;
}

const failed = {
  kind: "aborted",
  succeeded: true,
  index: 0,
  rejection: { kind: "rejected", reason: "not_found", revision: 0 },
} as const;

it.each<[TxnResponse, Partial<TxnOutcome>]>([
  [failed, { ...failed, replayed: true, shard: 7, servedBy: 2 }],
  [{ kind: "cross_shard" }, { code: "cross_shard", outcome: "not_applied", replayed: true }],
])("a replayed transaction is marked as replayed: $0.kind", (response, expected) => {
  expect(reported(response, true)).toMatchObject(expected);
});

it.each([
  ["conflict", { code: "idempotency_conflict", outcome: "not_applied" }],
  ["expired", { code: "idempotency_expired", outcome: "unknown" }],
  ["ahead", { code: "bad_parameter", outcome: "not_applied" }],
] as const)("a rejected idempotency key is a failure: %s", (reason, expected) => {
  expect(reported({ kind: "id_rejected", reason }, false)).toMatchObject({ kind: "failed", ...expected });
});

const key = Buffer.from("k");
const put = { kind: "put", key, value: Buffer.from("v"), contentType: "" } as const;
const independent = (...ops: TxnOp[]): Txn => ({ ...emptyTxn, then: ops, mode: "independent" });

it.each<[name: string, encoding: string, txn: Txn, id?: string]>([
  ["a put", "put", independent(put)],
  ["a conditional delete", "delete", independent({ kind: "delete", key, condition: { match: [4] } })],
  ["a put with a TTL", "txn", independent({ ...put, lifetime: { kind: "for", ms: 1_000 } })],
  ["a put with an idempotency key", "put", independent(put), "x"],
  ["two puts", "txn", independent(put, put)],
  ["an increment", "txn", independent({ kind: "increment", key, by: 1 })],
  ["an atomic transaction of one put", "txn", { ...emptyTxn, then: [put] }],
])("%s is proposed in the encoding %s", (_name, encoding, txn, id) => {
  const fixture = new Fixture();
  fixture.router.execute({ keyspace: "default", txn, id, timeoutMs: 1_000 }, () => {});
  expect(fixture.writes.map((call) => commandOf(call).operation.kind)).toEqual([encoding]);
});

it.each([
  { kind: "put", revision: 42 },
  { kind: "rejected", reason: "precondition_failed", revision: 9 },
] as const)("both encodings give the same outcome: $kind", (result) => {
  const fixture = new Fixture();
  const outcomes: TxnOutcome[] = [];
  for (const op of [put, { ...put, lifetime: { kind: "for", ms: 1_000 } } as const]) {
    const intent = { keyspace: "default", txn: independent(op), timeoutMs: 1_000 };
    fixture.router.execute(intent, (outcome) => outcomes.push(outcome));
  }
  const response: TxnResponse = { kind: "applied", succeeded: true, results: [result] };
  respondToWrite(fixture.writes[0], result);
  respondToWrite(fixture.writes[1], {
    kind: "evaluated",
    revision: 42,
    response: encodeTxnResponse(response, "independent"),
    replayed: false,
  });
  const expected = { ...response, replayed: false, shard: 7, servedBy: 2, attempts: 1 };
  expect(outcomes).toEqual([expected, expected]);
});
