import type { ProgramOutcome } from "#router/routing";
import {
  type Answer,
  describeOperation,
  type History,
  type KeyCall,
  type Operation,
  revisionsGiven,
} from "../checker/history.ts";
import { Violation } from "../checker/violation.ts";
import type { Asking } from "../cluster/port.ts";
import { answerOfRefusal, answerOfStep, keyOf, stepOf } from "./router-port.ts";

/** Writes of one key as batches send them: in one request, in their order, each on its own. */
export function seriesThrough(
  key: string,
  calls: readonly KeyCall[],
  timeoutMs: number,
): Asking<ProgramOutcome> {
  const steps = calls.map((call) => stepOf(keyOf(key), call));
  const program = { guards: [], steps, otherwise: [], isSeries: true } as const;
  return (router, done) => router.execute({ keyspace: "default", program, timeoutMs }, done);
}

/**
 * @param operations - one for each of the writes, in their order
 * @param outcome - undefined: nobody knows
 */
export function endSeries(
  history: History,
  operations: readonly Operation[],
  outcome: ProgramOutcome | undefined,
  nowMs: number,
): void {
  const answers = answersOf(outcome);
  const isRefused = outcome?.kind === "failed" && outcome.outcome === "not_applied";
  const lost: Answer = { kind: isRefused ? "notApplied" : "unknown" };
  for (const [i, operation] of operations.entries()) history.end(operation, answers?.[i] ?? lost, nowMs);
  const revisions = operations.flatMap(({ answer }) => revisionsGiven(answer));
  if (revisions.some((revision, i) => revision <= (revisions[i - 1] ?? 0)))
    throw new Violation("a series keeps its order", operations.map(describeOperation).join("; "));
}

/** Undefined: it was not answered. */
function answersOf(outcome: ProgramOutcome | undefined): readonly Answer[] | undefined {
  if (outcome?.kind !== "ran") return undefined;
  const { answer } = outcome;
  if (answer.kind !== "series")
    throw new Violation("a series has a result for each of its steps", JSON.stringify(answer));
  return answer.results.map((result) =>
    result.kind === "refused" ? answerOfRefusal(result) : answerOfStep(result),
  );
}
