/**
 * Sends one request through `node:http` or `node:https`, which never resends it (R24).
 * @module
 */
import type { Agent, ClientRequest, IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { type DialOptions, moduleOf } from "./agents.ts";
import type { HttpInit, HttpResponse } from "./http.ts";
import { IncomingResponse } from "./incoming.ts";

/** A connection is not read while this much of its response is unread (R41). */
const unreadBytesMax = 64 * 1024;

/**
 * Does not follow redirects.
 * @throws TypeError with the connection's error as its `cause`, like `fetch`
 */
export function sendRequest(agent: Agent, url: string, init: HttpInit): Promise<HttpResponse> {
  return new Promise((resolve, reject) => {
    if (init.signal.aborted) return reject(init.signal.reason);
    const { request, close } = start(agent, url, init);
    const response = new NodeResponse(close, resolve, reject);
    request.on("response", (message) => response.receive(message));
    request.on("error", (error) => response.fail(error));
    init.signal.addEventListener("abort", () => void response.cancel());
  });
}

/** How a request for an upgrade has ended: with the connection, with another response, or with an error. */
export type Upgrade = { readonly socket: Socket } | { readonly status: number } | { readonly error: Error };

/**
 * Requests a connection for another protocol.
 * @param onEnd - called once and later, unless the request is cancelled. It must handle a socket's errors.
 * @returns a function that cancels the request
 */
export function upgrade(
  agent: Agent,
  url: string,
  protocol: string,
  credentials: HttpInit["headers"],
  onEnd: (result: Upgrade) => void,
): () => void {
  const headers = { connection: "upgrade", upgrade: protocol, ...credentials };
  const { request, close } = start(agent, url, { method: "GET", headers, body: null });
  let hasEnded = false;
  const cancel = (): void => {
    hasEnded = true;
    close();
  };
  const fail = (result: Upgrade): void => {
    if (hasEnded) return;
    cancel();
    onEnd(result);
  };
  request.on("error", (error) => fail({ error }));
  request.on("response", ({ statusCode = 0 }) => fail({ status: statusCode }));
  request.on("upgrade", (message, socket, rest) => {
    if (message.headers.upgrade !== protocol) {
      socket.destroy();
      return fail({ status: 101 });
    }
    socket.unshift(rest);
    onEnd({ socket });
  });
  return cancel;
}

interface InFlight {
  readonly request: ClientRequest;
  /** Closes the connection, unless the response is complete. */
  readonly close: () => void;
}

function start(agent: Agent, url: string, init: Omit<HttpInit, "signal">): InFlight {
  const { method, headers, body, onConnect } = init;
  let dialled: Duplex | undefined;
  const onDial = (socket: Duplex): void => {
    dialled = socket;
  };
  const options: DialOptions = { agent, method, headers, onDial };
  const request = moduleOf(url).request(url, options);
  if (onConnect) {
    const event = url.startsWith("https:") ? "secureConnect" : "connect";
    // A reused connection and a tunnel are established already.
    request.once("socket", (socket) => (socket === dialled ? socket.once(event, onConnect) : onConnect()));
  }
  // With a string as the body, the head would be encoded as UTF-8 too.
  const bytes = typeof body === "string" ? Buffer.from(body) : body;
  // node:http frames the body of a DELETE only if it is told the length.
  if (bytes !== null) request.setHeader("content-length", bytes.length);
  request.end(bytes);
  const close = (): void => {
    request.destroy();
    if (!request.socket) dialled?.destroy();
  };
  return { request, close };
}

class NodeResponse extends IncomingResponse {
  readonly #close: () => void;
  #message: IncomingMessage | undefined;
  #unreadBytes = 0;

  constructor(close: () => void, resolve: (response: HttpResponse) => void, reject: (error: Error) => void) {
    super(resolve, reject);
    this.#close = close;
  }

  receive(message: IncomingMessage): void {
    const { statusCode = 0, headers } = message;
    this.#message = message;
    message.on("data", (chunk: Buffer) => {
      this.push(chunk);
      this.#unreadBytes += chunk.length;
      if (this.#unreadBytes >= unreadBytesMax) message.pause();
    });
    message.on("end", () => this.complete());
    message.on("error", (error) => this.fail(error));
    // A node always sends `Connection`, which a proxy removes, and never the headers that name a proxy.
    this.isRelayed = headers.connection === undefined || "server" in headers || "via" in headers;
    this.begin(statusCode, { get: (name) => headers[name]?.toString() ?? null });
  }

  protected onRead(bytes: number): void {
    this.#unreadBytes -= bytes;
    if (this.#unreadBytes < unreadBytesMax) this.#message?.resume();
  }

  protected onCancel(): void {
    this.#close();
  }
}
