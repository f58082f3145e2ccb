import type { Received } from "./api/response-types.ts";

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

/** A problem document (RFC 9457). Any field may be missing. */
export type Problem = Received<"Problem">;

/**
 * Maps an error response to an exit code.
 * @param writes - whether the request was a write. A write that fails with a server error may have been
 *   applied, unless the response states its outcome.
 */
export function exitCodeOf(problem: Problem, writes: boolean): ExitCode {
  if (problem.outcome === "unknown") return exitCodes.unknown;
  if (problem.code === "keyspace_full") return exitCodes.failed;
  switch (problem.status) {
    case 404:
      return exitCodes.notFound;
    case 412:
      return exitCodes.condition;
    case 429:
    case 503:
    case 507:
      return exitCodes.unavailable;
    case 500:
    case 502:
    case 504:
      if (writes && problem.outcome === undefined) return exitCodes.unknown;
      return problem.status === 500 ? exitCodes.failed : exitCodes.unavailable;
    default:
      return exitCodes.failed;
  }
}

/** Formats a problem as one line, plus one line for each blocker that says more. */
export function describeProblem(problem: Problem): string {
  const code = problem.code ?? `status ${problem.status}`;
  const detail = problem.detail ?? problem.title;
  const outcome = problem.outcome === undefined ? "" : ` (${problem.outcome.replaceAll("_", " ")})`;
  const blockers = (problem.blockers ?? []).map(blockerText).filter((text) => text !== detail);
  return [`${code}${detail === undefined || detail === "" ? "" : `: ${detail}`}${outcome}`, ...blockers].join(
    "\n  ",
  );
}

/** Formats a blocker as `n4, shard 7: REASON`. */
export function blockerText({ node, shard, reason }: Received<"Blocker">): string {
  const where = [node, shard === undefined ? undefined : `shard ${shard}`].filter(
    (part) => part !== undefined,
  );
  return where.length === 0 ? `${reason}` : `${where.join(", ")}: ${reason}`;
}
