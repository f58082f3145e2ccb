import type { Outcome, Code as ServerCode } from "#proto";

/**
 * A server's error code, as the reference of errors lists them; `invalid_value` if a codec or an index
 * rejects a value; or `duplicate` if a unique index has the value for another record.
 */
export type Code = ServerCode | "invalid_value" | "duplicate";

/** One failed HTTP request of a call. */
export interface Attempt {
  readonly url: string;
  /** The server's error code, or the connection's. */
  readonly code: string;
  /** How long the request took, in milliseconds. */
  readonly ms: number;
}

/** A validation problem that a schema reported. */
export interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

export interface ErrorFacts {
  readonly status?: number;
  readonly retryable?: boolean;
  readonly outcome?: Outcome | "committed" | undefined;
  readonly requestId?: string | undefined;
  readonly rejectedBy?: string | undefined;
  readonly unavailableShard?: number | undefined;
  readonly attempts?: readonly Attempt[];
  readonly issues?: readonly Issue[];
  readonly key?: string | undefined;
  readonly index?: string | undefined;
  readonly applied?: readonly string[] | undefined;
  readonly cause?: unknown;
}

/** Marks the errors of every copy of this module: ESM and CommonJS, `kvorum` and `kvorum-client`. */
const brand = Symbol.for("kvorum.KvorumError");

/** The error of a failed call. Match on `code`, never on the message. */
export class KvorumError<C extends Code = Code> extends Error {
  override readonly name = "KvorumError";
  /** Identifies the kind of error. */
  declare readonly code: C;
  /** The HTTP status, or 0 if no request was sent. */
  declare readonly status: number;
  /** Whether the same call may succeed later. */
  declare readonly retryable: boolean;
  /**
   * For writes: `not_applied` if the write was not and never will be applied; `committed` if a call with the
   * same `idempotencyKey` has committed, and this one has added nothing; otherwise `unknown`.
   */
  declare readonly outcome: Outcome | "committed" | undefined;
  /** Identifies the request in the server's log. */
  declare readonly requestId: string | undefined;
  /** For `too_busy`: the mechanism that rejected the last attempt, if the server names it. */
  declare readonly rejectedBy: string | undefined;
  /** The call's failed requests. */
  declare readonly attempts: readonly Attempt[];
  /** For `invalid_value`: the problems that the schema reported. */
  declare readonly issues: readonly Issue[];
  /** For `invalid_value` on a read: the key of the value, in the form of `Entry.key`. */
  declare readonly key: string | undefined;
  /** For an error about an index of a collection: its name. `key` is then the record that it rejects. */
  declare readonly index: string | undefined;
  /** For `putMany` and `deleteMany`: the keys that are known to be applied, in the form of `Entry.key`. */
  declare readonly applied: readonly string[] | undefined;

  static {
    Object.defineProperty(KvorumError.prototype, brand, { value: true });
    // A subclass inherits this method, and must keep the ordinary test.
    Object.defineProperty(KvorumError, Symbol.hasInstance, {
      value(this: unknown, error: unknown): boolean {
        return this === KvorumError ? brand in Object(error) : Error[Symbol.hasInstance].call(this, error);
      },
    });
  }

  /** Creates an error, for example in a test double. `facts` sets the other properties, and `cause`. */
  constructor(code: C, message: string, facts: ErrorFacts = {}) {
    super(message, facts.cause === undefined ? undefined : { cause: facts.cause });
    this.code = code;
    this.status = facts.status ?? 0;
    this.retryable = facts.retryable ?? false;
    this.outcome = facts.outcome;
    this.requestId = facts.requestId;
    this.rejectedBy = facts.rejectedBy;
    this.attempts = facts.attempts ?? [];
    this.issues = facts.issues ?? [];
    this.key = facts.key;
    this.applied = facts.applied;
    this.index = facts.index;
    // A declared member would make the `Kvorum` types of two releases incompatible, through `Result`.
    if (facts.unavailableShard !== undefined)
      Object.assign(this, { unavailableShard: facts.unavailableShard });
  }

  /** Whether `error` is a `KvorumError`, with one of `codes` if given. Works across copies of the package. */
  static is<C extends Code = Code>(error: unknown, ...codes: readonly C[]): error is KvorumError<C> {
    const isOurs = error instanceof KvorumError || (error instanceof Error && error.name === "KvorumError");
    return isOurs && (codes.length === 0 || codes.includes((error as KvorumError<C>).code));
  }
}

/** The shard that a failed call has waited for because it has no leader; undefined for any other error. */
export function unavailableShardOf(error: unknown): number | undefined {
  return KvorumError.is(error) ? (error as ErrorFacts).unavailableShard : undefined;
}

/** The result of one operation of a batch, or its error. */
export type Result<R> = R | KvorumError;

/** A `bad_parameter` that is also a `TypeError`, as the constructor's contract for addresses requires. */
export function badAddress(message: string): KvorumError {
  return Object.defineProperty(Object.assign(new TypeError(message), badParameter(message)), brand, {
    value: true,
  });
}

/** Returns a copy of an error with another message, in which `facts` replace its own. */
export function restated(error: KvorumError, message: string, facts: ErrorFacts): KvorumError {
  return new KvorumError(error.code, message, { ...error, cause: error.cause, ...facts });
}

/**
 * The error of a call whose earlier requests were applied. `not_applied` must mean that the whole call has
 * changed nothing (R24).
 */
export function afterPart(cause: KvorumError, progress: string): KvorumError {
  return restated(cause, `${progress}: ${cause.message}`, { cause, outcome: "unknown" });
}

/** Like `afterPart`, for whatever was thrown. The reason of a signal reaches the caller unchanged. */
export function throwAfterPart(error: unknown, progress: string): never {
  throw KvorumError.is(error) ? afterPart(error, progress) : error;
}

/** A call ran out of time between its requests. */
export function timeoutError(message: string, outcome?: Outcome): KvorumError {
  return new KvorumError("timeout", message, { status: 504, retryable: true, outcome });
}

/** An argument was rejected before anything was sent. */
export function badParameter(message: string): KvorumError {
  return new KvorumError("bad_parameter", message, { outcome: "not_applied" });
}
