/**
 * Remembers the keys whose latest read through a schema has hidden stored data (R98). A put of such a key may
 * write a copy of the value read, so it must keep that data. Any other put needs no read.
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

export function noteRead(schema: object, key: string, hides: boolean): void {
  bySchema.get(schema)?.keys.delete(key);
  if (!hides) return;
  const own = getOrCreate(bySchema, schema, () => ({ keys: new Set<string>(), hasEvicted: false }));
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
