import type { Address } from "#proto";
import { type Clock, type Logger, reportException } from "#runtime";
import type { Transport } from "../transport.ts";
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
} from "./frames.ts";
import type { Request } from "./request.ts";
import { RequestTable } from "./request-table.ts";
import type { RpcFailure, RpcStats } from "./stats.ts";

/** The requests to one address that wait for the next flush. */
interface Batch {
  readonly to: Address;
  readonly frames: FrameWriter;
}

export interface RpcClientOptions {
  readonly transport: Transport;
  readonly tag: number;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly stats: RpcStats;
}

/**
 * The client side of `Rpc`. Batches all requests to one address between two flushes into one message. It
 * neither retries nor times out: the caller enforces its own deadline.
 */
export class RpcClient {
  readonly #options: RpcClientOptions;
  readonly #scheduleFlush: () => void;
  readonly #requests = new RequestTable();
  readonly #batches = new Map<Address, Batch>();
  #unflushed: Batch[] = [];

  constructor(options: RpcClientOptions) {
    this.#options = options;
    this.#scheduleFlush = options.transport.onFlush(() => this.#flush());
  }

  get pending(): number {
    return this.#requests.size;
  }

  /** @param bytes - the approximate size of the body, if it may be large */
  send(to: Address, method: number, request: Request, bytes = 0): void {
    this.#options.stats.calls++;
    let batch = this.#batches.get(to);
    if (batch === undefined) {
      batch = { to, frames: new FrameWriter(this.#options.tag) };
      this.#batches.set(to, batch);
    }
    if (batch.frames.length + bytes > messageBytesMax) this.#sendBatch(batch);
    if (batch.frames.length === 0) {
      this.#unflushed.push(batch);
      this.#scheduleFlush();
    }
    request.to = to;
    request.write(batch.frames.begin(this.#requests.add(request), method));
  }

  /** Cancels a request: none of its callbacks will run. */
  forget(request: Request): boolean {
    return this.#requests.remove(request);
  }

  /** Fails all requests in flight to the matching addresses. */
  failAll(reason: RpcFailure, matches: (to: Address) => boolean): void {
    for (const request of this.#requests.filter(({ to }) => matches(to))) this.fail(request, reason, true);
    for (const [to, { frames }] of this.#batches)
      if (matches(to) && frames.length === 0) this.#batches.delete(to);
  }

  /** Dispatches each response in a message to its request. Returns false if the message is malformed. */
  onMessage(from: Address, message: Uint8Array): boolean {
    let at = tagBytes;
    for (let count = 0; at < message.length; count++) {
      const end = frameEnd(message, at);
      if (end === 0 || count === framesMax) return false;
      const request = this.#requests.get(frameId(message, at));
      if (request === undefined || request.to !== from) this.#options.stats.unknownResponses++;
      else this.#complete(request, frameCode(message, at), message, at + frameHeaderBytes, end);
      at = end;
    }
    return true;
  }

  #complete(request: Request, code: number, message: Uint8Array, start: number, end: number): void {
    if (code === status.busy || code === status.unserved) {
      this.fail(request, code === status.busy ? "too_busy" : "unreachable", true);
      return;
    }
    if (code !== status.served) {
      this.#options.stats.unknownResponses++;
      return;
    }
    this.forget(request);
    this.#options.stats.answered++;
    try {
      request.onResponse(message, start, end);
    } catch (error) {
      reportException(this.#options.logger, "rpc", { err: error }, "response callback threw");
    }
  }

  /** Fails a request, unless it has already completed. */
  fail(request: Request, reason: RpcFailure, sent: boolean): void {
    if (!this.forget(request)) return;
    this.#options.stats.failed[reason]++;
    try {
      request.onFailure(reason, sent);
    } catch (error) {
      reportException(this.#options.logger, "rpc", { err: error, reason }, "failure callback threw");
    }
  }

  #flush(): void {
    const batches = this.#unflushed;
    if (batches.length === 0) return;
    this.#unflushed = [];
    for (const batch of batches) this.#sendBatch(batch);
  }

  #sendBatch({ to, frames }: Batch): void {
    if (frames.length === 0) return;
    const message = frames.take();
    const sent = this.#options.transport.send(to, "request", message);
    if (sent === "queued") return;
    const reason = sent === "window_full" ? "too_busy" : sent;
    this.#options.clock.soon(() => {
      for (let at = tagBytes; at < message.length; at = frameEnd(message, at)) {
        const request = this.#requests.get(frameId(message, at));
        if (request !== undefined) this.fail(request, reason, false);
      }
    });
  }
}
