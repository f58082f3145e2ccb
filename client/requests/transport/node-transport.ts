import type { Seams } from "../../base/seams.ts";
import type { TlsOptions } from "../../base/tls.ts";
import { Agents } from "./agents.ts";
import type { HttpFetch, HttpInit, HttpResponse } from "./http.ts";
import { sendRequest } from "./node-http.ts";
import { channelFetch, retireChannels } from "./watch-channel.ts";

/** The routes of the server's fast path. */
const fastPath =
  /\/v1(?:\/ks\/[^/?]+)?\/(?:kv|txn|batch|scan|count|leases|multiplex|reservations|routes)(?:[/?]|$)|\/readyz$/;
const redirectsMax = 5;

export interface TransportOptions {
  readonly tls?: TlsOptions | undefined;
  /** Whether watches share connections. */
  readonly batching: boolean;
  readonly nowMs: Seams["nowMs"];
}

/**
 * The transport of the command, and of a client in Node (ADR 139).
 * @throws Error of OpenSSL if the TLS options are unusable
 */
export function nodeTransport({ tls, batching, nowMs }: TransportOptions): HttpFetch {
  const agents = new Agents(tls);
  const send: HttpFetch = (url, init) => {
    const shared = batching && url.includes("/watch?") ? channelFetch(agents, url, init) : undefined;
    if (shared === undefined) return sendPlainly(agents, url, init);
    return shared.then((response) => response ?? sendPlainly(agents, url, init));
  };
  /** When the idle connections to each address were last closed. */
  const closedMs = new Map<string, number>();
  // The idle connections may lead to the same hung node. Those that have responded since the last closing are
  // kept, unless that was early in the silence.
  send.onSilence = (url, silentMs) => {
    if (nowMs() - (closedMs.get(url) ?? -Infinity) < silentMs / 2) return;
    closedMs.set(url, nowMs());
    agents.closeIdle(url);
    if (batching) retireChannels(agents, url);
  };
  return send;
}

/** Follows only the redirects that keep the method. After any other, a write's response would be a read's. */
async function sendPlainly(
  agents: Agents,
  url: string,
  init: HttpInit,
  redirects = 0,
): Promise<HttpResponse> {
  // A connection leaves the fast path permanently at any other request (ADR 6), so it must not be reused.
  const agent = fastPath.test(url) ? agents.pooled(url) : agents.single(url);
  const response = await sendRequest(agent, url, init);
  if ((response.status !== 307 && response.status !== 308) || redirects === redirectsMax) return response;
  const target = URL.parse(response.headers.get("location") ?? "", url);
  if (target === null) return response;
  void response.body?.getReader().cancel();
  const { authorization: _, "kvorum-masked-token": __, ...anonymous } = init.headers;
  const headers = target.origin === new URL(url).origin ? init.headers : anonymous;
  return await sendPlainly(agents, target.href, { ...init, headers }, redirects + 1);
}
