import { STATUS_CODES } from "node:http";
import type { Clock } from "#runtime";
import type { Target } from "../request/target.ts";
import { Exchange, type ExchangeOptions } from "../server/exchange.ts";
import type { DirectFields } from "./head-parser.ts";

/** How long a connection may rest between two requests, ms. */
export const keepAliveMs: number = 75_000;
/** A body up to this leaves in one piece with its head: copying a longer one costs more than a second piece. */
const smallBytesMax = 8 * 1024;

/** An exchange whose answer this room writes itself: the same on the wire as node:http's. */
export class DirectExchange extends Exchange {
  /** The answer once it is known, one character a byte. */
  text: string | undefined = undefined;
  /** A body that is not in `text`. */
  body: Uint8Array | undefined = undefined;
  isLast = false;
  /** The request failed for load or for time, so the size of its response says nothing. */
  isOverload = false;

  /** Of the answer, once it is known. */
  get bytes(): number {
    return (this.text?.length ?? 0) + (this.body?.length ?? 0);
  }

  readonly #answered: (exchange: DirectExchange) => void;

  /** @param answered - called once, when `text` is there */
  constructor(
    method: string,
    fields: DirectFields,
    target: Target,
    requestId: string,
    options: ExchangeOptions,
    answered: (exchange: DirectExchange) => void,
  ) {
    super(method, fields, target, requestId, options);
    this.#answered = answered;
  }

  protected override send(status: number, head: string, body: Uint8Array | string, last: boolean): void {
    const connection = last ? "Connection: close" : keepAliveFields;
    const whole = `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n${head}${dateField(this.clock)}${connection}\r\n\r\n`;
    if (body.length > smallBytesMax) {
      this.text = whole;
      this.body = typeof body === "string" ? Buffer.from(body) : body;
    } else this.text = whole + textOf(body);
    this.isLast = last;
    this.isOverload = status === 429 || status >= 500;
    this.#answered(this);
  }
}

const keepAliveFields = `Connection: keep-alive\r\nKeep-Alive: timeout=${keepAliveMs / 1000}`;

let date = "";
let dateSecond = 0;

/** Made once a second. */
function dateField(clock: Clock): string {
  const second = Math.floor(clock.wallMicros() / 1_000_000);
  if (second !== dateSecond) {
    dateSecond = second;
    date = `Date: ${new Date(second * 1000).toUTCString()}\r\n`;
  }
  return date;
}

/** One character a byte. */
function textOf(body: Uint8Array | string): string {
  if (typeof body !== "string") {
    const bytes = Buffer.isBuffer(body) ? body : Buffer.from(body.buffer, body.byteOffset, body.length);
    return bytes.toString("latin1");
  }
  return Buffer.byteLength(body) === body.length ? body : Buffer.from(body).toString("latin1");
}
