import { IncomingMessage, ServerResponse } from "node:http";
import { Socket } from "node:net";
import { Problem } from "../api/problem.ts";
import type { Permissions } from "../auth/access.ts";
import { chunkOf } from "../request/byte-values.ts";
import type { Target } from "../request/target.ts";
import {
  type ChunkedResponse,
  Exchange,
  type ExchangeOptions,
  type LongPoll,
  type OpenStream,
  type RequestFields,
} from "./exchange.ts";
import { isBodyPending, respondAndLinger } from "./linger.ts";
import type { UnreadResponses } from "./unread.ts";

/** The approximate memory overhead of a queued response. */
const responseOverheadBytes = 1_024;
/** The approximate memory overhead of a queued chunk of a stream. */
const chunkOverheadBytes = 256;

/** The reason with which an endless stream ends after a half-close. */
export const clientEndedText = "the client has closed its side of the connection";

/**
 * Responds through the exchange, at once or later.
 * @throws Problem, or rejects with one
 */
export type Handler<Body = Uint8Array> = (exchange: ServerExchange, body: Body) => void | Promise<void>;

/** An exchange that is served through node:http and fastify. Unlike one on the fast path, it can stream. */
export class ServerExchange extends Exchange implements ChunkedResponse, LongPoll, OpenStream {
  request: IncomingMessage;
  response: ServerResponse;
  authorization: string | undefined = undefined;
  /** Ends the stream with this error if its token ends. Without it, the connection is destroyed. */
  onTokenEnd: ((problem: Problem) => void) | undefined = undefined;
  readonly #unread: UnreadResponses;
  readonly #streams: Set<OpenStream>;
  readonly #tokens: ExchangeOptions["tokens"];
  /** Bytes of the response that the client has not read yet. */
  #unreadBytes = 0;
  #isCounted = false;

  constructor(
    request: IncomingMessage,
    response: ServerResponse,
    fields: RequestFields,
    target: Target,
    requestId: string,
    options: ExchangeOptions,
  ) {
    super(request.method ?? "", fields, target, requestId, options);
    this.request = request;
    this.response = response;
    this.#unread = options.unread;
    this.#streams = options.streams;
    this.#tokens = options.tokens;
  }

  /** Runs the route's handler, and turns what it throws into the response. */
  run<Body>(handler: Handler<Body>, body: Body): void {
    // A client that disconnects gets no response, but the memory reserved for it must be released.
    this.response.once("close", () => {
      this.release();
      this.complete();
      this.#detach();
    });
    const serve = (): void => {
      try {
        handler(this, body)?.catch((error: unknown) => this.failWith(error));
      } catch (error) {
        this.failWith(error);
      }
    };
    const start = (): void => {
      serve();
      // The connection may have closed before this method was called.
      if (this.response.destroyed) this.complete();
    };
    // The body, or an earlier request of the connection, may have taken long.
    this.admit(body instanceof Uint8Array ? body.length : 0, start, this.clock.nowMs());
  }

  override get isDisconnected(): boolean {
    return this.response.destroyed;
  }

  override hasClientEnded(): boolean {
    return this.isDisconnected || this.request.socket.readableEnded;
  }

  /**
   * Sends the head of a streamed response.
   * @returns false if a response was already sent
   */
  open(status: number, head: string): boolean {
    if (this.ended) return false;
    this.#writeHead(status, this.completeResponseHead(status, head), this.last);
    this.response.flushHeaders();
    this.disconnectOnRevocation();
    return true;
  }

  disconnectOnRevocation(): void {
    this.isLongPoll = true;
    this.complete();
    if (this.response.destroyed) return;
    this.#streams.add(this);
    this.response.once("close", () => this.#streams.delete(this));
    // The token may have been revoked since the request was authenticated.
    this.checkToken();
  }

  /**
   * Calls `stop` once the client has closed its side, unless the response is complete by then. Streams and
   * long polls need this: a half-close is indistinguishable from a client that has gone, which must not keep
   * its slot.
   */
  whenClientEnds(stop: () => void): void {
    const { socket } = this.request;
    if (socket.readableEnded) {
      this.response.once("close", this.clock.after(0, stop));
      return;
    }
    socket.once("end", stop);
    this.response.once("close", () => socket.off("end", stop));
  }

  /**
   * Replaces request and response with closed ones after the connection was lost. A call that is still in
   * flight would otherwise keep alive, through them, every request that the client had pipelined (R41).
   */
  #detach(): void {
    if (this.ended) return;
    this.request = new IncomingMessage(new Socket().destroy());
    this.response = new ServerResponse(this.request).destroy();
  }

  checkToken(): void {
    const permissions = this.#tokens.refresh(this.permissions);
    if (permissions !== undefined) this.permissions = permissions;
    else if (this.onTokenEnd === undefined) this.disconnect();
    else {
      const { socket } = this.request;
      this.#streams.delete(this);
      this.response.once("finish", () => socket.destroy());
      this.onTokenEnd(tokenEndProblem(this.#tokens, this.permissions));
    }
  }

  disconnect(): void {
    this.request.socket.destroy();
  }

  protected override send(status: number, head: string, body: Uint8Array | string, last: boolean): void {
    this.#writeHead(status, head, last);
    const { request, response } = this;
    const chunk = chunkOf(body);
    if (isBodyPending(request)) respondAndLinger(request, response, chunk, this.clock);
    else response.end(chunk);
    if (!response.writableFinished) this.#count(responseOverheadBytes + head.length + chunk.length);
  }

  sendChunk(head: string, pieces: readonly Uint8Array[], isFinal: boolean): void {
    const { response } = this;
    // The head shares a packet with the first chunk. The last chunk is not corked, because Node would
    // send the end of the response ahead of it.
    if (!isFinal) response.cork();
    this.open(200, head);
    for (const piece of pieces) this.#write(piece);
    if (isFinal) response.end();
    else response.uncork();
  }

  /**
   * Writes a chunk of a streamed response.
   * @param onWritten - called when the next chunk may be written
   */
  write(part: string | Uint8Array, onWritten?: () => void): void {
    if (onWritten === undefined) this.#write(part);
    else this.#writeSliced(part, (last) => this.#write(last, onWritten));
  }

  /** Writes the last chunk of a streamed response. */
  end(part: string | Uint8Array): void {
    this.#writeSliced(part, (last) => {
      this.#write(last);
      this.response.end();
    });
  }

  /** Under a byte rate, a chunk is sent in slices, because clients take a long silence for a failure. */
  #writeSliced(part: string | Uint8Array, writeLast: (last: string | Uint8Array) => void): void {
    const sliceBytes = this.account?.sliceBytes ?? Number.POSITIVE_INFINITY;
    if (part.length <= sliceBytes || this.response.destroyed) return writeLast(part);
    const bytes = typeof part === "string" ? Buffer.from(part) : part;
    this.#write(bytes.subarray(0, sliceBytes), () =>
      this.#writeSliced(bytes.subarray(sliceBytes), writeLast),
    );
  }

  #write(part: string | Uint8Array, onWritten?: () => void): void {
    const chunk = chunkOf(part);
    const bytes = chunkOverheadBytes + chunk.length;
    this.#count(bytes);
    if (!this.response.destroyed) this.account?.sent(chunk.length);
    this.response.write(chunk, () => {
      this.#uncount(bytes);
      if (onWritten === undefined) return;
      if (this.account === undefined) onWritten();
      else this.account.pace(onWritten);
    });
  }

  #count(bytes: number): void {
    const { request, response } = this;
    if (response.destroyed) return;
    if (!this.#isCounted) response.once("close", () => this.#uncount(this.#unreadBytes));
    this.#isCounted = true;
    this.#unreadBytes += bytes;
    this.#unread.add(request.socket, bytes);
  }

  /** Called when the bytes have been sent or discarded. */
  #uncount(bytes: number): void {
    this.#unreadBytes -= bytes;
    this.#unread.remove(this.request.socket, bytes);
  }

  #writeHead(status: number, head: string, last: boolean): void {
    const fields = fieldsOf(head);
    // node:http would use the system clock, and clients take the time of their keys from this field (R112).
    fields.push("Date", new Date(this.clock.wallMicros() / 1_000).toUTCString());
    if (last) fields.push("Connection", "close");
    this.response.writeHead(status, fields);
  }
}

/** The error that ends a stream whose token no longer has `permissions`. */
export function tokenEndProblem(tokens: ExchangeOptions["tokens"], permissions: Permissions): Problem {
  // A client may have a new token by now, or need only the remaining permissions, so it should reconnect.
  const more = { fields: { retryable: true } };
  return tokens.isValid(permissions)
    ? new Problem("forbidden", "the token has lost a permission", more)
    : new Problem("unauthenticated", "the token was revoked or replaced, or has expired", more);
}

/** Splits a head into alternating names and values. */
function fieldsOf(head: string): string[] {
  const fields: string[] = [];
  for (const line of head.split("\r\n")) {
    const colon = line.indexOf(": ");
    if (colon > 0) fields.push(line.slice(0, colon), line.slice(colon + 2));
  }
  return fields;
}
