import { ProtocolError } from "./msgpack.ts";
import { readU16, readU32, readU64 } from "./numbers.ts";

/** Reads what `ByteWriter` wrote. Every method throws `ProtocolError` if the input is truncated (R40). */
export class ByteReader {
  readonly #bytes: Uint8Array;
  readonly #what: string;
  #at = 0;

  /** @param what - the name of the message, for errors */
  constructor(bytes: Uint8Array, what: string) {
    this.#bytes = bytes;
    this.#what = what;
  }

  get remaining(): number {
    return this.#bytes.length - this.#at;
  }

  u8(): number {
    return this.#bytes[this.#advance(1)] ?? 0;
  }

  u16(): number {
    return readU16(this.#bytes, this.#advance(2));
  }

  u32(): number {
    return readU32(this.#bytes, this.#advance(4));
  }

  /** Reads a safe integer and checks that it is between `min` and `max`, inclusive. */
  u64(min: number = 0, max: number = Number.MAX_SAFE_INTEGER): number {
    const value = readU64(this.#bytes, this.#advance(8));
    if (value < min || value > max)
      throw new ProtocolError(`${this.#what}: ${value} is not an integer from ${min} to ${max}`);
    return value;
  }

  /** Returns a view, not a copy. */
  bytes(length: number): Uint8Array {
    const at = this.#advance(length);
    return new Uint8Array(this.#bytes.buffer, this.#bytes.byteOffset + at, length);
  }

  #advance(bytes: number): number {
    const at = this.#at;
    if (at + bytes > this.#bytes.length) throw new ProtocolError(`${this.#what}: truncated`);
    this.#at = at + bytes;
    return at;
  }
}
