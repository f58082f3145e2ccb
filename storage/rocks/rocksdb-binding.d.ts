/**
 * Types for the native calls of @nxtedition/rocksdb 12.2.12 that we use; the package has neither types nor
 * documentation for them. We bypass its abstract-level classes, because their synchronous calls attach iterators and
 * batches to the database and never detach them, which leaks every batch.
 */
declare module "@nxtedition/rocksdb/binding.js" {
  /** Opaque native objects; the garbage collector frees them. */
  export interface Database {
    readonly kind: "database";
  }
  export interface Column {
    readonly kind: "column";
  }
  export interface Iterator {
    readonly kind: "iterator";
  }
  export interface WriteBatch {
    readonly kind: "batch";
  }

  export interface ColumnOptions {
    readonly compaction: "level" | "universal";
    /** In bytes. Each memtable gets a quarter; two are merged into one file, and at most six exist. */
    readonly memtableMemoryBudget: number;
    /** Size of the block cache in bytes. */
    readonly cacheSize: number;
    /** The unit of reads and compression, in bytes. Defaults to 4 KiB. */
    readonly blockSize?: number;
    readonly compression: boolean;
  }

  export interface OpenOptions {
    readonly createIfMissing: boolean;
    readonly walCompression: boolean;
    /** Must list every column family in the directory, including `default`. */
    readonly columns: Readonly<Record<string, ColumnOptions>>;
  }

  export interface IteratorOptions {
    readonly column: Column;
    readonly gte?: Uint8Array;
    readonly lt?: Uint8Array;
    readonly reverse?: boolean;
    readonly limit?: number;
    /** A page ends after the row that makes it larger than this. At most 2^31 - 1. */
    readonly highWaterMarkBytes?: number;
    readonly fillCache?: boolean;
    /** Required: the native code leaves it uninitialised otherwise. */
    readonly keyEncoding: "buffer";
    readonly valueEncoding: "buffer";
  }

  /** `finished` is also true when the iterator's own `limit` ended it. */
  export interface NativeRows {
    readonly rows: Buffer[];
    readonly finished: boolean;
  }

  export interface ColumnRef {
    readonly column: Column;
  }

  const binding: {
    db_init(location: string): Database;
    db_open(
      db: Database,
      options: OpenOptions,
      callback: (error: Error | null, columns: Readonly<Record<string, Column>>) => void,
    ): void;
    /** Closes the iterators, syncs the WAL and closes the database. */
    db_close(db: Database, callback: (error: Error | null) => void): void;
    db_get_latest_sequence(db: Database): number;
    db_get_many_sync(db: Database, keys: readonly Uint8Array[], options: ColumnRef): (Buffer | undefined)[];
    db_query(db: Database, options: IteratorOptions): NativeRows;
    iterator_init(db: Database, options: IteratorOptions): Iterator;
    iterator_nextv_sync(iterator: Iterator, count: number): NativeRows;
    iterator_close(iterator: Iterator): void;
    batch_init(): WriteBatch;
    batch_put(batch: WriteBatch, key: Uint8Array, value: Uint8Array, options: ColumnRef): void;
    batch_del(batch: WriteBatch, key: Uint8Array, options: ColumnRef): void;
    batch_clear(batch: WriteBatch): void;
    batch_write(db: Database, batch: WriteBatch, options: { readonly sync: boolean }): void;
  };
  // biome-ignore lint/style/noDefaultExport: a CommonJS module has no other export
  export default binding;
}
