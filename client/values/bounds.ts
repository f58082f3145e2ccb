import type { Key, Range } from "../base/types.ts";
import { toBytes } from "./bytes.ts";

/** The keys from `start` (inclusive) to `end` (exclusive). An empty `end` is unbounded. */
export interface Bounds {
  readonly start: Uint8Array;
  readonly end: Uint8Array;
}

/**
 * The keys that satisfy all fields of the range. An empty `end` of a range is no bound.
 * @param whole - adds a view's prefix to a key
 */
export function boundsOf(range: Range, whole: (key: Key) => Key = (key) => key): Bounds {
  const given: { readonly [Name in "key" | "prefix" | "start" | "end"]?: Key } = range;
  const bytesOf = (key: Key = ""): Uint8Array => toBytes(whole(key));
  const prefix = bytesOf(given.prefix);
  const end = given.end?.length ? bytesOf(given.end) : new Uint8Array();
  let bounds = intersection({ start: prefix, end: prefixEnd(prefix) }, { start: bytesOf(given.start), end });
  if (given.key !== undefined) {
    const key = bytesOf(given.key);
    bounds = intersection(bounds, { start: key, end: Uint8Array.of(...key, 0) });
  }
  // An empty intersection stays inside the prefix, to which the token may be restricted.
  return given.prefix?.length && isEmpty(bounds) ? { start: prefix, end: prefix } : bounds;
}

export function intersection(a: Bounds, b: Bounds): Bounds {
  const endsSooner = b.end.length > 0 && (a.end.length === 0 || compare(b.end, a.end) < 0);
  return { start: compare(b.start, a.start) > 0 ? b.start : a.start, end: endsSooner ? b.end : a.end };
}

export function isEmpty({ start, end }: Bounds): boolean {
  return end.length > 0 && compare(start, end) >= 0;
}

export function holds({ start, end }: Bounds, key: Uint8Array): boolean {
  return compare(key, start) >= 0 && (end.length === 0 || compare(key, end) < 0);
}

/** Orders keys as servers do. */
export function compare(a: Uint8Array, b: Uint8Array): number {
  const at = a.findIndex((byte, i) => byte !== b[i]);
  return at < 0 ? a.length - b.length : (a[at] ?? 0) - (b[at] ?? -1);
}

/** The first key after all keys with the prefix; empty if there is none. */
function prefixEnd(prefix: Uint8Array): Uint8Array {
  let length = prefix.length;
  while (prefix[length - 1] === 0xff) length -= 1;
  return Uint8Array.from(prefix.subarray(0, length), (byte, i) => (i === length - 1 ? byte + 1 : byte));
}
