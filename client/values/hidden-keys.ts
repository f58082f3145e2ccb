/**
 * Remembers the keys of which a read through a schema has hidden stored data (R98). A put of such a key may
 * write a copy of the value read, so it must keep that data. Any other put needs no read. A read that hides
 * nothing removes no key, because it may be of an earlier version or of another keyspace.
 * @module
 */
import { getOrCreate } from "../base/maps.ts";

/** The most recent keys that are remembered for one schema. */
export const hiddenKeysMax = 10_000;

interface HiddenKeys {
  /** Complete keys, the most recently read last. */
  readonly keys: Set<string>;
  /** A key has been evicted, so any key may have been read. */
  hasEvicted: boolean;
}

const bySchema = new WeakMap<object, HiddenKeys>();

export function noteHidden(schema: object, key: string): void {
  const own = getOrCreate(bySchema, schema, () => ({ keys: new Set<string>(), hasEvicted: false }));
  own.keys.delete(key);
  own.keys.add(key);
  if (own.keys.size <= hiddenKeysMax) return;
  const [oldest = key] = own.keys;
  own.keys.delete(oldest);
  own.hasEvicted = true;
}

/** @returns undefined if that is not known any more */
export function hasHidden(schema: object, key: string): boolean | undefined {
  const own = bySchema.get(schema);
  return own?.keys.has(key) || (own?.hasEvicted ? undefined : false);
}
