/**
 * Numbers at fixed places in bytes, little-endian where nothing else is said. By hand: on a plain `Uint8Array` this is several times as
 * fast as a `DataView` or a `Buffer` made for it. What lies beyond the end reads as zeros: check lengths first.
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

/** Eight bytes; no safe integer when they hold more than 53 bits. */
export function readU64(bytes: Uint8Array, at: number): number {
  return ofWords(readU32(bytes, at), readU32(bytes, at + 4));
}

/**
 * The number with these lower and upper 32 bits.
 *
 * A small number that comes out of a sum of floats stays a float to V8, boxed wherever it is kept. Ids, terms and indexes
 * would change the layout of every object that they reach, and code compiled for the old layout is thrown away.
 */
export function ofWords(low: number, high: number): number {
  return high === 0 ? low : low + high * 2 ** 32;
}

/** Eight bytes that sort like the number, a safe integer of at least 0: for keys. */
export function writeSorted(bytes: Uint8Array, at: number, value: number): void {
  const high = Math.floor(value / 2 ** 32);
  for (let i = 0; i < 4; i++) {
    bytes[at + i] = high >>> (24 - 8 * i);
    bytes[at + 4 + i] = value >>> (24 - 8 * i);
  }
}
