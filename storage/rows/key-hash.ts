import { fnv1a } from "#runtime";

/**
 * FNV-1a with a final mix, of `length` bytes from `at` on. Samples on the disk were chosen by it: it stays as it is.
 * @param basis - where it begins; one that is drawn keeps others from choosing keys that collide
 */
export function hashOfKey(bytes: Uint8Array, at: number, length: number, basis?: number): number {
  let hash = fnv1a(bytes, at, at + length, basis);
  hash ^= hash >>> 15;
  hash = Math.imul(hash, 0x2c1b3c6d);
  return hash ^ (hash >>> 13);
}
