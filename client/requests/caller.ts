import { msOf } from "../arguments/duration.ts";
import { type Attempt, type Code, KvorumError } from "../base/errors.ts";
import { type OutageOption, onOutage } from "../base/outage.ts";
import type { Seams } from "../base/seams.ts";
import { noTracer, type Span, type Tracer } from "../base/tracer.ts";
import type { Call, Write } from "../base/types.ts";
import { type Limit, pause, timedOut, within } from "../base/within.ts";
import { escapeKey } from "../values/bytes.ts";
import { Discovery, type LearntNode } from "./discovery.ts";
import { type Endpoint, Endpoints } from "./endpoints.ts";
import { type Failure, failureOfError, failureOfResponse, Unfinished } from "./failure.ts";
import { hedge, type Tried } from "./hedge.ts";
import { WriteIds } from "./ids.ts";
import { Leaders, type Route, type Routed } from "./leaders.ts";
import { addressOf, planRetry, type RetryPlan } from "./retry.ts";
import { WriteSession } from "./session.ts";
import {
  checkHeader,
  type HttpFetch,
  type HttpInit,
  type HttpResponse,
  type Reply,
  replyOf,
  withToken,
} from "./transport/http.ts";
import { Multiplexer, type Outgoing } from "./transport/multiplexer.ts";

export type { Failure, Reply };
export { replyOf };

/** The longest timeout that servers accept. */
const serverMsMax = 60_000;
/**
 * The server's timeout is shorter than the client's by up to this much, so that it can still report a write's
 * outcome.
 */
const responseMarginMsMax = 500;
/** An attempt gets at least a third of the remaining time, however many addresses are left. */
const sharesMax = 3;
/**
 * With one address, a renewal is hedged more often than other calls: it is cheap, and its failure loses a
 * lock or lease.
 */
const renewalSharesMax = 6;
/** With one address, the longest wait before another attempt. */
const stepMsMax = 20_000;
/** The shortest such wait for a continuation, whose timeout is only the remainder of its call's. */
const continuationStepMsMin = 3_000;
/** The time limit of a request for routes or addresses, and of a probe. */
const routesMs = 2_000;
/** The requests that the server accepts inside a multiplexed one, and in a client session. */
const sharedPath = /^\/v1(\/ks\/[^/]+)?\/(kv[/?]|txn$)/;
const transactionPath = /^\/v1(\/ks\/[^/]+)?\/txn$/;
/** A scan with a higher limit travels alone, because its page could delay the responses behind it. */
const sharedScanLimitMax = 100;
/** Grants and revocations, which the server accepts inside a multiplexed request too. */
const leasePath = /^\/v1\/leases(\/[^/]+)?$/;
const exclusivePost = /^\/v1(\/snapshots$|(\/ks\/[^/]+)?\/undo\?)/;

export type Query = Readonly<Record<string, string | number | boolean | undefined>>;

export interface Request extends Routed {
  readonly method: "GET" | "PUT" | "POST" | "DELETE" | "PATCH";
  readonly query?: Query | undefined;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array;
  /**
   * The request needs an idempotency key or a sequence number. All other requests are safe to repeat without
   * one.
   */
  readonly once?: boolean;
  /** The prefix of the view in which a caller's idempotency key commits once, whatever the keys are (R70). */
  readonly view?: string;
  /**
   * The result would not fit into the client's session. Its record would then be a row, for which the shard
   * would also look at each earlier write of the session.
   */
  readonly hasLongResult?: boolean;
  /**
   * A slow attempt stays in flight while the next address is tried. Under a burst of watches, abandoning one
   * would only move it to the end of another queue.
   */
  readonly hedging?: boolean;
  /** `open` starts at the node of the request's shard, as `call` always does. */
  readonly isRouted?: boolean;
  /** The number of operations of a batch, for its span. */
  readonly batchSize?: number;
  /** Error codes that are returned as responses instead of thrown. */
  readonly accepts?: readonly Code[];
}

export interface CallerOptions {
  readonly urls: readonly string[];
  readonly token: () => string | undefined | Promise<string | undefined>;
  readonly timeoutMs: number;
  readonly retry: boolean;
  readonly seams: Omit<Seams, "fetch">;
  readonly fetch: HttpFetch;
  /** Whether concurrent calls share HTTP requests. */
  readonly batching?: boolean;
  /** Whether a call for a key starts with the address of the key's leader. */
  readonly leaderRouting?: boolean;
  /** Whether calls also use the addresses that the nodes advertise. */
  readonly discovery?: boolean;
  /** Decides whether to go on after a failed attempt. Default: if the failure is retryable. */
  readonly goesOn?: (failure: Failure, url: string) => boolean;
  readonly tracer?: Tracer | undefined;
}

/** How one call is sent and retried, in place of the options of its `Caller`. The command sets it. */
export interface CallPolicy extends Required<Pick<CallerOptions, "seams" | "fetch" | "goesOn">> {
  /** The index of the address to try first. */
  readonly first: number;
  /** Whether a slow attempt at the only address may be joined by another. */
  readonly hedging: boolean;
}

export interface CallOptions extends Call, OutageOption {
  readonly idempotencyKey?: string | undefined;
  readonly action?: string | undefined;
}

/**
 * Consumes a successful response.
 * @param isInDoubt - tells whether another attempt may have been applied
 * @param replacesId - tells whether an `Unfinished` with this code gets a retry under a new idempotency key
 */
export type Reader<T> = (
  response: HttpResponse,
  isInDoubt: () => boolean,
  replacesId: (code?: string) => boolean,
) => Promise<T>;

/**
 * Sends requests with failover: tries the addresses in turn, with backoff between rounds, until one succeeds
 * or the call times out. A call starts with the address of its key's leader, or else with the one that last
 * succeeded. A single address may be a load balancer, so it gets hedged attempts in place of a failover (ADR
 * 42).
 */
export class Caller {
  declare readonly seams: Omit<Seams, "fetch">;
  declare readonly tracer: Tracer;
  /** For each snapshot that this client renews: when a request last named it, in monotonic time. */
  readonly snapshotReadMs: Map<unknown, number> = new Map();
  readonly leaders: Leaders | undefined;
  /** The number of requests that have succeeded. `close` waits for as long as it rises. */
  successes = 0;
  readonly #options: CallerOptions;
  readonly #ids: WriteIds;
  readonly #session: WriteSession = new WriteSession(() => this.seams.hex(8));
  readonly #discovery: Discovery | undefined;
  #endpoints: Endpoints;

  constructor(options: CallerOptions) {
    this.#options = options;
    this.seams = options.seams;
    this.tracer = options.tracer ?? noTracer;
    this.#ids = new WriteIds(options.seams);
    const { urls, seams, leaderRouting, discovery } = options;
    const given = urls.map((url) => this.#newEndpoint(url));
    this.#endpoints = new Endpoints(given, given.length, (bytes) => seams.hex(bytes));
    const get = (target: string, at?: number): Promise<Reply> => this.#getOnce(target, at);
    if (leaderRouting) this.leaders = new Leaders({ addresses: urls.length, nowMs: seams.nowMs, get });
    if (!discovery) return;
    const probe = (url: string, headers: HttpInit["headers"]): Promise<Reply> =>
      within(seams, { ms: routesMs }, undefined, async ({ signal }) =>
        replyOf(
          await this.tracer.untraced(() =>
            options.fetch(url, { method: "GET", headers, body: null, signal }),
          ),
        ),
      );
    const onChange = (up: readonly LearntNode[], known: readonly LearntNode[]): void =>
      this.#useNodes(up, known);
    this.#discovery = new Discovery({ urls, get, probe, onChange, warn: seams.warn });
  }

  #newEndpoint(url: string): Endpoint {
    const shared: CallerOptions = { ...this.#options, fetch: (to, init) => this.#fetch(url, to, init) };
    return { url, multiplexer: shared.batching ? new Multiplexer(url, shared) : undefined };
  }

  /** Lets new calls start at the nodes that are up. The given addresses come next, then the other nodes. */
  #useNodes(up: readonly LearntNode[], known: readonly LearntNode[]): void {
    const { urls, seams } = this.#options;
    const ordered = new Set([...up.map(({ url }) => url), ...urls, ...known.map(({ url }) => url)]);
    const all = [...ordered].map(
      (url) => this.#endpoints.all.find((endpoint) => endpoint.url === url) ?? this.#newEndpoint(url),
    );
    this.#endpoints = new Endpoints(all, up.length || urls.length, (bytes) => seams.hex(bytes));
    this.leaders?.onDiscovered(up.map(({ name }) => name));
  }

  /** Makes one short attempt at a request that no call waits for. */
  #getOnce(target: string, at: number = this.#endpoints.first): Promise<Reply> {
    const endpoints = this.#endpoints;
    const url = endpoints.urlAt(at);
    const outgoing = { method: "GET", target, headers: {}, body: null };
    return this.#sendAlone(url, outgoing, { ms: routesMs }, undefined, replyOf).catch((error: unknown) => {
      // The calls may all go to leaders, and then none would notice that this address is gone.
      endpoints.passOver(at);
      this.#discovery?.onFailure(url);
      throw error;
    });
  }

  /**
   * @returns the complete response
   * @throws KvorumError, or the signal's reason
   */
  call(request: Request, options: CallOptions = {}): Promise<Reply> {
    const isShared = sharedPath.test(request.path);
    // Even a short page of a level may take many reads.
    const isShortScan =
      Number(request.query?.["limit"]) <= sharedScanLimitMax &&
      /\/scan\?(?!.*&delimiter=)/.test(request.path);
    const mayShare = isShared || isShortScan || (request.method !== "GET" && leasePath.test(request.path));
    const route = this.leaders?.routeOf(request, this.seams.nowMs());
    const { signal } = options;
    const state = this.#begin(request, options, isShared && !request.hasLongResult);
    return this.#run(state, options, route?.at, async (at, outgoing, limit) => {
      const multiplexer = state.endpoints.all[at]?.multiplexer;
      outgoing.isScan = isShortScan;
      const isRouted = markRouted(outgoing, route, at);
      const reply = await (multiplexer && mayShare
        ? multiplexer.send(outgoing, limit, signal)
        : this.#sendAlone(state.endpoints.urlAt(at), outgoing, limit, signal, replyOf));
      if (isRouted && route) this.leaders?.onResponse(route, at, reply.headers);
      if (!isResult(request, options, reply)) {
        const failure = failureOfResponse(reply.status, reply.body, this.mayBeResent(request, reply));
        // The failure of a hedged attempt is returned only after the others have ended.
        mayWait(failure, options);
        return doubting(outgoing, failure);
      }
      if (route && request.once) this.leaders?.onWritten(route, reply.headers.get("kvorum-served-by"));
      if (state.id) this.#session.onWrite(this.seams.nowMs());
      return { result: reply };
    });
  }

  /** @param read - consumes the response. It is part of the attempt, so it is timed and retried with it. */
  open<T>(request: Request, options: CallOptions, read: Reader<T>, policy?: CallPolicy): Promise<T> {
    const state = this.#begin(request, options, false);
    state.policy = policy;
    const replacesId = (code?: string): boolean => !state.isInDoubt && this.#replacesId(state, options, code);
    const triedOf = async (response: HttpResponse): Promise<Tried<T>> => {
      if (isResult(request, options, response))
        return { result: await read(response, () => state.isInDoubt, replacesId) };
      const reply = await replyOf(response);
      return failureOfResponse(reply.status, reply.body, this.mayBeResent(request, reply));
    };
    const route = request.isRouted ? this.leaders?.routeOf(request, this.seams.nowMs()) : undefined;
    return this.#run(state, options, policy?.first ?? route?.at, (at, outgoing, limit) => {
      markRouted(outgoing, route, at);
      return this.#sendAlone(state.endpoints.urlAt(at), outgoing, limit, options.signal, triedOf, policy);
    });
  }

  /** Notes the use of a snapshot, and chooses how servers recognise the call's retries. */
  #begin(request: Request, options: CallOptions, allowsSession: boolean): CallState {
    const { idempotencyKey } = options;
    const snapshot = request.query?.["snapshot"];
    if (snapshot && this.snapshotReadMs.has(snapshot)) this.snapshotReadMs.set(snapshot, this.seams.nowMs());
    const endpoints = this.#endpoints;
    if (idempotencyKey !== undefined && request.view !== undefined)
      return new CallState(request, endpoints, this.#ids.next());
    if (idempotencyKey !== undefined || !request.once)
      return new CallState(request, endpoints, idempotencyKey);
    const sequence = allowsSession ? this.#session.begin(this.timeoutMs(options)) : 0;
    if (sequence === 0) return new CallState(request, endpoints, this.#ids.next());
    return new CallState(request, endpoints, "", sequence, this.#ids.nowMs);
  }

  /** Makes a call's attempts, in one span if the client has a tracer. */
  #run<T>(state: CallState, options: CallOptions, leader: number | undefined, send: Send<T>): Promise<T> {
    if (this.tracer === noTracer) return this.#retry(state, options, leader, send);
    const { method, path, query, batchSize } = state.request;
    return this.tracer.span({ kind: "call", method, path, query, batchSize }, (span) => {
      state.span = span;
      return this.#retry(state, options, leader, send);
    });
  }

  /** @param leader - the index of the address to try first, if the key's leader is known */
  async #retry<T>(
    state: CallState,
    options: CallOptions,
    leader: number | undefined,
    send: Send<T>,
  ): Promise<T> {
    const { retry } = this.#options;
    const { endpoints } = state;
    const { seams, goesOn } = state.policy ?? this.#options;
    const { nowMs } = seams;
    const timeoutMs = this.timeoutMs(options);
    const isHedged =
      (state.policy?.hedging ?? retry) && (endpoints.all.length === 1 || state.request.hedging);
    let plan: RetryPlan | undefined = {
      addresses: endpoints.all.length,
      stepMs: isHedged ? stepMsOf(state.request, timeoutMs) : Infinity,
      endMs: nowMs() + timeoutMs,
      first: leader ?? endpoints.first,
      rotation: 0,
      rounds: 0,
    };
    try {
      for (;;) {
        const startMs = nowMs();
        const tried: Tried<T> = await this.#attempt(state, options, plan, startMs, send);
        const at = addressOf(plan, tried.attempt);
        if ("result" in tried) {
          if (at !== leader) endpoints.first = at;
          this.successes += 1;
          return tried.result;
        }
        const url = endpoints.urlAt(at);
        const tookMs = nowMs() - startMs;
        if (tried.cause === timedOut) this.#options.fetch.onSilence?.(url, tookMs);
        // A node that is cut off from the cluster still responds, but only with errors.
        if (tried.status >= 500 && endpoints === this.#endpoints) this.leaders?.onUnreachable(at);
        const isReplaced = this.#replacesId(state, options, tried.code);
        state.note(tried, url, tookMs);
        if (!mayWait(tried, options)) throw state.failure(tried, options);
        if (isReplaced) {
          if (state.sequence > 0) this.#session.onRejected();
          state.id = this.#ids.next();
        } else if (!(goesOn?.(tried, url) ?? (retry && tried.retryable))) throw state.failure(tried, options);
        // A rejected ID is no sign of load, so its replacement needs no backoff.
        plan = planRetry(plan, tried, tookMs, nowMs(), (ms) => (isReplaced ? 0 : this.jittered(ms)));
        if (plan === undefined) throw state.failure(lastFailure(tried, isReplaced), options);
        if (plan.waitMs) await pause(seams, plan.waitMs, options.signal);
      }
    } finally {
      if (state.sequence > 0) this.#session.end(state.sequence);
    }
  }

  /** Makes the planned attempt, and hedges it if the plan says so. */
  #attempt<T>(
    state: CallState,
    options: CallOptions,
    plan: RetryPlan,
    startMs: number,
    send: Send<T>,
  ): Promise<Tried<T>> {
    const { retry } = this.#options;
    const { seams, goesOn } = state.policy ?? this.#options;
    const { addresses, stepMs, endMs, rotation } = plan;
    this.#discovery?.onAttempt(startMs);
    const urlOf = (index: number): string => state.endpoints.urlAt(addressOf(plan, index));
    const attempt = (limit: Limit, index: number): Promise<Tried<T>> => {
      if (index > 0) this.#options.fetch.onSilence?.(urlOf(0), stepMs);
      const serverMs = isExclusive(state.request) ? Math.min(limit.ms, stepMs) : limit.ms;
      const outgoing = this.#outgoing(state, options, serverMs);
      state.started += 1;
      state.span?.note({ url: urlOf(index), attempt: state.started });
      return send(addressOf(plan, index), outgoing, limit).catch((error: unknown) => {
        options.signal?.throwIfAborted();
        if (!(error instanceof Unfinished)) this.#discovery?.onFailure(urlOf(index));
        return doubting(outgoing, failureOfError(error, urlOf(index), this.#options.fetch.mayResend));
      });
    };
    // An attempt that is not hedged leaves time for the remaining addresses of its round.
    const isDivided = retry && stepMs === Infinity && plan.isSlow !== true;
    const shares = isDivided ? Math.min(sharesMax, addresses - (rotation % addresses)) : 1;
    const shareMs = (endMs - startMs) / shares;
    if (stepMs >= shareMs) return attempt({ ms: shareMs }, 0);
    return hedge(seams, plan, attempt, (failure, index, ms) => {
      state.note(failure, urlOf(index), ms);
      goesOn?.(failure, urlOf(index));
    });
  }

  /** Whether a failure with this code makes the call continue under a new idempotency key. */
  #replacesId(state: CallState, options: CallOptions, code?: string): boolean {
    return (
      options.idempotencyKey !== state.id &&
      state.rejectsId(code) &&
      (state.sequence > 0 || this.#ids.isSkewed(state.id))
    );
  }

  /** Whether a write may have been sent twice in the attempt that has received this response. */
  mayBeResent(request: Request, { isRelayed }: Pick<Reply, "isRelayed">): boolean {
    const isWrite = request.once || request.method !== "GET";
    return isWrite && Boolean(isRelayed || this.#options.fetch.mayResend);
  }

  get retries(): boolean {
    return this.#options.retry;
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

  /**
   * Builds the HTTP request of an attempt that may take `ms`.
   * @throws TypeError if a header is invalid
   */
  #outgoing(
    { request, id, sequence, startedMs, span }: CallState,
    { action, trace, idempotencyKey, traceparent = span?.traceparent }: CallOptions,
    ms: number,
  ): Outgoing {
    const headers = { ...request.headers };
    if (id) headers["idempotency-key"] = id;
    if (idempotencyKey !== undefined && idempotencyKey !== id)
      Object.assign(headers, ownKeyHeaders(request, idempotencyKey, id));
    // A listing of versions has an `action` too, as a filter.
    if (action !== undefined && request.method !== "GET") headers["kvorum-action"] = action;
    if (traceparent) headers["traceparent"] = traceparent;
    if (trace !== undefined) headers["kvorum-trace"] = "1";
    for (const name in headers) checkHeader(name, headers[name] ?? "");
    const isInSession = sequence > 0 && !id;
    if (isInSession) headers["kvorum-session"] = this.#session.header(sequence, startedMs);
    const timeoutMs = Math.max(
      1,
      Math.floor(Math.min(serverMsMax, ms - Math.min(responseMarginMsMax, ms / 10))),
    );
    return {
      method: request.method,
      target: targetOf(request, timeoutMs) + (isInSession ? "&session=true" : ""),
      headers,
      body: request.body ?? null,
    };
  }

  /**
   * Sends an HTTP request that no other call shares.
   * @throws as `Multiplexer.send` does
   */
  #sendAlone<T>(
    url: string,
    { target, method, headers, body }: Outgoing,
    limit: Limit,
    signal: AbortSignal | undefined,
    read: (response: HttpResponse) => Promise<T>,
    policy?: CallPolicy,
  ): Promise<T> {
    return within(policy?.seams ?? this.seams, limit, signal, async ({ signal: ended }) => {
      const token = await this.#options.token();
      const init = { method, headers: withToken(headers, token), body, signal: ended };
      return read(await this.#fetch(url, url + target, init, policy));
    });
  }

  /** HTTP instrumentation would export the key in a URL, and attribute a shared request to one call. */
  async #fetch(address: string, url: string, init: HttpInit, policy?: CallPolicy): Promise<HttpResponse> {
    const transmit = (sent: HttpInit): Promise<HttpResponse> =>
      this.tracer.untraced(() => (policy ?? this.#options).fetch(url, sent));
    const checked = this.#discovery?.send(address, init.headers, (headers) => transmit({ ...init, headers }));
    const response = await (checked ?? transmit(init));
    this.#ids.follow(response.headers.get("date"));
    return response;
  }
}

/**
 * Makes an attempt at the address with this index.
 * @throws as `Multiplexer.send` does
 */
type Send<T> = (at: number, outgoing: Outgoing, limit: Limit) => Promise<Tried<T>>;

/**
 * Tells the node that the request would follow its shard elsewhere, so that placement counts the router's
 * work for the shard (ADR 116).
 * @returns whether the attempt at this address follows a route
 */
function markRouted(outgoing: Outgoing, route: Route | undefined, at: number): boolean {
  if (route?.at !== at) return false;
  outgoing.headers["kvorum-routed"] = "1";
  return true;
}

/** @param attempt - the id under which a server records a failure, which leaves the caller's key unused */
function ownKeyHeaders({ path, view }: Request, key: string, attempt: string): Record<string, string> {
  const scope = view ? { "kvorum-idempotency-scope": escapeKey(view) } : {};
  if (transactionPath.test(path)) return { ...scope, "kvorum-commit-of": key };
  return { ...scope, "idempotency-key": key, "kvorum-attempt": attempt };
}

function mayWait({ unavailableShard }: Failure, options: CallOptions): boolean {
  return unavailableShard === undefined || options[onOutage]?.() !== false;
}

function doubting({ isInDoubt }: Outgoing, failure: Failure): Failure {
  return isInDoubt ? { ...failure, outcome: "unknown" } : failure;
}

/** The error of a call that has run out of time. A rejected ID that it has replaced is not the cause. */
function lastFailure(failure: Failure, isIdReplaced: boolean): Failure {
  return isIdReplaced ? { ...failureOfError(timedOut), outcome: failure.outcome } : failure;
}

/** How long an attempt at the only address may go without a response before another starts. */
function stepMsOf({ path, query }: Request, timeoutMs: number): number {
  const shares = query?.["touch"] || path.endsWith("/renew") ? renewalSharesMax : sharesMax;
  return Math.max(query?.["cursor"] ? continuationStepMsMin : 1, Math.min(stepMsMax, timeoutMs / shares));
}

/**
 * Whether a request has an effect that servers do not deduplicate. A healthy server must have finished one
 * attempt before the next starts, or the loser would go on deleting a range after the call has returned,
 * leave a snapshot open, or revert keys that no response counts.
 */
function isExclusive({ method, path, once }: Request): boolean {
  return !once && method !== "GET" && (method !== "POST" || exclusivePost.test(path));
}

/**
 * Passes the server's timing to the call.
 * @returns whether the response is the call's result
 */
function isResult({ accepts }: Request, { trace }: Call, { status, headers }: Omit<Reply, "body">): boolean {
  trace?.(headers.get("server-timing") ?? "");
  return (status >= 200 && status < 300) || accepts?.includes(headers.get("kvorum-code") as Code) === true;
}

/** One request and the history of its attempts. */
class CallState {
  declare readonly request: Request;
  declare readonly endpoints: Endpoints;
  /** The idempotency key, or empty. It takes the place of a sequence number that was rejected. */
  declare id: string;
  /** The write's number in the client session, or 0. */
  declare readonly sequence: number;
  /** For a write with a sequence number: when it started, by the servers' clock. */
  declare readonly startedMs: number;
  /** The number of attempts, including those in flight. */
  started = 0;
  span: Span | undefined;
  policy: CallPolicy | undefined;
  readonly #attempts: Attempt[] = [];
  /** An earlier attempt may have been applied. */
  #inDoubt = false;
  /** No attempt so far has had any effect, so the ID may still be replaced. */
  #isIdUnused: boolean;
  /** The message of an address that leads to another cluster. It explains why the others are down (R137). */
  #misdirection: string | undefined;

  constructor(request: Request, endpoints: Endpoints, id = "", sequence = 0, startedMs = 0) {
    this.request = request;
    this.endpoints = endpoints;
    this.id = id;
    this.sequence = sequence;
    this.startedMs = startedMs;
    this.#isIdUnused = id !== "" || sequence > 0;
  }

  /** Whether an attempt other than the present one may have been applied, or still may be. */
  get isInDoubt(): boolean {
    return this.#inDoubt || this.started > this.#attempts.length + 1;
  }

  note(failure: Failure, url: string, ms: number): void {
    this.#attempts.push({ url, code: failure.label, ms: Math.round(ms) });
    if (failure.outcome === "unknown") this.#inDoubt = true;
    if (failure.code === "misdirected") this.#misdirection = failure.detail;
    // An ID is replaced at most once.
    if (this.#inDoubt || failure.isPartial || this.rejectsId(failure.code)) this.#isIdUnused = false;
  }

  /**
   * Whether the error code may be a rejection of the idempotency key or sequence number, which no attempt has
   * used yet.
   */
  rejectsId(code?: string): boolean {
    return this.#isIdUnused && (code === "bad_parameter" || code === "idempotency_expired");
  }

  failure(last: Failure, { idempotencyKey, action }: CallOptions): KvorumError {
    const { method, path, once } = this.request;
    // A final 409 or 412 is the recorded result for the idempotency key, so it covers all attempts. Other
    // errors do not, and neither does `cross_shard`, which a router can decide without that record.
    const isSettled =
      (last.status === 409 || last.status === 412) && !last.retryable && last.code !== "cross_shard";
    // A limit rejects a write without looking up its key, which an earlier call may have used.
    const mayBeUsed = idempotencyKey && (last.status === 429 || last.problem?.attempt_outcome);
    const ownOutcome = (this.#inDoubt && !isSettled) || mayBeUsed ? "unknown" : last.outcome;
    const outcome = idempotencyKey && last.problem?.committed ? "committed" : ownOutcome;
    // A page of an undo has an action, unless it is a dry run.
    const isWrite = once || (method === "POST" ? action || path.startsWith("/v1/admin/") : method !== "GET");
    const detail = (last.status >= 500 && this.#misdirection) || last.detail;
    return new KvorumError(last.code, `${method} ${path}: ${detail}${this.#attemptSummary()}`, {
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

function targetOf({ path, query }: Request, timeoutMs: number): string {
  let target = path + (path.includes("?") ? "&" : "?");
  for (const name in query) {
    const value = query[name];
    if (value !== undefined && name !== "timeout") target += `${name}=${encodeURIComponent(value)}&`;
  }
  return `${target}timeout=${timeoutMs}ms`;
}
