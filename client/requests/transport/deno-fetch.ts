/**
 * The transport in Deno. Only its `fetch` applies the proxies and certificate authorities of the process,
 * which the client may have no permission to read. That `fetch` silently resends a request whose reused
 * connection broke, so a failure to connect proves that nothing was sent only without a pool (R24).
 * @module
 */
import type { HttpFetch, HttpInit, HttpResponse } from "./http.ts";
import { ifOriginal, isAtLeast } from "./node-fetch.ts";

interface HttpClient {
  close(): void;
}

declare const Deno: { createHttpClient(options: { poolMaxIdlePerHost: number }): HttpClient };

/** The oldest version that is known to send a request only once on a new connection. */
const denoVersionMin = "2.9.6";
const originalFetch = isAtLeast("deno", denoVersionMin) && ifOriginal(globalThis.fetch, /\blazyFetch\b/);
const connectFailure = /: client error \(Connect\): (tcp connect|dns) error/;

/** The origins whose last request got a response. */
const responding = new Set<string>();
/** The HTTP client without a pool. Its last request closes it, or `deno test` could report a leak. */
let unpooled: { readonly client: HttpClient; requests: number } | undefined;

/**
 * In Deno, gives each write a new connection until its address responds.
 * @param global - the transport over the global `fetch`, which other runtimes get back
 */
export function adaptToDeno(global: HttpFetch): HttpFetch {
  if (!originalFetch) return global;
  return async (url, init) => {
    // A program's own `fetch` may resend requests too.
    if (globalThis.fetch !== originalFetch) return await global(url, init);
    const { origin } = new URL(url);
    const usesPool = init.method === "GET" || responding.has(origin);
    try {
      const response = await (usesPool ? global(url, init) : sendUnpooled(global, url, init));
      responding.add(origin);
      return response;
    } catch (error) {
      responding.delete(origin);
      throw error;
    }
  };
}

/** @throws TypeError whose `cause` tells `ifUnsent` whether the request was sent */
async function sendUnpooled(global: HttpFetch, url: string, init: HttpInit): Promise<HttpResponse> {
  unpooled ??= { client: Deno.createHttpClient({ poolMaxIdlePerHost: 0 }), requests: 0 };
  const shared = unpooled;
  const withClient = { ...init, client: shared.client };
  shared.requests += 1;
  try {
    return await global(url, withClient);
  } catch (error) {
    const { name, cause } = Object(error) as { name?: string; cause?: Error };
    if (name === "NotCapable") throw new TypeError("fetch failed", { cause: error });
    if (cause && connectFailure.test(cause.message)) Object.assign(cause, { syscall: "connect" });
    throw error;
  } finally {
    shared.requests -= 1;
    if (shared.requests === 0) {
      unpooled = undefined;
      shared.client.close();
    }
  }
}
