import type { IncomingHttpHeaders, IncomingMessage } from "node:http";
import { Problem } from "../api/problem.ts";
import type { Permissions } from "./access.ts";
import { Authenticator, type TokenSources, tokenIn } from "./authenticator.ts";
import { OriginGuard, type OriginRules } from "./origin.ts";

/** The size limit of the request line, and separately of the headers. */
export const partBytesMax: number = 64 * 1024;

export interface GateRules extends OriginRules, TokenSources {}

/** The checks of host, origin and token that every request must pass before it is served. */
export class RequestGate {
  readonly tokens: Authenticator;
  readonly #guard: OriginGuard;

  constructor(rules: GateRules) {
    this.#guard = new OriginGuard(rules);
    this.tokens = new Authenticator(rules);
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
   * @throws Problem unauthenticated, unavailable
   */
  permissionsOf(authorization: string | undefined): Permissions {
    return this.tokens.authenticate(tokenIn(authorization));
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
