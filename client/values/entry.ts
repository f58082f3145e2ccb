import { KvorumError } from "../base/errors.ts";
import type { Counted, Entry, Key, OnInvalid } from "../base/types.ts";
import { fromJson, type JsonBytes, textOf, toBytes } from "./bytes.ts";
import type { Codec } from "./codec.ts";

/** A value and its metadata in a JSON response. */
export interface Item {
  /** A number for a counter. */
  readonly value?: JsonBytes | number | null;
  readonly revision: number;
  readonly content_type?: string;
  readonly expires?: string;
  readonly lease?: string;
}

export class KeyEntry<T> implements Entry<T> {
  declare readonly key: string;
  declare readonly value: T;
  declare readonly revision: number;
  declare readonly contentType: string;
  declare readonly expires?: Date;
  declare readonly lease?: string;
  readonly #key: Key;

  constructor(key: Key, value: T, { revision, contentType, expires, lease }: Omit<Stored, "value">) {
    this.key = textOf(key);
    this.value = value;
    this.revision = revision;
    this.contentType = contentType;
    if (expires) this.expires = new Date(expires);
    if (lease) this.lease = lease;
    this.#key = key;
  }

  /** The key's bytes. The property is computed on demand, and not enumerable. */
  get keyBytes(): Uint8Array {
    return toBytes(this.#key);
  }
}

/** How the values of one read are decoded. */
export interface Decoding<T> extends OnInvalid {
  readonly codec: Codec<T>;
  /** The prefix that the entries' keys omit. Error messages name the complete key. */
  readonly prefix: string;
}

/**
 * @returns null if the codec rejects the value and `onInvalid` skips it
 * @throws KvorumError `invalid_value` with the key, or what a custom codec throws
 */
export async function entryOf<T>(
  key: Key,
  { codec, prefix, onInvalid = "throw" }: Decoding<T>,
  stored: Stored,
): Promise<Entry<T> | null> {
  try {
    const decoded = await codec.decode(stored.value, stored.contentType);
    return new KeyEntry(key, decoded, stored);
  } catch (thrown) {
    const isOwn = KvorumError.is(thrown, "invalid_value");
    if (!isOwn && onInvalid === "throw") throw thrown;
    const own = textOf(key);
    const error = new KvorumError(
      "invalid_value",
      `key ${JSON.stringify(prefix + own)}: ${isOwn ? thrown.message : String(thrown)}`,
      isOwn ? { ...thrown, cause: thrown.cause, key: own } : { cause: thrown, key: own },
    );
    if (typeof onInvalid === "function") onInvalid(error);
    else if (onInvalid !== "skip") throw error;
    return null;
  }
}

/** A value before it is decoded. An entry of bytes fits this type. */
export interface Stored {
  readonly value: Uint8Array;
  readonly revision: number;
  readonly contentType: string;
  readonly expires?: Date | string | null | undefined;
  readonly lease?: string | null | undefined;
}

export function storedOf({ value, revision, content_type, expires, lease }: Item): Stored {
  return {
    value: fromJson(typeof value === "object" && value !== null ? value : `${value ?? ""}`),
    revision,
    contentType: content_type ?? "",
    expires,
    lease,
  };
}

/** An entry without its value. */
export function bareEntry(key: Key, { revision, content_type = "", expires, lease }: Item): Entry<undefined> {
  return new KeyEntry(key, undefined, { revision, contentType: content_type, expires, lease });
}

export function countedOf({ value, revision, expires }: Item): Counted {
  return { value: Number(value), revision, ...(expires === undefined ? {} : { expires: new Date(expires) }) };
}
