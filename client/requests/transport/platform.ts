/**
 * What the client uses of Node and similar runtimes, where they offer it. A bundle for browsers has
 * `platform-browser.ts` in its place (ADR 21).
 * @module
 */

import type { Seams } from "../../base/seams.ts";
import { adaptToDeno } from "./deno-fetch.ts";
import type { HttpFetch } from "./http.ts";
import { builtin, canBypassFetch, closeIdle, nodeFetch, pooled } from "./node-fetch.ts";
import { closeIdleSockets, socketFetch } from "./socket-fetch.ts";
import { channelFetch, retireChannels } from "./watch-channel.ts";

export const soon: Seams["soon"] = builtin<{ setImmediate: Seams["soon"] }>("timers")?.setImmediate;

/**
 * The transport of one client. It uses sockets or `node:http` whenever they behave like `global`, the
 * transport over the global `fetch`.
 * @param batching - lets watches share connections
 */
export function cheapest(global: HttpFetch, batching: boolean, nowMs: Seams["nowMs"]): HttpFetch {
  const fallback = adaptToDeno(global);
  const plain: HttpFetch = async (url, init) => {
    if (canBypassFetch()) {
      const response = await (socketFetch(url, init) ?? nodeFetch(url, init, pooled(url, init.method)));
      // Only a proxy redirects. `fetch` knows the rules for following it.
      if (response.status < 301 || response.status > 308 || response.status === 304) return response;
      void response.body?.getReader().cancel();
    }
    return await fallback(url, init);
  };
  const send: HttpFetch = (url, init) => {
    const mayShare = batching && url.includes("/watch?") && canBypassFetch();
    const shared = mayShare ? channelFetch(url, init) : undefined;
    return shared?.then((response) => response ?? plain(url, init)) ?? plain(url, init);
  };
  /** When the idle connections to each address were last closed. */
  const closedMs = new Map<string, number>();
  // The idle connections may lead to the same hung node. Those that have responded since the last closing are
  // kept, unless that was early in the silence.
  send.onSilence = (url, silentMs) => {
    if (nowMs() - (closedMs.get(url) ?? -Infinity) < silentMs / 2) return;
    closedMs.set(url, nowMs());
    closeIdle(url);
    closeIdleSockets(url);
    if (batching) retireChannels(url);
  };
  return send;
}

/** An error of Node's network stack. */
export interface NetworkError {
  readonly name?: string;
  readonly code?: string;
  readonly message?: string;
  readonly syscall?: string;
  /** The error of each address of a host name. */
  readonly errors?: readonly NetworkError[];
}

/** @returns the outcome and the message of an attempt, if its error proves that nothing was sent */
export function ifUnsent(
  cause: NetworkError | undefined,
  detail: string,
): { readonly outcome: "not_applied"; readonly detail: string } | undefined {
  // Deno has not permitted the connection, and its message names the missing flag.
  if (cause?.name === "NotCapable") return { outcome: "not_applied", detail };
  if (!isUnconnected(cause ?? {})) return undefined;
  return { outcome: "not_applied", detail: `${detail}: is a node running there?` };
}

/**
 * Whether the error is a failure to connect, which alone proves that nothing was sent (R24). For most codes
 * only the system call shows that: an established socket also reports `EHOSTUNREACH`, from `read` or `write`.
 */
function isUnconnected({ code = "", message = "", syscall, errors }: NetworkError): boolean {
  if (Array.isArray(errors) && errors.length > 0) return errors.every(isUnconnected);
  // A custom `fetch` may keep only the message, which starts with the system call.
  const call = syscall ?? /^(connect|read|write) E/.exec(message)?.[1];
  if (call === undefined) return /^(ECONNREFUSED|ENOTFOUND|EAI_AGAIN|UND_ERR_CONNECT_TIMEOUT)$/.test(code);
  // A reset comes from a peer that had accepted the connection.
  return call === "getaddrinfo" || (call === "connect" && code !== "ECONNRESET");
}

/**
 * Explains an error that the wrong scheme in `url` would cause. A TLS server closes a plain connection
 * without a response, as does a server that is killed, so that advice is conditional and proves no outcome.
 * @param error - what `fetch` threw
 */
export function schemeAdvice(url: string, error: unknown): string | undefined {
  const { message, cause } = (error ?? {}) as { message?: string; cause?: NetworkError };
  const [, scheme, rest] = /^(https?)(:.*)/.exec(url) ?? [];
  // OpenSSL reports a plain response as an invalid record.
  if (scheme === "https" && /wrong.version.number|packet.length.too.long/i.test(cause?.message ?? ""))
    return `the server does not use TLS: try http${rest}`;
  // After the head of a response, the message is "terminated".
  const isClosed =
    message === "fetch failed" && /^(ECONNRESET|EPIPE|UND_ERR_SOCKET)$/.test(cause?.code ?? "");
  if (scheme !== "http" || !isClosed) return undefined;
  return `the server closed the connection without a response; if it uses TLS, try https${rest}`;
}

/** The part of `AsyncLocalStorage` that the client uses. */
export interface AsyncStorage<T> {
  getStore(): T | undefined;
  run<R>(store: T, work: () => R): R;
  disable(): void;
}

/** @returns undefined if the runtime has no `AsyncLocalStorage` */
export function asyncStorage<T>(): AsyncStorage<T> | undefined {
  const Storage = builtin<{ AsyncLocalStorage?: new () => AsyncStorage<T> }>(
    "async_hooks",
  )?.AsyncLocalStorage;
  return Storage && new Storage();
}
