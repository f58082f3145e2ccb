import { type Address, type BootId, type ByteWriter, readU32 } from "#proto";
import { type Cancel, type Clock, type Logger, setNewest } from "#runtime";
import type { Sender, Transport, TransportEvent } from "../transport.ts";
import { RpcClient } from "./client.ts";
import { tagOf } from "./frames.ts";
import { Request } from "./request.ts";
import { type RequestHandler, RpcServer } from "./server.ts";
import { type RpcFailure, RpcStats } from "./stats.ts";

export type RpcResult =
  /** `body` is a view that may pin a larger buffer. */
  | { readonly ok: true; readonly body: Uint8Array }
  /** `sent` is false only if the request certainly never left this process. */
  | { readonly ok: false; readonly reason: RpcFailure; readonly sent: boolean };

/**
 * Handles one request. The handler may call `reply` later, once; if it never does, the caller times out.
 * `body` is a view that may pin a larger buffer, so copy what you retain.
 */
export type RpcHandler = (from: Sender, body: Uint8Array, reply: (body: Uint8Array) => void) => void;

export interface RpcOptions {
  readonly transport: Transport;
  /**
   * The boot id of this process. Each message carries its hash, so that responses to an earlier process are
   * ignored.
   */
  readonly boot: BootId;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Each new router process has a new address, so the oldest boot ids are evicted. */
const bootsMax = 4_096;
/** Minimum interval between log lines about malformed messages. */
const malformedLogEveryMs = 1_000;

/**
 * Request-response messaging over a `Transport`, correlated by request id. Delivery is at most once: nothing
 * is retried automatically. All requests to one address between two flushes share one message.
 *
 * There are two APIs. `send` and `receive` allocate almost nothing per request, and carry user reads and
 * writes. `call` and `serve` work with byte arrays and timeouts, and carry everything else.
 */
export class Rpc {
  readonly stats: RpcStats = new RpcStats();
  readonly #transport: Transport;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #tag: number;
  readonly #client: RpcClient;
  readonly #server: RpcServer;
  /** The last known boot id of each address. */
  readonly #boots = new Map<Address, BootId>();
  #nextLogMs = Number.NEGATIVE_INFINITY;

  constructor({ transport, boot, clock, logger }: RpcOptions) {
    this.#transport = transport;
    this.#clock = clock;
    this.#logger = logger;
    this.#tag = tagOf(boot);
    const { stats } = this;
    this.#client = new RpcClient({ transport, tag: this.#tag, clock, logger, stats });
    this.#server = new RpcServer({ transport, logger, stats });
    transport.handle("request", (from, message) => this.#onRequests(from, message));
    transport.handle("response", (from, message) => this.#onResponses(from, message));
    transport.onEvent((event) => this.#onEvent(event));
  }

  /** Number of requests in flight. */
  get pending(): number {
    return this.#client.pending;
  }

  /**
   * Sends a request. The caller enforces the deadline and calls `forget` when it passes.
   * @param method - below 2^16
   * @param bytes - the approximate size of the body, if it may be large
   */
  send(to: Address, method: number, request: Request, bytes = 0): void {
    this.#client.send(to, method, request, bytes);
  }

  /** Cancels a request. A later response is ignored. */
  forget(request: Request): void {
    this.#client.forget(request);
  }

  /** Registers the handler of `method`, for requests made with either `send` or `call`. */
  receive(method: number, handler: RequestHandler): void {
    this.#server.serve(method, handler);
  }

  /**
   * Sends `body`. `done` is called once, never before `call` returns.
   * @param timeoutMs - measured on the injected clock
   */
  call(
    to: Address,
    method: number,
    body: Uint8Array,
    timeoutMs: number,
    done: (result: RpcResult) => void,
  ): void {
    const call = new TimedCall(body, done);
    this.#client.send(to, method, call, body.length);
    call.cancelTimer = this.#clock.after(timeoutMs, () => {
      // After a stall, first read the responses that are waiting in the socket (R15).
      this.#clock.soon(() => this.#client.fail(call, "timeout", true));
    });
  }

  /** Like `receive`, but the handler takes and returns byte arrays. */
  serve(method: number, handler: RpcHandler): void {
    this.#server.serve(method, (responder, id, message, start, end) => {
      let open = true;
      handler(responder, message.subarray(start, end), (body) => {
        if (!open) return;
        open = false;
        responder.respond(id, body, appendBytes, body.length);
      });
    });
  }

  /** Fails all requests in flight. Later calls fail once the transport is closed. */
  close(): void {
    this.#client.failAll("disconnected", () => true);
  }

  #onRequests(from: Sender, message: Uint8Array): void {
    if (!this.#server.onMessage(from, message)) this.#malformed(from);
  }

  #onResponses(from: Sender, message: Uint8Array): void {
    if (message.length < 4) this.#malformed(from);
    else if (readU32(message, 0) !== this.#tag) this.stats.unknownResponses++;
    else if (!this.#client.onMessage(from.address, message)) this.#malformed(from);
  }

  #onEvent(event: TransportEvent): void {
    if (event.kind === "peer_absent") {
      this.#abort("unreachable", (to) => to === event.address);
    } else if (event.kind === "disconnected") {
      // Responses in flight are lost. Requests to this node itself are not affected.
      this.#abort("disconnected", (to) => to !== this.#transport.self);
    } else if (event.kind === "peer_reconnected") {
      // The request or its response may have been lost in the outage. Fail now so that the caller can retry.
      this.#abort("disconnected", (to) => to === event.address);
    } else if (event.kind === "peer_up") {
      const { address, boot } = event.peer;
      const before = this.#boots.get(address);
      setNewest(this.#boots, address, boot, bootsMax);
      if (before === undefined || before === boot) return;
      this.#server.replaced(address);
      this.#abort("unreachable", (to) => to === address);
    }
  }

  /** Fails the requests to the matching peers and drops the queued responses to them. */
  #abort(reason: RpcFailure, matches: (to: Address) => boolean): void {
    this.#server.forget(matches);
    this.#client.failAll(reason, matches);
  }

  #malformed(from: Sender): void {
    this.stats.malformed++;
    const nowMs = this.#clock.nowMs();
    if (nowMs < this.#nextLogMs) return;
    this.#nextLogMs = nowMs + malformedLogEveryMs;
    this.#logger.warn({ from: from.address, total: this.stats.malformed }, "dropped a malformed RPC message");
  }
}

function appendBytes(to: ByteWriter, body: Uint8Array): void {
  to.bytes(body);
}

/** A request with its own body, callback and timer. */
class TimedCall extends Request {
  cancelTimer: Cancel = () => {};
  readonly #body: Uint8Array;
  readonly #done: (result: RpcResult) => void;

  constructor(body: Uint8Array, done: (result: RpcResult) => void) {
    super();
    this.#body = body;
    this.#done = done;
  }

  write(body: ByteWriter): void {
    body.bytes(this.#body);
  }

  onResponse(message: Uint8Array, start: number, end: number): void {
    this.cancelTimer();
    this.#done({ ok: true, body: message.subarray(start, end) });
  }

  onFailure(reason: RpcFailure, sent: boolean): void {
    this.cancelTimer();
    this.#done({ ok: false, reason, sent });
  }
}
