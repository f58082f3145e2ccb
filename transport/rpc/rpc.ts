import { type Address, type BootId, type ByteWriter, readU32 } from "#proto";
import type { Cancel, Clock, Logger } from "#runtime";
import type { Sender, Transport, TransportEvent } from "../transport.ts";
import { RpcClient } from "./client.ts";
import { tagOf } from "./frames.ts";
import { Request } from "./request.ts";
import { type RequestHandler, RpcServer } from "./server.ts";
import { emptyRpcStats, type RpcFailure, type RpcStats } from "./stats.ts";

export type RpcResult =
  /** `body` is a view that may pin a larger buffer. */
  | { readonly ok: true; readonly body: Uint8Array }
  /** `sent: false` only when the request certainly never left this process. */
  | { readonly ok: false; readonly reason: RpcFailure; readonly sent: boolean };

/**
 * Answers one request. `reply` may be called later, once; without it the caller times out. A view in
 * `body` may pin a larger buffer: copy what is kept.
 */
export type RpcHandler = (from: Sender, body: Uint8Array, reply: (body: Uint8Array) => void) => void;

export interface RpcOptions {
  readonly transport: Transport;
  /** Of this process: part of each message, so that an answer to an earlier process is none to this one. */
  readonly boot: BootId;
  readonly clock: Clock;
  readonly logger: Logger;
}

const bootsMax = 4_096;
/** Between two lines in the log about what cannot be read, ms. */
const malformedLogEveryMs = 1_000;

/**
 * Requests and their answers over a `Transport`, with correlation numbers of our own. At most once: nothing is
 * sent again by itself. What goes to one address between two flushes leaves as one message.
 *
 * Two ways lead through it. `send` and `receive` cost next to nothing a request: users' reads and writes go
 * there. `call` and `serve` take and give bodies, and keep time: for all else.
 */
export class Rpc {
  readonly stats: RpcStats = emptyRpcStats();
  readonly #transport: Transport;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #tag: number;
  readonly #client: RpcClient;
  readonly #server: RpcServer;
  /** The process last heard of at each address. */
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
    transport.handle("response", (from, message) => this.#onAnswers(from, message));
    transport.onEvent((event) => this.#onEvent(event));
  }

  /** Requests without an answer yet. */
  get pending(): number {
    return this.#client.pending;
  }

  /**
   * Sends a request whose maker keeps its deadline and forgets it then.
   * @param method - below 2^16
   * @param bytes - of its body, roughly, where that may be large
   */
  send(to: Address, method: number, request: Request, bytes = 0): void {
    this.#client.send(to, method, request, bytes);
  }

  /** Its answer means nothing any more. */
  forget(request: Request): void {
    this.#client.forget(request);
  }

  /** Takes requests for `method`, sent in whichever way. */
  receive(method: number, handler: RequestHandler): void {
    this.#server.serve(method, handler);
  }

  /**
   * Sends `body`. `done` is called once, never before `call` returns.
   * @param timeoutMs - on the injected clock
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
      // Answers that wait in the socket after a stall are read first (R15).
      this.#clock.soon(() => this.#client.fail(call, "timeout", true));
    });
  }

  /** Answers requests for `method`, body for body. */
  serve(method: number, handler: RpcHandler): void {
    this.#server.serve(method, (asker, number, message, start, end) => {
      let open = true;
      handler(asker, message.subarray(start, end), (body) => {
        if (!open) return;
        open = false;
        asker.answer(number, body, appendBytes, body.length);
      });
    });
  }

  /** Fails what is pending. Later calls fail when the transport is closed. */
  close(): void {
    this.#client.failAll("disconnected", () => true);
  }

  #onRequests(from: Sender, message: Uint8Array): void {
    if (!this.#server.onMessage(from, message)) this.#malformed(from);
  }

  #onAnswers(from: Sender, message: Uint8Array): void {
    if (message.length < 4) this.#malformed(from);
    else if (readU32(message, 0) !== this.#tag) this.stats.unknownResponses++;
    else if (!this.#client.onMessage(from.address, message)) this.#malformed(from);
  }

  #onEvent(event: TransportEvent): void {
    if (event.kind === "peer_absent") {
      this.#breakWith("unreachable", (to) => to === event.address);
    } else if (event.kind === "disconnected") {
      // Answers that were under way are lost; requests to this very node are not.
      this.#breakWith("disconnected", (to) => to !== this.#transport.self);
    } else if (event.kind === "peer_reconnected") {
      // Sent into the gap, or the answer was: better asked again now than waited for.
      this.#breakWith("disconnected", (to) => to === event.address);
    } else if (event.kind === "peer_up") {
      const { address, boot } = event.peer;
      const before = this.#boots.get(address);
      this.#remember(address, boot);
      if (before === undefined || before === boot) return;
      this.#server.replaced(address);
      this.#breakWith("unreachable", (to) => to === address);
    }
  }

  /** Neither requests to these peers nor answers to theirs are waited for any more. */
  #breakWith(reason: RpcFailure, which: (to: Address) => boolean): void {
    this.#server.forget(which);
    this.#client.failAll(reason, which);
  }

  /** Routers come under ever new addresses: the oldest go. */
  #remember(address: Address, boot: BootId): void {
    this.#boots.delete(address);
    this.#boots.set(address, boot);
    if (this.#boots.size <= bootsMax) return;
    for (const oldest of this.#boots.keys()) {
      this.#boots.delete(oldest);
      return;
    }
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

/** A request with a body, a callback and a timer of its own. */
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

  answered(message: Uint8Array, start: number, end: number): void {
    this.cancelTimer();
    this.#done({ ok: true, body: message.subarray(start, end) });
  }

  failed(reason: RpcFailure, sent: boolean): void {
    this.cancelTimer();
    this.#done({ ok: false, reason, sent });
  }
}
