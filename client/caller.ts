import { msOf } from "./duration.ts";
import { type Attempt, type Code, KvorumError } from "./errors.ts";
import { type Failure, failureOfError, failureOfResponse } from "./failure.ts";
import { WriteIds } from "./ids.ts";
import type { Seams } from "./seams.ts";
import type { Call, Write } from "./types.ts";
import { pause, within } from "./within.ts";

export type { Failure };

/** Bounds of the exponential backoff between rounds through all addresses. */
const pauseMsMin = 50;
const pauseMsMax = 1_000;
/** The longest timeout that servers accept. */
const serverMsMax = 60_000;
/**
 * The server's timeout is shorter than the client's by up to this much, so that it can still report a write's outcome.
 */
const responseMarginMsMax = 500;

export type Query = Readonly<Record<string, string | number | boolean | undefined>>;

export interface Request {
  readonly method: "GET" | "PUT" | "POST" | "DELETE" | "PATCH";
  /** The escaped path, starting with `/v1`. It may include a query. */
  readonly path: string;
  readonly query?: Query | undefined;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array;
  /** The request needs an idempotency key. All other requests are safe to repeat without one. */
  readonly once?: boolean;
  /** Error codes that are returned as responses instead of thrown. */
  readonly accepts?: readonly Code[];
}

export interface Reply {
  readonly status: number;
  readonly headers: Pick<Headers, "get">;
  readonly body: Uint8Array;
}

/** The part of `Response` that a caller uses. */
export interface HttpResponse extends Pick<Response, "ok" | "status" | "text" | "arrayBuffer"> {
  readonly headers: Pick<Headers, "get">;
}

/** A `Headers` object, or a `Map`. */
export interface HeaderList extends Iterable<[string, string]> {
  set(name: string, value: string): void;
}

export interface HttpInit {
  readonly method: string;
  readonly headers: HeaderList;
  readonly body: string | Uint8Array | null;
  readonly signal: AbortSignal;
}

export interface CallerOptions<R> {
  readonly urls: readonly string[];
  readonly token: () => string | undefined | Promise<string | undefined>;
  readonly timeoutMs: number;
  readonly retry: boolean;
  readonly seams: Omit<Seams, "fetch">;
  readonly fetch: (url: string, init: HttpInit) => Promise<R>;
  /** Injected with `fetch`: the global `Headers` makes Node load all of its `fetch`, which slows a short-lived process. */
  readonly newHeaders: (init: Request["headers"]) => HeaderList;
  /** The index of the address to try first. Default: a random one, so that clients spread over the nodes. */
  readonly first?: number;
  /** Decides whether to go on after a failed attempt. Default: if the failure is retryable. */
  readonly goesOn?: (failure: Failure, url: string) => boolean;
}

export interface CallOptions extends Call {
  readonly idempotencyKey?: string | undefined;
}

/**
 * Sends requests with failover: tries the addresses in turn, with backoff between rounds, until one succeeds or the
 * call times out. A call starts with the address that last succeeded.
 */
export class Caller<R extends HttpResponse = Response> {
  declare readonly seams: Omit<Seams, "fetch">;
  readonly #options: CallerOptions<R>;
  readonly #ids: WriteIds;
  #first: number;

  constructor(options: CallerOptions<R>) {
    this.#options = options;
    this.seams = options.seams;
    this.#ids = new WriteIds(options.seams);
    this.#first = options.first ?? Number.parseInt(options.seams.hex(3), 16) % options.urls.length;
  }

  /** @returns the complete response @throws KvorumError, or the signal's reason */
  call(request: Request, options: CallOptions = {}): Promise<Reply> {
    return this.open(request, options, replyOf);
  }

  /** @param read - consumes the response. It is part of the attempt, so it is timed and retried with it. */
  async open<T>(request: Request, options: CallOptions, read: (response: R) => Promise<T>): Promise<T> {
    const { urls, retry, seams, goesOn } = this.#options;
    const { nowMs } = seams;
    const endMs = nowMs() + this.timeoutMs(options);
    const state = new CallState(
      request,
      options.idempotencyKey ?? (request.once ? this.#ids.next() : undefined),
    );
    const first = this.#first;
    const retryAtMs: number[] = [];
    for (let turn = 0, pauseMs = pauseMsMin; ; turn++) {
      const at = (first + turn) % urls.length;
      const url = urls[at] ?? "";
      const startMs = nowMs();
      // Leave time for the remaining addresses of this round.
      const shareMs = (endMs - startMs) / (retry ? urls.length - (turn % urls.length) : 1);
      const tried = await this.#attempt(url, shareMs, state, options, read);
      if ("result" in tried) {
        this.#first = at;
        return tried.result;
      }
      const isIdSkewed =
        options.idempotencyKey === undefined && state.rejectsId(tried) && this.#ids.isSkewed(state.id);
      state.note(tried, { url, code: tried.label, ms: Math.round(nowMs() - startMs) });
      if (isIdSkewed) state.id = this.#ids.next();
      else if (!(goesOn?.(tried, url) ?? (retry && tried.retryable))) throw state.failure(tried);
      retryAtMs[at] = nowMs() + tried.retryAfterMs;
      const isRound = (turn + 1) % urls.length === 0;
      const retryInMs = (retryAtMs[(at + 1) % urls.length] ?? 0) - nowMs();
      const waitMs = Math.max(retryInMs, isRound && !isIdSkewed ? this.jittered(pauseMs) : 0);
      if (isRound) pauseMs = Math.min(2 * pauseMs, pauseMsMax);
      if (nowMs() + waitMs >= endMs) throw state.failure(tried);
      if (waitMs > 0) await pause(seams, waitMs, options.signal);
    }
  }

  /** The time limit of a whole call. */
  timeoutMs({ timeout }: Call): number {
    return timeout === undefined ? this.#options.timeoutMs : msOf(timeout);
  }

  /** When a TTL that is set now expires, by the servers' clock. */
  expiryOf({ ttl }: Pick<Write, "ttl">): Date | undefined {
    return ttl === undefined ? undefined : new Date(this.#ids.nowMs + msOf(ttl));
  }

  /** Returns 50 to 100 % of `ms`, so that clients that failed together do not retry together. */
  jittered(ms: number): number {
    return (ms * (256 + Number.parseInt(this.seams.hex(1), 16))) / 512;
  }

  /** Makes one attempt at one address. @throws the reason of the caller's signal */
  async #attempt<T>(
    url: string,
    ms: number,
    { request, id }: CallState,
    { signal, trace }: CallOptions,
    read: (response: R) => Promise<T>,
  ): Promise<{ readonly result: T } | Failure> {
    const { method, path, query, body = null, accepts } = request;
    const headers = this.#options.newHeaders(request.headers);
    if (id) headers.set("idempotency-key", id);
    if (trace !== undefined) headers.set("kvorum-trace", "1");
    const timeout = `${Math.max(1, Math.floor(Math.min(serverMsMax, ms - Math.min(responseMarginMsMax, ms / 10))))}ms`;
    const target = `${url}${path}${path.includes("?") ? "&" : "?"}${queryText({ ...query, timeout })}`;
    try {
      return await within(this.seams, ms, signal, async (ended) => {
        const token = await this.#options.token();
        if (token !== undefined) headers.set("authorization", `Bearer ${token}`);
        const response = await this.#options.fetch(target, { method, headers, body, signal: ended });
        this.#ids.follow(response.headers.get("date"));
        trace?.(response.headers.get("server-timing") ?? "");
        const code = response.headers.get("kvorum-code") as Code;
        if (response.ok || accepts?.includes(code)) return { result: await read(response) };
        return failureOfResponse(response.status, await response.text());
      });
    } catch (error) {
      signal?.throwIfAborted();
      return failureOfError(error);
    }
  }
}

/** One request and the history of its attempts. */
class CallState {
  declare readonly request: Request;
  /** The idempotency key; empty if none is needed. */
  declare id: string;
  readonly #attempts: Attempt[] = [];
  /** An earlier attempt may have been applied. */
  #inDoubt = false;
  /** No attempt so far has had any effect, so the ID may still be replaced. */
  #isIdUnused: boolean;

  constructor(request: Request, id = "") {
    this.request = request;
    this.id = id;
    this.#isIdUnused = id !== "";
  }

  note(failure: Failure, attempt: Attempt): void {
    this.#attempts.push(attempt);
    if (failure.outcome === "unknown") this.#inDoubt = true;
    // An ID is replaced at most once.
    if (this.#inDoubt || failure.isPartial || this.rejectsId(failure)) this.#isIdUnused = false;
  }

  /** Whether the failure may be a rejection of the idempotency key, which no attempt has used yet. */
  rejectsId({ code }: Failure): boolean {
    return this.#isIdUnused && (code === "bad_parameter" || code === "idempotency_expired");
  }

  failure(last: Failure): KvorumError {
    const { method, path, once } = this.request;
    // A 409 or 412 is the recorded result for the idempotency key, so it covers all attempts. Other errors do not.
    const isSettled = last.status === 409 || last.status === 412;
    const outcome = this.#inDoubt && !isSettled ? "unknown" : last.outcome;
    const isWrite = once || (method !== "GET" && method !== "POST");
    return new KvorumError(last.code, `${method} ${path}: ${last.detail}${this.#attemptSummary()}`, {
      ...last,
      attempts: this.#attempts,
      outcome: isWrite ? outcome : undefined,
    });
  }

  /** Lists the attempts, grouping identical ones. */
  #attemptSummary(): string {
    const counts = new Map<string, number>();
    for (const { url, code } of this.#attempts) {
      const what = `${url} ${code}`;
      counts.set(what, (counts.get(what) ?? 0) + 1);
    }
    return ` (${[...counts].map(([what, count]) => (count === 1 ? what : `${what} × ${count}`)).join(", ")})`;
  }
}

/** Reads the complete response. */
export async function replyOf(response: HttpResponse): Promise<Reply> {
  return {
    status: response.status,
    headers: response.headers,
    body: new Uint8Array(await response.arrayBuffer()),
  };
}

function queryText(query: Query): string {
  return Object.entries(query)
    .flatMap(([name, value]) => (value === undefined ? [] : `${name}=${encodeURIComponent(value)}`))
    .join("&");
}
