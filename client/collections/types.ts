import type { KvorumError } from "../base/errors.ts";
import type { Call, Entry, Keys, Listing, Read, Scan, ScanOptions } from "../base/types.ts";
import type { Tx, TxKeys, TxOptions, TxScanOptions } from "../transactions/callback/types.ts";
import type { Codec } from "../values/codec.ts";
import type { TuplePart } from "../values/tuple.ts";

/** @inline */
type Part = TuplePart | undefined;

/** An index with one value for each record. */
export interface IndexOptions<T> {
  /**
   * Returns the record's value in the index; an array makes the index compound. With undefined, also as a
   * part, the record is not indexed. The result must depend only on the record. To change it, add an index
   * with another name.
   */
  readonly by: (record: T) => Part | readonly [Part, ...Part[]];
  /** At most one record may have each value. `null` is a value. */
  readonly unique?: boolean | undefined;
  /** Permits writes, and thus duplicates, while this unique index is not built. A built one is enforced. */
  readonly pending?: boolean | undefined;
}

/** A multi-valued index. */
export interface MultiIndexOptions<T> {
  /**
   * Returns the record's values in the index, each as `by` would. Equal ones count once. A record may have
   * 200 values over all its multi-valued indexes.
   */
  readonly each: (record: T) => readonly (Part | readonly [Part, ...Part[]])[] | null | undefined;
  /** At most one record may have each value. */
  readonly unique?: boolean | undefined;
  /** Permits writes, and thus duplicates, while this unique index is not built. A built one is enforced. */
  readonly pending?: boolean | undefined;
}

/** @inline */
export type AnyIndexOptions<T> =
  (IndexOptions<T> & { readonly each?: undefined }) | (MultiIndexOptions<T> & { readonly by?: undefined });

/** Indexes with one value for each record, by name. */
export type Indexes<T> = { readonly [name: string]: IndexOptions<T> };

/** The indexes of a collection, of either kind, by name. */
export type AnyIndexes<T> = { readonly [name: string]: AnyIndexOptions<T> };

/** Options of `collection`. */
export interface CollectionOptions<T, I> {
  /** Default: values are stored as by `Kvorum.put`. */
  readonly codec?: Codec<T> | undefined;
  /** The indexes by name, each an {@link IndexOptions} or a {@link MultiIndexOptions}. */
  readonly indexes?: I | undefined;
}

/** The type of the values in an index. */
export type IndexValue<Options> = Options extends { readonly by: (record: never) => infer V }
  ? Defined<V>
  : Options extends { readonly each: (record: never) => readonly (infer V)[] | null | undefined }
    ? Defined<V>
    : never;

/**
 * An index without `get`. With an explicit record type, as in `collection<User>(…)`, the compiler infers no
 * indexes, so each may be unique, and `get` checks that at run time.
 */
interface NotUnique {
  readonly by?: unknown;
  readonly each?: unknown;
  readonly unique?: false | undefined;
}

type Defined<V> = V extends readonly unknown[]
  ? { readonly [I in keyof V]: Exclude<V[I], undefined> }
  : Exclude<V, undefined>;

/** The value, or one or more leading parts of a compound one. */
type Leading<V> = V extends readonly [...infer Head, unknown]
  ? V | (Head extends [] ? never : Leading<readonly [...Head]>)
  : V;

/** Values of an index. Several fields select those that satisfy all of them, and `{}` selects all. */
export interface IndexRange<V> {
  /** Exactly this value. */
  readonly key?: V;
  /** The values that start with this text, or the compound values that start with these parts. */
  readonly prefix?: Leading<Extract<V, string | readonly unknown[]>> | (V extends string ? string : never);
  /** Inclusive. */
  readonly start?: Leading<V> | undefined;
  /** Exclusive. */
  readonly end?: Leading<V> | undefined;
}

/** An index of records `T` by values `V`. Its reads throw `conflict` unless it has been built. */
export interface Index<T, V> {
  /**
   * Iterates over the records in the order of their values, and then of their keys. Each record has its value
   * in the range. One whose value changes during the scan may be missed or seen twice, unless the scan reads
   * a snapshot or a past time. A record with several values in the range is returned once, at the first.
   */
  scan(range: IndexRange<V>, options?: Omit<ScanOptions, "keysOnly">): Scan<T>;
  /** Counts the records in a range, each once, without reading them. */
  count(range: IndexRange<V>, options?: Read): Promise<number>;
}

/** An index in which at most one record has each value. */
export interface UniqueIndex<T, V> extends Index<T, V> {
  /**
   * A linearizable read of the record with this value.
   * @returns null if there is none
   */
  get(value: V, options?: Call): Promise<Entry<T> | null>;
}

/**
 * Records of type `T` with indexes. `get`, `getMany`, `scan`, `count` and `watch` read them as in
 * {@link Keys}. A write changes a record and its index entries in one transaction. It throws `duplicate` if a
 * unique index has the value for another record; `invalid_value` if the codec or a `by` function rejects the
 * record; and `conflict` if the stored collection has an index that `I` lacks, or a unique index of `I` is
 * neither built nor `pending`.
 */
export interface Collection<T, I = AnyIndexes<T>>
  extends Pick<Keys<T>, "get" | "getMany" | "scan" | "count" | "watch"> {
  /** Creates or replaces a record. */
  put(key: string, value: T, options?: TxOptions): Promise<void>;
  /**
   * Changes a record. `change` receives the record, or null if it is absent, and returns the new one, or null
   * to delete it. It is called again if another write intervenes.
   * @returns what `change` has returned
   */
  update(key: string, change: Updater<T>, options?: TxOptions): Promise<T | null>;
  /** Deletes a record, even one that the codec rejects. `deleted` says whether it existed. */
  delete(key: string, options?: TxOptions): Promise<{ readonly deleted: boolean }>;
  /** Returns a declared index. Only a unique one has `get`. */
  index<Name extends keyof I & string>(
    name: Name,
  ): Extract<I[Name], NotUnique> extends never
    ? UniqueIndex<T, IndexValue<I[Name]>>
    : Index<T, IndexValue<I[Name]>>;
  /** Returns the collection inside a transaction of the same cluster. Its writes must be awaited. */
  in(tx: Tx<unknown>): TxCollection<T, I>;
  /**
   * Lists all records at which a build would stop. It writes nothing, and rejects no writer. Records that
   * change meanwhile may be missed or reported in vain. The timeout applies to each step.
   */
  buildIndex<Name extends keyof I & string>(
    name: Name,
    options: Call & { readonly dryRun: true },
  ): Promise<BuildReport<IndexValue<I[Name]>>>;
  /**
   * Adds an index to the stored collection, and indexes the existing records while writers run. From its
   * start, writers that lack the index are rejected. A repeated call continues an interrupted one, and does
   * nothing if the index is built. The timeout applies to each step.
   * @throws KvorumError `duplicate` or `invalid_value`, with the `key` of a record to correct first.
   * After any failure, writers that lack the index are rejected until it is dropped.
   */
  buildIndex(name: keyof I & string, options?: Call & { readonly dryRun?: false | undefined }): Promise<void>;
  /**
   * Removes an index from the stored collection, and deletes its entries. Writers that still declare it
   * ignore it, unless it is unique and not `pending`. Repeat the call if it fails.
   * @throws KvorumError `not_found` if the collection never had the index
   */
  dropIndex(name: string, options?: Call): Promise<void>;
  /**
   * Compares all records with all index entries while writers run. With `repair`, it corrects the entries.
   * The timeout applies to each step.
   * @returns the keys of the records whose entries were wrong, at most 1,000
   */
  checkIndexes(options?: Call & { readonly repair?: boolean | undefined }): Promise<string[]>;
}

/** The result of a dry run. A build can succeed if both lists are empty. */
export interface BuildReport<V> {
  /** The number of records that were examined. */
  readonly records: number;
  /** For a unique index: every value that several records have. */
  readonly duplicates: readonly Duplicate<V>[];
  /** For every record that the codec or an index rejects: an `invalid_value` error with its `key`. */
  readonly invalid: readonly KvorumError[];
}

/** A value of a unique index that several records have. */
export interface Duplicate<V> {
  readonly value: V;
  /** The keys of the records, in order. */
  readonly keys: readonly string[];
}

/** @inline */
export type Updater<T> = (old: T | null) => T | null | Promise<T | null>;

/** An index inside a transaction. */
export interface TxIndex<T, V> {
  /** Fetches the whole range, up to `limit`, at once. The transaction commits only if that is unchanged. */
  scan(range: IndexRange<V>, options?: TxScanOptions): Listing<Entry<T>>;
}

/** A unique index inside a transaction. */
export interface TxUniqueIndex<T, V> extends TxIndex<T, V> {
  /**
   * Reads the record with this value.
   * @returns null if there is none
   */
  get(value: V): Promise<Entry<T> | null>;
}

/**
 * A collection inside a transaction. The writes of one record take effect in the order of their calls, and
 * concurrent ones of different records in any order. Each is checked at once. One that throws has changed
 * nothing, so the transaction may continue.
 */
export interface TxCollection<T, I = AnyIndexes<T>> extends Pick<TxKeys<T>, "get" | "getMany" | "scan"> {
  /** Creates or replaces a record. */
  put(key: string, value: T): Promise<void>;
  /** Changes a record, as `Collection.update` does. */
  update(key: string, change: Updater<T>): Promise<T | null>;
  /** Deletes a record. `deleted` says whether it existed. */
  delete(key: string): Promise<{ readonly deleted: boolean }>;
  /** Returns a declared index. Only a unique one has `get`. */
  index<Name extends keyof I & string>(
    name: Name,
  ): Extract<I[Name], NotUnique> extends never
    ? TxUniqueIndex<T, IndexValue<I[Name]>>
    : TxIndex<T, IndexValue<I[Name]>>;
}
