import { isIP } from "node:net";
import { Problem } from "../api/problem.ts";

export interface OriginRules {
  /** Names or addresses, with or without a port, under which this listener is asked for besides loopback. */
  readonly hosts: readonly string[];
  /** Allowed values of `Origin`; `*` allows all. */
  readonly corsOrigins: readonly string[];
}

/** Remembered verdicts: clients send few different ones. */
const rememberedMax = 256;
/** An allowed origin is echoed in the response. This fits a scheme, the longest DNS name and a port. */
const originBytesMax = 300;

/**
 * Keeps web pages of others away from a server on loopback: a `Host` that is no name of ours means that a
 * name was re-bound to our address, a foreign `Origin` that another site's page is asking.
 */
export class OriginGuard {
  readonly #hosts: Set<string>;
  readonly #origins: ReadonlySet<string>;
  readonly #remembered = new Map<string, boolean>();

  constructor(rules: OriginRules) {
    this.#hosts = new Set(rules.hosts.map(canonical));
    this.#origins = new Set(rules.corsOrigins.map((origin) => origin.toLowerCase().replace(/\/$/, "")));
  }

  /** One more name of this server. */
  allow(host: string): void {
    this.#hosts.add(canonical(host));
    this.#remembered.clear();
  }

  /**
   * @param localAddress - where the connection came in: asking for that very address is no re-binding
   * @throws Problem forbidden
   */
  checkHost(host: string, localAddress: string | undefined): void {
    let ours = this.#remembered.get(host);
    if (ours === undefined) {
      ours = this.#isOurs(canonical(host));
      if (this.#remembered.size >= rememberedMax) this.#remembered.clear();
      this.#remembered.set(host, ours);
    }
    if (ours || isLocalAddress(host, localAddress)) return;
    throw new Problem("forbidden", `the Host ${JSON.stringify(host)} is not allowed; allow it with --host`);
  }

  /** @returns the origin to allow in the answer @throws Problem forbidden */
  checkOrigin(origin: string, host: string): string {
    if (origin.length > originBytesMax)
      throw new Problem("forbidden", `the Origin header has more than ${originBytesMax} bytes`);
    const lower = origin.toLowerCase();
    if (this.#origins.has(lower) || this.#origins.has("*")) return origin;
    if (lower === `http://${host.toLowerCase()}` || lower === `https://${host.toLowerCase()}`) return origin;
    throw new Problem(
      "forbidden",
      `the origin ${JSON.stringify(origin)} is not allowed; allow it with --cors-origin`,
    );
  }

  #isOurs(host: string): boolean {
    const name = nameOf(host);
    return isLoopback(name) || this.#hosts.has(host) || this.#hosts.has(name);
  }
}

/** One spelling for each host: lower case, an IPv6 address in its shortest form, and in brackets only before a port. */
function canonical(host: string): string {
  const [, literal = host, port] = /^\[([^\]]*)\](:\d*)?$/.exec(host) ?? [];
  if (isIP(literal) !== 6) return host.toLowerCase();
  const bracketed = new URL(`http://[${literal.replace(/%.*/, "")}]`).hostname;
  return port === undefined ? bracketed.slice(1, -1) : bracketed + port;
}

/** Without port and brackets. */
function nameOf(host: string): string {
  const match = /^\[([^\]]*)\](?::\d*)?$/.exec(host) ?? /^([^:]*)(?::\d*)?$/.exec(host);
  return match?.[1] ?? host;
}

function isLoopback(name: string): boolean {
  return (
    name === "localhost" ||
    name.endsWith(".localhost") ||
    name === "::1" ||
    (isIP(name) === 4 && name.startsWith("127."))
  );
}

function isLocalAddress(host: string, localAddress: string | undefined): boolean {
  const name = nameOf(host);
  if (localAddress === undefined || isIP(name) === 0) return false;
  if (name === localAddress || `::ffff:${name}` === localAddress) return true;
  return canonical(name) === canonical(localAddress);
}
