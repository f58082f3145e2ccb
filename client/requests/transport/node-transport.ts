import type { Seams } from "../../base/seams.ts";
import { defaultFetch } from "./defaults.ts";
import { dispatch } from "./dispatch.ts";
import type { HttpFetch } from "./http.ts";
import { closeIdleConnections, trackConnections } from "./idle-connections.ts";
import { channelFetch, retireChannels } from "./watch-channel.ts";

/**
 * The transport of one client in Node (ADR 99).
 * @param batching - lets watches share connections
 */
export function nodeTransport(batching: boolean, nowMs: Seams["nowMs"]): HttpFetch {
  trackConnections();
  const send: HttpFetch = (url, init) => {
    const shared = batching && url.includes("/watch?") ? channelFetch(url, init) : undefined;
    return shared?.then((response) => response ?? sendPlainly(url, init)) ?? sendPlainly(url, init);
  };
  /** When the idle connections to each address were last closed. */
  const closedMs = new Map<string, number>();
  // The idle connections may lead to the same hung node. Those that have responded since the last closing are
  // kept, unless that was early in the silence.
  send.onSilence = (url, silentMs) => {
    if (nowMs() - (closedMs.get(url) ?? -Infinity) < silentMs / 2) return;
    closedMs.set(url, nowMs());
    closeIdleConnections(url);
    if (batching) retireChannels(url);
  };
  return send;
}

const sendPlainly: HttpFetch = async (url, init) => {
  const response = await dispatch(url, init);
  // Only a proxy redirects. `fetch` knows the rules for following it.
  if (response.status < 301 || response.status > 308 || response.status === 304) return response;
  void response.body?.getReader().cancel();
  return await defaultFetch(url, init);
};
