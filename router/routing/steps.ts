import type { ClientWrite, TxnOp, TxnOpFailure, TxnOpResult } from "#proto";
import type { ReadSpec } from "./calls/replica-read-call.ts";
import type { Failure, Served, TxnOutcome } from "./outcome.ts";
import type { Router } from "./router.ts";

/** The outcome of one independent operation. */
export type StepOutcome =
  | (Served & TxnOpResult)
  /** `revision` is the key's current revision, or 0 if the key is absent. */
  | (Served & { readonly kind: "precondition_failed"; readonly revision: number })
  | Failure;

export interface StepsRequest {
  readonly keyspace: string;
  /** All on the same key. */
  readonly steps: readonly TxnOp[];
  readonly timeoutMs: number;
  /** Idempotency key of the writes. */
  readonly id?: string | undefined;
  /** In place of `id`. */
  readonly client?: ClientWrite | undefined;
  /** Applies if all operations are gets. Linearizable by default. */
  readonly freshness?: ReadSpec;
}

const linearizable: ReadSpec = { consistency: "linearizable" };
const none = [] as const;

/**
 * Runs independent operations on one key, in order, as one request to the key's shard. If all are gets, they share one read
 * and bypass the log.
 * @param done - called once for each operation
 */
export function executeSteps(
  router: Pick<Router, "read" | "execute">,
  { keyspace, steps, timeoutMs, id, client, freshness = linearizable }: StepsRequest,
  done: (outcome: StepOutcome, index: number) => void,
): void {
  const first = steps[0];
  if (first !== undefined && steps.every(({ kind }) => kind === "get")) {
    router.read({ keyspace, key: first.key, timeoutMs, ...freshness }, (outcome) => {
      for (let i = 0; i < steps.length; i++) done(outcome, i);
    });
    return;
  }
  const program = { guards: none, steps, otherwise: none, isSeries: true } as const;
  router.execute({ keyspace, program, timeoutMs, id, client }, (outcome) => {
    for (let i = 0; i < steps.length; i++) done(outcomeOfStep(outcome, i), i);
  });
}

/** Selects one operation's outcome from that of an independent or best-effort transaction. */
export function outcomeOfStep(outcome: TxnOutcome, index: number): StepOutcome {
  if (outcome.kind === "failed") return outcome;
  const { answer, shard, servedBy, attempts, replayed } = outcome;
  const result = answer.kind === "series" ? answer.results[index] : undefined;
  if (result !== undefined && result.kind !== "refused")
    return { shard, servedBy, attempts, replayed, ...result };
  const served = { shard, servedBy, attempts, replayed };
  if (result === undefined) {
    const detail = "the shard's response has no result for this operation";
    return { kind: "failed", code: "internal", detail, outcome: "unknown", ...served };
  }
  const { reason, revision } = result;
  if (reason === "precondition_failed") return { kind: reason, revision, ...served };
  return {
    kind: "failed",
    code: reason,
    detail: stepFailureTexts[reason],
    outcome: "not_applied",
    ...served,
  };
}

/** The error message for each reason why an operation can fail. */
export const stepFailureTexts: Readonly<Record<TxnOpFailure, string>> = {
  precondition_failed: "the condition is not met",
  not_found: "the key does not exist",
  not_a_number: "the value is not a decimal integer",
  out_of_range: "the result would exceed ±(2^53 − 1)",
  request_too_large: "the values read exceed 4 MiB in total",
  value_too_large: "the value would exceed the size limit",
};
