import { toBytes } from "./bytes.ts";
import type { Key, Range } from "./types.ts";

/** The keys from `start` (inclusive) to `end` (exclusive). An empty `end` is unbounded. */
export interface Bounds {
  readonly start: Uint8Array;
  readonly end: Uint8Array;
}

/** @param whole - adds a view's prefix to a key */
export function boundsOf(range: Range, whole: (key: Key) => Key = (key) => key): Bounds {
  const bytesOf = (key: Key = ""): Uint8Array => toBytes(whole(key));
  if ("key" in range) return { start: bytesOf(range.key), end: Uint8Array.of(...bytesOf(range.key), 0) };
  if ("prefix" in range) return { start: bytesOf(range.prefix), end: prefixEnd(bytesOf(range.prefix)) };
  return { start: bytesOf(range.start), end: range.end?.length ? bytesOf(range.end) : prefixEnd(bytesOf()) };
}

/** The first key after all keys with the prefix; empty if there is none. */
function prefixEnd(prefix: Uint8Array): Uint8Array {
  let length = prefix.length;
  while (prefix[length - 1] === 0xff) length -= 1;
  return Uint8Array.from(prefix.subarray(0, length), (byte, i) => (i === length - 1 ? byte + 1 : byte));
}
