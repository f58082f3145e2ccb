import { fnv1a } from "#runtime";
import { compareBytes } from "../codec/bytes.ts";

/**
 * How a keyspace distributes keys over shards. A `hash` keyspace has a number of slots, a power of two up to
 * 65,536.
 */
export type Partition = "hash" | "range";

export const keyBytesMax = 4096;

/** The length of the slot at the start of a hash keyspace's encoded key. */
export const slotBytes = 2;

/** Maximum length of an encoded key. */
export const encodedKeyBytesMax: number = keyBytesMax + slotBytes;

/**
 * Encodes a user key in the form that shards sort: two bytes of slot and then the key for `hash`, the key
 * itself for `range`. An encoded key is never empty. In a hash keyspace, a shard boundary is the two bytes of
 * a slot.
 */
export function encodeKey(key: Uint8Array, partition: Partition, slots: number): Uint8Array {
  if (partition === "range") return key;
  const encoded = Buffer.allocUnsafe(slotBytes + key.length);
  encoded.writeUInt16BE(slotOf(key, slots), 0);
  encoded.set(key, slotBytes);
  return encoded;
}

/** Returns the user key of an encoded key, as a view. */
export function decodeKey(encoded: Uint8Array, partition: Partition): Uint8Array {
  return partition === "range" ? encoded : encoded.subarray(slotBytes);
}

/** The boundary at the start of `slot`, as an encoded key. */
export function slotBoundary(slot: number): Uint8Array {
  const bytes = Buffer.allocUnsafe(slotBytes);
  bytes.writeUInt16BE(slot, 0);
  return bytes;
}

/**
 * The slot of a key. If the key has a hash tag, the bytes between its first `{` and the next `}`, only the
 * tag is hashed.
 */
export function slotOf(key: Uint8Array, slots: number): number {
  const tag = tagOf(key);
  return mix(fnv1a(tag)) & (slots - 1);
}

function tagOf(key: Uint8Array): Uint8Array {
  let open = 0;
  // Most keys are short and have no tag, so this loop is faster than a native call.
  while (open < key.length && key[open] !== 0x7b) open += 1;
  if (open === key.length) return key;
  const close = key.indexOf(0x7d, open + 1);
  return close > open + 1 ? key.subarray(open + 1, close) : key;
}

/**
 * The slot of all keys in [start, end), if the bounds force them to have the same hash tag. An empty `end` is
 * unbounded.
 */
export function sharedSlot(start: Uint8Array, end: Uint8Array, slots: number): number | undefined {
  let shared = 0;
  while (shared < end.length && start[shared] === end[shared]) shared += 1;
  // If `end` is the end of a prefix, the keys also share that prefix's last byte.
  const isNext = shared === end.length - 1 && end[shared] === (start[shared] ?? -1) + 1;
  const prefix = start.subarray(0, isNext ? shared + 1 : shared);
  return tagOf(prefix).length < prefix.length ? slotOf(prefix, slots) : undefined;
}

/** MurmurHash3's finaliser. FNV's low bits alone distribute short keys poorly. */
function mix(hash: number): number {
  let h = hash ^ (hash >>> 16);
  h = Math.imul(h, 0x85ebca6b);
  h ^= h >>> 13;
  h = Math.imul(h, 0xc2b2ae35);
  return (h ^ (h >>> 16)) >>> 0;
}

/** Whether a key precedes the end of a range. An empty `end` is unbounded. */
export function isBefore(key: Uint8Array, end: Uint8Array): boolean {
  return end.length === 0 || compareBytes(key, end) < 0;
}

/** Whether `key` is in [start, end). An empty `end` is unbounded. */
export function inRange(key: Uint8Array, start: Uint8Array, end: Uint8Array): boolean {
  return compareBytes(key, start) >= 0 && isBefore(key, end);
}

/** Whether [aStart, aEnd) and [bStart, bEnd) share a key. */
export function rangesOverlap(
  aStart: Uint8Array,
  aEnd: Uint8Array,
  bStart: Uint8Array,
  bEnd: Uint8Array,
): boolean {
  return (
    (bEnd.length === 0 || compareBytes(aStart, bEnd) < 0) &&
    (aEnd.length === 0 || compareBytes(bStart, aEnd) < 0)
  );
}

/**
 * Divides `slots` slots into `parts` even ranges. Returns `parts + 1` boundaries; the first and last are
 * empty.
 */
export function evenBoundaries(slots: number, parts: number): Uint8Array[] {
  const inner = Array.from({ length: parts - 1 }, (_, i) =>
    slotBoundary(Math.floor(((i + 1) * slots) / parts)),
  );
  return [new Uint8Array(0), ...inner, new Uint8Array(0)];
}

/** Default number of slots for a hash keyspace of `shards` shards. */
export function defaultSlots(shards: number): number {
  let slots = 256;
  while (slots < 4 * shards) slots *= 2;
  return Math.min(slots, 65_536);
}

/** The row key in the `data` family: the keyspace id, then the encoded key. */
export function dataKey(keyspace: number, encoded: Uint8Array): Uint8Array {
  const row = Buffer.allocUnsafe(4 + encoded.length);
  row.writeUInt32BE(keyspace, 0);
  row.set(encoded, 4);
  return row;
}

/** The encoded key of a `data` row, as a view. */
export function encodedKeyOf(row: Uint8Array): Uint8Array {
  return row.subarray(4);
}

/**
 * Encodes `key` so that it sorts correctly whatever follows it: 0x00 becomes 0x00 0xff, and 0x00 0x01
 * terminates it. Row keys with a suffix after the user key need this; otherwise a split at a longer key could
 * separate them from their key (R23).
 * @param beforeBytes - left uninitialised before it, and `afterBytes` after it, for the rest of a row's key
 */
export function escapeKey(key: Uint8Array, beforeBytes = 0, afterBytes = 0): Uint8Array {
  let zeros = 0;
  for (let i = 0; i < key.length; i++) if (key[i] === 0) zeros += 1;
  const escaped = Buffer.allocUnsafe(beforeBytes + key.length + zeros + 2 + afterBytes);
  let at = beforeBytes;
  for (let i = 0; i < key.length; i++) {
    const byte = key[i] ?? 0;
    escaped[at++] = byte;
    if (byte === 0) escaped[at++] = 0xff;
  }
  escaped[at++] = 0;
  escaped[at] = 1;
  return escaped;
}

/**
 * Decodes the escaped key at the start of `escaped` and returns it with its escaped length; undefined if it
 * is malformed.
 */
export function unescapeKey(escaped: Uint8Array): { key: Uint8Array; length: number } | undefined {
  const key = Buffer.allocUnsafe(escaped.length);
  let length = 0;
  for (let i = 0; i < escaped.length; i++) {
    const byte = escaped[i] ?? 0;
    key[length++] = byte;
    if (byte !== 0) continue;
    i += 1;
    if (escaped[i] === 1) return { key: key.subarray(0, length - 1), length: i + 1 };
    if (escaped[i] !== 0xff) return undefined;
  }
  return undefined;
}
