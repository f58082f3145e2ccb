/**
 * Loads the native library of `@harperfast/rocksdb-js`, and declares the calls that Kvorum uses. The
 * library's JavaScript layer is not used: it limits keys to 4,096 bytes (ADR 33).
 * @module
 */
import { createRequire } from "node:module";
import { StorageError } from "../contract/errors.ts";
import { currentPlatform, findLibrary, libraryVersion, packageOf, platforms } from "./rocks-platform.ts";

type Resolve = () => void;
type Reject = (error: Error) => void;

export type BackgroundError = Error & { readonly writesDisabled: boolean };

/** The first handle of a path sets these for all its column families. */
export interface NativeOptions {
  readonly mode: "optimistic";
  /** Values of at least this many bytes go to blob files. Each handle sets it for its own family. */
  readonly minBlobSize: number;
  readonly writeBufferSize: number;
  readonly arenaBlockSize: number;
  readonly maxWriteBufferNumber: number;
  readonly maxWriteBufferSizeToMaintain: number;
  readonly parallelismThreads: number;
  /** Limit of the open table and blob files together. */
  readonly maxOpenFiles: number;
  readonly maxLogFileSize: number;
  readonly enableStats: boolean;
  readonly statsLevel: number;
}

/** A later handle of a family must omit these, or name the family's current algorithm. */
interface InitialCompression {
  readonly compression?: "lz4";
  readonly compressionForAllColumnFamilies?: boolean;
}

/** A handle of one column family. The handles of a path share one database, which closes with the last. */
export interface NativeColumn {
  /** Creates the database and the family if they are missing. */
  open(path: string, options: NativeOptions & InitialCompression & { readonly name: string }): void;
  /** With `readOnly`, it creates nothing and takes no lock. */
  open(
    path: string,
    options: Partial<NativeOptions> & { readonly name: string; readonly readOnly: boolean },
  ): void;
  close(): void;
  /** Closes the database without a flush, and deletes its files. */
  destroy(): void;
  /** Applies to the table and blob files that this family writes from now on. */
  setCompression(algorithm: "zstd", level: number): void;
  setDefaultKeyBuffer(buffer: Uint8Array): void;
  setDefaultValueBuffer(buffer: Uint8Array): void;
  /** Receives the key length and the value length of an iterator's row, as two 32-bit numbers. */
  setIteratorState(buffer: Uint8Array): void;
  /** @returns the value, its length if it fits the value buffer, or `NOT_IN_MEMORY_CACHE_FLAG` */
  getSync(key: Uint8Array, flags: number, transaction?: number): Buffer | number | undefined;
  putSync(key: Uint8Array, value: Uint8Array, transaction: number): void;
  removeSync(key: Uint8Array, transaction: number): void;
  syncWal(resolve: Resolve, reject: Reject): void;
  /** Flushes all families. It first waits out a write stall, without a timeout, on a thread of the pool. */
  flush(resolve: Resolve, reject: Reject): void;
  flushSync(): void;
  compact(
    resolve: Resolve,
    reject: Reject,
    start: Uint8Array | undefined,
    end: Uint8Array | undefined,
    bottommost: boolean,
  ): void;
  /** The last error of a flush or compaction. */
  getLastError(): BackgroundError | null;
  /** Reports each such error, in a later iteration of the event loop. */
  addListener(event: "error", listener: (error: BackgroundError) => void): void;
  getDBIntProperty(name: string): number | undefined;
  getDBProperty(name: string): string | undefined;
  getStat(name: string): number;
}

export interface NativeTransaction {
  readonly id: number;
  commitSync(): void;
  abort(): void;
}

export interface NativeIterator {
  /** @returns `ITERATOR_RESULT_FAST` if the row is in the shared buffers; another number at the end */
  next(): number | { readonly key: Buffer; readonly value: Buffer };
  /** Closes the iterator. */
  return(): void;
}

export interface Binding {
  readonly Database: new () => NativeColumn;
  readonly Transaction: new (
    column: NativeColumn,
    options: { readonly disableSnapshot: boolean },
  ) => NativeTransaction;
  /** The key buffer has the start at [0, startTo) and the end at [endFrom, endTo). Empty means absent. */
  readonly Iterator: new (
    column: NativeColumn,
    flags: number,
    startTo: number,
    endFrom: number,
    endTo: number,
    options: { readonly fillCache: boolean; readonly asyncIO: boolean; readonly readaheadSize?: number },
  ) => NativeIterator;
  readonly constants: {
    readonly ONLY_IF_IN_MEMORY_CACHE_FLAG: number;
    readonly NOT_IN_MEMORY_CACHE_FLAG: number;
    readonly ITERATOR_REVERSE_FLAG: number;
    readonly ITERATOR_INCLUDE_VALUES_FLAG: number;
    readonly ITERATOR_RESULT_FAST: number;
  };
  readonly stats: { readonly StatsLevel: { readonly ExceptHistogramOrTimers: number } };
  /** Creates a file, and locks it with `flock`. Returns the lock's token, or 0 if the lock is held. */
  tryFileLock(path: string): number;
  fileLockRelease(token: number): void;
  /** The databases that any thread has open through this copy of the library. */
  registryStatus(): readonly { readonly path: string }[];
  /** Settings of the whole process. The sizes take effect at once, also on open databases. */
  config(settings: {
    readonly occValidation?: "serial";
    readonly blockCacheSize?: number;
    readonly writeBufferManagerSize?: number;
  }): void;
}

let loaded: Binding | undefined;
let foundPath: string | undefined;

/** The library of this process. An installation can add or remove a copy while a node runs (R110). */
export function libraryPath(): string | undefined {
  foundPath ??= findLibrary(currentPlatform());
  return foundPath;
}

/**
 * Loads the library on first use, so that the client and in-memory clusters run on every platform.
 * @throws StorageError `open_failed`, whose message says what is missing
 */
export function loadBinding(): Binding {
  loaded ??= loadLibrary(currentPlatform(), libraryPath());
  return loaded;
}

/** @param path - undefined if the library is not installed */
export function loadLibrary(platform: string, path: string | undefined): Binding {
  if (!platforms.includes(platform)) {
    throw new StorageError(
      "open_failed",
      `RocksDB is not prebuilt for ${platform}, only for ${platforms.join(", ")}: run nodes there, or in a ` +
        "container with glibc such as node:26-bookworm-slim; the client and test clusters do not need RocksDB",
    );
  }
  if (path === undefined) {
    throw new StorageError(
      "open_failed",
      `RocksDB is missing: ${packageOf(platform)}@${libraryVersion} is not installed; in a checkout, run ` +
        "npm ci --include=optional; elsewhere, install a tarball that npm pack made without --ignore-scripts",
    );
  }
  try {
    return createRequire(import.meta.url)(path) as Binding;
  } catch (error) {
    const needs = platform.endsWith("glibc")
      ? "; it needs glibc 2.34 and the libstdc++ of GCC 12, or newer"
      : "";
    throw new StorageError(
      "open_failed",
      `RocksDB failed to load: ${(error as Error).message}${needs}`,
      error,
    );
  }
}
