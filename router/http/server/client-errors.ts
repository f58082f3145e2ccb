import { STATUS_CODES } from "node:http";
import type { Socket } from "node:net";
import { errorCodes } from "#proto";
import { Problem, problemJson } from "../api/problem.ts";
import { partBytesMax } from "../auth/gate.ts";
import type { ServerExchange } from "./server-exchange.ts";

/** The error code used for a CONNECT request, for which node:http creates no response object. */
export const connectCode = "CONNECT";

/** An error from node:http's parser, or one with `connectCode`. */
export interface ClientError extends Error {
  readonly code?: string | undefined;
  readonly rawPacket?: unknown;
}

export interface ClientErrorOptions {
  readonly ownName: string;
  readonly requestId: () => string;
}

/** Responds to input that node:http rejects. There is no request object then, so it writes to the socket. */
export class ClientErrors {
  readonly #options: ClientErrorOptions;
  /** The most recent request on each socket. */
  readonly #last = new WeakMap<Socket, ServerExchange>();

  constructor(options: ClientErrorOptions) {
    this.#options = options;
  }

  /** Must be called for every request. */
  follow(exchange: ServerExchange): void {
    this.#last.set(exchange.request.socket, exchange);
  }

  respond(error: ClientError, socket: Socket): void {
    const last = this.#last.get(socket);
    if (error.code === "ECONNRESET" || last === undefined || last.response.writableFinished) {
      this.#respond(error, socket);
      return;
    }
    const { request, response } = last;
    if (request.complete && (response.writableEnded || !response.headersSent)) {
      // The malformed input follows a valid request, whose response must be sent first.
      socket.pause();
      response.once("close", () => this.#respond(error, socket));
    } else if (response.headersSent || response.socket === null) socket.destroy();
    else this.#respond(error, socket);
  }

  #respond(error: ClientError, socket: Socket): void {
    if (error.code === "ECONNRESET" || !socket.writable) {
      socket.destroy();
      return;
    }
    socket.end(closingResponse(problemOf(error), this.#options));
  }
}

/** The last response of a connection, to a request that was not parsed. */
export function closingResponse(problem: Problem, { ownName, requestId }: ClientErrorOptions): string {
  const id = requestId();
  // The request may have been a write. In any case nothing was applied.
  const body = problemJson(problem, id, "not_applied");
  const { status } = errorCodes[problem.code];
  const { retryAfterMs } = problem.more;
  return [
    `HTTP/1.1 ${status} ${STATUS_CODES[status]}`,
    "Content-Type: application/problem+json",
    `Content-Length: ${Buffer.byteLength(body)}`,
    `Kvorum-Code: ${problem.code}`,
    `Kvorum-Request-Id: ${id}`,
    `Kvorum-Served-By: ${ownName}`,
    ...(retryAfterMs === undefined ? [] : [`Retry-After: ${Math.ceil(retryAfterMs / 1000)}`]),
    "Connection: close",
    "",
    body,
  ].join("\r\n");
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
  // `rawPacket` is the last chunk read. If it has no newline, the overflow is most likely in the request
  // line.
  return rawPacket instanceof Uint8Array && rawPacket.includes(0x0a)
    ? new Problem("headers_too_large", `the headers have more than ${partBytesMax} bytes`)
    : new Problem("uri_too_long", `the request line has more than ${partBytesMax} bytes`);
}
