import { IncomingMessage, ServerResponse } from "node:http";
import { Socket } from "node:net";
import { chunkOf } from "../request/byte-values.ts";
import type { Target } from "../request/target.ts";
import { Exchange, type ExchangeOptions, type OpenStream, type RequestFields } from "./exchange.ts";
import { answerWhileBodyComes, bodyIsComing } from "./linger.ts";
import type { UnreadAnswers } from "./unread.ts";

/** What an answer takes besides its own bytes, about. */
const answerBytes = 1_024;
/** The same for one part of a stream. */
const partBytes = 256;

/** The reason with which an endless stream ends after a half-close. */
export const clientEndedText = "the client has closed its side of the connection";

/**
 * Responds through the exchange, at once or later.
 * @throws Problem, or rejects with one
 */
export type Handler<Body = Uint8Array> = (exchange: ServerExchange, body: Body) => void | Promise<void>;

/** An exchange whose request node:http has read, and whose answer it sends. */
export class ServerExchange extends Exchange implements OpenStream {
  request: IncomingMessage;
  response: ServerResponse;
  authorization: string | undefined = undefined;
  readonly #unread: UnreadAnswers;
  readonly #streams: Set<OpenStream>;
  /** What the client has not taken yet. */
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
  }

  /** Runs the route's handler, and turns what it throws into the response. */
  run<Body>(handler: Handler<Body>, body: Body): void {
    // A client that disconnects gets no response, but the memory reserved for it must be released.
    this.response.once("close", () => {
      this.release();
      this.#detach();
    });
    const serve = (): void => {
      try {
        handler(this, body)?.catch((error: unknown) => this.failWith(error));
      } catch (error) {
        this.failWith(error);
      }
    };
    if (this.method === "GET") this.serveAgain = serve;
    serve();
  }

  /** The head of an answer without an end; the caller writes on. @returns false: there was an answer already */
  open(status: number, head: string): boolean {
    if (this.ended) return false;
    this.#writeHead(status, this.begin(status, head), this.last);
    this.response.flushHeaders();
    this.followRights();
    return true;
  }

  /** It may last for long: should its token lose rights, it is cut. */
  followRights(): void {
    if (this.response.destroyed) return;
    this.#streams.add(this);
    this.response.once("close", () => this.#streams.delete(this));
  }

  /**
   * Calls `stop` once the client has closed its side, unless the response is complete by then. For streams and long polls:
   * a half-close cannot be told from a client that has gone, which must not keep its slot.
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
   * Replaces request and response with closed ones after the connection was lost. A call that is still in flight would
   * otherwise keep alive, through them, every request that the client had pipelined (R41).
   */
  #detach(): void {
    if (this.ended) return;
    this.request = new IncomingMessage(new Socket().destroy());
    this.response = new ServerResponse(this.request).destroy();
  }

  cut(): void {
    this.request.socket.destroy();
  }

  protected override send(status: number, head: string, body: Uint8Array | string, last: boolean): void {
    this.#writeHead(status, head, last);
    const { request, response } = this;
    const chunk = chunkOf(body);
    if (bodyIsComing(request)) answerWhileBodyComes(request, response, chunk, this.clock);
    else response.end(chunk);
    if (!response.writableFinished) this.#count(answerBytes + head.length + chunk.length);
  }

  /** One more part of an answer that was opened. @param taken - called when the next one may follow */
  write(part: string, taken: () => void): void {
    const chunk = chunkOf(part);
    const bytes = partBytes + chunk.length;
    this.#count(bytes);
    this.response.write(chunk, () => {
      this.#uncount(bytes);
      taken();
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

  /** They have left, or never will. */
  #uncount(bytes: number): void {
    this.#unreadBytes -= bytes;
    this.#unread.remove(this.request.socket, bytes);
  }

  #writeHead(status: number, head: string, last: boolean): void {
    const fields = fieldsOf(head);
    if (last) fields.push("Connection", "close");
    this.response.writeHead(status, fields);
  }
}

/** Names and values in turn. */
function fieldsOf(head: string): string[] {
  const fields: string[] = [];
  for (const line of head.split("\r\n")) {
    const colon = line.indexOf(": ");
    if (colon > 0) fields.push(line.slice(0, colon), line.slice(colon + 2));
  }
  return fields;
}
