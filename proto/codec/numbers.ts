/**
 * These functions read little-endian numbers at fixed offsets. On a plain `Uint8Array` they are several times
 * faster than creating a `DataView` or a `Buffer`. Bytes beyond the end read as zeros, so check lengths
 * first.
 */
export function readU16(bytes: Uint8Array, at: number): number {
  return (bytes[at] ?? 0) | ((bytes[at + 1] ?? 0) << 8);
}

export function readU32(bytes: Uint8Array, at: number): number {
  return (readU16(bytes, at) | (readU16(bytes, at + 2) << 16)) >>> 0;
}

export function readU48(bytes: Uint8Array, at: number): number {
  return ofWords(readU32(bytes, at), readU16(bytes, at + 4));
}

/** The result is not a safe integer if the value exceeds 53 bits. */
export function readU64(bytes: Uint8Array, at: number): number {
  return ofWords(readU32(bytes, at), readU32(bytes, at + 4));
}

/**
 * Combines the low and high 32 bits of a number.
 *
 * V8 keeps the result of float arithmetic as a boxed float, even if it is small. Ids, terms and indexes would
 * then change the hidden class of every object that stores them and deoptimize the code, so small numbers
 * skip the arithmetic.
 */
export function ofWords(low: number, high: number): number {
  return high === 0 ? low : low + high * 2 ** 32;
}

/** Writes a non-negative safe integer as eight big-endian bytes, which sort like the number. Used in keys. */
export function writeSorted(bytes: Uint8Array, at: number, value: number): void {
  const high = Math.floor(value / 2 ** 32);
  for (let i = 0; i < 4; i++) {
    bytes[at + i] = high >>> (24 - 8 * i);
    bytes[at + 4 + i] = value >>> (24 - 8 * i);
  }
}
