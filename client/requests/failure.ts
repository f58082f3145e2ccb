import type { ApiType, Outcome } from "#proto";
import { type Code, KvorumError } from "../base/errors.ts";
import { timedOut } from "../base/within.ts";
import { jsonOf } from "./transport/http.ts";
import { ifUnconnected, type NetworkError, schemeAdvice } from "./transport/platform.ts";

/** Why one attempt failed. */
export interface Failure {
  readonly code: Code;
  /** A human-readable message. */
  readonly detail: string;
  /** The value for `Attempt.code`. */
  readonly label: string;
  readonly status: number;
  readonly retryable: boolean;
  /** The outcome of this attempt, assuming that it was a write. */
  readonly outcome: Outcome;
  readonly retryAfterMs: number;
  readonly requestId?: string | undefined;
  readonly rejectedBy?: string | undefined;
  readonly unavailableShard?: number | undefined;
  readonly cause?: unknown;
  /** The server's problem document; absent if there was no response. */
  readonly problem?: Problem;
  /** Some operations of the request were applied. */
  readonly isPartial?: boolean;
}

export type Problem = Partial<ApiType<"Problem">>;

/** Thrown when a response arrived, but some of its operations need another attempt. */
export class Unfinished extends Error {
  declare readonly problem: Problem;

  constructor(problem: Problem) {
    super(problem.detail);
    this.problem = problem;
  }
}

/**
 * @param body - the body of an error response
 * @param mayBeResent - the response may be that to a second copy of the request
 */
export function failureOfResponse(status: number, body: Uint8Array, mayBeResent = false): Failure {
  const problem = problemIn(body);
  // A node that is busy, full or unavailable does not look up whether the first copy was applied (R24). Any
  // other rejection is either recorded, or the same for every copy.
  const isInDoubt = mayBeResent && (status === 429 || status >= 500);
  if (!isInDoubt) return failureOfProblem(status, problem);
  const { attempt_outcome: _, ...facts } = problem;
  return failureOfProblem(status, { ...facts, outcome: "unknown" });
}

function problemIn(body: Uint8Array): Problem {
  try {
    return { ...jsonOf<Problem>({ body }) };
  } catch {
    return {};
  }
}

function failureOfProblem(status: number, problem: Problem): Failure {
  const isServerError = status >= 500;
  const code = (problem.code ?? (isServerError ? "unavailable" : "bad_request")) as Code;
  return {
    code,
    detail: problem.detail ?? "the response is not a problem document: is this a Kvorum node?",
    label: problem.code ?? `HTTP ${status}`,
    status,
    retryable: problem.retryable ?? isServerError,
    outcome: problem.attempt_outcome ?? problem.outcome ?? (isServerError ? "unknown" : "not_applied"),
    retryAfterMs: problem.retry_after_ms ?? 0,
    requestId: problem.request_id,
    rejectedBy: problem.rejected_by,
    unavailableShard: problem.unavailable_shard,
    problem,
  };
}

/**
 * @param error - what `fetch` threw, or `timedOut`
 * @param url - the address of the attempt
 * @param mayResend - the transport may have sent the request before the error
 */
export function failureOfError(error: unknown, url = "", mayResend?: boolean): Failure {
  if (error instanceof Unfinished)
    return { ...failureOfProblem(error.problem.status ?? 503, error.problem), isPartial: true };
  const common = { retryable: true, retryAfterMs: 0, cause: error, outcome: "unknown" } as const;
  if (error === timedOut)
    return { ...common, code: "timeout", label: "timeout", detail: "the request timed out", status: 504 };
  const { message, cause } = (error ?? {}) as { message?: string; cause?: NetworkError };
  const label = cause?.code ?? "unreachable";
  const detail = schemeAdvice(url, error) ?? (cause?.message || (message ?? String(error)));
  return {
    ...common,
    code: "unavailable",
    detail,
    label,
    status: 503,
    ...ifUnconnected(error, detail, mayResend),
  };
}

/** The error of one operation of a batch, or of a watch stream. */
export function errorOfProblem(problem: Problem): KvorumError {
  const failure = failureOfProblem(problem.status ?? 500, problem);
  return new KvorumError(failure.code, failure.detail, { ...failure, outcome: problem.outcome });
}
