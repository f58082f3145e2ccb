/**
 * FNV-1a with a final mix, of `length` bytes from `at` on. Samples on the disk were chosen by it: it stays as it is.
 * @param basis - where it begins; one that is drawn keeps others from choosing keys that collide
 */
export function hashOfKey(bytes: Uint8Array, at: number, length: number, basis = 0x811c9dc5): number {
  let hash = basis;
  for (let i = at; i < at + length; i++) hash = Math.imul(hash ^ (bytes[i] as number), 0x01000193);
  hash ^= hash >>> 15;
  hash = Math.imul(hash, 0x2c1b3c6d);
  return hash ^ (hash >>> 13);
}
