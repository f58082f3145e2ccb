import type { ApiType, Outcome } from "#proto";
import { type Code, KvorumError } from "./errors.ts";
import { timedOut } from "./within.ts";

/** Why one attempt came to nothing. */
export interface Failure {
  readonly code: Code;
  /** For people. */
  readonly detail: string;
  /** What `Attempt` names it. */
  readonly label: string;
  readonly status: number;
  readonly retryable: boolean;
  /** Of this attempt, as if it had been a write. */
  readonly outcome: Outcome;
  readonly retryAfterMs: number;
  readonly requestId?: string | undefined;
  readonly cause?: unknown;
  /** The server's problem document; absent if there was no response. */
  readonly problem?: Problem;
  /** Some operations of the request were applied. */
  readonly isPartial?: boolean;
}

export type Problem = Partial<ApiType<"Problem">>;

/** An answer has come, but parts of what was asked for failed, and are worth another attempt. */
export class Unfinished extends Error {
  declare readonly problem: Problem;

  constructor(problem: Problem) {
    super(problem.detail);
    this.problem = problem;
  }
}

/** Nothing was sent where a connection failed with one of these. */
const unconnected = /^(ECONNREFUSED|ENOTFOUND|EAI_AGAIN|EHOSTUNREACH|ENETUNREACH|UND_ERR_CONNECT_TIMEOUT)$/;

/** @param body - of an answer that is none of success */
export function failureOfAnswer(status: number, body: string): Failure {
  try {
    return failureOfProblem(status, { ...JSON.parse(body) });
  } catch {
    return failureOfProblem(status, {});
  }
}

function failureOfProblem(status: number, problem: Problem): Failure {
  const isServers = status >= 500;
  const code = (problem.code ?? (isServers ? "unavailable" : "bad_request")) as Code;
  return {
    code,
    detail: problem.detail ?? "the response is not a problem document: is this a Kvorum node?",
    label: problem.code ?? `HTTP ${status}`,
    status,
    retryable: problem.retryable ?? isServers,
    outcome: problem.outcome ?? (isServers ? "unknown" : "not_applied"),
    retryAfterMs: problem.retry_after_ms ?? 0,
    requestId: problem.request_id,
    problem,
  };
}

/** @param error - what `fetch` threw, or the time was over */
export function failureOfError(error: unknown): Failure {
  if (error instanceof Unfinished)
    return { ...failureOfProblem(error.problem.status ?? 503, error.problem), isPartial: true };
  const common = { retryable: true, retryAfterMs: 0, cause: error };
  if (error === timedOut) {
    return {
      ...common,
      code: "timeout",
      label: "timeout",
      detail: "the request timed out",
      status: 504,
      outcome: "unknown",
    };
  }
  const { message, cause } = error as { message?: string; cause?: { code?: string; message?: string } };
  const label = cause?.code ?? "unreachable";
  const detail = cause?.message || (message ?? String(error));
  const isUnsent = unconnected.test(label);
  return {
    ...common,
    code: "unavailable",
    detail: isUnsent ? `${detail}: is a node running there?` : detail,
    label,
    status: 503,
    outcome: isUnsent ? "not_applied" : "unknown",
  };
}

/** Of one operation of many. */
export function errorOfProblem(problem: Problem): KvorumError {
  const failure = failureOfProblem(problem.status ?? 500, problem);
  return new KvorumError(failure.code, failure.detail, { ...failure, outcome: problem.outcome });
}
