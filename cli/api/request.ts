import {
  type Query as ClientQuery,
  type Request as ClientRequest,
  type Failure,
  schemeAdvice,
} from "#client/requests";
import { type Request as CommonRequest, errorCode, type Query } from "#proto/responses";
import {
  CommandError,
  describeProblem,
  type ExitCode,
  exitCodeOf,
  exitCodes,
  type Problem,
} from "../exit-codes.ts";

export { errorCode, type Query } from "#proto/responses";

export interface Request extends CommonRequest, Omit<ClientRequest, keyof CommonRequest> {
  /** The user's key for `once`. Default: a generated one. */
  readonly idempotencyKey?: string | undefined;
}

/** The path with its query. Keys are bytes, so a parameter may be bytes too. */
export function targetOf({ path, query = {} }: Request): string {
  const escaped = (value: string | Uint8Array): string =>
    typeof value === "string"
      ? encodeURIComponent(value)
      : Buffer.from(value).toString("hex").replace(/../g, "%$&");
  const pairs = Object.entries(query).flatMap(([name, value]) =>
    value === undefined ? [] : [`${name}=${escaped(value)}`],
  );
  if (pairs.length === 0) return path;
  return `${path}${path.includes("?") ? "&" : "?"}${pairs.join("&")}`;
}

/** Converts the numbers and booleans of a client's query to text. */
export function queryOf(query: ClientQuery = {}): Query {
  return Object.fromEntries(Object.entries(query).map(([name, value]) => [name, value?.toString()]));
}

export class RequestError extends CommandError {
  /** Empty if there was no response. */
  readonly problem: Problem;

  constructor(exitCode: ExitCode, message: string, problem: Problem = {}) {
    super(exitCode, message);
    this.problem = problem;
  }
}

/** No server has read the request. */
export class ConnectionError extends RequestError {
  /** The code of Node's error, such as `CERT_HAS_EXPIRED`. */
  readonly code: string;

  /** @param advice - replaces the code and its hint in the message */
  constructor(origin: string, code: string, advice?: string) {
    super(exitCodes.unavailable, `${origin}: ${advice ?? `${code}: ${hintOf(code)}`}`);
    this.code = code;
  }
}

/**
 * Maps the failed attempts of one request to exit codes, and tells the client whether to go on. Unlike an
 * application, a command fails at once when no address accepts a connection: it goes on only while an address
 * is untried or its failure retryable, or to learn the outcome of a write.
 */
export class RetryPolicy {
  readonly #request: Request;
  #error = new RequestError(exitCodes.unavailable, "timed out before the request was sent");
  /** The attempts that had a connection, and whose failure is not yet reported. Hedged attempts overlap. */
  #connected = 0;
  readonly #worthRetrying: string[];
  readonly #awaitsRestart: boolean;

  /** @param hasResponded - whether an earlier request of the series has succeeded */
  constructor(request: Request, urls: readonly string[], hasResponded: boolean) {
    this.#request = request;
    this.#awaitsRestart = hasResponded && request.awaitsRestart === true;
    this.#worthRetrying = [...urls];
  }

  /** The error to report if the request is given up now. */
  get error(): RequestError {
    return this.#error;
  }

  /** Whether the request may be sent again although an attempt may have been applied. */
  get isRepeatable(): boolean {
    const { method, once, harmless } = this.#request;
    return method === "GET" || once === true || harmless === true;
  }

  /** To be called when an attempt has a connection. */
  readonly onConnect = (): void => {
    this.#connected += 1;
  };

  goesOn(failure: Failure, url: string): boolean {
    const { method, onUnknown } = this.#request;
    const error = this.#errorOf(failure, url, method !== "GET");
    this.#connected = Math.max(0, this.#connected - 1);
    const { status, retryable } = error.problem;
    // An idempotent write has one result, whichever attempt receives it. Any other failure says nothing about
    // earlier attempts.
    const wasInDoubt = this.#error.exitCode === exitCodes.unknown;
    if (!wasInDoubt || status === 409 || status === 412) this.#error = error;
    // `CommandCaller` waits for a rate outside the timeout, so that the next attempt has all of it.
    if (!wasInDoubt && mayStartAgain(this.#request, error)) return false;
    // A delete is the remedy for a full disk, so waiting cannot help it. Its error names the one that works.
    if (!wasInDoubt && method === "DELETE" && error.problem.code === "storage_full") return false;
    if (error.exitCode === exitCodes.unavailable) {
      const at = this.#worthRetrying.indexOf(url);
      if (at >= 0) this.#worthRetrying.splice(at, 1);
      if (retryable ?? this.#awaitsRestart) this.#worthRetrying.push(url);
      return wasInDoubt || this.#worthRetrying.length > 0;
    }
    if (error.exitCode !== exitCodes.unknown) return false;
    onUnknown?.();
    return this.isRepeatable && retryable !== false;
  }

  #errorOf({ problem: received, status, code, cause }: Failure, url: string, isWrite: boolean): RequestError {
    if (received !== undefined) {
      // No earlier command has used a generated key, and `goesOn` knows the attempts of this one.
      const outcome = this.#request.idempotencyKey === undefined ? received.attempt_outcome : undefined;
      const problem = { ...received, status, ...(outcome === undefined ? {} : { outcome }) };
      return new RequestError(exitCodeOf(problem, isWrite), describeProblem(problem), problem);
    }
    const reason = code === "timeout" ? "timed out" : errorCode(cause);
    if (reason === "ERR_INVALID_CHAR") return new RequestError(exitCodes.failed, (cause as Error).message);
    const { origin } = new URL(url);
    const advice = schemeAdvice(origin, cause);
    // A server rejects a client certificate only after the handshake, but without reading the request.
    if (this.#connected === 0 || /^ERR_SSL_.*ALERT/.test(reason))
      return new ConnectionError(origin, reason, advice);
    return new RequestError(
      isWrite ? exitCodes.unknown : exitCodes.unavailable,
      `${origin}: ${advice ?? `${reason}: no complete response`}`,
    );
  }
}

/**
 * Whether a request has met a rate limit, and can be sent as a new call after the wait. A write that a proxy
 * may have resent cannot, because the new call would have another generated key (R24).
 */
export function mayStartAgain({ harmless, idempotencyKey }: Request, error: RequestError): boolean {
  if (error.problem.code !== "rate_limited") return false;
  return error.exitCode !== exitCodes.unknown || harmless === true || idempotencyKey !== undefined;
}

function hintOf(code: string): string {
  if (code === "CERT_HAS_EXPIRED") return "the server's certificate or its authority has expired";
  if (/ALERT/.test(code))
    return "the server requires a trusted client certificate: pass --tls-cert and --tls-key";
  if (/ALTNAME/.test(code)) return "the server's certificate is for another name";
  if (/CERT|^UNABLE_TO/.test(code))
    return "the server's certificate is not trusted: pass its CA with --tls-ca";
  return "is a cluster running there?";
}
