import { type Address, type BootId, type ByteWriter, ProtocolError, readU32 } from "#proto";
import { invariant, type Logger, reportException, setNewest } from "#runtime";
import type { Sender, Transport } from "../transport.ts";
import {
  FrameWriter,
  frameCode,
  frameEnd,
  frameHeaderBytes,
  frameId,
  framesMax,
  messageBytesMax,
  status,
  tagBytes,
  tagOf,
} from "./frames.ts";
import { ResponseQueue } from "./response-queue.ts";
import type { RpcStats } from "./stats.ts";

/** After this many undecodable requests the rest of a message is skipped: each costs an exception (R40). */
const undecodableMax = 8;
/** Limit of cached responders. Each new router process has a new address, so the oldest are evicted. */
const respondersMax = 4_096;

/**
 * Handles one request, whose body is `message` from `start` to `end` and may pin a larger buffer. The handler
 * calls `responder.respond(id, …)` once, now or later; otherwise the caller waits until its deadline. It
 * throws `ProtocolError` for an undecodable request, which is then counted and logged with the sender's
 * address.
 */
export type RequestHandler = (
  responder: Responder,
  id: number,
  message: Uint8Array,
  start: number,
  end: number,
) => void;

/** Sends responses to one calling process. */
export interface Responder extends Sender {
  /**
   * Responds to a request with the bytes that `append` writes for `value`. The next flush sends the response.
   * @param bytes - the approximate size of the response, if it may be large
   */
  respond<T>(id: number, value: T, append: (to: ByteWriter, value: T) => void, bytes?: number): void;
}

/** Collects the responses to one calling process until the next flush. */
class BatchingResponder implements Responder {
  readonly address: Address;
  readonly boot: BootId;
  /** The first field of every message from and to this caller. */
  readonly tag: number;
  readonly frames: FrameWriter;
  /** True once another process has replaced the caller. Responses are then dropped. */
  isReplaced = false;
  readonly #open: (responder: BatchingResponder, bytes: number) => void;

  constructor({ address, boot }: Sender, open: (responder: BatchingResponder, bytes: number) => void) {
    this.address = address;
    this.boot = boot;
    this.tag = tagOf(boot);
    this.frames = new FrameWriter(this.tag);
    this.#open = open;
  }

  respond<T>(id: number, value: T, append: (to: ByteWriter, value: T) => void, bytes = 0): void {
    this.#open(this, bytes);
    append(this.frames.begin(id, status.served), value);
  }
}

export interface RpcServerOptions {
  readonly transport: Transport;
  readonly logger: Logger;
  readonly stats: RpcStats;
}

/** The server side of `Rpc`. Batches all responses to one process between two flushes into one message. */
export class RpcServer {
  readonly #options: RpcServerOptions;
  readonly #scheduleFlush: () => void;
  readonly #responses: ResponseQueue;
  readonly #handlers = new Map<number, RequestHandler>();
  readonly #responders = new Map<Address, BatchingResponder>();
  #open: BatchingResponder[] = [];

  constructor(options: RpcServerOptions) {
    this.#options = options;
    this.#responses = new ResponseQueue(options.transport);
    this.#scheduleFlush = options.transport.onFlush(() => this.#flush());
  }

  serve(method: number, handler: RequestHandler): void {
    invariant(!this.#handlers.has(method), `method ${method} already has a handler`);
    this.#handlers.set(method, handler);
  }

  /** Dispatches each request in a message to its handler. Returns false if the message is malformed. */
  onMessage(from: Sender, message: Uint8Array): boolean {
    const responder = this.#responderFor(from);
    if (message.length < tagBytes || readU32(message, 0) !== responder.tag) return false;
    let at = tagBytes;
    let undecodable = 0;
    for (let count = 0; at < message.length; count++) {
      const end = frameEnd(message, at);
      if (end === 0 || count === framesMax) return false;
      if (!this.#dispatch(responder, message, at, end) && ++undecodable === undecodableMax) return false;
      at = end;
    }
    return undecodable === 0;
  }

  /** Drops the queued responses to the matching addresses. */
  forget(matches: (to: Address) => boolean): void {
    this.#options.stats.responsesLost += this.#responses.forget(matches);
  }

  /** Called when a new process has replaced the caller at `address`. */
  replaced(address: Address): void {
    const responder = this.#responders.get(address);
    if (responder === undefined) return;
    responder.isReplaced = true;
    this.#responders.delete(address);
  }

  /** @returns false if the request is undecodable; the caller then gets no response */
  #dispatch(responder: BatchingResponder, message: Uint8Array, at: number, end: number): boolean {
    const { stats, logger } = this.#options;
    const id = frameId(message, at);
    const handler = this.#handlers.get(frameCode(message, at));
    if (handler === undefined) {
      stats.unservedRequests++;
      this.#begin(responder, 0);
      responder.frames.begin(id, status.unserved);
      return true;
    }
    stats.served++;
    try {
      handler(responder, id, message, at + frameHeaderBytes, end);
    } catch (error) {
      if (error instanceof ProtocolError) return false;
      reportException(logger, "rpc", { err: error, from: responder.address }, "request handler threw");
    }
    return true;
  }

  #responderFor(from: Sender): BatchingResponder {
    const known = this.#responders.get(from.address);
    if (known !== undefined && known.boot === from.boot) return known;
    this.replaced(from.address);
    const responder = new BatchingResponder(from, (to, bytes) => this.#begin(to, bytes));
    setNewest(this.#responders, from.address, responder, respondersMax);
    return responder;
  }

  #begin(responder: BatchingResponder, bytes: number): void {
    const { frames } = responder;
    if (frames.length + bytes > messageBytesMax) this.#sendBatch(responder);
    if (frames.length > 0) return;
    this.#open.push(responder);
    this.#scheduleFlush();
  }

  #flush(): void {
    const responders = this.#open;
    if (responders.length === 0) return;
    this.#open = [];
    for (const responder of responders) this.#sendBatch(responder);
  }

  #sendBatch({ address, frames, isReplaced }: BatchingResponder): void {
    if (frames.length === 0) return;
    const message = frames.take();
    if (isReplaced) return;
    const sent = this.#responses.send(address, message);
    if (sent === "queued") return;
    const busy = new FrameWriter(readU32(message, 0));
    for (let at = tagBytes; at < message.length; at = frameEnd(message, at)) {
      this.#options.stats.responsesLost++;
      busy.begin(frameId(message, at), status.busy);
    }
    if (sent === "window_full") this.#options.transport.send(address, "response", busy.take(), "urgent");
  }
}
