import type { Step, StepFailure, StepRefusal, StepResult } from "#proto";
import type { Failure, ProgramOutcome, ReadSpec, Router, Served, WriteOutcome } from "#router/routing";
import type { Replay } from "./failures.ts";

/** What came of one step on its own, whichever way it took. */
export type StepOutcome = Replay &
  ((Served & StepResult) | Extract<WriteOutcome, { readonly kind: "precondition_failed" }> | Failure);

export interface StepsRequest {
  readonly keyspace: string;
  /** Of one key. */
  readonly steps: readonly Step[];
  readonly timeoutMs: number;
  /** Under which writes are done once, however often they are sent. */
  readonly id?: string | undefined;
  /** How fresh must be what is only read; linearizable by default. */
  readonly freshness?: ReadSpec;
}

const linearizable: ReadSpec = { consistency: "linearizable" };

/**
 * Has steps done one after the other, each on its own, in one request to the key's shard. What plain requests can say goes
 * as such; gets alone are one read.
 * @param done - called for each
 */
export function perform(
  router: Pick<Router, "read" | "write" | "run">,
  { keyspace, steps, timeoutMs, id, freshness = linearizable }: StepsRequest,
  done: (outcome: StepOutcome, index: number) => void,
): void {
  const [step] = steps;
  if (step !== undefined && steps.every(({ kind }) => kind === "get")) {
    router.read({ keyspace, key: step.key, timeoutMs, ...freshness }, (outcome) => {
      for (const index of steps.keys()) done(outcome, index);
    });
    return;
  }
  if (step !== undefined && steps.length === 1 && id === undefined) {
    const isPlain = step.kind === "delete" || (step.kind === "put" && step.ttlMs === undefined);
    if (isPlain) {
      router.write({ keyspace, key: step.key, operation: step, timeoutMs }, (outcome) => done(outcome, 0));
      return;
    }
  }
  const program = { guards: [], steps, otherwise: [], isSeries: true } as const;
  router.run({ keyspace, program, timeoutMs, ...(id === undefined ? {} : { id }) }, (outcome) => {
    for (const index of steps.keys()) done(outcomeOfStep(outcome, index), index);
  });
}

/** What came of one step of a series. */
export function outcomeOfStep(outcome: ProgramOutcome, index: number): StepOutcome {
  if (outcome.kind === "failed") return outcome;
  const { answer, kind: _, ...served } = outcome;
  const result = answer.kind === "series" ? answer.results[index] : undefined;
  if (result?.kind === "refused") return refused(result, served);
  if (result !== undefined) return { ...result, ...served };
  const detail = "the shard's answer lacks a result";
  return { kind: "failed", code: "internal", detail, outcome: "unknown", ...served };
}

function refused({ reason, revision }: StepRefusal, served: Served & Replay): StepOutcome {
  if (reason === "precondition_failed") return { kind: reason, revision, ...served };
  const detail = stepFailureTexts[reason];
  return { kind: "failed", code: reason, detail, outcome: "not_applied", ...served };
}

/** For people. */
export const stepFailureTexts: Readonly<Record<StepFailure, string>> = {
  precondition_failed: "the condition does not hold",
  not_found: "the key does not exist",
  not_a_number: "the value is not a whole number in decimal text",
  out_of_range: "the result would be beyond ±(2^53 − 1)",
  request_too_large: "the values read have more than 4 MiB together",
  value_too_large: "the value would be too long",
};
