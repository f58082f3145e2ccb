import type { Code } from "#proto";
import type { Clock, StepTimeout } from "#runtime";
import type { Failure } from "./outcome.ts";

/**
 * A sequence of calls, written as a generator. Unlike an async function it continues within the callback of
 * each call, so it runs under the simulator's virtual clock (R37).
 */
export type Procedure<Result = void> = Generator<
  (resume: (outcome: unknown) => void) => void,
  Result,
  unknown
>;

/** Ends a procedure with a failure. */
export class ProcedureFailure extends Error {
  readonly failure: Failure;

  constructor(failure: Failure) {
    super(failure.detail);
    this.failure = failure;
  }
}

/** A failure that the router itself has found, before any change. */
export function rejection(code: Code, detail: string): ProcedureFailure {
  return new ProcedureFailure({ kind: "failed", code, detail, outcome: "not_applied", attempts: 0 });
}

/** Runs a procedure, and calls `done` once with its result or failure. */
export function run<Result>(
  procedure: Procedure<Result | Failure>,
  done: (outcome: Result | Failure) => void,
): void {
  const resume = (outcome: unknown): void => {
    let next: ReturnType<typeof procedure.next>;
    try {
      next = procedure.next(outcome);
    } catch (error) {
      if (error instanceof ProcedureFailure) return done(error.failure);
      throw error;
    }
    if (next.done === true) done(next.value);
    else next.value(resume);
  };
  resume(undefined);
}

/** Waits for the callback of `start`. Only its first call counts, so a call may race a timer. */
export function* wait<Outcome = void>(start: (done: (outcome: Outcome) => void) => void): Procedure<Outcome> {
  let isWaiting = true;
  const first = yield (resume) =>
    start((outcome) => {
      if (!isWaiting) return;
      isWaiting = false;
      resume(outcome);
    });
  return first as Outcome;
}

/** Returns a procedure's failure, instead of ending its caller with it. */
export function attempt<Result>(procedure: Procedure<Result>): Procedure<Result | Failure> {
  return wait((done) => run<Result>(procedure, done));
}

/** Runs a procedure as one attempt of a step, with the limit that the earlier attempts call for (R144). */
export function* timed<Result>(
  timeout: StepTimeout,
  step: (limitMs: number) => Procedure<Result>,
): Procedure<Result> {
  const { limitMs, end } = timeout.begin();
  const outcome = yield* attempt(step(limitMs));
  end(!isFailure(outcome));
  return orFail(outcome);
}

/**
 * Starts a procedure beside its caller.
 * @returns a way to wait for its outcome, any number of times
 */
export function start<Result>(procedure: Procedure<Result>): () => Procedure<Result | Failure> {
  let ended: { readonly outcome: Result | Failure } | undefined;
  const waiters: ((outcome: Result | Failure) => void)[] = [];
  run<Result>(procedure, (outcome) => {
    ended = { outcome };
    for (const resume of waiters) resume(outcome);
  });
  return () => wait((done) => (ended === undefined ? waiters.push(done) : done(ended.outcome)));
}

export function sleep(clock: Clock, ms: number): Procedure {
  return wait((done) => clock.after(ms, done));
}

/** Runs procedures concurrently. Fails with the first failure, after all have ended. */
export function* all<Result>(procedures: readonly Procedure<Result>[]): Procedure<Result[]> {
  const results: Result[] = [];
  let failure: Failure | undefined;
  let running = procedures.length;
  if (running === 0) return results;
  yield* wait((done) => {
    for (const [i, procedure] of procedures.entries())
      run(procedure, (outcome) => {
        if (isFailure(outcome)) failure ??= outcome;
        else results[i] = outcome;
        running -= 1;
        if (running === 0) done();
      });
  });
  return orFail<Result[]>(failure ?? results);
}

/** @throws ProcedureFailure if the outcome is a failure */
export function orFail<Result>(outcome: Result | Failure): Result {
  if (isFailure(outcome)) throw new ProcedureFailure(outcome);
  return outcome;
}

export function isFailure(outcome: unknown): outcome is Failure {
  return (outcome as Partial<Failure> | undefined)?.kind === "failed";
}
