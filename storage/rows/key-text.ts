/**
 * Converts a key to a string with one character per byte. Such strings compare natively, work as `Map` keys,
 * and sort in the same order as the bytes.
 */
export function keyText(key: Uint8Array): string {
  const bytes = key instanceof Buffer ? key : Buffer.from(key.buffer, key.byteOffset, key.byteLength);
  return bytes.toString("latin1");
}

/** The inverse of `keyText`. */
export function keyBytes(text: string): Buffer {
  return Buffer.from(text, "latin1");
}
