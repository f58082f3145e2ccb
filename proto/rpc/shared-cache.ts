/**
 * The messages by which processes use each other's caches (ADR 124).
 * @module
 */
import { encode, FieldReader } from "../codec/msgpack.ts";
import type { Address } from "../ids.ts";

/** A `CacheRequest` from any process to any other. */
export const sharedCacheMethod = 47;

export interface CacheRequest {
  readonly cache: string;
  /** The principal. A request reaches only its entries. */
  readonly owner: string;
  /** `get`, `has`, which omits the values, or `clear`. A process ignores any other. */
  readonly action: string;
  readonly names: readonly string[];
}

export interface CacheResponse {
  readonly entries: readonly (readonly [name: string, value: string])[];
  /** The stateless routers, which only placement's leader knows. */
  readonly routers: readonly Address[];
}

export function encodeCacheRequest({ cache, owner, action, names }: CacheRequest): Uint8Array {
  return encode([cache, owner, action, names]);
}

/** @throws ProtocolError */
export function decodeCacheRequest(bytes: Uint8Array): CacheRequest {
  const f = FieldReader.of(bytes, "cache request");
  return { cache: f.text(), owner: f.text(), action: f.text(), names: f.list(textOf) };
}

export function encodeCacheResponse({ entries, routers }: CacheResponse): Uint8Array {
  return encode([entries, routers]);
}

/** @throws ProtocolError */
export function decodeCacheResponse(bytes: Uint8Array): CacheResponse {
  const f = FieldReader.of(bytes, "cache response");
  const entries = f.list((element) => {
    const entry = new FieldReader(element, "cache entry");
    return [entry.text(), entry.text()] as const;
  });
  return { entries, routers: f.list(textOf) };
}

function textOf(element: unknown): string {
  return new FieldReader([element], "name in a cache message").text();
}
