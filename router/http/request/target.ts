import type { ResourceName } from "../api/resources.ts";

/** Identifies a route. Metrics count requests under this name. */
export interface RouteName {
  /** The resource of Kvorum's own API. Undefined for any other path. */
  readonly name: ResourceName | undefined;
  /** The route of a compatibility API. */
  readonly compatRoute?: string;
}

/** The route that a request matched, with the parts of its URL. They stay encoded, because keys are bytes. */
export interface Target extends RouteName {
  /** Path parameters. A key request without `key` names its key in the query. */
  readonly captured: Readonly<Record<string, string>>;
  /** The query string, without the `?`. */
  readonly query: string;
}

const none: Readonly<Record<string, string>> = {};
const keyStart = "/v1/kv/";

/**
 * Matches the key routes only, exactly as fastify does.
 * @returns undefined for any other URL
 */
export function keyTarget(url: string): Target | undefined {
  const { path, query } = splitUrl(url);
  if (path.startsWith(keyStart)) {
    const key = path.slice(keyStart.length);
    return { name: "key", captured: key === "" ? none : { key }, query };
  }
  const match = /^\/v1(?:\/ks\/([^/]+))?\/kv(?:\/(.*))?$/s.exec(path);
  if (match === null) return undefined;
  const [, keyspace, key] = match;
  if (keyspace === undefined) return { name: "key", captured: none, query };
  return { name: "key", captured: key ? { keyspace, key } : { keyspace }, query };
}

/** Splits a raw URL into path and query, without decoding either. */
export function splitUrl(url: string): { readonly path: string; readonly query: string } {
  const queryAt = url.indexOf("?");
  const path = originForm(queryAt < 0 ? url : url.slice(0, queryAt));
  return { path, query: queryAt < 0 ? "" : url.slice(queryAt + 1) };
}

/** A server must also accept the absolute form that clients send to proxies (RFC 9112, 3.2.2). */
function originForm(path: string): string {
  const match = path.startsWith("/") ? null : /^https?:\/\/[^/]*(\/.*)?$/i.exec(path);
  return match === null ? path : (match[1] ?? "/");
}
