import type { IncomingHttpHeaders } from "node:http";
import { type Code, errorCodes, noBytes, type Outcome } from "#proto";
import type {
  Account,
  AccountedRequest,
  Accounts,
  AuditLog,
  CallTiming,
  Failure,
  Requester,
  RouteCache,
  RouterLimits,
  RouterLoad,
  Work,
} from "#router/routing";
import { type Clock, type Logger, reportException } from "#runtime";
import type { Operation } from "../api/operation.ts";
import { type QueryName, responseHeaders } from "../api/parameters.ts";
import { Problem, problemFields } from "../api/problem.ts";
import { operationOf, type Registered, resources } from "../api/resources.ts";
import type { RequestAudit } from "../audit/request-audit.ts";
import { allows, fullPermissions, type Permissions } from "../auth/access.ts";
import type { Authenticator } from "../auth/authenticator.ts";
import { namesCluster } from "../auth/gate.ts";
import { problemOf } from "../handlers/failures.ts";
import type { BodyBudget } from "../request/body.ts";
import { Query } from "../request/query.ts";
import type { Target } from "../request/target.ts";
import { readTraceparent } from "../request/traceparent.ts";
import { meteringOf, workOf } from "./metering.ts";
import type { HttpMetrics } from "./metrics.ts";
import type { SlowLog, SlowRequestName } from "./slow-log.ts";
import { tooMuchUnreadText, type UnreadResponses } from "./unread.ts";

/** State that all exchanges of a server share. */
export interface ExchangeOptions {
  /** The value of `Kvorum-Served-By` if no replica served the request. */
  readonly ownName: string;
  readonly cache: Pick<RouteCache, "clusterId">;
  readonly load: RouterLoad;
  readonly accounts: Accounts;
  readonly audit: AuditLog;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: HttpMetrics;
  readonly slowLog?: SlowLog | undefined;
  readonly budget: BodyBudget;
  readonly unread: UnreadResponses;
  readonly tokens: Pick<Authenticator, "refresh" | "isValid">;
  /** Open streams and long polls. */
  readonly streams: Set<OpenStream>;
  /** Set while the server shuts down. Every response then closes its connection. */
  closing: boolean;
}

export interface OpenStream {
  /** Ends it if its token has ended or lost a permission. The client can reconnect. */
  checkToken(): void;
}

/** An exchange that can send a response of bounded size in parts, without backpressure. */
export interface ChunkedResponse {
  /**
   * Sends the next part of a 200 response.
   * @param head - is sent with the first part
   * @param pieces - the content, which must not be empty
   */
  sendChunk(head: string, pieces: readonly Uint8Array[], isFinal: boolean): void;
}

/** An exchange that can wait on purpose, under fastify and on the fast path. */
export interface LongPoll {
  readonly isDisconnected: boolean;
  /** Registers a long-lived request. It ends if its token loses a permission, and is not logged as slow. */
  disconnectOnRevocation(): void;
}

/** The headers of a request. */
export interface RequestFields {
  /** Keyed by lower-case name. */
  readonly headers: IncomingHttpHeaders;
  readonly contentType: string | undefined;
}

/**
 * One request and its response. Handlers respond only through this class, so they work alike under fastify
 * and on the fast path.
 *
 * A `head` is a string of header lines in wire format, each ending in CRLF. Untrusted text must pass through
 * `fieldValue` before it is added to one.
 */
export abstract class Exchange implements AccountedRequest, Requester {
  readonly method: string;
  readonly headers: IncomingHttpHeaders;
  readonly contentType: string | undefined;
  readonly target: Target;
  readonly requestId: string;
  permissions: Permissions = fullPermissions;
  /** The IP address of the connection's peer. */
  address: string | undefined = undefined;
  /** Present if the request is audited. */
  audit: RequestAudit | undefined = undefined;
  /** The origin to allow in the CORS headers. */
  allowedOrigin: string | undefined = undefined;
  /** Bytes reserved in the body budget. */
  reservedBytes = 0;
  hasWaited = false;
  /** Frees the request's place in its protocol's limit. It does so while it waits for a shard or a change. */
  freePlace: (() => void) | undefined = undefined;
  /** Runs the handler again; absent if the request may change something. */
  serveAgain: (() => void) | undefined = undefined;
  /** See `DeferredRead.isBlocking`. */
  isBlocking: () => boolean = never;
  /** The request's `timeout`, once its handler has parsed it. */
  timeoutMs = 0;
  /** See `Service.statusOf`. */
  statusOf: ((code: Code) => number) | undefined = undefined;
  /** The request waits on purpose, so it is never slow. */
  isLongPoll = false;
  /** The principal's account, from `admit` on. Absent if the request is exempt. */
  account: Account | undefined = undefined;
  isRenewal = false;
  job: AccountedRequest["job"] = undefined;
  /** When its account began to hold the request; absent if it has not. */
  #heldSinceMs: number | undefined = undefined;
  /** The handler, while the request waits for its account. */
  #serve: (() => void) | undefined = undefined;
  /** The account has started the request, and awaits its completion. */
  #isInFlight = false;
  #countedOperations = 1;
  #lastCall: CallTiming | undefined = undefined;
  #failedOutcome: Outcome | undefined = undefined;
  #admissionDeadlineMs: number | undefined = undefined;
  readonly #options: ExchangeOptions;
  readonly #startMs: number;
  #ended = false;
  /** Whether the connection closes after this response. */
  #closing = false;

  constructor(
    method: string,
    { headers, contentType }: RequestFields,
    target: Target,
    requestId: string,
    options: ExchangeOptions,
  ) {
    this.method = method;
    this.headers = headers;
    this.contentType = contentType;
    this.target = target;
    this.requestId = requestId;
    this.#options = options;
    this.#startMs = options.clock.nowMs();
  }

  /**
   * Sends the response.
   * @param body - empty if the response must have none
   * @param last - whether to close the connection afterwards
   */
  protected abstract send(status: number, head: string, body: Uint8Array | string, last: boolean): void;

  get resource(): Registered | undefined {
    return this.target.name === undefined ? undefined : resources[this.target.name];
  }

  get operation(): Operation | undefined {
    return operationOf(this.resource, this.method);
  }

  /**
   * Parses the query string.
   * @param more - parameters to allow in addition to the operation's own
   * @throws Problem bad_parameter
   */
  query(...more: readonly QueryName[]): Query {
    const { query = [], repeats } = this.operation ?? {};
    return Query.parse(this.target.query, more.length === 0 ? query : [...more, ...query], repeats);
  }

  /** Whether the request changes data or the cluster. Its error response then includes an `outcome`. */
  get isWrite(): boolean {
    const { method, target } = this;
    const kind = this.resource?.kind;
    const isStateful =
      kind === "key" || kind === "data" || kind === "admin" || target.compatRoute !== undefined;
    return isStateful && method !== "GET" && method !== "HEAD" && method !== "OPTIONS";
  }

  /**
   * The admission point of HTTP: runs the handler when the principal's account starts the request, or
   * responds with the account's rejection. Never throws.
   * @param nowMs - by default, the request has just arrived
   */
  admit(bodyBytes: number, serve: () => void, nowMs: number = this.#startMs): void {
    if (this.method === "GET") this.serveAgain = serve;
    this.#serve = serve;
    const metering = meteringOf(this.target, this.method, this.headers);
    if (metering === "exempt") return this.start();
    this.isRenewal = metering === "renewal";
    this.account = this.#options.accounts.of(this.permissions.principal);
    this.account.admit(this, bodyBytes, nowMs);
  }

  get isRebuild(): boolean {
    return this.headers["kvorum-rebuild"] === "1" && allows(this.permissions, "admin");
  }

  get work(): Work {
    return workOf(this.target, this.method);
  }

  patienceMs(): number {
    this.#heldSinceMs = this.clock.nowMs();
    // The handler reports a malformed query, and each compatibility API parses its own.
    return Query.timeoutMsIn(this.target.query);
  }

  /** Deducts from the request's timeout the time for which its account has held it. */
  remainderOf(timeoutMs: number): number {
    if (this.#heldSinceMs === undefined) return timeoutMs;
    return Math.max(1, Math.floor(this.#heldSinceMs + timeoutMs - this.clock.nowMs()));
  }

  start(): void {
    const serve = this.#serve;
    this.#serve = undefined;
    this.#isInFlight = true;
    try {
      if (this.#heldSinceMs === undefined) serve?.();
      else if (this.isDisconnected) this.complete();
      else if (this.confirmToken()) serve?.();
    } catch (error) {
      this.failWith(error);
    }
  }

  /**
   * A request that has waited must not run with a permission that its token has lost meanwhile (R83). The
   * client's retry is judged by the present permissions.
   * @returns false if the request has failed
   */
  confirmToken(): boolean {
    if (this.#options.tokens.refresh(this.permissions) !== undefined) return true;
    this.fail(
      new Problem("unavailable", "the token has ended or lost a permission while the request waited"),
    );
    return false;
  }

  /** A handler must not start after this: it would miss the `close` event, and find an empty request. */
  protected get isDisconnected(): boolean {
    return false;
  }

  /** Whether the client has disconnected, or has closed its side, which looks the same (R90). */
  hasClientEnded(): boolean {
    return this.isDisconnected;
  }

  reject(failure: Failure): void {
    this.account = undefined;
    this.fail(problemOf(failure, ""));
  }

  /** Reports how many operations the request has. A handler that runs again may repeat the call. */
  countOperations(count: number): void {
    if (count <= this.#countedOperations) return;
    this.account?.addOperations(count - this.#countedOperations);
    this.#countedOperations = count;
  }

  /** The completion point of HTTP; see `Account.complete`. Only the first call counts. */
  protected complete(isServed = false, nowMs?: number): void {
    if (!this.#isInFlight) return;
    this.#isInFlight = false;
    this.account?.complete(this, isServed, nowMs);
  }

  /** Sends the response, unless one was already sent. For HEAD only the length of the body is sent. */
  respond(status: number, head: string, body: Uint8Array | string): void {
    if (this.#ended) return;
    if (status === 204 || status === 304) {
      this.send(status, this.completeResponseHead(status, head), noBytes, this.last);
      return;
    }
    const bytes = typeof body === "string" ? Buffer.byteLength(body) : body.length;
    if (status === 200 && this.#readsData && !this.admitRead(bytes)) return;
    const nowMs = this.#options.clock.nowMs();
    if (this.method !== "HEAD") this.account?.sent(bytes, nowMs);
    const completeHead = this.completeResponseHead(status, `${head}Content-Length: ${bytes}\r\n`, nowMs);
    this.send(status, completeHead, this.method === "HEAD" ? noBytes : body, this.last);
  }

  json(status: number, head: string, value: unknown): void {
    this.respond(status, `${head}Content-Type: application/json\r\n`, JSON.stringify(value));
  }

  fail(problem: Problem): void {
    const { code, more } = problem;
    let head = more.head ?? "";
    if (!head.includes("Kvorum-Served-By:")) head += `Kvorum-Served-By: ${this.#options.ownName}\r\n`;
    if (more.retryAfterMs !== undefined) {
      head += `Retry-After: ${Math.max(1, Math.ceil(more.retryAfterMs / 1000))}\r\n`;
    }
    if (more.close === true) this.#closing = true;
    head += `Content-Type: application/problem+json\r\nKvorum-Code: ${code}\r\nCache-Control: no-store\r\n`;
    this.#failedOutcome = this.#outcomeOf(problem);
    this.audit?.failed(code, this.#failedOutcome);
    const status = this.statusOf?.(code) ?? errorCodes[code].status;
    const fields = problemFields(problem, this.requestId, this.#failedOutcome, this.headers);
    this.respond(status, head, JSON.stringify({ ...fields, status }));
  }

  /** Responds with a thrown `Problem`. Any other error is a bug, which is logged and sent as `internal`. */
  failWith(error: unknown): void {
    if (error instanceof Problem) return this.fail(error);
    const fields = { err: error, request_id: this.requestId };
    reportException(this.#options.logger, "http", fields, "request handler failed");
    this.fail(new Problem("internal", "unexpected error; search the server's log for the request_id"));
  }

  /**
   * Checks that a response of this size fits the limit on unread responses (R41). If it does not, the request
   * is served again later, or fails with `too_busy` after its timeout. `respond` checks this itself; a
   * handler calls it earlier to avoid building a response in vain.
   * @returns false if the caller must drop its response
   */
  admitRead(bytes: number): boolean {
    const { unread, clock } = this.#options;
    const { serveAgain, isBlocking } = this;
    if (serveAgain === undefined || isBlocking() || unread.admits(bytes)) return true;
    this.release();
    this.#admissionDeadlineMs ??= clock.nowMs() + this.timeoutMs;
    const reject = (): void =>
      this.fail(
        new Problem("too_busy", tooMuchUnreadText, { rejectedBy: "unread_responses", retryAfterMs: 1_000 }),
      );
    const retry = (): void => {
      if (this.confirmToken()) serveAgain();
    };
    unread.defer({ bytes, deadlineMs: this.#admissionDeadlineMs, isBlocking, retry, reject });
    return false;
  }

  /**
   * Reserves memory for partial results until the response is sent.
   * @returns false if they do not fit
   */
  reserve(bytes: number, limitBytes: number): boolean {
    // Nothing would release a reservation made after the response.
    return !this.#ended && this.#options.budget.reserve(this, bytes, limitBytes);
  }

  beginWait({ bytes }: RouterLimits): boolean {
    if (!this.#options.budget.beginWait(this, bytes)) return false;
    this.job?.leaveWindow();
    this.freePlace?.();
    return true;
  }

  /** Releases the request's reservation, after the response or a disconnect. */
  release(): void {
    if (this.reservedBytes > 0) this.#options.budget.release(this);
  }

  /** Keeps the call that has just ended for the slow log, if the response is sent after its callback. */
  keepEndedCall(): void {
    this.#lastCall = this.#options.slowLog?.endedCall();
  }

  protected get clock(): Clock {
    return this.#options.clock;
  }

  protected get last(): boolean {
    return this.#closing || this.#options.closing;
  }

  /**
   * Records that the request has its response, and its metrics. Called once, when the head is sent.
   * @returns `head` plus the headers that every response has
   */
  protected completeResponseHead(status: number, head: string, nowMs: number = this.clock.nowMs()): string {
    this.#ended = true;
    const ms = nowMs - this.#startMs;
    this.#options.metrics.count(
      this.target.name ?? this.target.compatRoute ?? "none",
      this.method,
      status,
      ms,
    );
    const { slowLog } = this.#options;
    if (slowLog !== undefined && ms >= slowLog.thresholdMs) this.#logSlow(slowLog, status, head);
    this.release();
    this.complete(status < 429, nowMs);
    this.audit?.responded(status, head);
    let completeHead = `${head}Kvorum-Request-Id: ${this.requestId}\r\n`;
    if (this.allowedOrigin !== undefined) completeHead += originHead(this.allowedOrigin);
    if (this.headers["kvorum-trace"] === "1") completeHead += timingHead(ms, head);
    if (namesCluster(this.headers, this.#options.cache))
      completeHead += `Kvorum-Cluster: ${this.#options.cache.clusterId}\r\n`;
    if (this.headers["kvorum-routed"] === "1") {
      const { load } = this.#options;
      load.routedOperations += this.#countedOperations;
      if (load.isSaturated) completeHead += "Kvorum-Saturated: true\r\n";
    }
    return completeHead;
  }

  /** Names the route, not the URL, which may contain a key or a token. */
  #logSlow(slowLog: SlowLog, status: number, head: string): void {
    const { name, compatRoute } = this.target;
    // Each request inside a multiplexed one is logged by itself.
    if (this.isLongPoll || name === "watch" || name === "multiplex") return;
    const describe = (): SlowRequestName => ({
      by: this.permissions.principal.name,
      method: this.method,
      resource: name ?? compatRoute ?? "none",
      status,
      code: /^Kvorum-Code: (\w+)/m.exec(head)?.[1],
      outcome: this.#failedOutcome,
      request_id: this.requestId,
      traceparent: readTraceparent(this.headers["traceparent"]),
    });
    slowLog.add(this.#startMs, describe, this.#lastCall);
  }

  protected get ended(): boolean {
    return this.#ended;
  }

  /** Pages and the admin API are excluded: an operator needs them most when the node is overloaded. */
  get #readsData(): boolean {
    const kind = this.resource?.kind;
    return this.method === "GET" && kind !== "page" && kind !== "admin";
  }

  /** Only failed writes have an outcome. One that was rejected before the router was not applied. */
  #outcomeOf(problem: Problem): Outcome | undefined {
    if (!this.isWrite) return problem.more.outcome;
    return problem.more.outcome ?? (problem.code === "internal" ? "unknown" : "not_applied");
  }
}

const never = (): boolean => false;

/**
 * Guards against header injection.
 * @throws Error if a character is invalid in a header value
 */
export function fieldValue(text: string): string {
  if (/[^\t\x20-\x7e\x80-\xff]/.test(text)) throw new Error("invalid character in a header value");
  return text;
}

const exposedHeaders = ["Date", ...Object.keys(responseHeaders)].join(", ");

function originHead(origin: string): string {
  return `Access-Control-Allow-Origin: ${fieldValue(origin)}\r\nAccess-Control-Expose-Headers: ${exposedHeaders}\r\nVary: Origin\r\n`;
}

function timingHead(ms: number, head: string): string {
  const shard = /^Kvorum-Shard: (.*)$/m.exec(head)?.[1];
  return `Server-Timing: total;dur=${ms.toFixed(2)}${shard === undefined ? "" : `, shard;desc="${shard}"`}\r\n`;
}
