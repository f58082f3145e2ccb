/**
 * A Bloom filter of key prefixes, with which a router tells a shard which changes its watches may want. It
 * matches every key that has one of the prefixes, and about 1.4 % of the others for each prefix length.
 * @module
 */
import { fnv1a, fnvBasis } from "#runtime";
import { FieldReader, ProtocolError } from "../codec/msgpack.ts";

export interface PrefixFilter {
  /** The bytes of an encoded key that precede its user key. */
  readonly offset: number;
  /** The lengths of the prefixes, ascending. */
  readonly lengths: readonly number[];
  readonly bits: Uint8Array;
}

/** Every poll carries the filter. With more prefixes than fit, it matches more keys. */
const filterBytesMax = 8 * 1024;
const bytesPerPrefix = 2;
/** Longer prefixes are cut, which bounds the work for each change. */
const prefixBytesMax = 64;

/** @param prefixes - of user keys */
export function prefixFilterOf(prefixes: readonly Uint8Array[], offset: number): PrefixFilter {
  const bits = new Uint8Array(Math.min(filterBytesMax, bytesPerPrefix * (prefixes.length + 8)));
  const lengths = new Set<number>();
  for (const prefix of prefixes) {
    const length = Math.min(prefix.length, prefixBytesMax);
    lengths.add(length);
    for (const bit of bitsOf(fnv1a(prefix, 0, length), bits))
      bits[bit >>> 3] = (bits[bit >>> 3] ?? 0) | (1 << (bit & 7));
  }
  return { offset, lengths: [...lengths].sort((a, b) => a - b), bits };
}

/** If the filter matches an encoded key, it also matches every key that begins with that one. */
export function matchesFilter({ offset, lengths, bits }: PrefixFilter, key: Uint8Array): boolean {
  const isSet = (bit: number): boolean => ((bits[bit >>> 3] ?? 0) & (1 << (bit & 7))) !== 0;
  let hash = fnvBasis;
  let at = offset;
  for (const length of lengths) {
    if (offset + length > key.length) return false;
    hash = fnv1a(key, at, offset + length, hash);
    at = offset + length;
    if (bitsOf(hash, bits).every(isSet)) return true;
  }
  return false;
}

/** The two bits of a prefix. The multiplications spread the last byte, which FNV mixes poorly. */
function bitsOf(hash: number, bits: Uint8Array): readonly number[] {
  const scaled = (mixed: number): number => Math.floor(((mixed >>> 0) / 2 ** 32) * 8 * bits.length);
  const folded = hash ^ (hash >>> 15);
  return [scaled(Math.imul(folded, 0x85ebca6b)), scaled(Math.imul(folded, 0xc2b2ae35))];
}

export function prefixFilterFields({ offset, lengths, bits }: PrefixFilter): readonly unknown[] {
  return [offset, Uint8Array.from(lengths), bits];
}

/**
 * Copies the bits, because a waiting poll would otherwise retain the message.
 * @throws ProtocolError
 */
export function readPrefixFilter(fields: unknown): PrefixFilter {
  const f = new FieldReader(fields, "prefix filter");
  const offset = f.integer();
  const lengths = [...f.bytes()];
  const bits = new Uint8Array(f.bytes());
  if (lengths.some((length, i) => length <= (lengths[i - 1] ?? -1) || length > prefixBytesMax))
    throw new ProtocolError(`prefix filter: the lengths must ascend, up to ${prefixBytesMax}`);
  if (bits.length === 0 || bits.length > filterBytesMax)
    throw new ProtocolError(`prefix filter: it must have 1 to ${filterBytesMax} bytes`);
  return { offset, lengths, bits };
}
