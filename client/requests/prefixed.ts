/**
 * Moves the conditions and operations of a batch or transaction into a view (R130).
 * @module
 */

import { fromJson, type JsonBytes, toJson } from "../values/bytes.ts";
import type { Codec } from "../values/codec.ts";
import type { KeyPrefix } from "../values/ranges.ts";
import { type Condition, type Operation, withDefaultCodec, withFields } from "./operations.ts";

/** The fields of a part's JSON form that name keys. */
interface KeyFields {
  readonly key?: JsonBytes;
  readonly start?: JsonBytes;
  readonly end?: JsonBytes;
}

/**
 * Returns the part with `prefix` before its keys, and with `codec` unless it has its own. Its result still
 * names the key without the prefix.
 */
export function prefixed<Part extends Condition | Operation<unknown>, T>(
  given: Part,
  prefix: KeyPrefix,
  codec: Codec<T>,
): Part {
  const part = withFields(withDefaultCodec(given, codec), (fields) => wholeKeysOf(fields, prefix));
  return "key" in part ? { ...part, key: prefix.wholeKey(part.key) } : part;
}

function wholeKeysOf({ key, start, end = "" }: KeyFields, prefix: KeyPrefix): KeyFields {
  if (key !== undefined)
    return { key: toJson(prefix.wholeKey(typeof key === "string" ? key : fromJson(key))) };
  if (start === undefined) return {};
  const bounds = prefix.bounds({ start: fromJson(start), end: fromJson(end) });
  return { start: toJson(bounds.start), end: toJson(bounds.end) };
}
