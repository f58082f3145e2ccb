/**
 * The outcome of a failed write. It is `not_applied` only if the write was not and never will be applied
 * (R24).
 */
export type Outcome = "not_applied" | "unknown";

export interface CodePolicy {
  readonly status: number;
  readonly title: string;
  readonly retryable: boolean;
}

const policies = {
  bad_request: { status: 400, title: "The request is malformed", retryable: false },
  key_empty: { status: 400, title: "The key is empty", retryable: false },
  key_too_large: { status: 400, title: "The key is longer than 4096 bytes", retryable: false },
  bad_parameter: { status: 400, title: "A parameter is unknown or invalid", retryable: false },
  unauthenticated: { status: 401, title: "A bearer token is required", retryable: false },
  forbidden: { status: 403, title: "The request is not allowed", retryable: false },
  not_found: { status: 404, title: "The resource was not found", retryable: false },
  no_such_route: { status: 404, title: "No route matches the path", retryable: false },
  no_such_keyspace: { status: 404, title: "The keyspace does not exist", retryable: false },
  no_such_lease: { status: 404, title: "The lease does not exist", retryable: false },
  method_not_allowed: { status: 405, title: "The method is not allowed", retryable: false },
  not_acceptable: { status: 406, title: "No acceptable media type is available", retryable: false },
  cross_shard: { status: 409, title: "The keys are in different shards", retryable: false },
  contention: { status: 409, title: "Other transactions hold the keys", retryable: true },
  not_a_number: { status: 409, title: "The value is not a number", retryable: false },
  out_of_range: { status: 409, title: "The number is out of range", retryable: false },
  idempotency_expired: { status: 409, title: "The idempotency record has expired", retryable: false },
  conflict: { status: 409, title: "The request conflicts with the current state", retryable: false },
  blocked: { status: 409, title: "The operation is blocked", retryable: false },
  compacted: { status: 410, title: "The requested history is no longer retained", retryable: false },
  snapshot_gone: { status: 410, title: "The snapshot is no longer open", retryable: false },
  precondition_failed: { status: 412, title: "The precondition failed", retryable: false },
  value_too_large: { status: 413, title: "The value is too large", retryable: false },
  request_too_large: { status: 413, title: "The request is too large", retryable: false },
  uri_too_long: { status: 414, title: "The request line is too long", retryable: false },
  unsupported_media_type: { status: 415, title: "The media type is not supported", retryable: false },
  misdirected: { status: 421, title: "The request is meant for another server", retryable: true },
  idempotency_conflict: { status: 422, title: "The idempotency key was already used", retryable: false },
  standby: { status: 423, title: "The cluster is a standby", retryable: false },
  too_busy: { status: 429, title: "The node is overloaded", retryable: true },
  rate_limited: { status: 429, title: "The token exceeds its rate", retryable: true },
  too_many_leases: { status: 429, title: "The token holds too many leases", retryable: true },
  too_slow: { status: 429, title: "The client reads the stream too slowly", retryable: true },
  headers_too_large: { status: 431, title: "The headers are too large", retryable: false },
  internal: { status: 500, title: "An internal error occurred", retryable: true },
  not_implemented: { status: 501, title: "The transfer coding is not supported", retryable: false },
  unavailable: { status: 503, title: "No leader or quorum is reachable", retryable: true },
  timeout: { status: 504, title: "The request timed out", retryable: true },
  storage_full: { status: 507, title: "The disk is nearly full", retryable: true },
  keyspace_full: { status: 507, title: "The keyspace has reached its size limit", retryable: false },
  too_many_idempotency_keys: {
    status: 507,
    title: "The shard remembers too many idempotency keys",
    retryable: false,
  },
} as const;

/** Stable error codes, which clients match on. */
export type Code = keyof typeof policies;

/** Every error code with its HTTP status. A test checks that the documentation has a section for each. */
export const errorCodes: Readonly<Record<Code, CodePolicy>> = policies;

/** The details of an error. `detail` is for people; the other fields are for programs. */
export interface ErrorFacts {
  readonly detail: string;
  readonly outcome?: Outcome;
  readonly retryAfterMs?: number;
  /** For `precondition_failed`: the current revision, or 0 if the key is absent. */
  readonly revision?: number;
  readonly blockers?: readonly unknown[];
  readonly cause?: unknown;
}

/** An operational error with a stable code. Match on `code`, never on the message. */
export class KvorumError extends Error {
  override readonly name = "KvorumError";
  readonly code: Code;
  readonly facts: ErrorFacts;

  constructor(code: Code, facts: ErrorFacts) {
    super(facts.detail, facts.cause === undefined ? undefined : { cause: facts.cause });
    this.code = code;
    this.facts = facts;
  }

  get status(): number {
    return errorCodes[this.code].status;
  }

  static is(error: unknown, ...codes: readonly Code[]): error is KvorumError {
    return error instanceof KvorumError && (codes.length === 0 || codes.includes(error.code));
  }
}
