import { STATUS_CODES } from "node:http";
import type { Socket } from "node:net";
import { errorCodes } from "#proto";
import { Problem, problemJson } from "../api/problem.ts";
import { partBytesMax } from "../auth/gate.ts";
import type { ServerExchange } from "./server-exchange.ts";

/** To be a proxy: node:http makes no request of it. */
export const connectCode = "CONNECT";

/** Of Node's parser, or `connectCode`. */
export interface ClientError extends Error {
  readonly code?: string | undefined;
  readonly rawPacket?: unknown;
}

export interface ClientErrorOptions {
  readonly ownName: string;
  readonly requestId: () => string;
}

/** Answers what Node's parser refused: there is no request then, only a socket. */
export class ClientErrors {
  readonly #options: ClientErrorOptions;
  /** The last request that was read on a socket. */
  readonly #last = new WeakMap<Socket, ServerExchange>();

  constructor(options: ClientErrorOptions) {
    this.#options = options;
  }

  /** To be told of each request. */
  follow(exchange: ServerExchange): void {
    this.#last.set(exchange.request.socket, exchange);
  }

  answer(error: ClientError, socket: Socket): void {
    const last = this.#last.get(socket);
    if (error.code === "ECONNRESET" || last === undefined || last.response.writableFinished) {
      this.#answer(error, socket);
      return;
    }
    const { request, response } = last;
    if (request.complete && (response.writableEnded || !response.headersSent)) {
      // What is damaged came behind a good request, whose answer comes first.
      socket.pause();
      response.once("close", () => this.#answer(error, socket));
    } else if (response.headersSent || response.socket === null) socket.destroy();
    else this.#answer(error, socket);
  }

  #answer(error: ClientError, socket: Socket): void {
    if (error.code === "ECONNRESET" || !socket.writable) {
      socket.destroy();
      return;
    }
    const problem = problemOf(error);
    const id = this.#options.requestId();
    // Whether it was to be a write cannot always be told; nothing was done for it in any case.
    const body = problemJson(problem, id, "not_applied");
    const { status } = errorCodes[problem.code];
    socket.end(
      [
        `HTTP/1.1 ${status} ${STATUS_CODES[status]}`,
        "Content-Type: application/problem+json",
        `Content-Length: ${Buffer.byteLength(body)}`,
        `Kvorum-Code: ${problem.code}`,
        `Kvorum-Request-Id: ${id}`,
        `Kvorum-Served-By: ${this.#options.ownName}`,
        "Connection: close",
        "",
        body,
      ].join("\r\n"),
    );
  }
}

function problemOf(error: ClientError): Problem {
  if (error.code === "ERR_HTTP_REQUEST_TIMEOUT")
    return new Problem("bad_request", "the request was not received in time");
  if (error.code === "HPE_INVALID_URL") {
    return new Problem("bad_request", "the URL contains bytes that must be percent-encoded");
  }
  if (error.code === connectCode) return new Problem("bad_request", "CONNECT is not supported");
  if (error.code !== "HPE_HEADER_OVERFLOW")
    return new Problem("bad_request", "the request is not valid HTTP/1.1");
  const { rawPacket } = error;
  // The last piece that was read: without the end of a line it is most likely of the first.
  return rawPacket instanceof Uint8Array && rawPacket.includes(0x0a)
    ? new Problem("headers_too_large", `the headers have more than ${partBytesMax} bytes`)
    : new Problem("uri_too_long", `the request line has more than ${partBytesMax} bytes`);
}
