import type { Attach, KeepTtl, Write } from "../base/types.ts";

/**
 * Whether an update of an existing key keeps its TTL or lease: unless the caller gives it another lifetime.
 */
export function keepsLifetime({ keepTtl, ttl, lease }: Pick<Write, "ttl"> & KeepTtl & Attach): boolean {
  return keepTtl ?? (ttl === undefined && lease === undefined);
}
