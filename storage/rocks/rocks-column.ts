import { invariant } from "#runtime";
import type { Range, Rows, ScanOptions } from "../contract/engine.ts";
import { StorageError } from "../contract/errors.ts";
import { missed } from "../contract/fetch.ts";
import type { Binding, NativeColumn, NativeIterator } from "./rocks-binding.ts";

/** The library copies keys and values of up to this size into shared buffers, and allocates larger ones. */
const sharedBytes = 64 * 1024;

export interface IteratorOptions {
  readonly reverse: boolean;
  readonly fillCache: boolean;
}

/** Reads one column family. Every result is copied out of the shared buffers before the next native call. */
export class RocksColumn {
  readonly native: NativeColumn;
  readonly #binding: Binding;
  readonly #onError: (error: unknown) => void;
  #keys: Buffer = Buffer.allocUnsafeSlow(sharedBytes);
  readonly #values: Buffer = Buffer.allocUnsafeSlow(sharedBytes);
  readonly #lengths: Uint32Array = new Uint32Array(new ArrayBuffer(8));

  /** @param native - an open handle */
  constructor(binding: Binding, native: NativeColumn, onError: (error: unknown) => void) {
    this.#onError = onError;
    this.#binding = binding;
    this.native = native;
    native.setDefaultKeyBuffer(this.#keys);
    native.setDefaultValueBuffer(this.#values);
    native.setIteratorState(Buffer.from(this.#lengths.buffer));
  }

  /** @throws StorageError `read_failed` */
  get(key: Uint8Array): Uint8Array | undefined {
    const found = this.#get(key, 0);
    return typeof found === "number" ? copyOf(this.#values, found) : found;
  }

  /**
   * Reads a row from the write buffers and the block cache. A value in a blob file always misses.
   * @throws StorageError `read_failed`
   */
  peek(key: Uint8Array): Uint8Array | undefined | typeof missed {
    const { constants } = this.#binding;
    const found = this.#get(key, constants.ONLY_IF_IN_MEMORY_CACHE_FLAG);
    // Some versions of RocksDB report a row that may exist in an unopened file as an empty value.
    if (found === constants.NOT_IN_MEMORY_CACHE_FLAG || found === 0) return missed;
    return typeof found === "number" ? copyOf(this.#values, found) : found;
  }

  #get(key: Uint8Array, flags: number): Buffer | number | undefined {
    try {
      return this.native.getSync(key, flags);
    } catch (error) {
      throw this.#failure("a row could not be read", error);
    }
  }

  #failure(message: string, cause: unknown): StorageError {
    this.#onError(cause);
    return new StorageError("read_failed", message, cause);
  }

  /** The size of this family's table and blob files. */
  get fileBytes(): number {
    return this.property("rocksdb.live-sst-files-size") + this.property("rocksdb.live-blob-file-size");
  }

  /** A numeric property of RocksDB for this family. */
  property(name: string): number {
    const value = this.native.getDBIntProperty(name);
    invariant(value !== undefined, "RocksDB lacks a property");
    return value;
  }

  /**
   * Opens an iterator on a snapshot of the range. The caller must close it.
   * @returns undefined if the bounds make the range empty
   * @throws StorageError `read_failed`
   */
  iterate({ start, end }: Omit<Range, "family">, options: IteratorOptions): NativeIterator | undefined {
    if (end !== undefined && Buffer.compare(start, end) >= 0) return undefined;
    const endTo = start.length + (end?.length ?? 0);
    if (endTo > this.#keys.length) {
      this.#keys = Buffer.allocUnsafeSlow(endTo);
      this.native.setDefaultKeyBuffer(this.#keys);
    }
    this.#keys.set(start);
    if (end !== undefined) this.#keys.set(end, start.length);
    const { constants, Iterator } = this.#binding;
    const flags =
      constants.ITERATOR_INCLUDE_VALUES_FLAG | (options.reverse ? constants.ITERATOR_REVERSE_FLAG : 0);
    try {
      const { fillCache } = options;
      return new Iterator(this.native, flags, start.length, start.length, endTo, {
        fillCache,
        asyncIO: false,
      });
    } catch (error) {
      throw this.#failure("a range could not be read", error);
    }
  }

  /**
   * Like `Engine.scan`.
   * @param mayContinue - called between two rows; false ends the scan early
   * @throws StorageError `read_failed`
   */
  scan(range: Omit<Range, "family">, options: ScanOptions, mayContinue?: () => boolean): Rows {
    const { limit, maxBytes = Number.POSITIVE_INFINITY, reverse = false } = options;
    if (!(limit > 0)) return { rows: [], finished: false };
    const iterator = this.iterate(range, { reverse, fillCache: true });
    if (iterator === undefined) return { rows: [], finished: true };
    try {
      return this.read(iterator, limit, maxBytes, mayContinue);
    } finally {
      iterator.return();
    }
  }

  /**
   * Reads up to `limit` rows, ending with the row that reaches `maxBytes`.
   * @throws StorageError `read_failed`
   */
  read(
    iterator: NativeIterator,
    limit: number,
    maxBytes: number,
    mayContinue?: () => boolean,
  ): { rows: Uint8Array[]; finished: boolean } {
    const isShared = this.#binding.constants.ITERATOR_RESULT_FAST;
    const rows: Uint8Array[] = [];
    let bytes = 0;
    try {
      do {
        const next = iterator.next();
        if (typeof next === "number" && next !== isShared) return { rows, finished: true };
        const key = typeof next === "number" ? copyOf(this.#keys, this.#lengths[0] as number) : next.key;
        const value =
          typeof next === "number" ? copyOf(this.#values, this.#lengths[1] as number) : next.value;
        rows.push(key, value);
        bytes += key.length + value.length;
      } while (rows.length < 2 * limit && bytes < maxBytes && mayContinue?.() !== false);
    } catch (error) {
      throw this.#failure("a range could not be read", error);
    }
    return { rows, finished: false };
  }
}

function copyOf(shared: Buffer, length: number): Buffer {
  const copy = Buffer.allocUnsafe(length);
  // For a few bytes, the loop is cheaper than the view that `copy` creates.
  if (length > 48) shared.copy(copy, 0, 0, length);
  else for (let at = 0; at < length; at++) copy[at] = shared[at] as number;
  return copy;
}
