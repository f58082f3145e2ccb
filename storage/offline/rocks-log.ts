/**
 * The format of RocksDB's MANIFEST and WAL. A file consists of blocks of 32 KiB, and a record of one fragment
 * in each block that it touches. A fragment is little-endian: `[masked CRC-32C, 4][length, 2][type, 1]` and
 * its payload. The checksum covers the type and the payload.
 * @module
 */
import type { FileContents } from "./read-file.ts";

const blockBytes = 32 * 1024;
const headerBytes = 7;
const typeAt = 6;
const types = { whole: 1, first: 2, middle: 3, last: 4 } as const;

const polynomial = 0x82f63b78;
const maskDelta = 0xa282ead8;

export interface LogRecord {
  /** The offset of its first fragment. */
  readonly at: number;
  readonly bytes: Buffer;
}

export interface Log {
  /** The valid records, including those after damage. */
  readonly records: readonly LogRecord[];
  /** The offset of each record that is invalid or incomplete. The rest of its block is skipped too. */
  readonly invalid: readonly number[];
  /** The offsets of the fragments in which a bit was corrected. */
  readonly corrected: readonly number[];
}

/**
 * Reading continues only at the start of a block, because a user's value can look like a fragment.
 * @param mayCorrect - corrects a fragment that has one wrong bit, in `bytes`
 */
export function readLog({ bytes, unreadable }: FileContents, mayCorrect: boolean): Log {
  const records: LogRecord[] = [];
  const invalid: number[] = [];
  const corrected: number[] = [];
  // A crash can leave zeros after the last record.
  const end =
    Math.max(
      bytes.findLastIndex((byte) => byte !== 0),
      unreadable.at(-1) ?? -1,
    ) + 1;
  let open: { readonly at: number; readonly parts: Buffer[] } | undefined;
  for (let at = 0; at < end;) {
    const blockEnd = at - (at % blockBytes) + blockBytes;
    const rest = bytes.subarray(at, blockEnd);
    if (blockEnd - at < headerBytes) {
      at = blockEnd;
      continue;
    }
    let payload = payloadOf(rest);
    if (payload === undefined && mayCorrect && correctBit(rest)) {
      corrected.push(at);
      payload = payloadOf(rest);
    }
    if (payload === undefined) {
      invalid.push(open?.at ?? at);
      open = undefined;
      at = blockEnd;
      continue;
    }
    const type = rest[typeAt];
    if (type === types.whole || type === types.first) open = { at, parts: [] };
    open?.parts.push(payload);
    if (open !== undefined && (type === types.whole || type === types.last)) {
      records.push({ at: open.at, bytes: type === types.whole ? payload : Buffer.concat(open.parts) });
      open = undefined;
    }
    at += headerBytes + payload.length;
  }
  if (open !== undefined) invalid.push(open.at);
  return { records, invalid, corrected };
}

export function encodeLog(records: readonly Buffer[]): Buffer {
  const parts: Buffer[] = [];
  let left = blockBytes;
  for (const record of records) {
    for (let at = 0, isFirst = true; at < record.length; isFirst = false) {
      if (left < headerBytes) {
        parts.push(Buffer.alloc(left));
        left = blockBytes;
      }
      const payload = record.subarray(at, at + left - headerBytes);
      const isLast = at + payload.length === record.length;
      const firstType = isLast ? types.whole : types.first;
      const laterType = isLast ? types.last : types.middle;
      parts.push(fragmentOf(isFirst ? firstType : laterType, payload));
      at += payload.length;
      left -= headerBytes + payload.length;
    }
  }
  return Buffer.concat(parts);
}

function fragmentOf(type: number, payload: Buffer): Buffer {
  const fragment = Buffer.concat([Buffer.alloc(typeAt), Buffer.of(type), payload]);
  const crc = crc32c(fragment.subarray(typeAt));
  fragment.writeUInt32LE((((crc >>> 15) | (crc << 17)) + maskDelta) >>> 0);
  fragment.writeUInt16LE(payload.length, 4);
  return fragment;
}

/** @param rest - the bytes from a fragment to the end of its block */
function payloadOf(rest: Buffer): Buffer | undefined {
  const covered = coveredBytes(rest);
  return covered !== undefined && crc32c(covered) === storedCrc(rest) ? covered.subarray(1) : undefined;
}

function coveredBytes(rest: Buffer): Buffer | undefined {
  if (rest.length < headerBytes) return undefined;
  const end = headerBytes + rest.readUInt16LE(4);
  return end > rest.length ? undefined : rest.subarray(typeAt, end);
}

function storedCrc(rest: Buffer): number {
  const rotated = rest.readUInt32LE() - maskDelta;
  return ((rotated >>> 17) | (rotated << 15)) >>> 0;
}

/** Flips the one bit that makes the fragment's checksum valid. @returns whether there is such a bit */
function correctBit(rest: Buffer): boolean {
  if (rest.length < headerBytes) return false;
  for (let bit = 0; bit < 8 * typeAt; bit++) {
    flip(rest, bit);
    if (payloadOf(rest) !== undefined) return true;
    flip(rest, bit);
  }
  const covered = coveredBytes(rest);
  if (covered === undefined) return false;
  // A CRC is linear, so the change that a flipped bit causes depends only on its distance from the end.
  const difference = (crc32c(covered) ^ storedCrc(rest)) >>> 0;
  let change = 1;
  for (let bit = 8 * covered.length - 1; bit >= 0; bit--) {
    change = shift(change);
    if (change !== difference) continue;
    flip(covered, bit);
    return true;
  }
  return false;
}

function flip(bytes: Buffer, bit: number): void {
  bytes.writeUInt8(bytes.readUInt8(bit >> 3) ^ (1 << (bit & 7)), bit >> 3);
}

/** Advances the register of the CRC by one bit. */
function shift(crc: number): number {
  return ((crc >>> 1) ^ (crc & 1 ? polynomial : 0)) >>> 0;
}

const byteTable: Int32Array = Int32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte;
  for (let bit = 0; bit < 8; bit++) crc = shift(crc);
  return crc;
});

function crc32c(bytes: Buffer): number {
  let crc = -1;
  for (let at = 0; at < bytes.length; at++)
    crc = (byteTable[(crc ^ (bytes[at] as number)) & 0xff] as number) ^ (crc >>> 8);
  return ~crc >>> 0;
}
