import type { IncomingHttpHeaders, IncomingMessage } from "node:http";
import type { RouteCache } from "#router/routing";
import type { Random } from "#runtime";
import { supersedes } from "#transport";
import { Problem } from "../api/problem.ts";
import type { Permissions } from "./access.ts";
import { Authenticator, type TokenSources, tokenIn } from "./authenticator.ts";
import { OriginGuard, type OriginRules } from "./origin.ts";
import { TokenPads } from "./pads.ts";

/** The size limit of the request line, and separately of the headers. */
export const partBytesMax: number = 64 * 1024;

export interface GateRules extends OriginRules, TokenSources {
  readonly random: Random;
}

/** The checks of host, origin and token that every request must pass before it is served. */
export class RequestGate {
  readonly tokens: Authenticator;
  readonly pads: TokenPads;
  readonly #guard: OriginGuard;

  constructor(rules: GateRules) {
    this.#guard = new OriginGuard(rules);
    this.tokens = new Authenticator(rules);
    this.pads = new TokenPads(rules.random);
  }

  /** Adds a name under which this server may be addressed. */
  allow(host: string): void {
    this.#guard.allow(host);
  }

  /**
   * @param localAddress - the address on which the connection was accepted
   * @returns the origin to allow in the CORS headers, if the request has one
   * @throws Problem forbidden
   */
  checkOrigin({ host, origin }: IncomingHttpHeaders, localAddress: string | undefined): string | undefined {
    if (host !== undefined) this.#guard.checkHost(host, localAddress);
    return origin === undefined ? undefined : this.#guard.checkOrigin(origin, host ?? "");
  }

  /**
   * Authenticates a request for a resource that is not public.
   * @throws Problem unauthenticated, unavailable, misdirected, bad_parameter
   */
  permissionsOf(authorization: string | undefined, headers: IncomingHttpHeaders): Permissions {
    const masked = headers["kvorum-masked-token"];
    return this.tokens.authenticate(
      masked === undefined ? tokenIn(authorization) : this.pads.unmask(String(masked)),
    );
  }
}

/** Whether a request inside another one has a token of its own. */
export function hasToken(headers: IncomingHttpHeaders): boolean {
  return headers.authorization !== undefined || headers["kvorum-masked-token"] !== undefined;
}

/** Whether a request names this cluster, or one from which it was recovered (R137). */
export function namesCluster(
  headers: IncomingHttpHeaders,
  { clusterId }: Pick<RouteCache, "clusterId">,
): boolean {
  const wanted = headers["kvorum-cluster"];
  return wanted !== undefined && (wanted === clusterId || supersedes(clusterId, String(wanted)));
}

/**
 * Rejects a request that is meant for another cluster (R137).
 * @param cache - its `clusterId` is empty until the routes have arrived
 * @throws Problem misdirected, unavailable
 */
export function checkCluster(headers: IncomingHttpHeaders, cache: Pick<RouteCache, "clusterId">): void {
  const wanted = headers["kvorum-cluster"];
  if (wanted === undefined) return;
  if (cache.clusterId === "")
    throw new Problem("unavailable", "this node has not loaded the route table yet");
  if (namesCluster(headers, cache)) return;
  const what = `the client belongs to cluster ${wanted}, but this server to cluster ${cache.clusterId}`;
  throw new Problem("misdirected", `${what}; if that one has replaced it, create a new client`);
}

/** @throws Problem uri_too_long, headers_too_large, bad_request */
export function checkHead({ url = "", rawHeaders }: IncomingMessage): void {
  if (url.length > partBytesMax) {
    throw new Problem("uri_too_long", `the request line has more than ${partBytesMax} bytes`);
  }
  let bytes = 0;
  let hosts = 0;
  for (const [i, part] of rawHeaders.entries()) {
    bytes += part.length + 2;
    if (i % 2 === 0 && part.length === 4 && part.toLowerCase() === "host") hosts += 1;
  }
  // A proxy may have routed the request by the other Host header (RFC 9112, 3.2).
  if (hosts > 1) throw new Problem("bad_request", "there is more than one Host header");
  if (bytes > partBytesMax) {
    throw new Problem("headers_too_large", `the headers have more than ${partBytesMax} bytes`);
  }
}
