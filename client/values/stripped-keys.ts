/**
 * Warns of a plain `put` of a key whose read has stripped fields (R98). Such a write replaces the value by
 * contract, and the client cannot tell whether it stems from the read.
 * @module
 */

import type { Warn } from "../arguments/check.ts";
import { getOrCreate } from "../base/maps.ts";

/** The most recent keys that are remembered for one schema. Only a warning depends on them. */
const keysMax = 1_000;

/** For each schema, a stripped field by complete key. */
const stripped = new WeakMap<object, Map<string, string>>();

/** @param field - a field that the read has stripped, if any */
export function noteRead(schema: object, key: string, field: string | undefined): void {
  stripped.get(schema)?.delete(key);
  if (field === undefined) return;
  const keys = getOrCreate(stripped, schema, () => new Map());
  keys.set(key, field);
  const [oldest = key] = keys.keys();
  if (keys.size > keysMax) keys.delete(oldest);
}

export function warnOfReplacement(schema: object, key: string, warn: Warn | undefined): void {
  const field = stripped.get(schema)?.get(key);
  if (field === undefined) return;
  warn?.(
    `a put replaces a value whose field ${JSON.stringify(field)} the schema has stripped from a read; ` +
      "use update or a transaction to keep it",
  );
}
