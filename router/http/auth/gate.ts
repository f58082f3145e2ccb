import type { IncomingHttpHeaders, IncomingMessage } from "node:http";
import { Problem } from "../api/problem.ts";
import { authenticate, fullGrant, type Grant, hasSameRights, type TokenRule } from "./access.ts";
import { OriginGuard, type OriginRules } from "./origin.ts";

/** The size limit of the request line, and separately of the headers. */
export const partBytesMax: number = 64 * 1024;

export interface GateRules extends OriginRules {
  /** If absent, requests need no token. */
  readonly tokens?: readonly TokenRule[];
}

/** The checks of host, origin and token that every request must pass before it is served. */
export class RequestGate {
  readonly #guard: OriginGuard;
  #tokens: readonly TokenRule[] | undefined;

  constructor(rules: GateRules) {
    this.#guard = new OriginGuard(rules);
    this.#tokens = rules.tokens;
  }

  /** Adds a name under which this server may be addressed. */
  allow(host: string): void {
    this.#guard.allow(host);
  }

  /**
   * Replaces the token rules.
   * @returns a function that tests whether an `Authorization` value has the same permissions as before
   */
  replaceTokens(tokens: readonly TokenRule[]): (authorization: string | undefined) => boolean {
    const before = this.#tokens ?? [];
    this.#tokens = tokens;
    return (authorization) => hasSameRights(before, tokens, authorization);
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

  /** Authenticates a request for a resource that is not public. @throws Problem unauthenticated */
  grantOf(authorization: string | undefined): Grant {
    return this.#tokens === undefined ? fullGrant : authenticate(this.#tokens, authorization);
  }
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
