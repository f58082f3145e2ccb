import { ByteWriter, readU16, readU32 } from "#proto";
import { fnv1aText } from "#runtime";

/**
 * The messages of `Rpc`, by hand since every user's request is a row of one. Little-endian:
 *
 *     u32 tag of the asking process's boot id | rows, each u32 number | u16 code | u32 length | body
 *
 * The number is the request's; its answer carries it back. On the channel `request` the code is the method, on
 * `response` it is one of `status`.
 */
export const tagBytes = 4;
export const rowHeadBytes = 10;

/** Rows are added to a message up to this size; a larger row goes alone. */
export const messageBytesMax: number = 16 * 1024;
/** More rows than that holds, and one: what has more was not written here, and is not worked through (R40). */
export const rowsMax: number = Math.ceil(messageBytesMax / rowHeadBytes) + 1;

export const status = {
  served: 0,
  /** Nobody serves the method there. */
  unserved: 1,
  /** Served, and the answer found no room on the way back. */
  busy: 2,
} as const;

export const rowNumber = (message: Uint8Array, at: number): number => readU32(message, at);
export const rowCode = (message: Uint8Array, at: number): number => readU16(message, at + 4);

/** Where the row at `at` ends; 0 when the message ends before it does. */
export function rowEnd(message: Uint8Array, at: number): number {
  if (message.length - at < rowHeadBytes) return 0;
  const end = at + rowHeadBytes + readU32(message, at + 6);
  return end <= message.length ? end : 0;
}

/** The rows of a message that is being written. */
export class RowWriter {
  readonly #tag: number;
  readonly #bytes: ByteWriter = new ByteWriter();
  /** Where the length of the row being written stands; 0 between rows. */
  #lengthAt = 0;

  constructor(tag: number) {
    this.#tag = tag;
  }

  /** Bytes so far; 0 without a row. */
  get length(): number {
    return this.#bytes.length;
  }

  /** Begins a row. @returns where its body goes, until the next `begin` or `take` */
  begin(number: number, code: number): ByteWriter {
    const bytes = this.#bytes;
    this.#end();
    if (bytes.length === 0) bytes.u32(this.#tag);
    bytes.u32(number);
    bytes.u16(code);
    this.#lengthAt = bytes.length;
    bytes.u32(0);
    return bytes;
  }

  /** The message; the next row begins another. */
  take(): Uint8Array {
    this.#end();
    return this.#bytes.take();
  }

  #end(): void {
    if (this.#lengthAt === 0) return;
    this.#bytes.setU32(this.#lengthAt, this.#bytes.length - this.#lengthAt - 4);
    this.#lengthAt = 0;
  }
}

/** FNV-1a: 32 bits that differ between two processes of a node, but for one case in four billion. */
export function tagOf(boot: string): number {
  return fnv1aText(boot);
}
