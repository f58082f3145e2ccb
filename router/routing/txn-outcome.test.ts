import { expect, it } from "vitest";
import { encodeProgramAnswer, type Program, type ProgramAnswer } from "#proto";
import type { ProgramOutcome } from "./outcome.ts";
import { answerWrite, Bench, commandOf } from "./testing/fixture.ts";

const program: Program = {
  guards: [],
  steps: [
    { kind: "get", key: Buffer.from("a") },
    { kind: "get", key: Buffer.from("b") },
  ],
  otherwise: [],
};

/** What a caller is told when the shard answers so. */
function told(answer: ProgramAnswer, replayed: boolean): ProgramOutcome | undefined {
  const bench = new Bench();
  let outcome: ProgramOutcome | undefined;
  bench.router.run({ keyspace: "default", program, id: "x", timeoutMs: 1_000 }, (o) => {
    outcome = o;
  });
  expect(commandOf(bench.writes[0]!).operation).toMatchObject({ kind: "program", id: "x" });
  answerWrite(bench.writes[0], { kind: "ran", revision: 1, answer: encodeProgramAnswer(answer), replayed });
  return outcome;
}

const failed = { kind: "failed", succeeded: true, step: 0, reason: "not_found", revision: 0 } as const;

it.each<[ProgramAnswer, Partial<ProgramOutcome>]>([
  [failed, { kind: "ran", answer: failed, replayed: true, shard: 7, servedBy: 2 }],
  [{ kind: "cross_shard" }, { code: "cross_shard", outcome: "not_applied", replayed: true }],
])("a program answered from the record says so: $0.kind", (answer, expected) => {
  expect(told(answer, true)).toMatchObject(expected);
});

it.each([
  ["conflict", { code: "idempotency_conflict", outcome: "not_applied" }],
  ["expired", { code: "idempotency_expired", outcome: "unknown" }],
  ["ahead", { code: "bad_parameter", outcome: "not_applied" }],
] as const)("an id that the shard refuses is a failure: %s", (reason, expected) => {
  expect(told({ kind: "id_refused", reason }, false)).toMatchObject({ kind: "failed", ...expected });
});
