/**
 * A block is the MessagePack array `[index of the family, [key, value, key, value…]]`, and the body of a
 * snapshot's chunk. This module writes and reads it without an object for each row. The threads import it.
 * @module
 */
import { type Family, families } from "../contract/engine.ts";

const tags = { fixArray: 0x90, array16: 0xdc, array32: 0xdd, bin8: 0xc4, bin16: 0xc5, bin32: 0xc6 } as const;
/** The outer array's tag, the family, and the longest header of the inner array. */
const headBytesMax = 7;
const fieldHeadBytesMax = 5;

export interface Block {
  readonly family: Family;
  readonly block: Uint8Array;
  /** Four offsets in `block` for each row: the start and the end of its key, and those of its value. */
  readonly bounds: Uint32Array;
}

/** Builds one block after another in the same memory, with the shortest header for each field. */
export class BlockWriter {
  #bytes: Buffer = Buffer.allocUnsafe(1024);
  #end = headBytesMax;
  #fields = 0;

  /** Discards the fields that have been added. */
  reset(): void {
    this.#end = headBytesMax;
    this.#fields = 0;
  }

  /** Adds the first `length` bytes of `source` as the next key or value. */
  add(source: Uint8Array, length: number): void {
    const neededBytes = this.#end + fieldHeadBytesMax + length;
    if (neededBytes > this.#bytes.length)
      this.#bytes = Buffer.concat([this.#bytes], Math.max(neededBytes, 2 * this.#bytes.length));
    const bytes = this.#bytes;
    const lengthBytes = length < 2 ** 8 ? 1 : length < 2 ** 16 ? 2 : 4;
    bytes[this.#end] = tags.bin8 + (lengthBytes >> 1);
    const start = bytes.writeUIntBE(length, this.#end + 1, lengthBytes);
    // For a few bytes, the loop is cheaper than a view.
    if (length > 48) bytes.set(new Uint8Array(source.buffer, source.byteOffset, length), start);
    else for (let at = 0; at < length; at++) bytes[start + at] = source[at] as number;
    this.#end = start + length;
    this.#fields += 1;
  }

  /** @returns the block, which is valid until the next `add` */
  finish(family: Family): Buffer {
    const fields = this.#fields;
    const countBytes = fields < 16 ? 0 : fields < 2 ** 16 ? 2 : 4;
    const block = this.#bytes.subarray(headBytesMax - 3 - countBytes, this.#end);
    block[0] = tags.fixArray + 2;
    block[1] = families.indexOf(family);
    block[2] = countBytes === 0 ? tags.fixArray + fields : tags.array16 + (countBytes >> 2);
    if (countBytes > 0) block.writeUIntBE(fields, 3, countBytes);
    return block;
  }
}

/**
 * Finds the fields of a block, which may be input.
 * @returns undefined unless `block` is exactly a block with whole rows
 */
export function parseBlock(block: Uint8Array): Block | undefined {
  const [outer, familyIndex = -1, inner = 0] = block;
  const family = families[familyIndex];
  const isShort = inner >> 4 === tags.fixArray >> 4;
  const isArray = isShort || inner === tags.array16 || inner === tags.array32;
  if (outer !== tags.fixArray + 2 || family === undefined || !isArray) return undefined;
  const countBytes = isShort ? 0 : 2 << (inner - tags.array16);
  const fields = isShort ? inner - tags.fixArray : numberAt(block, 3, countBytes);
  // A field takes two bytes or more, which bounds the allocation.
  if (fields % 2 !== 0 || 2 * fields > block.length) return undefined;
  const bounds = new Uint32Array(2 * fields);
  let end = 3 + countBytes;
  for (let at = 0; at < bounds.length; at += 2) {
    const tag = block[end] ?? 0;
    if (tag < tags.bin8 || tag > tags.bin32) return undefined;
    const lengthBytes = 1 << (tag - tags.bin8);
    const start = end + 1 + lengthBytes;
    end = start + numberAt(block, end + 1, lengthBytes);
    if (end > block.length) return undefined;
    bounds[at] = start;
    bounds[at + 1] = end;
  }
  return end === block.length ? { family, block, bounds } : undefined;
}

/** Reads a big-endian number. Bytes beyond the end count as zero. */
function numberAt(bytes: Uint8Array, start: number, length: number): number {
  let number = 0;
  for (let at = start; at < start + length; at++) number = number * 256 + (bytes[at] ?? 0);
  return number;
}
