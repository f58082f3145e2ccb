import type { Seams } from "./seams.ts";

/** 24.8 days. A timer with a longer delay would fire immediately. */
const delayMsMax = 2 ** 31 - 1;

/** The real clock, randomness and network, in Node or a browser. */
export const defaultSeams: Seams = {
  // Looked up for each call, as tests and instrumentation replace it.
  fetch: (url, init) => globalThis.fetch(url, init),
  nowMs: () => performance.now(),
  wallMs: () => Date.now(),
  after(delayMs, run) {
    const timer = setTimeout(run, Math.min(delayMs, delayMsMax));
    return () => clearTimeout(timer);
  },
  hex: (bytes) =>
    Array.from(crypto.getRandomValues(new Uint8Array(bytes)), (byte) =>
      byte.toString(16).padStart(2, "0"),
    ).join(""),
};

/** `KVORUM_URL`, which `kvorum dev -- CMD` sets; in a browser, the page's origin. */
export function defaultUrls(): string {
  const { location, process } = globalThis as Globals;
  return process?.env?.["KVORUM_URL"] ?? location?.origin ?? "http://127.0.0.1:7401";
}

export function defaultToken(): string | undefined {
  return (globalThis as Globals).process?.env?.["KVORUM_TOKEN"];
}

interface Globals {
  readonly location?: { readonly origin: string };
  readonly process?: { readonly env?: Readonly<Record<string, string | undefined>> };
}
