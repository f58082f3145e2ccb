/// <reference lib="esnext.disposable" preserve="true" />

import type { KvorumError } from "./errors.ts";

/** 1 to 4,096 bytes. A string stands for its UTF-8, or is the `key` of an entry. */
export type Key = string | Uint8Array;

/** A field that is undefined is left out. */
export type Json =
  | null
  | boolean
  | number
  | string
  | readonly Json[]
  | { readonly [name: string]: Json | undefined };

/** Text is kept as text, bytes as bytes, all else as JSON, and so it is read back. */
export type Value = Json | Uint8Array;

/**
 * What may be written where values are of type `T`. TypeScript never takes an `interface` for `Json`, since others could add
 * fields to it: where all of JSON may be written, each field of such a value is looked at.
 */
export type Writable<T, V> = T | (Value extends T ? V & Plain<V> : never);

/** `V` where JSON has words for all of it. Functions, dates, maps and the like are `never`. */
type Plain<V> = V extends Json
  ? V
  : V extends (...args: never[]) => unknown
    ? never
    : V extends object
      ? { [Name in keyof V]: Plain<V[Name]> | Extract<V[Name], undefined> }
      : never;

/** A number is milliseconds. */
export type Duration = number | `${number}${"ms" | "s" | "m" | "h" | "d"}`;

/**
 * How fresh what is read must be. `linearizable`: all that was acknowledged before. `leader`: the same while clocks run
 * alike, without asking a quorum. `stale`: the nearest replica; with a bound, one that keeps it.
 */
export type Consistency =
  | "linearizable"
  | "leader"
  | "stale"
  | { readonly maxStaleness: Duration }
  | { readonly minRevision: number };

export interface Call {
  /** Ends the call; it throws the signal's reason. */
  readonly signal?: AbortSignal | undefined;
  /** For the whole call, with all its attempts. The client's own unless said. */
  readonly timeout?: Duration | undefined;
  /** Is told where the server's time went: the answer's `Server-Timing`. */
  readonly trace?: ((serverTiming: string) => void) | undefined;
}

export interface Read extends Call {
  readonly consistency?: Consistency | undefined;
}

export interface Write extends Call {
  /** After which the key goes. Without one it stays, whatever it had before. */
  readonly ttl?: Duration | undefined;
  /** 1 to 128 visible ASCII characters. One is made for each call; give one to repeat a call of an earlier process. */
  readonly idempotencyKey?: string | undefined;
}

export interface KeepTtl {
  /** The key keeps its expiry time, or its lack of one. */
  readonly keepTtl?: boolean | undefined;
}

export interface OnInvalid {
  /**
   * What a read of several keys does with a value that the codec rejects. `throw`, the default: the read fails. `skip`:
   * the entry is left out. A function: the entry is left out, and the function receives the error, which has the `key`.
   */
  readonly onInvalid?: "throw" | "skip" | ((error: KvorumError<"invalid_value">) => void) | undefined;
}

/** Decided where the write is applied: of two writers that expect the same, one wins. */
export type If = { readonly ifRevision: number } | { readonly ifAbsent: true };

export interface Entry<T> {
  /**
   * Identifies the key exactly, in any call. A byte that is not part of valid UTF-8 appears as the unpaired surrogate
   * U+DC00 plus the byte.
   */
  readonly key: string;
  readonly keyBytes: Uint8Array;
  readonly value: T;
  /** Grows with every change of the key, over deletes and re-creations too. */
  readonly revision: number;
  readonly contentType: string;
  /** When its TTL ends. */
  readonly expires?: Date;
}

export interface Done {
  readonly ok: true;
  readonly revision: number;
}

/** The condition did not hold, and nothing was done. */
export interface Refused {
  readonly ok: false;
  /** The present revision; 0: the key is absent. */
  readonly current: number;
}

export interface Counted {
  readonly value: number;
  readonly revision: number;
  readonly expires?: Date;
}

/** `end` is the first key behind it. `{}` is everything. */
export type Range =
  | { readonly prefix: Key }
  | { readonly key: Key }
  | { readonly start?: Key; readonly end?: Key };

export interface ScanOptions extends Read, OnInvalid {
  readonly reverse?: boolean | undefined;
  /** So many entries at most, over all pages. */
  readonly limit?: number | undefined;
  /** Of an earlier page. */
  readonly cursor?: string | undefined;
  /** Entries come without their values. */
  readonly keysOnly?: boolean | undefined;
}

export interface Page<T> {
  readonly entries: readonly Entry<T>[];
  /** Where to go on, also days later; null: there is no more. */
  readonly cursor: string | null;
}

/** Entries in the order of their keys, asked for as they are wanted. Each page has the call's timeout. */
export interface Scan<T> extends AsyncIterable<Entry<T>> {
  pages(): AsyncIterable<Page<T>>;
}

export interface WatchOptions extends Call, OnInvalid {
  /** Of an earlier watch of the same keys: goes on behind it. Wins over `initial`. */
  readonly from?: string | undefined;
  /** First the keys as they are, as `put`s, then `ready`. */
  readonly initial?: boolean | undefined;
  /**
   * What is to be done where changes since the last one are no longer kept. `reset`, unless said: a change of this type,
   * behind it the keys as they are, then `ready`. `throw`: the watch ends with `compacted`.
   */
  readonly onCompacted?: "reset" | "throw" | undefined;
}

export type Change<T> = {
  /** Goes on behind this change: `watch(range, { from: token })`, in another process, too. */
  readonly token: string;
} & (
  | { readonly type: "put"; readonly entry: Entry<T> }
  | (Gone & ({ readonly type: "delete" } | { readonly type: "expire" }))
  /** Of all that is written from now on, nothing is missed. */
  | { readonly type: "ready" }
  /** Forget what you know; all of it comes anew. */
  | { readonly type: "reset" }
);

interface Gone {
  readonly key: string;
  readonly keyBytes: Uint8Array;
  readonly revision: number;
}

/**
 * Each change once, in the order of its key. It survives cut connections, dead nodes and restarts of the cluster, and
 * ends with its signal, or by leaving the loop. `timeout` is for its beginning.
 */
export interface Watch<T> extends AsyncIterable<Change<T>> {
  /** Of the last change, or behind it where nothing has happened for long. */
  readonly token: string | undefined;
}

/**
 * The keys of a range as they are now: a watch keeps the map current. It stays as it was while no server is to be reached,
 * and then catches up. It keeps its connection, and with it the process, until it is closed.
 */
export interface Live<T> extends ReadonlyMap<string, Entry<T>>, Disposable {
  /** Aborted where the map is no longer kept current, for the reason why: it was closed, or no repeat helps. */
  readonly lost: AbortSignal;
  /**
   * @param listener - is told of each change, with undefined for a key that is gone
   * @returns what ends that
   */
  onChange(listener: (key: string, entry: Entry<T> | undefined) => void): () => void;
  close(): void;
}

export interface LockOptions extends Call {
  /** So long at most it outlives a holder that is gone; it is renewed until then. 3 s or more. */
  readonly ttl: Duration;
  /** For others to release it; 0: not at all; `Infinity`: for ever. As long as a call takes unless said. */
  readonly wait?: Duration | undefined;
  /** What the key says meanwhile: who holds it. */
  readonly value?: Value | undefined;
}

/** Nobody else has it until `lost` is aborted. It keeps the process until it is released. */
export interface Lock extends AsyncDisposable {
  /**
   * Each holder has a larger one. What the lock is for should refuse a number below the largest it has seen: a process that
   * was stopped for long does not know yet that it has lost the lock.
   */
  readonly fence: number;
  /** Aborted when somebody else may have it from now on, for the reason why. */
  readonly lost: AbortSignal;
  /** Where no server answers, its TTL ends it. */
  release(): Promise<void>;
}

/** Keys whose values are of one type. */
export interface Keys<T> {
  /** @returns null for an absent key */
  get(key: Key, options?: Read): Promise<Entry<T> | null>;
  /** In as few requests as possible. No snapshot: each is read on its own. A skipped entry is null. */
  getMany<const K extends readonly Key[]>(
    keys: K,
    options?: Read & OnInvalid,
  ): Promise<{ [I in keyof K]: Entry<T> | null }>;
  put<V>(key: Key, value: Writable<T, V>, options: Write & KeepTtl & If): Promise<Done | Refused>;
  put<V>(key: Key, value: Writable<T, V>, options?: Write & KeepTtl): Promise<Done>;
  delete(key: Key, options: Write & { readonly ifRevision: number }): Promise<Done | Refused>;
  delete(key: Key, options?: Write): Promise<{ readonly deleted: boolean }>;
  /**
   * Counts, in one step. An absent key counts as 0, and only then `ttl` is set.
   * @throws KvorumError `not_a_number`, `out_of_range`
   */
  increment(key: Key, by?: number, options?: Write): Promise<Counted>;
  /** A new TTL; value and revision stay, and watchers hear nothing. */
  touch(
    key: Key,
    ttl: Duration,
    options?: Omit<Write, "ttl"> & { readonly ifRevision?: number },
  ): Promise<Done | Refused>;
  /**
   * Puts what `change` makes of the present value, which is null for an absent key; null deletes. Where somebody else
   * writes in between, `change` is asked again. Without `ttl` or `keepTtl` the key no longer expires. With both,
   * `ttl` applies only if the update creates the key.
   * @returns what is there now
   */
  update(
    key: Key,
    change: (old: T | null) => T | null | Promise<T | null>,
    options?: Omit<Write, "idempotencyKey"> & KeepTtl,
  ): Promise<Entry<T> | null>;
  scan(range: Range, options: ScanOptions & { readonly keysOnly: true }): Scan<undefined>;
  scan(range: Range, options?: ScanOptions): Scan<T>;
  /** Removes what is there; not one step: what is written meanwhile may go or stay. */
  deleteRange(range: Range, options?: Call): Promise<{ readonly deleted: number }>;
  /** Of up to 16 keys and prefixes, or of one range between two keys. */
  watch(range: Range | readonly Range[], options?: WatchOptions): Watch<T>;
  /** Comes with all keys as they are. A key whose value is skipped as invalid is absent from the map. */
  live(range: Range | readonly Range[], options?: Call & OnInvalid): Promise<Live<T>>;
}
