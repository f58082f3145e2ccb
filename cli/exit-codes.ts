import { failureOf, type Problem } from "#proto/responses";

export { blockerText, describeProblem, type Problem } from "#proto/responses";

/** Exit codes of `kvorum`; scripts rely on them. */
export const exitCodes = {
  ok: 0,
  failed: 1,
  usage: 2,
  notFound: 3,
  /** A condition did not hold. */
  condition: 4,
  /** Unavailable or timed out, and nothing was applied. */
  unavailable: 5,
  /** The write may or may not have been applied. */
  unknown: 6,
  /** An undo has finished, but has skipped keys. */
  skipped: 7,
} as const;

export type ExitCode = (typeof exitCodes)[keyof typeof exitCodes];

/** An expected failure: a message for stderr, and an exit code. */
export class CommandError extends Error {
  readonly exitCode: ExitCode;

  constructor(exitCode: ExitCode, message: string) {
    super(message);
    this.exitCode = exitCode;
  }
}

/** @param writes - whether the request was a write */
export function exitCodeOf(problem: Problem, writes: boolean): ExitCode {
  return exitCodes[failureOf(problem, writes)];
}
