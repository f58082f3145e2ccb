import { STATUS_CODES } from "node:http";
import type { Clock } from "#runtime";
import type { Target } from "../request/target.ts";
import { Exchange, type ExchangeOptions } from "../server/exchange.ts";
import type { ParsedFields } from "./head-parser.ts";

/** How long a connection may be idle between requests. */
export const keepAliveMs: number = 75_000;
/** A body up to this size is copied into one write with its head. Above it, a second write is cheaper. */
const smallBytesMax = 8 * 1024;

/** An exchange on the fast path. It serialises its own response, to the same bytes as node:http would. */
export class FastExchange extends Exchange {
  /** The serialised response as Latin-1, once it is ready. */
  text: string | undefined = undefined;
  /** A large body, which is sent separately from `text`. */
  body: Uint8Array | undefined = undefined;
  isLast = false;
  /** The request failed from overload or a timeout, so its response's size does not predict later ones. */
  isOverload = false;
  /** Whether the connection's client has closed it, or its side of it. */
  isClientGone: (() => boolean) | undefined = undefined;

  /** The size of the response, once it is ready. */
  get bytes(): number {
    return (this.text?.length ?? 0) + (this.body?.length ?? 0);
  }

  readonly #onResponse: (exchange: FastExchange) => void;

  /** @param onResponse - called once, when `text` is set */
  constructor(
    method: string,
    fields: ParsedFields,
    target: Target,
    requestId: string,
    options: ExchangeOptions,
    onResponse: (exchange: FastExchange) => void,
  ) {
    super(method, fields, target, requestId, options);
    this.#onResponse = onResponse;
  }

  override hasClientEnded(): boolean {
    return this.isClientGone?.() === true;
  }

  protected override send(status: number, head: string, body: Uint8Array | string, last: boolean): void {
    const statusLine =
      status === 200 ? "HTTP/1.1 200 OK\r\n" : `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n`;
    const ends = headEnds(this.clock);
    const completeHead = statusLine + head + (last ? ends.closing : ends.keptAlive);
    if (body.length > smallBytesMax) {
      this.text = completeHead;
      this.body = typeof body === "string" ? Buffer.from(body) : body;
    } else this.text = completeHead + textOf(body);
    this.isLast = last;
    this.isOverload = status === 429 || status >= 500;
    this.#onResponse(this);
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

/** The bytes as Latin-1: one character per byte. */
function textOf(body: Uint8Array | string): string {
  if (typeof body !== "string") {
    const bytes = Buffer.isBuffer(body) ? body : Buffer.from(body.buffer, body.byteOffset, body.length);
    return bytes.toString("latin1");
  }
  return Buffer.byteLength(body) === body.length ? body : Buffer.from(body).toString("latin1");
}
