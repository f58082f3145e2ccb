import { toHex } from "../../base/hex.ts";
import type { Fetch, Seams } from "../../base/seams.ts";
import { readVariable } from "./environment.ts";
import type { HttpFetch } from "./http.ts";
import { markRead, soon, withAbortSignal } from "./platform.ts";

/** The longest delay, 24.8 days. A timer with a longer delay would fire immediately. */
const delayMsMax = 2 ** 31 - 1;

/** A deadline may have passed, and Node prints a warning about a negative delay. */
export function timerMsOf(delayMs: number): number {
  return Math.max(0, Math.min(delayMs, delayMsMax));
}

/** Random digits are drawn in blocks, because each call of `getRandomValues` costs microseconds. */
let digits = "";

/** The real clock and randomness, in Node or a browser. */
export const defaultSeams: Omit<Seams, "fetch"> = {
  nowMs: () => performance.now(),
  wallMs: () => Date.now(),
  after(delayMs, run, _isAwaited, isWeak) {
    const timer = setTimeout(run, timerMsOf(delayMs));
    // In a browser, a timer is a number.
    if (isWeak) (timer as { unref?(): void }).unref?.();
    return () => clearTimeout(timer);
  },
  soon,
  hex(bytes) {
    while (digits.length < 2 * bytes) {
      const words = crypto.getRandomValues(new Uint32Array(256));
      digits += Array.from(words, (word) => toHex(word, 8)).join("");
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

/**
 * The transport over a `fetch`.
 * @param mayResend - false only for a simulated network. Browsers, Bun and Deno resend a request whose reused
 *   connection broke, and a program's function may retry.
 */
export function overFetch(fetch: Fetch, mayResend = true): HttpFetch {
  const send: HttpFetch = (url, init) => {
    const headers = new Headers(init.headers);
    if (init.method === "GET") markRead(headers, defaultSeams.hex);
    // A browser's cache makes a read wait for an equal one. A Worker of an early date rejects the option.
    const uncached = "cache" in (globalThis.Request?.prototype ?? {}) && ({ cache: "no-store" } as const);
    return fetch(url, { ...withAbortSignal(init), ...uncached, headers });
  };
  send.mayResend = mayResend;
  return send;
}

/** The transport over the global `fetch`, which a program may replace at any time. */
export const defaultFetch: HttpFetch = overFetch((url, init) => globalThis.fetch(url, init));

/** `KVORUM_URL`, which `kvorum dev -- CMD` sets; in a browser, the page's origin. */
export function defaultUrls(): string {
  const { location } = globalThis as Globals;
  return readVariable("KVORUM_URL") ?? location?.origin ?? "http://127.0.0.1:7401";
}

interface Globals {
  readonly location?: { readonly origin: string };
  readonly process?: {
    readonly emitWarning?: (message: string, type: string) => void;
  };
}
