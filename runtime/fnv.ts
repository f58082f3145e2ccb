/**
 * The 32-bit FNV-1a hash. Its output must never change, because key slots, size samples, RPC tags, prefix
 * filters, session records and seeded random streams depend on it.
 * @module
 */

export const fnvBasis = 0x811c9dc5;
const prime = 0x01000193;

/**
 * Hashes `bytes` from `start` up to, but not including, `end`.
 * @returns the hash as a signed 32-bit integer, which V8 never boxes; `>>> 0` gives the unsigned value
 */
export function fnv1a(
  bytes: Uint8Array,
  start = 0,
  end: number = bytes.length,
  basis: number = fnvBasis,
): number {
  let hash = basis | 0;
  for (let i = start; i < end; i++) hash = Math.imul(hash ^ (bytes[i] ?? 0), prime);
  return hash;
}

/** Hashes the UTF-16 code units of `text`. Returns an unsigned 32-bit integer. */
export function fnv1aText(text: string, basis: number = fnvBasis): number {
  let hash = basis;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), prime);
  return hash >>> 0;
}
