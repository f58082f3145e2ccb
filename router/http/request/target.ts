import { type ResourceName, resourceNames, resources } from "../api/resources.ts";

/** Where a request goes, with everything still undecoded. */
export interface Target {
  /** Undefined: there is no such resource. */
  readonly name: ResourceName | undefined;
  /** Segments and rests in the place of `{…}`, raw; without `key` it stands in the query. */
  readonly captured: Readonly<Record<string, string>>;
  /** Behind the `?`, raw. */
  readonly query: string;
  /** Of a path that is another system's: the name of its form, under which it is counted. */
  readonly form?: string;
}

interface Found {
  readonly name: ResourceName | undefined;
  readonly captured: Readonly<Record<string, string>>;
}

const none: Readonly<Record<string, string>> = {};
const nowhere: Found = { name: undefined, captured: none };
const keyStart = "/v1/kv/";

/**
 * Finds the resource of a raw URL. By hand, and on the raw text, since a key may hold any byte, escaped or
 * not: a router that decodes or normalises paths would lose some.
 */
export function findTarget(url: string): Target {
  const { path, query } = splitUrl(url);
  const { name, captured } = findPath(path);
  return { name, captured, query };
}

/** Path and query of a raw URL, undecoded. */
export function splitUrl(url: string): { readonly path: string; readonly query: string } {
  const mark = url.indexOf("?");
  const path = originForm(mark < 0 ? url : url.slice(0, mark));
  return { path, query: mark < 0 ? "" : url.slice(mark + 1) };
}

/** A proxy may be sent the absolute form (RFC 9112, 3.2.2). */
function originForm(path: string): string {
  const match = path.startsWith("/") ? null : /^https?:\/\/[^/]*(\/.*)?$/i.exec(path);
  return match === null ? path : (match[1] ?? "/");
}

function findPath(path: string): Found {
  if (path.startsWith(keyStart)) {
    const key = path.slice(keyStart.length);
    return { name: "key", captured: key === "" ? none : { key } };
  }
  const exact = exactPaths.get(path);
  if (exact !== undefined) return { name: exact, captured: none };
  const [, keyspace, rest] = /^\/v1\/ks\/([^/]+)(\/.*)$/s.exec(path) ?? [];
  return keyspace === undefined ? findPattern(path) : inKeyspace(keyspace, findPath(`/v1${rest}`));
}

/** All of `/v1/…` that is data there is for each keyspace too. */
function inKeyspace(keyspace: string, { name, captured }: Found): Found {
  if (name === undefined || !isOfKeyspaces(name) || "keyspace" in captured) return nowhere;
  return { name, captured: { ...captured, keyspace } };
}

function isOfKeyspaces(name: ResourceName): boolean {
  return ["key", "data"].includes(resources[name].kind);
}

const exactPaths: ReadonlyMap<string, ResourceName> = new Map([
  ["/v1/kv", "key"],
  ...resourceNames
    .filter((name) => !resources[name].path.includes("{"))
    .map((name) => [resources[name].path, name] as const),
]);

function findPattern(path: string): Found {
  const segments = path.split("/");
  for (const { name, parts } of patterns) {
    const captured = capture(parts, segments);
    if (captured !== undefined) return { name, captured };
  }
  return nowhere;
}

const patterns: readonly { readonly name: ResourceName; readonly parts: readonly string[] }[] = resourceNames
  .filter((name) => name !== "key" && resources[name].path.includes("{"))
  .map((name) => ({ name, parts: resources[name].path.split("/") }));

/** @returns undefined when they do not fit; a segment that is captured is never empty */
function capture(
  parts: readonly string[],
  segments: readonly string[],
): Readonly<Record<string, string>> | undefined {
  if (parts.length !== segments.length) return undefined;
  const captured: Record<string, string> = {};
  for (const [i, part] of parts.entries()) {
    const segment = segments[i] ?? "";
    if (part.startsWith("{")) {
      if (segment === "") return undefined;
      captured[part.slice(1, -1)] = segment;
    } else if (part !== segment) return undefined;
  }
  return captured;
}
