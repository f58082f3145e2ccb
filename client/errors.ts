import type { Outcome, Code as ServerCode } from "#proto";

/** What servers answer with (docs/errors.md), and `invalid_value`: a codec rejects the value. */
export type Code = ServerCode | "invalid_value";

export interface Attempt {
  readonly url: string;
  /** The server's code, or what the connection failed with. */
  readonly code: string;
  readonly ms: number;
}

/** What a schema has against a value. */
export interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

export interface ErrorFacts {
  readonly status?: number;
  readonly retryable?: boolean;
  readonly outcome?: Outcome | undefined;
  readonly requestId?: string | undefined;
  readonly attempts?: readonly Attempt[];
  readonly issues?: readonly Issue[];
  readonly key?: string | undefined;
  readonly cause?: unknown;
}

/** Marks the errors of every copy of this module: ESM and CommonJS, `kvorum` and `kvorum-client`. */
const brand = Symbol.for("kvorum.KvorumError");

/** Why a call failed. Recognise it by `code`, never by its text. */
export class KvorumError<C extends Code = Code> extends Error {
  override readonly name = "KvorumError";
  declare readonly code: C;
  /** Of HTTP; 0: no server was asked. */
  declare readonly status: number;
  /** Whether the same call may succeed later. */
  declare readonly retryable: boolean;
  /** Of a write: `not_applied` only if it was not and never will be. */
  declare readonly outcome: Outcome | undefined;
  /** Under which the server's log has it. */
  declare readonly requestId: string | undefined;
  declare readonly attempts: readonly Attempt[];
  /** `invalid_value`: what the schema says. */
  declare readonly issues: readonly Issue[];
  /** `invalid_value` of a read: the key of the value, as its entry would have it. */
  declare readonly key: string | undefined;

  static {
    Object.defineProperty(KvorumError.prototype, brand, { value: true });
    // A subclass inherits this method, and must keep the ordinary test.
    Object.defineProperty(KvorumError, Symbol.hasInstance, {
      value(this: unknown, error: unknown): boolean {
        return this === KvorumError ? brand in Object(error) : Error[Symbol.hasInstance].call(this, error);
      },
    });
  }

  constructor(code: C, message: string, facts: ErrorFacts = {}) {
    super(message, facts.cause === undefined ? undefined : { cause: facts.cause });
    this.code = code;
    this.status = facts.status ?? 0;
    this.retryable = facts.retryable ?? false;
    this.outcome = facts.outcome;
    this.requestId = facts.requestId;
    this.attempts = facts.attempts ?? [];
    this.issues = facts.issues ?? [];
    this.key = facts.key;
  }

  /** Also true for errors of another copy of this package. */
  static is<C extends Code = Code>(error: unknown, ...codes: readonly C[]): error is KvorumError<C> {
    const isOurs = error instanceof KvorumError || (error instanceof Error && error.name === "KvorumError");
    return isOurs && (codes.length === 0 || codes.includes((error as KvorumError<C>).code));
  }
}

/** What came of one operation of several. */
export type Result<R> = R | KvorumError;

/** An argument was rejected before anything was sent. */
export function badParameter(message: string): KvorumError {
  return new KvorumError("bad_parameter", message, { outcome: "not_applied" });
}
