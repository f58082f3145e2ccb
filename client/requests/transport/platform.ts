/**
 * What the client uses of Node and similar runtimes, where they offer it. A bundle for browsers has
 * `platform-browser.ts` in its place (ADR 21).
 * @module
 */

import type { Outcome } from "#proto";
import type { Seams } from "../../base/seams.ts";

export { newControl, withAbortSignal } from "./request-control.ts";

interface Globals {
  readonly process?: { getBuiltinModule?(name: string): unknown };
}

/** Returns a module of Node without an import, which a page or a bundler would try to resolve. */
function builtin<T>(name: string): T | undefined {
  return (globalThis as Globals).process?.getBuiltinModule?.(name) as T | undefined;
}

/** Unlike `setImmediate`, it is never one of a test runner's fake timers. */
const scheduler = builtin<{ scheduler?: { yield(): Promise<void> } }>("timers/promises")?.scheduler;

export const soon: Seams["soon"] = scheduler && ((run) => void scheduler.yield().then(run));

/**
 * Makes the headers of a read unique. In these runtimes, an interceptor of `fetch` may give a request the
 * response to an equal one that was sent before the last write.
 */
export function markRead(headers: Headers, hex: Seams["hex"]): void {
  // In a page, the header would cause a preflight request.
  if (scheduler) headers.set("kvorum-nonce", hex(8));
}

/** An error of Node's network stack. */
export interface NetworkError {
  readonly code?: string;
  readonly message?: string;
  readonly syscall?: string;
  /** The error of each address of a host name. */
  readonly errors?: readonly NetworkError[];
}

/**
 * @param error - what the transport threw
 * @param mayResend - the transport may have sent the request on another connection first (R24)
 * @returns the outcome and the message of an attempt that has failed to connect
 */
export function ifUnconnected(
  error: unknown,
  detail: string,
  mayResend: boolean | undefined,
): { readonly outcome: Outcome; readonly detail: string } | undefined {
  const { name, cause } = (error ?? {}) as { name?: string; cause?: NetworkError };
  // Deno has not permitted the connection, and its message names the missing flag.
  if (name === "NotCapable") return { outcome: "not_applied", detail };
  if (!isUnconnected(cause ?? {})) return undefined;
  return { outcome: mayResend ? "unknown" : "not_applied", detail: `${detail}: is a node running there?` };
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
}

/** @returns undefined if the runtime has no `AsyncLocalStorage` */
export function asyncStorage<T>(): AsyncStorage<T> | undefined {
  const Storage = builtin<{ AsyncLocalStorage?: new () => AsyncStorage<T> }>(
    "async_hooks",
  )?.AsyncLocalStorage;
  return Storage && new Storage();
}
