import type { Codec } from "./codec.ts";
import type { Attach, Duration, Entry, Key, OnInvalid, Range, Value, Writable } from "./types.ts";

export interface TxScanOptions extends OnInvalid {
  readonly reverse?: boolean | undefined;
  /** The maximum number of entries. Changes after the last one returned do not conflict with the transaction. */
  readonly limit?: number | undefined;
}

/** The entries of a range in key order. Await it for an array, or iterate with `for await`. */
export type TxScan<T> = Promise<Entry<T>[]> & AsyncIterable<Entry<T>>;

/**
 * Keys with values of type `T` inside a transaction. Writes are buffered until the callback returns. Reads see them,
 * with revision 0.
 */
export interface TxKeys<T> {
  /** @returns null if the key is absent */
  get(key: Key): Promise<Entry<T> | null>;
  /** Reads a range. The transaction commits only if no key of it was changed, added or removed meanwhile. */
  scan(range: Range, options?: TxScanOptions): TxScan<T>;
  put<V>(key: Key, value: Writable<T, V>, options?: { readonly ttl?: Duration } & Attach): void;
  delete(key: Key): void;
  /**
   * Adds `by` (default 1) to a counter at commit. It does not read the key, so it conflicts with no other write. An
   * absent key counts as 0, and `ttl` applies only in that case.
   */
  increment(key: Key, by?: number, options?: { readonly ttl?: Duration }): void;
}

/** The argument of a `transaction` callback. */
export interface Tx extends TxKeys<Value> {
  /** Returns a view of the keys that start with `prefix`, as `Kvorum.at` does. */
  at(prefix: string): TxKeys<Value>;
  at<T>(prefix: string, codec: Codec<T>): TxKeys<T>;
  /** Returns the same transaction in another keyspace. */
  keyspace(name: string): Tx;
}
