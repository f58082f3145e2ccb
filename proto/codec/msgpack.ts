import { Decoder, Encoder } from "@msgpack/msgpack";
import { ByteWriter } from "./byte-writer.ts";
import { isSafeToDecode } from "./msgpack-limits.ts";

/** Malformed bytes from the network or the disk. The message says what was expected. */
export class ProtocolError extends Error {
  override readonly name = "ProtocolError";
}

const encoder = new Encoder({ initialBufferSize: 4096, ignoreUndefined: false });
const slabs = new ByteWriter();
const decoder = new Decoder();
const rawDecoder = new Decoder({ rawStrings: true });

/** Encodes `value` as MessagePack into a new array. */
export function encode(value: unknown): Uint8Array {
  return encoder.encode(value);
}

/**
 * Like `encode`, but into a slab that many results share, which saves an allocation. A result keeps its slab
 * alive, so this is for messages and rows, and not for what stays in memory.
 */
export function encodeTransient(value: unknown): Uint8Array {
  slabs.bytes(encoder.encodeSharedRef(value));
  // As in `encode`, the result is no `Buffer`, whose `slice` would not copy.
  const { buffer, byteOffset, length } = slabs.take();
  return new Uint8Array(buffer, byteOffset, length);
}

/**
 * Decodes MessagePack. Binary values are views into `bytes`.
 * @throws ProtocolError unless `bytes` is exactly one valid value
 */
export function decode(bytes: Uint8Array): unknown {
  return decodeWith(decoder, bytes);
}

/**
 * Like `decode`, but returns string values as bytes, which preserves byte order marks and invalid UTF-8. Map
 * keys remain strings.
 */
export function decodeRaw(bytes: Uint8Array): unknown {
  return decodeWith(rawDecoder, bytes);
}

/**
 * Calls a decoder, and returns undefined instead of its `ProtocolError`.
 * @param onMalformed - receives that error
 */
export function tryDecode<T>(
  read: (bytes: Uint8Array) => T,
  bytes: Uint8Array,
  onMalformed?: (error: ProtocolError) => void,
): T | undefined {
  try {
    return read(bytes);
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    onMalformed?.(error);
    return undefined;
  }
}

function decodeWith(by: Decoder, bytes: Uint8Array): unknown {
  if (!isSafeToDecode(bytes))
    throw new ProtocolError("invalid MessagePack: truncated, or it declares too many values");
  try {
    // Use a plain `Uint8Array`: parts of a `Buffer` would be `Buffer`s, whose `slice` does not copy.
    return by.decode(new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length));
  } catch (cause) {
    throw new ProtocolError("not MessagePack", { cause });
  }
}

/**
 * Reads the fields of a decoded array in order, and validates the type of each. Extra fields from a newer
 * sender are ignored. A missing field is an error unless it is read with `optional`.
 */
export class FieldReader {
  readonly #fields: readonly unknown[];
  readonly #what: string;
  #at = 0;

  constructor(value: unknown, what: string) {
    if (!Array.isArray(value)) throw new ProtocolError(`${what}: not an array`);
    this.#fields = value;
    this.#what = what;
  }

  static of(bytes: Uint8Array, what: string): FieldReader {
    return new FieldReader(decode(bytes), what);
  }

  /** The next field, unchecked. */
  any(): unknown {
    return this.#fields[this.#at++];
  }

  /** A safe integer of at least `min`. */
  integer(min = 0): number {
    const value = this.any();
    if (typeof value === "number" && Number.isSafeInteger(value) && value >= min) return value;
    return this.#fail(`an integer of at least ${min}`);
  }

  number(): number {
    const value = this.any();
    return typeof value === "number" && Number.isFinite(value) ? value : this.#fail("a finite number");
  }

  bytes(): Uint8Array {
    const value = this.any();
    return value instanceof Uint8Array ? value : this.#fail("bytes");
  }

  text(): string {
    const value = this.any();
    return typeof value === "string" ? value : this.#fail("text");
  }

  boolean(): boolean {
    const value = this.any();
    return typeof value === "boolean" ? value : this.#fail("a boolean");
  }

  /** The next field, which must be one of `choices`. */
  choice<T extends string | number>(choices: readonly T[]): T {
    const value = this.any();
    const found = choices.find((choice) => choice === value);
    return found ?? this.#fail(`one of ${choices.join(", ")}`);
  }

  /** An array, with each element decoded by `read`. */
  list<T>(read: (element: unknown) => T): T[] {
    const value = this.any();
    return Array.isArray(value) ? value.map(read) : this.#fail("an array");
  }

  /** A plain object, whose values are not validated. */
  record(): Record<string, unknown> {
    const value = this.any();
    const plain = typeof value === "object" && value !== null && !Array.isArray(value);
    return plain && !(value instanceof Uint8Array)
      ? (value as Record<string, unknown>)
      : this.#fail("an object");
  }

  /** The result of `read`, or undefined if the field is null or missing. */
  optional<T>(read: (reader: FieldReader) => T): T | undefined {
    if (this.#fields[this.#at] == null) {
      this.#at += 1;
      return undefined;
    }
    return read(this);
  }

  #fail(expected: string): never {
    throw new ProtocolError(`${this.#what}: field ${this.#at - 1} is not ${expected}`);
  }
}
