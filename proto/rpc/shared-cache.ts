/**
 * The messages by which processes use each other's caches (ADR 124).
 * @module
 */
import { FieldReader } from "../codec/msgpack.ts";
import { type Codec, codecOf, type Field, scalar, type TypeOf } from "../codec/schema.ts";

/** A `CacheRequest` from any process to any other. */
export const sharedCacheMethod = 47;

const records = {
  CacheRequest: {
    cache: "string",
    /** The principal. A request reaches only its entries. */
    owner: "string",
    /** `get`, `has`, which omits the values, or `clear`. A process ignores any other. */
    action: "string",
    names: "string[]",
  },
  CacheResponse: {
    entries: "CacheEntry[]",
    /** The addresses of the stateless routers, which only placement's leader knows. */
    routers: "string[]",
  },
} as const;

type Schema = typeof records & { readonly CacheEntry: Field<readonly [name: string, value: string]> };

const schema: Schema = {
  ...records,
  CacheEntry: scalar((r) => {
    const entry = new FieldReader(r.any(), "cache entry");
    return [entry.text(), entry.text()] as const;
  }),
};

export type CacheRequest = TypeOf<Schema, "CacheRequest">;
export type CacheResponse = TypeOf<Schema, "CacheResponse">;

export const cacheRequestCodec: Codec<CacheRequest> = codecOf(schema, "CacheRequest");
export const cacheResponseCodec: Codec<CacheResponse> = codecOf(schema, "CacheResponse");
