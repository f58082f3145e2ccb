import { expect, it } from "vitest";
import { encodeTxnResponse, type Txn, type TxnOp, type TxnResponse } from "#proto";
import type { TxnOutcome } from "./outcome.ts";
import { commandOf, Fixture, respondToWrite } from "./testing/fixture.ts";

const program: Txn = {
  guards: [],
  steps: [
    { kind: "get", key: Buffer.from("a") },
    { kind: "delete", key: Buffer.from("b") },
  ],
  otherwise: [],
};

/** The outcome that the caller gets for this shard response. */
function reported(answer: TxnResponse, replayed: boolean): TxnOutcome | undefined {
  const fixture = new Fixture();
  let outcome: TxnOutcome | undefined;
  fixture.router.execute({ keyspace: "default", program, id: "x", timeoutMs: 1_000 }, (o) => {
    outcome = o;
  });
  expect(commandOf(fixture.writes[0]!).operation).toMatchObject({ kind: "program", id: "x" });
  respondToWrite(fixture.writes[0], {
    kind: "ran",
    revision: 1,
    answer: encodeTxnResponse(answer),
    replayed,
  });
  return outcome;
}

const failed = { kind: "failed", succeeded: true, step: 0, reason: "not_found", revision: 0 } as const;

it.each<[TxnResponse, Partial<TxnOutcome>]>([
  [failed, { kind: "ran", answer: failed, replayed: true, shard: 7, servedBy: 2 }],
  [{ kind: "cross_shard" }, { code: "cross_shard", outcome: "not_applied", replayed: true }],
])("a replayed transaction is marked as replayed: $0.kind", (answer, expected) => {
  expect(reported(answer, true)).toMatchObject(expected);
});

it.each([
  ["conflict", { code: "idempotency_conflict", outcome: "not_applied" }],
  ["expired", { code: "idempotency_expired", outcome: "unknown" }],
  ["ahead", { code: "bad_parameter", outcome: "not_applied" }],
] as const)("a rejected idempotency key is a failure: %s", (reason, expected) => {
  expect(reported({ kind: "id_refused", reason }, false)).toMatchObject({ kind: "failed", ...expected });
});

const key = Buffer.from("k");
const put = { kind: "put", key, value: Buffer.from("v"), contentType: "" } as const;
const independent = (...steps: TxnOp[]): Txn => ({ guards: [], steps, otherwise: [], isSeries: true });

it.each<[name: string, encoding: string, program: Txn, id?: string]>([
  ["a put", "put", independent(put)],
  ["a conditional delete", "delete", independent({ kind: "delete", key, condition: { match: [4] } })],
  ["a put with a TTL", "program", independent({ ...put, ttlMs: 1_000 })],
  ["a put with an idempotency key", "program", independent(put), "x"],
  ["two puts", "program", independent(put, put)],
  ["an increment", "program", independent({ kind: "increment", key, by: 1 })],
  ["an atomic transaction of one put", "program", { guards: [], steps: [put], otherwise: [] }],
])("%s is proposed in the encoding %s", (_name, encoding, program, id) => {
  const fixture = new Fixture();
  fixture.router.execute({ keyspace: "default", program, id, timeoutMs: 1_000 }, () => {});
  expect(fixture.writes.map((call) => commandOf(call).operation.kind)).toEqual([encoding]);
});

it.each([
  [
    { kind: "put", revision: 42 },
    { kind: "put", revision: 42 },
  ],
  [
    { kind: "precondition_failed", revision: 9 },
    { kind: "refused", reason: "precondition_failed", revision: 9 },
  ],
] as const)("both encodings give the same outcome: $0.kind", (plain, result) => {
  const fixture = new Fixture();
  const outcomes: TxnOutcome[] = [];
  for (const id of [undefined, "x"]) {
    const intent = { keyspace: "default", program: independent(put), id, timeoutMs: 1_000 };
    fixture.router.execute(intent, (outcome) => outcomes.push(outcome));
  }
  const answer: TxnResponse = { kind: "series", results: [result] };
  respondToWrite(fixture.writes[0], plain);
  respondToWrite(fixture.writes[1], {
    kind: "ran",
    revision: 42,
    answer: encodeTxnResponse(answer),
    replayed: false,
  });
  const expected = { kind: "ran", answer, replayed: false, shard: 7, servedBy: 2, attempts: 1 };
  expect(outcomes).toEqual([expected, expected]);
});
