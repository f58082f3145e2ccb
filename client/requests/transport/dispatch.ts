/**
 * Sends requests through undici's global dispatcher, as `fetch` does, so that a program's proxy and TLS
 * options apply (ADR 99).
 * @module
 */
import type { Socket } from "node:net";
import { type Dispatcher, getGlobalDispatcher } from "undici";
import type { HttpInit, HttpResponse } from "./http.ts";
import { IncomingResponse } from "./incoming.ts";
import { isUnconnected } from "./platform.ts";

type Controller = Dispatcher.DispatchController;
type Fields = Readonly<Record<string, string | string[] | undefined>>;

/** A connection is not read while this much of its response is unread (R41). */
const unreadBytesMax = 64 * 1024;
/** The routes of the server's fast path. */
const fastPath =
  /\/v1(?:\/ks\/[^/?]+)?\/(?:kv|txn|batch|scan|count|leases|multiplex|reservations|routes)(?:[/?]|$)|\/readyz$/;

/**
 * Does not follow redirects.
 * @throws TypeError with the connection's error as its `cause`, like `fetch`
 */
export function dispatch(url: string, init: HttpInit): Promise<HttpResponse> {
  return new Promise((resolve, reject) => {
    if (init.signal.aborted) return reject(init.signal.reason);
    const response = new DispatchedResponse(resolve, reject);
    init.signal.addEventListener("abort", () => void response.cancel());
    getGlobalDispatcher().dispatch(optionsOf(url, init, null), response);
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
  url: string,
  protocol: string,
  headers: HttpInit["headers"],
  onEnd: (result: Upgrade) => void,
): () => void {
  let hasEnded = false;
  let inFlight: Controller | undefined;
  const cancel = (): void => {
    hasEnded = true;
    abort(inFlight);
  };
  const end = (result: Upgrade): void => {
    if (hasEnded) return;
    hasEnded = true;
    onEnd(result);
  };
  // An invalid request fails, and a mock responds, before `dispatch` returns.
  const endLater = (result: Upgrade): void => queueMicrotask(() => end(result));
  getGlobalDispatcher().dispatch(optionsOf(url, { method: "GET", headers, body: null }, protocol), {
    onRequestStart(controller) {
      inFlight = controller;
      if (hasEnded) abort(controller);
    },
    onRequestUpgrade(_controller, status, fields, socket) {
      inFlight = undefined;
      const isAccepted = fields["upgrade"] === protocol;
      if (!isAccepted) socket.destroy();
      end(isAccepted ? { socket: socket as Socket } : { status });
    },
    onResponseStart(controller, status) {
      endLater({ status });
      abort(controller);
    },
    onResponseError: (_controller, error) => endLater({ error }),
  });
  return cancel;
}

/** Closes the connection of a request that has not ended. */
function abort(controller: Controller | undefined): void {
  controller?.abort(new Error("the request was cancelled"));
}

function optionsOf(
  url: string,
  { method, headers, body }: Omit<HttpInit, "signal">,
  protocol: string | null,
): Dispatcher.DispatchOptions {
  const pathAt = url.indexOf("/", "https://".length);
  const address = url.slice(0, pathAt);
  const path = url.slice(pathAt);
  const withUser = address.includes("@") ? new URL(address) : undefined;
  return {
    origin: withUser?.origin ?? address,
    path,
    method,
    headers: withUser ? { authorization: basicAuthorization(withUser), ...headers } : headers,
    body,
    upgrade: protocol,
    // A dispatcher that pipelines sends such a request only on an idle connection, and never repeats it.
    idempotent: false,
    // Each call has its own timeout, and a watch has none.
    headersTimeout: 0,
    bodyTimeout: 0,
    // A connection leaves the fast path permanently at any other request (ADR 6), so it must not be reused.
    reset: !fastPath.test(path),
  };
}

function basicAuthorization({ username, password }: URL): string {
  return `Basic ${Buffer.from(decodeURIComponent(`${username}:${password}`)).toString("base64")}`;
}

class DispatchedResponse extends IncomingResponse implements Dispatcher.DispatchHandler {
  /** It is set immediately before the request is written, and until the response is complete. */
  #controller: Controller | undefined;
  #isCancelled = false;
  #unreadBytes = 0;

  onRequestStart(controller: Controller): void {
    this.#controller = controller;
    // undici cannot withdraw a request that waits for its connection, but it does not write an aborted one.
    if (this.#isCancelled) abort(controller);
  }

  onResponseStart(_controller: Controller, status: number, fields: Fields): void {
    // An informational response precedes the final one.
    if (status >= 200) this.begin(status, { get: (name) => fields[name]?.toString() ?? null });
  }

  onResponseData(controller: Controller, chunk: Buffer): void {
    if (chunk.length > 0) this.push(chunk);
    this.#unreadBytes += chunk.length;
    if (this.#unreadBytes >= unreadBytesMax) controller.pause();
  }

  onResponseEnd(): void {
    this.#controller = undefined;
    this.complete();
  }

  /** A dispatcher that retries may have sent the request before it fails to connect (R24). */
  onResponseError(_controller: Controller, error: Error): void {
    const wasResent = this.#controller !== undefined && isUnconnected(error);
    this.fail(wasResent ? new Error(`the dispatcher could not resend the request: ${error.message}`) : error);
  }

  protected onRead(bytes: number): void {
    this.#unreadBytes -= bytes;
    if (this.#unreadBytes < unreadBytesMax && this.#controller?.paused) this.#controller.resume();
  }

  protected onCancel(): void {
    this.#isCancelled = true;
    abort(this.#controller);
  }
}
