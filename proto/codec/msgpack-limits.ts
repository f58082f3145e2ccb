import { uintAt } from "./bytes.ts";

/**
 * Limits of values per message and keys per map. No valid message comes close, and decoding more would stall
 * the node (R40).
 */
const valuesMax = 2 ** 20;
const mapKeysMax = 2 ** 16;

/**
 * Checks that `bytes` contain as many values as their MessagePack headers declare, within the limits above.
 * The decoder allocates a declared array before it reads the elements, so a few nested headers with false
 * lengths could exhaust memory (R12). Each value takes at least one byte, so a count above the remaining
 * bytes is rejected.
 */
export function isSafeToDecode(bytes: Uint8Array): boolean {
  let at = 0;
  let values = 0;
  for (let due = 1; due > 0; due--) {
    const head = bytes[at];
    if (head === undefined || ++values > valuesMax) return false;
    const children = childrenAt(bytes, at, head);
    if (children > 2 * mapKeysMax && head >= 0xde) return false;
    at += 1 + bodyBytesAt(bytes, at, head);
    due += children;
    if (due - 1 > bytes.length - at) return false;
  }
  return true;
}

function childrenAt(bytes: Uint8Array, at: number, head: number): number {
  if (head < 0x80 || head >= 0xe0) return 0;
  if (head <= 0x8f) return 2 * (head & 0x0f);
  if (head <= 0x9f) return head & 0x0f;
  switch (head) {
    case 0xdc:
      return uintAt(bytes, at + 1, 2);
    case 0xdd:
      return uintAt(bytes, at + 1, 4);
    case 0xde:
      return 2 * uintAt(bytes, at + 1, 2);
    case 0xdf:
      return 2 * uintAt(bytes, at + 1, 4);
    default:
      return 0;
  }
}

/** The bytes after a header byte that are not child values: lengths, numbers, strings and binary data. */
function bodyBytesAt(bytes: Uint8Array, at: number, head: number): number {
  if (head < 0xa0 || head >= 0xe0) return 0;
  if (head <= 0xbf) return head & 0x1f; // short string
  if (head <= 0xc3) return 0; // nil, unused, booleans
  if (head <= 0xc6) return prefixedBytesAt(bytes, at, widthOf(head, 0xc4)); // binary
  if (head <= 0xc9) return 1 + prefixedBytesAt(bytes, at, widthOf(head, 0xc7)); // extension, with its type
  if (head <= 0xcb) return 4 * widthOf(head, 0xca); // float
  if (head <= 0xcf) return widthOf(head, 0xcc); // unsigned
  if (head <= 0xd3) return widthOf(head, 0xd0); // signed
  if (head <= 0xd8) return 1 + widthOf(head, 0xd4); // fixed extension, with its type
  if (head <= 0xdb) return prefixedBytesAt(bytes, at, widthOf(head, 0xd9)); // string
  if (head <= 0xdd) return 2 * widthOf(head, 0xdc); // array
  return 2 * widthOf(head, 0xde); // map
}

/** A type has consecutive header bytes, each for twice the width of the one before. */
function widthOf(head: number, firstHead: number): number {
  return 1 << (head - firstHead);
}

/**
 * The bytes of the length that follows the header at `at`, and of the payload that it announces. After a
 * truncated length, the caller finds the next header missing.
 */
function prefixedBytesAt(bytes: Uint8Array, at: number, lengthBytes: number): number {
  return lengthBytes + uintAt(bytes, at + 1, lengthBytes);
}
