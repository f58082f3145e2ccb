import type { Fetch, Seams } from "../base/seams.ts";
import type { HttpFetch } from "./http.ts";
import { builtin, canBypassFetch, closeIdle, nodeFetch, pooled } from "./node-fetch.ts";

/** 24.8 days. A timer with a longer delay would fire immediately. */
const delayMsMax = 2 ** 31 - 1;

/** Random digits are drawn in blocks, because each call of `getRandomValues` costs microseconds. */
let digits = "";

/** The real clock and randomness, in Node or a browser. */
export const defaultSeams: Omit<Seams, "fetch"> = {
  nowMs: () => performance.now(),
  wallMs: () => Date.now(),
  after(delayMs, run, _isAwaited, isWeak) {
    const timer = setTimeout(run, Math.min(delayMs, delayMsMax));
    // In a browser, a timer is a number.
    if (isWeak) (timer as { unref?(): void }).unref?.();
    return () => clearTimeout(timer);
  },
  soon: builtin<{ setImmediate: Seams["soon"] }>("timers")?.setImmediate,
  hex(bytes) {
    while (digits.length < 2 * bytes) {
      const words = crypto.getRandomValues(new Uint32Array(256));
      digits += Array.from(words, (word) => word.toString(16).padStart(8, "0")).join("");
    }
    const drawn = digits.slice(0, 2 * bytes);
    digits = digits.slice(2 * bytes);
    return drawn;
  },
};

export function defaultWarn(message: string): void {
  const { process } = globalThis as Globals;
  if (process?.emitWarning) process.emitWarning(message, "KvorumWarning");
  // biome-ignore lint/suspicious/noConsole: a browser has no other channel for warnings
  else console.warn(`KvorumWarning: ${message}`);
}

/** The transport over a program's `fetch`. */
export function overFetch(fetch: Fetch): HttpFetch {
  return (url, init) => fetch(url, { ...init, headers: new Headers(init.headers) } as RequestInit);
}

const overGlobalFetch = overFetch((url, init) => globalThis.fetch(url, init));

/** The cheapest transport that behaves like the global `fetch`. */
export const defaultFetch: HttpFetch = async (url, init) => {
  if (canBypassFetch()) {
    const response = await nodeFetch(url, init, pooled(url, init.method));
    // Only a proxy redirects. `fetch` knows the rules for following it.
    if (response.status < 301 || response.status > 308 || response.status === 304) return response;
    void response.cancel();
  }
  return await overGlobalFetch(url, init);
};
defaultFetch.closeIdle = closeIdle;

/** `KVORUM_URL`, which `kvorum dev -- CMD` sets; in a browser, the page's origin. */
export function defaultUrls(): string {
  const { location, process } = globalThis as Globals;
  return process?.env?.["KVORUM_URL"] ?? location?.origin ?? "http://127.0.0.1:7401";
}

export function defaultToken(): string | undefined {
  return (globalThis as Globals).process?.env?.["KVORUM_TOKEN"];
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

interface Globals {
  readonly location?: { readonly origin: string };
  readonly process?: {
    readonly env?: Readonly<Record<string, string | undefined>>;
    readonly emitWarning?: (message: string, type: string) => void;
  };
}
