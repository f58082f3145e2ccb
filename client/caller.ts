import { msOf } from "./duration.ts";
import { type Attempt, type Code, KvorumError } from "./errors.ts";
import { type Failure, failureOfAnswer, failureOfError } from "./failure.ts";
import { WriteIds } from "./ids.ts";
import type { Seams } from "./seams.ts";
import type { Call, Write } from "./types.ts";
import { pause, within } from "./within.ts";

export type { Failure };

/** Before all addresses are asked again, ms: doubled each time. */
const pauseMsMin = 50;
const pauseMsMax = 1_000;
/** Servers take no longer deadline, ms. */
const serverMsMax = 60_000;
/** So much at most a server's deadline lies before ours: it knows what became of a write. */
const answerMsMax = 500;

export type Query = Readonly<Record<string, string | number | boolean | undefined>>;

export interface Request {
  readonly method: "GET" | "PUT" | "POST" | "DELETE" | "PATCH";
  /** From `/v1` on, escaped; it may have a query. */
  readonly path: string;
  readonly query?: Query | undefined;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array;
  /** To be done once: it goes out under an id. All others can be repeated without one. */
  readonly once?: boolean;
  /** Codes that are answers here, and no failures. */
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

/** What is given to a call, besides the request. */
export interface CallOptions extends Call {
  readonly idempotencyKey?: string | undefined;
}

/**
 * Asks the cluster: one address after the other, and all of them again, until somebody answers or the time is over. Calls
 * begin with the address that answered last.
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

  /** @returns the whole answer @throws KvorumError, or the reason of the signal */
  call(request: Request, options: CallOptions = {}): Promise<Reply> {
    return this.open(request, options, replyOf);
  }

  /** @param read - what it takes of the answer is part of the call, and repeated with it */
  async open<T>(request: Request, options: CallOptions, read: (answer: R) => Promise<T>): Promise<T> {
    const { urls, retry, seams, goesOn } = this.#options;
    const { nowMs } = seams;
    const endMs = nowMs() + this.timeoutMs(options);
    const trial = new Trial(request, options.idempotencyKey ?? (request.once ? this.#ids.next() : undefined));
    const first = this.#first;
    const restsUntilMs: number[] = [];
    for (let turn = 0, pauseMs = pauseMsMin; ; turn++) {
      const at = (first + turn) % urls.length;
      const url = urls[at] ?? "";
      const startMs = nowMs();
      // Those behind it get their turn, too.
      const shareMs = (endMs - startMs) / (retry ? urls.length - (turn % urls.length) : 1);
      const tried = await this.#attempt(url, shareMs, trial, options, read);
      if ("answer" in tried) {
        this.#first = at;
        return tried.answer;
      }
      const isIdOff =
        options.idempotencyKey === undefined && trial.refusesId(tried) && this.#ids.isOff(trial.id);
      trial.note(tried, { url, code: tried.label, ms: Math.round(nowMs() - startMs) });
      if (isIdOff) trial.id = this.#ids.next();
      else if (!(goesOn?.(tried, url) ?? (retry && tried.retryable))) throw trial.failure(tried);
      restsUntilMs[at] = nowMs() + tried.retryAfterMs;
      const isRound = (turn + 1) % urls.length === 0;
      const restMs = (restsUntilMs[(at + 1) % urls.length] ?? 0) - nowMs();
      const waitMs = Math.max(restMs, isRound && !isIdOff ? this.jittered(pauseMs) : 0);
      if (isRound) pauseMs = Math.min(2 * pauseMs, pauseMsMax);
      if (nowMs() + waitMs >= endMs) throw trial.failure(tried);
      if (waitMs > 0) await pause(seams, waitMs, options.signal);
    }
  }

  /** For a whole call. */
  timeoutMs({ timeout }: Call): number {
    return timeout === undefined ? this.#options.timeoutMs : msOf(timeout);
  }

  /** When a TTL that is set now will end, by the servers' clock. */
  expiryOf({ ttl }: Pick<Write, "ttl">): Date | undefined {
    return ttl === undefined ? undefined : new Date(this.#ids.nowMs + msOf(ttl));
  }

  /** Half of it to all of it: clients that failed together are not to come back together. */
  jittered(ms: number): number {
    return (ms * (256 + Number.parseInt(this.seams.hex(1), 16))) / 512;
  }

  /** Asks one address. @throws the reason of the caller's signal */
  async #attempt<T>(
    url: string,
    ms: number,
    { request, id }: Trial,
    { signal, trace }: CallOptions,
    read: (answer: R) => Promise<T>,
  ): Promise<{ readonly answer: T } | Failure> {
    const { method, path, query, body = null, accepts } = request;
    const headers = this.#options.newHeaders(request.headers);
    if (id) headers.set("idempotency-key", id);
    if (trace !== undefined) headers.set("kvorum-trace", "1");
    const timeout = `${Math.max(1, Math.floor(Math.min(serverMsMax, ms - Math.min(answerMsMax, ms / 10))))}ms`;
    const target = `${url}${path}${path.includes("?") ? "&" : "?"}${queryText({ ...query, timeout })}`;
    try {
      return await within(this.seams, ms, signal, async (ended) => {
        const token = await this.#options.token();
        if (token !== undefined) headers.set("authorization", `Bearer ${token}`);
        const answer = await this.#options.fetch(target, { method, headers, body, signal: ended });
        this.#ids.follow(answer.headers.get("date"));
        trace?.(answer.headers.get("server-timing") ?? "");
        const code = answer.headers.get("kvorum-code") as Code;
        if (answer.ok || accepts?.includes(code)) return { answer: await read(answer) };
        return failureOfAnswer(answer.status, await answer.text());
      });
    } catch (error) {
      signal?.throwIfAborted();
      return failureOfError(error);
    }
  }
}

/** One request and what has come of it so far. */
class Trial {
  declare readonly request: Request;
  /** Empty: it needs none. */
  declare id: string;
  readonly #attempts: Attempt[] = [];
  /** It may have been applied, as far as earlier attempts tell. */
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
    if (this.#inDoubt || failure.isPartial || this.refusesId(failure)) this.#isIdUnused = false;
  }

  /** A server refuses the id itself, and no other has taken it. */
  refusesId({ code }: Failure): boolean {
    return this.#isIdUnused && (code === "bad_parameter" || code === "idempotency_expired");
  }

  failure(last: Failure): KvorumError {
    const { method, path, once } = this.request;
    // Under its id a write has one answer, whichever attempt hears it. Other refusals tell of their attempt alone.
    const isSettled = last.status === 409 || last.status === 412;
    const outcome = this.#inDoubt && !isSettled ? "unknown" : last.outcome;
    const isWrite = once || (method !== "GET" && method !== "POST");
    return new KvorumError(last.code, `${method} ${path}: ${last.detail}${this.#tale()}`, {
      ...last,
      attempts: this.#attempts,
      outcome: isWrite ? outcome : undefined,
    });
  }

  /** What was tried, the same together. */
  #tale(): string {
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
