import { invariant } from "#runtime";
import type { CursorPage, Family, PackedPage } from "../contract/engine.ts";
import { type Block, BlockWriter, parseBlock } from "./block.ts";

/**
 * Ascending rows of one family in a block. They pass from a reader thread to a peer's ingesting thread in
 * this form, and only a caller that reads `rows` pays for an object for each.
 */
export class PackedRows implements PackedPage {
  readonly family: Family;
  readonly block: Uint8Array;
  readonly bounds: Uint32Array;
  readonly size: number;
  readonly bytes: number;
  #rows: readonly Uint8Array[] | undefined;

  private constructor({ family, block, bounds }: Block) {
    this.family = family;
    this.block = block;
    this.bounds = bounds;
    this.size = bounds.length / 4;
    let bytes = 0;
    for (let at = 0; at < bounds.length; at += 2)
      bytes += (bounds[at + 1] as number) - (bounds[at] as number);
    this.bytes = bytes;
  }

  /**
   * Validates a block from a peer. Every key then lies between the first and the last (R40).
   * @returns undefined if it is malformed, or if its keys do not ascend
   */
  static parse(block: Uint8Array): PackedRows | undefined {
    const parsed = parseBlock(block);
    return parsed !== undefined && ascends(parsed) ? new PackedRows(parsed) : undefined;
  }

  /** @param block - written by a `BlockWriter` of this process, from ascending rows */
  static ofBlock(block: Uint8Array): PackedRows {
    const parsed = parseBlock(block);
    invariant(parsed !== undefined, "a block writer writes a valid block");
    return new PackedRows(parsed);
  }

  /** Packs a page, unless it is packed already. */
  static of(page: CursorPage): PackedRows {
    if (page instanceof PackedRows) return page;
    const writer = new BlockWriter();
    for (const field of page.rows) writer.add(field, field.length);
    return PackedRows.ofBlock(writer.finish(page.family));
  }

  get rows(): readonly Uint8Array[] {
    this.#rows ??= Array.from({ length: 2 * this.size }, (_, field) => this.#field(field));
    return this.#rows;
  }

  key(row: number): Uint8Array {
    return this.#field(2 * row);
  }

  #field(field: number): Uint8Array {
    return this.block.subarray(this.bounds[2 * field], this.bounds[2 * field + 1]);
  }
}

/** The last key of a page that is not empty. */
export function lastKeyOf(page: CursorPage): Uint8Array {
  return page instanceof PackedRows ? page.key(page.size - 1) : (page.rows.at(-2) as Uint8Array);
}

function ascends({ block, bounds }: Block): boolean {
  for (let at = 4; at < bounds.length; at += 4) {
    const previousEnd = bounds[at - 3] as number;
    const end = bounds[at + 1] as number;
    let inPrevious = bounds[at - 4] as number;
    let inKey = bounds[at] as number;
    while (inPrevious < previousEnd && inKey < end && block[inPrevious] === block[inKey]) {
      inPrevious += 1;
      inKey += 1;
    }
    if (inKey === end) return false;
    if (inPrevious < previousEnd && (block[inPrevious] as number) > (block[inKey] as number)) return false;
  }
  return true;
}
