import { fnv1a } from "#runtime";

/**
 * FNV-1a with a final mix, over `length` bytes from `at`. It chose the size samples on disk, so it must not
 * change.
 * @param basis - the initial state; a random one prevents clients from choosing keys that collide
 */
export function hashOfKey(bytes: Uint8Array, at: number, length: number, basis?: number): number {
  let hash = fnv1a(bytes, at, at + length, basis);
  hash ^= hash >>> 15;
  hash = Math.imul(hash, 0x2c1b3c6d);
  return hash ^ (hash >>> 13);
}
