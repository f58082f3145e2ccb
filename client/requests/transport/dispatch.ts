/**
 * Sends requests through undici's global dispatcher, as `fetch` does, so that a program's proxy and TLS
 * options apply (ADR 99). That dispatcher may come from another version of undici, such as Node's own. The
 * handlers therefore have the methods that versions 6 and 7 both call.
 * @module
 */
import type { Socket } from "node:net";
import { type Dispatcher, getGlobalDispatcher } from "undici";
import type { HttpInit, HttpResponse } from "./http.ts";
import { IncomingResponse } from "./incoming.ts";
import { isUnconnected } from "./platform.ts";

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
  let abort: (() => void) | undefined;
  const cancel = (): void => {
    hasEnded = true;
    abort?.();
  };
  const end = (result: Upgrade): void => {
    if (hasEnded) return;
    hasEnded = true;
    onEnd(result);
  };
  // An invalid request fails, and a mock responds, before `dispatch` returns.
  const endLater = (result: Upgrade): void => queueMicrotask(() => end(result));
  getGlobalDispatcher().dispatch(optionsOf(url, { method: "GET", headers, body: null }, protocol), {
    onConnect(abortRequest) {
      abort = abortRequest;
      if (hasEnded) abort();
    },
    onUpgrade(status, fields, socket) {
      abort = undefined;
      const isAccepted = new RawHeaders(fields ?? []).get("upgrade") === protocol;
      if (!isAccepted) socket.destroy();
      end(isAccepted ? { socket: socket as Socket } : { status });
    },
    onHeaders(status) {
      endLater({ status });
      abort?.();
      return true;
    },
    onError: (error) => endLater({ error }),
  });
  return cancel;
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
  /** Closes the request's connection. It is set immediately before the request is written. */
  #abort: (() => void) | undefined;
  #resume: (() => void) | undefined;
  #isCancelled = false;
  #unreadBytes = 0;

  onConnect(abort: () => void): void {
    this.#abort = abort;
    // undici cannot withdraw a request that waits for its connection, but it does not write an aborted one.
    if (this.#isCancelled) abort();
  }

  onHeaders(status: number, fields: Buffer[], resume: () => void): boolean {
    this.#resume = resume;
    // An informational response precedes the final one.
    if (status >= 200) this.begin(status, new RawHeaders(fields));
    return true;
  }

  /** @returns false to pause the connection */
  onData(chunk: Buffer): boolean {
    if (chunk.length > 0) this.push(chunk);
    this.#unreadBytes += chunk.length;
    return this.#unreadBytes < unreadBytesMax;
  }

  onComplete(): void {
    this.#resume = undefined;
    this.complete();
  }

  /** A dispatcher that retries may have sent the request before it fails to connect (R24). */
  onError(error: Error): void {
    const wasResent = this.#abort !== undefined && isUnconnected(error);
    this.fail(wasResent ? new Error(`the dispatcher could not resend the request: ${error.message}`) : error);
  }

  protected onRead(bytes: number): void {
    const wasPaused = this.#unreadBytes >= unreadBytesMax;
    this.#unreadBytes -= bytes;
    if (wasPaused && this.#unreadBytes < unreadBytesMax) this.#resume?.();
  }

  protected onCancel(): void {
    this.#isCancelled = true;
    this.#abort?.();
  }
}

/** The headers of a response, as alternating names and values. Most are never read, so none is parsed. */
class RawHeaders {
  readonly #fields: readonly (Buffer | string)[];

  constructor(fields: readonly (Buffer | string)[]) {
    this.#fields = fields;
  }

  get(name: string): string | null {
    const fields = this.#fields;
    for (let at = 0; at < fields.length; at += 2) {
      const field = fields[at];
      if (field?.length === name.length && field.toString("latin1").toLowerCase() === name)
        return fields[at + 1]?.toString("latin1").trim() ?? null;
    }
    return null;
  }
}
