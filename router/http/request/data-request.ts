import { contentTypeBytesMax, isName, keyBytesMax, noBytes } from "#proto";
import type { ReadSpec } from "#router/routing";
import { Problem } from "../api/problem.ts";
import { type Permissions, permissionsWithin } from "../auth/access.ts";
import type { Exchange } from "../server/exchange.ts";
import { decodeBytes, decodeText } from "./escapes.ts";
import type { Query } from "./query.ts";

/** The content type of a value that was written without one. */
export const defaultContentType = "application/octet-stream";

/** The parts of the path and query that all data requests share. */
export interface DataRequest {
  readonly keyspace: string;
  /** What the request's token allows in this keyspace. */
  readonly permissions: Permissions;
  readonly query: Query;
  readonly timeoutMs: number;
}

export interface KeyedRequest extends DataRequest {
  readonly key: Uint8Array;
}

/**
 * Parses a request that does not name a single key.
 * @throws Problem
 */
export function readRequest(exchange: Exchange): DataRequest {
  return requestOf(exchange, exchange.query());
}

/** @throws Problem */
export function readKeyed(exchange: Exchange): KeyedRequest {
  const { target } = exchange;
  const rawKey = target.captured["key"];
  const query = rawKey === undefined ? exchange.query("key") : exchange.query();
  const key = rawKey === undefined ? (query.take("key") ?? noBytes) : decodeBytes(rawKey);
  if (key === undefined)
    throw new Problem("bad_request", "invalid escape in the key: % must be followed by two hex digits");
  checkKey(key);
  const { keyspace, permissions, timeoutMs } = requestOf(exchange, query);
  return { keyspace, permissions, query, timeoutMs, key };
}

function requestOf(exchange: Exchange, query: Query): DataRequest {
  const keyspace = readKeyspace(exchange.target.captured["keyspace"]);
  const permissions = permissionsWithin(exchange.permissions, keyspace);
  exchange.timeoutMs = exchange.remainderOf(query.timeoutMs());
  return { keyspace, permissions, query, timeoutMs: exchange.timeoutMs };
}

/**
 * Parses the consistency parameters of a read.
 * @throws Problem bad_parameter
 */
export function readFreshness(query: Query): ReadSpec {
  const maxStalenessMs = query.take("max_staleness");
  const minRevision = query.take("min_revision");
  const isBounded = maxStalenessMs !== undefined || minRevision !== undefined;
  const level = query.take("consistency");
  const snapshot = query.take("snapshot");
  const at = query.take("at");
  const consistency = level ?? (isBounded ? "stale" : "linearizable");
  if (snapshot === undefined && at === undefined) return { consistency, maxStalenessMs, minRevision };
  if (snapshot !== undefined && at !== undefined)
    throw new Problem("bad_parameter", "at cannot be combined with snapshot");
  if (isBounded || level !== undefined)
    throw new Problem(
      "bad_parameter",
      `${at === undefined ? "snapshot" : "at"} cannot be combined with consistency, max_staleness or min_revision`,
    );
  return { consistency, snapshot, at };
}

/** @throws Problem key_empty, key_too_large */
export function checkKey(key: Uint8Array): void {
  if (key.length === 0) throw new Problem("key_empty", "a key must have at least one byte");
  if (key.length > keyBytesMax) {
    throw new Problem("key_too_large", `the key has ${key.length} bytes; the limit is ${keyBytesMax}`);
  }
}

/**
 * The content type to store with the request's value.
 * @throws Problem
 */
export function readContentType({ headers, contentType }: Exchange): string {
  if (headers["content-range"] !== undefined) {
    throw new Problem("bad_request", "Content-Range is not supported: a PUT replaces the whole value");
  }
  if (contentType !== undefined && contentType.length > contentTypeBytesMax) {
    throw new Problem("bad_request", `Content-Type has more than ${contentTypeBytesMax} bytes`);
  }
  return contentType || defaultContentType;
}

function readKeyspace(raw: string | undefined): string {
  if (raw === undefined) return "default";
  const name = decodeText(raw);
  if (name === undefined || !isName(name)) {
    throw new Problem("no_such_keyspace", `${JSON.stringify(name ?? raw)} is not a valid keyspace name`);
  }
  return name;
}
