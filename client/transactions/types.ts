import type {
  Attach,
  Duration,
  Entry,
  KeepTtl,
  Key,
  OnInvalid,
  Range,
  Value,
  Writable,
  Write,
} from "../base/types.ts";
import type { Codec } from "../values/codec.ts";

/**
 * With an `idempotencyKey`, a repeat of a transaction that has committed applies nothing, and throws
 * `idempotency_conflict` with the outcome `unknown`. The repeat must have the same first read, or the same
 * keys.
 */
export type TxOptions = Omit<Write, "ttl">;

export interface TxPutOptions extends KeepTtl, Attach {
  /** The key's lifetime. Without `ttl`, `keepTtl` or `lease`, a put removes the key's TTL or lease. */
  readonly ttl?: Duration;
}

export interface TxScanOptions extends OnInvalid {
  readonly reverse?: boolean | undefined;
  /** The maximum number of entries. Changes after the last one returned cause no conflict. */
  readonly limit?: number | undefined;
}

/**
 * The entries of a range in key order. Await it for an array, or iterate with `for await`, which fetches
 * pages as it goes. Nothing is read before either.
 */
export type TxScan<T> = Promise<Entry<T>[]> & AsyncIterable<Entry<T>>;

/**
 * Keys with values of type `T` inside a transaction. Writes are buffered until the callback returns. Reads
 * see them, with revision 0.
 */
export interface TxKeys<T> {
  /** @returns null if the key is absent */
  get(key: Key): Promise<Entry<T> | null>;
  /**
   * Reads a range, with the writes that were buffered before this call. The transaction commits only if no
   * key was changed, added or removed meanwhile in the part of the range that the callback has consumed.
   */
  scan(range: Range, options?: TxScanOptions): TxScan<T>;
  put<V>(key: Key, value: Writable<T, V>, options?: TxPutOptions): void;
  delete(key: Key): void;
  /**
   * Adds `by` (default 1) to a counter at commit. It does not read the key, so it conflicts with no other
   * write. An absent key counts as 0, and `ttl` applies only in that case.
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
