/**
 * What the client uses of Node and similar runtimes, where they offer it. A bundle for browsers has
 * `platform-browser.ts` in its place (ADR 21).
 * @module
 */
import type { Seams } from "../base/seams.ts";
import type { HttpFetch } from "./http.ts";
import { builtin, canBypassFetch, closeIdle, nodeFetch, pooled } from "./node-fetch.ts";
import { closeIdleSockets, socketFetch } from "./socket-fetch.ts";
import { channelFetch, retireChannels } from "./watch-channel.ts";

export const soon: Seams["soon"] = builtin<{ setImmediate: Seams["soon"] }>("timers")?.setImmediate;

/** Uses sockets or `node:http` whenever they behave like `global`, the transport over the global `fetch`. */
export function cheapest(global: HttpFetch): HttpFetch {
  const send: HttpFetch = async (url, init) => {
    if (canBypassFetch()) {
      const response = await (socketFetch(url, init) ?? nodeFetch(url, init, pooled(url, init.method)));
      // Only a proxy redirects. `fetch` knows the rules for following it.
      if (response.status < 301 || response.status > 308 || response.status === 304) return response;
      void response.body?.getReader().cancel();
    }
    return await global(url, init);
  };
  send.closeIdle = (url) => {
    closeIdle(url);
    closeIdleSockets(url);
  };
  return send;
}

/** Lets watches share connections, if sockets behave like the global `fetch`. `plain` sends the rest. */
export function withChannels(plain: HttpFetch): HttpFetch {
  const send: HttpFetch = (url, init) => {
    const shared = url.includes("/watch?") && canBypassFetch() ? channelFetch(url, init) : undefined;
    return shared?.then((response) => response ?? plain(url, init)) ?? plain(url, init);
  };
  send.closeIdle = (url) => {
    plain.closeIdle?.(url);
    retireChannels(url);
  };
  return send;
}

/** An error of Node's network stack. */
export interface NetworkError {
  readonly code?: string;
  readonly message?: string;
  readonly syscall?: string;
  /** One for each address of a name. */
  readonly errors?: readonly NetworkError[];
}

/**
 * Whether the error is a failure to connect, which alone proves that nothing was sent (R24). For most codes
 * only the system call shows that: an established socket also reports `EHOSTUNREACH`, from `read` or `write`.
 */
export function isUnconnected({ code = "", message = "", syscall, errors }: NetworkError): boolean {
  if (Array.isArray(errors) && errors.length > 0) return errors.every(isUnconnected);
  // A custom `fetch` may keep only the message, which starts with the system call.
  const call = syscall ?? /^(connect|read|write) E/.exec(message)?.[1];
  if (call === undefined) return /^(ECONNREFUSED|ENOTFOUND|EAI_AGAIN|UND_ERR_CONNECT_TIMEOUT)$/.test(code);
  // A reset comes from a peer that had accepted the connection.
  return call === "getaddrinfo" || (call === "connect" && code !== "ECONNRESET");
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
