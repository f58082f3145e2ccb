import { onAbort } from "../../base/abort.ts";
import { getOrCreate } from "../../base/maps.ts";
import type { Seams } from "../../base/seams.ts";
import { isolatesRequests } from "../../base/sharing.ts";
import { type Limit, timedOut } from "../../base/within.ts";
import { encodeFrames, type Frame, FrameReader, framesMax, multiplexType } from "./frames.ts";
import {
  HeadFields,
  type HttpFetch,
  type HttpInit,
  type HttpResponse,
  type Reply,
  replyOf,
  withToken,
} from "./http.ts";
import { newControl } from "./platform.ts";
import type { Control } from "./request-control.ts";

/** A request with a longer target and body travels alone, because sharing would save little. */
const sharedLengthMax = 16 * 1024;
/**
 * The limit for all shared requests together. Even as UTF-8, it stays below the 1 MiB that proxies accept by
 * default.
 */
const totalLengthMax = 256 * 1024;
/** How long an address gets plain requests after it has rejected a multiplexed one. */
const plainMs = 30_000;
/**
 * After a request with this many attempts, later ones wait for its first response, for a time that grows with
 * its size. Without that, the calls of a busy client drift apart into ever smaller requests, each with its
 * own fixed cost on every replica. A node reads pages a few at a time, so the wait lasts until the last scan.
 */
const holdingMin = 4;
const holdMsPerAttempt = 2;
/** It exceeds the response time of a saturated cluster, which is when small requests cost the most. */
const holdMsMax = 100;
/**
 * With this many requests in flight, each further one holds back later attempts too, for longer the more
 * there are. Each request takes a connection, and a slow node would otherwise get one for every call.
 */
const flightsFreeMax = 8;
const surplusHoldMsMax = 25;
/** How long the end of a response may take after its last frame. */
const endMs = 1_000;

/** One attempt of a call. */
export interface Outgoing extends Omit<HttpInit, "signal"> {
  readonly headers: Record<string, string>;
  /** The path and query. */
  readonly target: string;
  /**
   * Set if the request was sent twice, and the first response could not be read. No failure then proves
   * anything (R24).
   */
  isInDoubt?: boolean;
  isScan?: boolean;
}

export interface MultiplexerOptions {
  readonly seams: Omit<Seams, "fetch">;
  readonly fetch: HttpFetch;
  readonly token: () => string | undefined | Promise<string | undefined>;
}

/**
 * An attempt that waits for its response. It is a class because V8 would allocate an object literal in the
 * old generation when many are in flight, and each would then keep its whole call alive until a major
 * collection.
 */
class Pending {
  declare readonly request: Outgoing;
  /** Settles the attempt. Only the first call has an effect. */
  declare readonly settle: (result: Reply | { readonly error: unknown }) => void;
  isSettled = false;
  /** The HTTP request that carries it. */
  flight: Flight | undefined;

  constructor(request: Outgoing, settle: Pending["settle"]) {
    this.request = request;
    this.settle = settle;
  }
}

/** The response in one frame. It is a class for the same reason as `Pending`. */
class FrameReply implements Reply {
  declare readonly status: number;
  declare readonly headers: HeadFields;
  declare readonly body: Uint8Array;
  declare readonly isRelayed: Reply["isRelayed"];

  constructor(head: string, body: Uint8Array, isRelayed: Reply["isRelayed"]) {
    this.isRelayed = isRelayed;
    this.status = Number.parseInt(head.slice(head.indexOf(" ")), 10);
    this.headers = new HeadFields(head);
    // The copy keeps a value that the program retains from holding the whole chunk in memory.
    this.body = new Uint8Array(body);
  }
}

/** One HTTP request. It is aborted once no attempt waits for it. */
interface Flight {
  readonly control: Control;
  waiting: number;
  readonly scans: readonly Pending[];
  /** Lets later attempts be sent, if this request holds them back. */
  release?: (() => void) | undefined;
}

/**
 * Sends the attempts for one address, and lets those of one event loop iteration share an HTTP request (ADR
 * 24). Responses arrive in the order in which they complete, so a stalled attempt delays no other.
 */
export class Multiplexer {
  readonly #url: string;
  readonly #options: MultiplexerOptions;
  /** The attempts that have not been sent, by `Authorization` header. */
  #queues = new Map<string | undefined, Pending[]>();
  #flights = 0;
  /** The number of requests that hold back later attempts. */
  #holds = 0;
  /** The address has served a multiplexed request. */
  #isProven = false;
  #plainUntilMs = -Infinity;
  /** On workerd, an attempt that waited for a timer or a response could be sent by another Worker request. */
  readonly #mayWait = !isolatesRequests();

  constructor(url: string, options: MultiplexerOptions) {
    this.#url = url;
    this.#options = options;
  }

  /** @throws `timedOut` at the limit, the signal's reason, or what `fetch` or the token function throws */
  send(request: Outgoing, limit: Limit, signal: AbortSignal | undefined): Promise<Reply> {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      const token = this.#options.token();
      const abandon = (error: unknown): void => {
        if (pending.isSettled) return;
        settle({ error });
        if (pending.flight?.waiting === 0) pending.flight.control.abort(error);
      };
      limit.expire = () => abandon(timedOut);
      const cancel = this.#options.seams.after(limit.ms, limit.expire);
      const settle: Pending["settle"] = (result) => {
        if (pending.isSettled) return;
        pending.isSettled = true;
        // A limit in the old generation would otherwise keep the whole call alive.
        limit.expire = undefined;
        if (pending.flight) pending.flight.waiting -= 1;
        if (!pending.flight?.scans.some(({ isSettled }) => !isSettled)) pending.flight?.release?.();
        cancel();
        forget();
        if ("error" in result) reject(result.error);
        else resolve(result);
      };
      const pending = new Pending(request, settle);
      const forget = onAbort(signal, () => abandon(signal?.reason));
      if (typeof token === "object" && token !== null)
        token.then((is) => this.#enqueue(pending, is), abandon);
      else this.#enqueue(pending, token);
    });
  }

  #enqueue(pending: Pending, token: string | undefined): void {
    const queues = this.#queues;
    // A Worker that is stopped at its CPU limit can lose the flush that it has scheduled.
    if (!this.#mayWait || (queues.size === 0 && this.#holds === 0)) this.#scheduleFlush();
    getOrCreate(queues, token, () => []).push(pending);
  }

  #scheduleFlush(): void {
    const { soon } = this.#options.seams;
    // An idle client sends as soon as the running code has finished. A busy one also collects the calls that
    // the other callbacks of this iteration make.
    if (this.#mayWait && this.#flights > 0 && soon) soon(this.#flush);
    else void Promise.resolve().then(this.#flush);
  }

  /** How long a new request with this many attempts holds back later ones. */
  #holdMsOf(attempts: number): number {
    const canShare = this.#options.seams.nowMs() >= this.#plainUntilMs;
    const surplus = canShare ? this.#flights - flightsFreeMax : 0;
    const sizeMs = attempts < holdingMin ? 0 : Math.min(holdMsMax, holdMsPerAttempt * attempts);
    return Math.max(sizeMs, Math.min(surplusHoldMsMax, holdMsPerAttempt * surplus));
  }

  #hold(flight: Flight, holdMs: number): void {
    const release = (): void => {
      flight.release = undefined;
      cancel();
      this.#holds -= 1;
      if (this.#holds === 0 && this.#queues.size > 0) this.#scheduleFlush();
    };
    const cancel = this.#options.seams.after(holdMs, release);
    flight.release = release;
    this.#holds += 1;
  }

  readonly #flush = (): void => {
    const queues = this.#queues;
    this.#queues = new Map();
    const isPlain = this.#options.seams.nowMs() < this.#plainUntilMs;
    for (const [token, queue] of queues) {
      let shared: Pending[] = [];
      let totalLength = 0;
      for (const pending of queue) {
        if (pending.isSettled) continue;
        const length = pending.request.target.length + (pending.request.body?.length ?? 0);
        if (isPlain || length > sharedLengthMax) {
          void this.#fly([pending], token);
          continue;
        }
        if (shared.length === framesMax || totalLength + length > totalLengthMax) {
          void this.#fly(shared, token);
          shared = [];
          totalLength = 0;
        }
        shared.push(pending);
        totalLength += length;
      }
      if (shared.length > 0) void this.#fly(shared, token);
    }
  };

  /** Sends the attempts in one HTTP request, and settles all of them. */
  async #fly(attempts: readonly Pending[], token: string | undefined): Promise<void> {
    const scans = attempts.filter(({ request }) => request.isScan);
    const flight: Flight = { control: newControl(), waiting: attempts.length, scans };
    for (const pending of attempts) pending.flight = flight;
    const lone = attempts.length === 1 ? attempts[0] : undefined;
    this.#flights += 1;
    const holdMs = this.#holdMsOf(attempts.length);
    if (this.#mayWait && holdMs > 0) this.#hold(flight, holdMs);
    try {
      const { method, target, headers, body } = lone?.request ?? multiplexed(attempts);
      const response = await this.#options.fetch(this.#url + target, {
        method,
        headers: withToken(headers, token),
        body,
        signal: flight.control.signal,
      });
      if (lone) lone.settle(await replyOf(response));
      else if (response.headers.get("content-type") === multiplexType) {
        this.#isProven = true;
        await this.#deliver(response, attempts, flight);
      } else this.#onRejected(await replyOf(response), attempts, token);
    } catch (error) {
      // A proxy or a custom `fetch` may fail at a request that it does not know. The retries are then sent
      // plainly.
      if (!lone && !this.#isProven) this.#plainUntilMs = this.#options.seams.nowMs() + plainMs;
      for (const { settle } of attempts) settle({ error });
      flight.control.abort(error);
    }
    this.#flights -= 1;
  }

  async #deliver(response: HttpResponse, attempts: readonly Pending[], flight: Flight): Promise<void> {
    const reader = response.body?.getReader();
    const frames = new FrameReader();
    const onFrame = (head: string, body: Uint8Array): void =>
      attempts[Number.parseInt(head, 10)]?.settle(new FrameReply(head, body, response.isRelayed));
    while (flight.waiting > 0) {
      const chunk = (await reader?.read())?.value;
      if (chunk === undefined) throw new TypeError("the response ended before all calls had a result");
      frames.push(chunk, onFrame);
    }
    // Only a response that was read to its end leaves its connection reusable.
    const cancel = this.#options.seams.after(endMs, () => flight.control.abort());
    await reader?.read().finally(cancel);
  }

  /** Handles a response to a multiplexed request as a whole. */
  #onRejected(reply: Reply, attempts: readonly Pending[], token: string | undefined): void {
    const { status } = reply;
    if (status === 421 || status === 429 || (status >= 500 && status !== 501)) {
      for (const { settle } of attempts) settle(reply);
      return;
    }
    // A proxy does not serve the route. Every request is safe to repeat, so none fails for this.
    this.#plainUntilMs = this.#options.seams.nowMs() + plainMs;
    for (const pending of attempts) {
      pending.request.isInDoubt = status < 300;
      if (!pending.isSettled) void this.#fly([pending], token);
    }
  }
}

function multiplexed(attempts: readonly Pending[]): Outgoing {
  const frames = attempts.map(({ request: { method, target, headers, body } }): Frame => {
    let head = `${method} ${target}`;
    for (const name in headers) head += `\r\n${name}: ${headers[name]}`;
    return { head, body: body ?? "" };
  });
  const headers = { "content-type": multiplexType };
  return { method: "POST", target: "/v1/multiplex", headers, body: encodeFrames(frames) };
}
