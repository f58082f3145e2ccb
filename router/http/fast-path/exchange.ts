import { STATUS_CODES } from "node:http";
import type { Clock } from "#runtime";
import type { Target } from "../request/target.ts";
import {
  type ChunkedResponse,
  Exchange,
  type ExchangeOptions,
  type LongPoll,
  type OpenStream,
} from "../server/exchange.ts";
import type { ParsedFields } from "./head-parser.ts";

/** How long a connection may be idle between requests. */
export const keepAliveMs: number = 75_000;
/** A body up to this size is copied into one write with its head. Above it, a second write is cheaper. */
const smallBytesMax = 8 * 1024;
const nothing: readonly never[] = [];

/** The connection of an exchange. */
export interface ExchangeOwner {
  /** Called when the exchange has `bytes` more to send. */
  onResponse(exchange: FastExchange, bytes: number): void;
  isDisconnected(): boolean;
  /** Whether the client has closed its side. */
  hasClientEnded(): boolean;
  disconnect(): void;
}

/** An exchange on the fast path. It serialises its own response, to the same bytes as node:http would. */
export class FastExchange extends Exchange implements ChunkedResponse, LongPoll, OpenStream {
  /** What is ready of the serialised response and has not been sent: Latin-1 text, and large bodies. */
  unsent: readonly (string | Uint8Array)[] = nothing;
  /** The size of `unsent`. */
  bytes = 0;
  /** Whether `unsent` ends the response. */
  isComplete = false;
  isLast = false;
  /** The request failed from overload or a timeout, so its response's size does not predict later ones. */
  isOverload = false;
  readonly #owner: ExchangeOwner;
  readonly #shared: ExchangeOptions;

  constructor(
    method: string,
    fields: ParsedFields,
    target: Target,
    requestId: string,
    options: ExchangeOptions,
    owner: ExchangeOwner,
  ) {
    super(method, fields, target, requestId, options);
    this.#owner = owner;
    this.#shared = options;
  }

  markSent(): void {
    this.unsent = nothing;
    this.bytes = 0;
  }

  override get isDisconnected(): boolean {
    return this.#owner.isDisconnected();
  }

  override hasClientEnded(): boolean {
    return this.isDisconnected || this.#owner.hasClientEnded();
  }

  protected override send(status: number, head: string, body: Uint8Array | string, last: boolean): void {
    const completeHead = this.#wholeHead(status, head, last);
    const content = sendable(body);
    this.unsent = [completeHead, content];
    this.bytes = completeHead.length + content.length;
    this.isComplete = true;
    this.isOverload = status === 429 || status >= 500;
    this.#owner.onResponse(this, this.bytes);
  }

  sendChunk(head: string, pieces: readonly Uint8Array[], isFinal: boolean): void {
    const chunkBytes = pieces.reduce((sum, { length }) => sum + length, 0);
    let start = `${chunkBytes.toString(16)}\r\n`;
    if (!this.ended) {
      const fields = this.completeResponseHead(200, `${head}Transfer-Encoding: chunked\r\n`);
      start = this.#wholeHead(200, fields, this.last) + start;
    }
    const end = isFinal ? "\r\n0\r\n\r\n" : "\r\n";
    const bytes = start.length + chunkBytes + end.length;
    this.unsent = [...this.unsent, start, ...pieces.map(sendable), end];
    this.bytes += bytes;
    this.isComplete = isFinal;
    if (isFinal) this.#shared.streams.delete(this);
    else this.#shared.streams.add(this);
    this.checkToken();
    this.#owner.onResponse(this, bytes);
  }

  disconnectOnRevocation(): void {
    this.isLongPoll = true;
    this.complete();
    if (this.isDisconnected) return;
    this.#shared.streams.add(this);
    // The token may have been revoked since the request was authenticated.
    this.checkToken();
  }

  override release(): void {
    super.release();
    if (this.isLongPoll) this.#shared.streams.delete(this);
  }

  /** A response in parts is a stream, which ends with its token (R83). */
  checkToken(): void {
    if (this.#shared.tokens.refresh(this.permissions) === undefined) this.#owner.disconnect();
  }

  /** Adds the status line and the fields of the connection. */
  #wholeHead(status: number, head: string, last: boolean): string {
    this.isLast = last;
    const statusLine =
      status === 200 ? "HTTP/1.1 200 OK\r\n" : `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n`;
    const ends = headEnds(this.clock);
    return statusLine + head + (last ? ends.closing : ends.keptAlive);
  }
}

const keepAliveFields = `Connection: keep-alive\r\nKeep-Alive: timeout=${keepAliveMs / 1000}`;

let ends = { second: Number.NaN, keptAlive: "", closing: "" };

/**
 * The end of a head, from its `Date` header on, formatted at most once per second. `join` returns one piece
 * of text, whereas V8 would walk the pieces of a concatenation again for every response.
 */
function headEnds(clock: Clock): typeof ends {
  const second = Math.floor(clock.wallMicros() / 1_000_000);
  if (second !== ends.second) {
    const date = `Date: ${new Date(second * 1000).toUTCString()}`;
    const endWith = (connection: string): string => [date, connection, "\r\n"].join("\r\n");
    ends = { second, keptAlive: endWith(keepAliveFields), closing: endWith("Connection: close") };
  }
  return ends;
}

function sendable(body: Uint8Array | string): Uint8Array | string {
  if (body.length <= smallBytesMax) return textOf(body);
  return typeof body === "string" ? Buffer.from(body) : body;
}

/** The bytes as Latin-1: one character per byte. */
function textOf(body: Uint8Array | string): string {
  if (typeof body !== "string") {
    const bytes = Buffer.isBuffer(body) ? body : Buffer.from(body.buffer, body.byteOffset, body.length);
    return bytes.toString("latin1");
  }
  return Buffer.byteLength(body) === body.length ? body : Buffer.from(body).toString("latin1");
}
