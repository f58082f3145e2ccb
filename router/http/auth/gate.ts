import type { IncomingHttpHeaders, IncomingMessage } from "node:http";
import { Problem } from "../api/problem.ts";
import { authenticate, fullGrant, type Grant, hasSameRights, type TokenRule } from "./access.ts";
import { OriginGuard, type OriginRules } from "./origin.ts";

/** Request line, and headers: each at most this. */
export const partBytesMax: number = 64 * 1024;

export interface GateRules extends OriginRules {
  /** Absent: no tokens are asked for. */
  readonly tokens?: readonly TokenRule[];
}

/** What is asked of every request before anything is done for it. */
export class Gate {
  readonly #guard: OriginGuard;
  #tokens: readonly TokenRule[] | undefined;

  constructor(rules: GateRules) {
    this.#guard = new OriginGuard(rules);
    this.#tokens = rules.tokens;
  }

  /** One more name of this server. */
  allow(host: string): void {
    this.#guard.allow(host);
  }

  /** Others from now on. @returns whether who came in by such an `Authorization` may still do just what it could */
  replaceTokens(tokens: readonly TokenRule[]): (authorization: string | undefined) => boolean {
    const before = this.#tokens ?? [];
    this.#tokens = tokens;
    return (authorization) => hasSameRights(before, tokens, authorization);
  }

  /**
   * @param localAddress - where the connection came in
   * @returns the origin of a page that may read the answer
   * @throws Problem forbidden
   */
  checkOrigin({ host, origin }: IncomingHttpHeaders, localAddress: string | undefined): string | undefined {
    if (host !== undefined) this.#guard.checkHost(host, localAddress);
    return origin === undefined ? undefined : this.#guard.checkOrigin(origin, host ?? "");
  }

  /** For all but what is open to anybody. @throws Problem unauthenticated */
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
  // Proxies on the way may have gone by the other one (RFC 9112, 3.2).
  if (hosts > 1) throw new Problem("bad_request", "there is more than one Host header");
  if (bytes > partBytesMax) {
    throw new Problem("headers_too_large", `the headers have more than ${partBytesMax} bytes`);
  }
}
