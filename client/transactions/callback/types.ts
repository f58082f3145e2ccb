import type {
  Attach,
  Duration,
  Entry,
  KeepTtl,
  Key,
  Keys,
  Lease,
  Listing,
  Lock,
  OnInvalid,
  Range,
  Value,
  Writable,
  Write,
} from "../../base/types.ts";
import type { QueueOptions, TxQueue } from "../../queues/jobs/types.ts";
import type { Codec } from "../../values/codec.ts";

/**
 * Options of a transaction. With an `idempotencyKey`, a repeat of a transaction that has committed applies
 * nothing, and throws an error with the outcome `committed`.
 */
export type TxOptions = Omit<Write, "ttl">;

/** Options of a write inside a transaction. */
export interface TxPutOptions extends KeepTtl, Attach {
  /** The key's lifetime. Without `ttl`, `keepTtl` or `lease`, a put removes the key's TTL or lease. */
  readonly ttl?: Duration;
}

/** Options of a scan inside a transaction. */
export interface TxScanOptions extends OnInvalid {
  /** Returns the keys in descending order. */
  readonly reverse?: boolean | undefined;
  /** The maximum number of entries. Changes after the last one returned cause no conflict. */
  readonly limit?: number | undefined;
}

/**
 * The entries of a range in key order. Await it for an array, or iterate with `for await`, which fetches
 * pages as it goes. Nothing is read before either.
 */
export type TxScan<T> = Promise<Entry<T>[]> & Listing<Entry<T>>;

/**
 * Keys with values of type `T` inside a transaction. Writes are buffered until the callback returns. Reads
 * see them, with revision 0.
 */
export interface TxKeys<T> {
  /** Returns a view of the keys that start with `prefix`, as `Keys.at` does. */
  at(prefix: string): TxKeys<T>;
  /** Returns a view whose values `codec` encodes and decodes. */
  at<U>(prefix: string, codec: Codec<U>): TxKeys<U>;
  /**
   * Reads a key.
   * @returns null if the key is absent
   */
  get(key: Key): Promise<Entry<T> | null>;
  /** Reads several keys concurrently. An absent or skipped entry is null. */
  getMany<const K extends readonly Key[]>(
    keys: K,
    options?: OnInvalid,
  ): Promise<{ [I in keyof K]: Entry<T> | null }>;
  /**
   * Reads a key and writes what `change` returns, as `Keys.update` does: null stands for an absent key.
   * Concurrent updates of one key run in the order of their calls. It must be awaited.
   * @returns the new entry, or null if the key is now absent
   */
  update(
    key: Key,
    change: (old: T | null) => T | null | Promise<T | null>,
    options?: TxPutOptions,
  ): Promise<Entry<T> | null>;
  /**
   * Reads a range, with the writes that were buffered before this call. The transaction commits only if no
   * key was changed, added or removed meanwhile in the part of the range that the callback has consumed.
   */
  scan(range: Range, options?: TxScanOptions): TxScan<T>;
  /**
   * Writes a key when the transaction commits. The transaction throws `invalid_value` if the value lacks a
   * stored field that a schema has hidden from its read of the key; `update` keeps such fields.
   */
  put<V>(key: Key, value: Writable<T, V>, options?: TxPutOptions): void;
  /** Deletes a key when the transaction commits. */
  delete(key: Key): void;
  /**
   * Adds `by` (default 1) to a counter at commit. It does not read the key, so it conflicts with no other
   * write. An absent key counts as 0, and `ttl` applies only in that case.
   */
  increment(key: Key, by?: number, options?: { readonly ttl?: Duration }): void;
}

/**
 * The argument of a `transaction` callback. It reads and writes keys with the methods of {@link TxKeys}, and
 * has the prefix and the codec of the view that runs the transaction.
 */
export interface Tx<T = Value> extends TxKeys<T> {
  /**
   * Lets the transaction commit only while the lease (or its id) or the lock is held. The server checks this
   * atomically with the writes. Otherwise nothing is applied, the callback does not run again, and the call
   * throws `no_such_lease`, or `conflict` for a lock, whose `lost` is aborted by then.
   */
  guard(held: Lease | Lock | string): void;
  /** Returns a queue whose jobs are added with the transaction's other writes; see `View.queue`. */
  queue(name: string, codec?: undefined, options?: QueueOptions): TxQueue<Value>;
  /** Returns such a queue, whose jobs `codec` encodes. */
  queue<J>(name: string, codec: Codec<J>, options?: QueueOptions): TxQueue<J>;
  /** Returns the same transaction in another keyspace, under the same prefix. */
  keyspace(name: string): Tx<T>;
}

/** What a queue or collection uses of its client. Keys are whole, but a transaction is one of its view. */
export interface WholeKeys extends Keys<Value> {
  transaction<R>(callback: (tx: Tx) => R | Promise<R>, options?: TxOptions): Promise<R>;
}
