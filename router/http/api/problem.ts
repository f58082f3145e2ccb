import type { IncomingHttpHeaders } from "node:http";
import { type Code, errorCodes, type Outcome, type OverloadMechanism } from "#proto";

/** An error response (RFC 9457). Request parsers and handlers throw it, and the server sends it. */
export class Problem extends Error {
  override readonly name = "Problem";
  readonly code: Code;
  readonly more: ProblemMore;

  constructor(code: Code, detail: string, more: ProblemMore = {}) {
    // This is an expected response and not a bug. Capturing a stack trace would add a tenth to the cost of a
    // GET.
    const { stackTraceLimit } = Error;
    Error.stackTraceLimit = 0;
    super(detail);
    Error.stackTraceLimit = stackTraceLimit;
    this.code = code;
    this.more = more;
  }
}

export interface ProblemMore {
  /** The outcome of a failed write. Default: `not_applied`, as for every request that this layer rejects. */
  readonly outcome?: Outcome | undefined;
  readonly retryAfterMs?: number | undefined;
  /** For `too_busy`: the mechanism that rejected the request. */
  readonly rejectedBy?: OverloadMechanism | undefined;
  /** Additional header lines, each ending in CRLF. */
  readonly head?: string;
  /** Additional fields of the body. */
  readonly fields?: Readonly<Record<string, unknown>> | undefined;
  /** Closes the connection after the response, without reading further requests. */
  readonly close?: boolean;
}

/** The response body. `outcome` is undefined if the request was not a write. */
export function problemJson(problem: Problem, requestId: string, outcome: Outcome | undefined): string {
  return JSON.stringify(problemFields(problem, requestId, outcome));
}

/**
 * Limits reject a write before its idempotency record is looked up, so an earlier attempt may have been
 * applied (R24). `too_busy` is not listed, because released clients rely on its outcome.
 */
const limitCodes: readonly Code[] = ["keyspace_full", "rate_limited", "too_many_leases"];

/** @param headers - of a write's request */
export function problemFields(
  problem: Problem,
  requestId: string,
  outcome: Outcome | undefined,
  headers: IncomingHttpHeaders = {},
): Readonly<Record<string, unknown>> {
  const { code, message, more } = problem;
  const { status, title, retryable } = errorCodes[code];
  const mayBeRetry = (headers["idempotency-key"] ?? headers["kvorum-session"]) !== undefined;
  const isInDoubt = outcome === "not_applied" && mayBeRetry && limitCodes.includes(code);
  return {
    type: `/docs/errors#${code}`,
    title,
    status,
    code,
    detail: message,
    retryable,
    ...(more.retryAfterMs === undefined ? {} : { retry_after_ms: more.retryAfterMs }),
    ...(more.rejectedBy === undefined ? {} : { rejected_by: more.rejectedBy }),
    request_id: requestId,
    ...(outcome === undefined ? {} : { outcome }),
    ...(isInDoubt ? { outcome: "unknown", attempt_outcome: outcome } : {}),
    ...more.fields,
  };
}
