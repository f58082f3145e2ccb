import type { IncomingHttpHeaders } from "node:http";
import { errorCodes, noBytes, type Outcome } from "#proto";
import type { Clock, Logger } from "#runtime";
import type { Operation } from "../api/operation.ts";
import { answerHeaders, type QueryName } from "../api/parameters.ts";
import { Problem, problemJson } from "../api/problem.ts";
import { operationOf, type Registered, resources } from "../api/resources.ts";
import { fullGrant, type Grant } from "../auth/access.ts";
import type { BodyBudget } from "../request/body.ts";
import { Query } from "../request/query.ts";
import type { Target } from "../request/target.ts";
import type { HttpMetrics } from "./metrics.ts";
import { tooMuchUnreadText, type UnreadAnswers } from "./unread.ts";

/** What all exchanges of a server share. */
export interface ExchangeOptions {
  /** Named in answers that no shard's node gave. */
  readonly ownName: string;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: HttpMetrics;
  readonly budget: BodyBudget;
  readonly unread: UnreadAnswers;
  /** What has no end, or waits for something to happen. */
  readonly streams: Set<OpenStream>;
  /** The server is stopping: no connection is kept. */
  closing: boolean;
}

export interface OpenStream {
  /** What it came in by. */
  readonly authorization: string | undefined;
  /** Ends it with its connection; the client may ask again. */
  cut(): void;
}

/** What a request says of itself besides method and target. */
export interface RequestFields {
  /** By lower-case names. */
  readonly headers: IncomingHttpHeaders;
  readonly contentType: string | undefined;
}

/**
 * One request and its answer: what is known of it all the way, and the only place where answers are made.
 *
 * A `head` is header fields as they go on the wire, each line with its CRLF. What comes from outside goes into one
 * through `fieldValue`.
 */
export abstract class Exchange {
  readonly method: string;
  readonly headers: IncomingHttpHeaders;
  readonly contentType: string | undefined;
  readonly target: Target;
  readonly requestId: string;
  grant: Grant = fullGrant;
  /** The origin of a page that may read the answer. */
  allowedOrigin: string | undefined = undefined;
  /** Bytes taken from the budget for bodies, to be given back. */
  reservedBytes = 0;
  /** Runs the handler again; absent if the request may change something. */
  serveAgain: (() => void) | undefined = undefined;
  /** See `DeferredRead.isBlocking`. */
  isBlocking: () => boolean = never;
  /** The request's `timeout`, once its handler has parsed it. */
  timeoutMs = 0;
  #admissionDeadlineMs: number | undefined = undefined;
  readonly #options: ExchangeOptions;
  readonly #startMs: number;
  #ended = false;
  /** The connection ends with this answer. */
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
   * Puts the answer on its way.
   * @param body - empty where none may follow
   * @param last - the connection ends with it
   */
  protected abstract send(status: number, head: string, body: Uint8Array | string, last: boolean): void;

  get resource(): Registered | undefined {
    return this.target.name === undefined ? undefined : resources[this.target.name];
  }

  get operation(): Operation | undefined {
    return operationOf(this.resource, this.method);
  }

  /** What the query says. @param more - parameters besides the operation's own @throws Problem bad_parameter */
  query(...more: readonly QueryName[]): Query {
    const { query = [], repeats } = this.operation ?? {};
    return Query.parse(this.target.query, more.length === 0 ? query : [...more, ...query], repeats);
  }

  /** Of data or of the cluster: a failed one says what became of it. */
  get isWrite(): boolean {
    const { method, target } = this;
    const kind = this.resource?.kind;
    const isAboutState = kind === "key" || kind === "data" || kind === "admin" || target.form !== undefined;
    return isAboutState && method !== "GET" && method !== "HEAD" && method !== "OPTIONS";
  }

  /** @param body - left out for HEAD, but its length is told */
  answer(status: number, head: string, body: Uint8Array | string): void {
    if (this.#ended) return;
    if (status === 204 || status === 304) {
      this.send(status, this.begin(status, head), noBytes, this.last);
      return;
    }
    const bytes = typeof body === "string" ? Buffer.byteLength(body) : body.length;
    if (status === 200 && this.#readsData && !this.admitRead(bytes)) return;
    const whole = this.begin(status, `${head}Content-Length: ${bytes}\r\n`);
    this.send(status, whole, this.method === "HEAD" ? noBytes : body, this.last);
  }

  json(status: number, head: string, value: unknown): void {
    this.answer(status, `${head}Content-Type: application/json\r\n`, JSON.stringify(value));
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
    this.answer(
      errorCodes[code].status,
      head,
      problemJson(problem, this.requestId, this.#outcomeOf(problem)),
    );
  }

  /** Responds with a thrown `Problem`. Any other error is a bug: it is logged, and the response is `internal`. */
  failWith(error: unknown): void {
    if (error instanceof Problem) return this.fail(error);
    this.#options.logger.error({ err: error, request_id: this.requestId }, "request handler failed");
    this.fail(new Problem("internal", "unexpected error; search the server's log for the request_id"));
  }

  /**
   * Checks that clients have not left too much unread for a response of this size (R41). If they have, the request is
   * served again later, or fails with `too_busy` after its timeout. `answer` checks this itself; a handler calls it earlier
   * to avoid building a response in vain.
   * @returns false if the caller must drop its response
   */
  admitRead(bytes: number): boolean {
    const { unread, clock } = this.#options;
    const { serveAgain: retry, isBlocking } = this;
    if (retry === undefined || isBlocking() || unread.admits(bytes)) return true;
    this.release();
    this.#admissionDeadlineMs ??= clock.nowMs() + this.timeoutMs;
    const reject = (): void => this.fail(new Problem("too_busy", tooMuchUnreadText, { retryAfterMs: 1_000 }));
    unread.defer({ bytes, deadlineMs: this.#admissionDeadlineMs, isBlocking, retry, reject });
    return false;
  }

  /** Takes room for what the answer gathers, until it is given. @returns false: there is none */
  reserve(bytes: number, limitBytes: number): boolean {
    // Nothing would release a reservation made after the response.
    return !this.#ended && this.#options.budget.reserve(this, bytes, limitBytes);
  }

  /** Gives back what was taken for its body: it is answered, or its client has gone. */
  release(): void {
    if (this.reservedBytes > 0) this.#options.budget.release(this);
  }

  protected get clock(): Clock {
    return this.#options.clock;
  }

  protected get last(): boolean {
    return this.#closing || this.#options.closing;
  }

  /** Once an answer; of a stream, when its head is sent. @returns the head with what all answers have */
  protected begin(status: number, head: string): string {
    this.#ended = true;
    const ms = this.#options.clock.nowMs() - this.#startMs;
    this.#options.metrics.count(this.target.name ?? this.target.form ?? "none", this.method, status, ms);
    this.release();
    let whole = `${head}Kvorum-Request-Id: ${this.requestId}\r\n`;
    if (this.allowedOrigin !== undefined) whole += originHead(this.allowedOrigin);
    if (this.headers["kvorum-trace"] === "1") whole += timingHead(ms, head);
    return whole;
  }

  protected get ended(): boolean {
    return this.#ended;
  }

  /** Pages and the admin API are excluded: an operator needs them most when the node is overloaded. */
  get #readsData(): boolean {
    const kind = this.resource?.kind;
    return this.method === "GET" && kind !== "page" && kind !== "admin";
  }

  /** On failed writes only; what was refused before it reached the router was not applied. */
  #outcomeOf(problem: Problem): Outcome | undefined {
    if (!this.isWrite) return problem.more.outcome;
    return problem.more.outcome ?? (problem.code === "internal" ? "unknown" : "not_applied");
  }
}

const never = (): boolean => false;

/** @throws Error where a line could end in it: what follows would become a field of its own */
export function fieldValue(text: string): string {
  if (/[^\t\x20-\x7e\x80-\xff]/.test(text)) throw new Error("invalid character in a header value");
  return text;
}

const exposedHeaders = ["Date", ...Object.keys(answerHeaders)].join(", ");

function originHead(origin: string): string {
  return `Access-Control-Allow-Origin: ${fieldValue(origin)}\r\nAccess-Control-Expose-Headers: ${exposedHeaders}\r\nVary: Origin\r\n`;
}

function timingHead(ms: number, head: string): string {
  const shard = /^Kvorum-Shard: (.*)$/m.exec(head)?.[1];
  return `Server-Timing: total;dur=${ms.toFixed(2)}${shard === undefined ? "" : `, shard;desc="${shard}"`}\r\n`;
}
