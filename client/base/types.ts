/// <reference lib="esnext.disposable" preserve="true" />

import type { KvorumError } from "./errors.ts";

/** A key of 1 to 4,096 bytes. A string is encoded as UTF-8; the `key` of an entry is always accepted. */
export type Key = string | Uint8Array;

/** A JSON value. Fields that are undefined are omitted. */
export type Json =
  null | boolean | number | string | readonly Json[] | { readonly [name: string]: Json | undefined };

/**
 * A string is stored as text, a `Uint8Array` as bytes, and anything else as JSON. Each is read back as the
 * same type.
 */
export type Value = Json | Uint8Array;

/**
 * The values that can be written to keys of type `T`. TypeScript never considers an `interface` assignable to
 * `Json`, because it can be augmented. So if `T` allows any JSON, the fields of `V` are checked one by one.
 */
export type Writable<T, V> = T | (Value extends T ? V & Plain<V> : never);

/** `V` if JSON can represent all of it. Functions, dates, maps and the like become `never`. */
type Plain<V> = V extends Json
  ? V
  : V extends (...args: never[]) => unknown
    ? never
    : V extends object
      ? { [Name in keyof V]: Plain<V[Name]> | Extract<V[Name], undefined> }
      : never;

/** Converts values of type `T` to and from their stored form. Its exceptions reach the caller unchanged. */
export interface Codec<T> {
  /** The content type that is stored with each value. */
  readonly contentType: string;
  /** Returns the stored form of a value. A string is stored as UTF-8. */
  encode(value: T): string | Uint8Array | Promise<string | Uint8Array>;
  /**
   * Returns the value of stored bytes, or throws if they are invalid.
   * @param contentType - the content type that the value was stored with, possibly by another client
   */
  decode(bytes: Uint8Array, contentType: string): T | Promise<T>;
}

/** A number of milliseconds, or a string with a unit, such as `"30s"`. */
export type Duration = number | `${number}${"ms" | "s" | "m" | "h" | "d"}`;

/**
 * The consistency level of a read.
 * - `linearizable`, the default: sees every write that was acknowledged before the read started.
 * - `leader`: the same without a quorum round trip, provided that the nodes' clocks run at about the same
 *   rate.
 * - `stale`: served by the nearest replica, which may lag.
 * - `{ maxStaleness }`, `{ minRevision }`: a stale read that satisfies the given bound.
 * - `{ snapshot }`: reads the state at the open snapshot with this id.
 */
export type Consistency =
  | "linearizable"
  | "leader"
  | "stale"
  | { readonly maxStaleness: Duration }
  | { readonly minRevision: number }
  | { readonly snapshot: string };

/** Options that every call accepts. */
export interface Call {
  /** Aborts the call, which then throws the signal's reason. */
  readonly signal?: AbortSignal | undefined;
  /** Time limit for the whole call, including retries. Default: the client's `timeout`. */
  readonly timeout?: Duration | undefined;
  /** A W3C `traceparent`, which the server's log of slow requests shows. */
  readonly traceparent?: string | undefined;
  /** Receives the response's `Server-Timing` header, which shows where the server spent its time. */
  readonly trace?: ((serverTiming: string) => void) | undefined;
}

/** A date, RFC 3339 with a zone, or a commit time in µs since 1970, such as a revision. */
export type Time = Date | string | number;

/** Options of a read. */
export interface Read extends Call {
  /** Default: `linearizable`. */
  readonly consistency?: Consistency | undefined;
  /**
   * Reads the state at this time, which is the same in all shards. Cannot be combined with `consistency`. The
   * read throws `compacted` if the keyspace's key history does not cover the time.
   */
  readonly at?: Time | undefined;
}

/** The option of a delete that leaves no copy of the value. */
export interface Purge {
  /**
   * Also erases the old values from key history, open snapshots and the changes that watches read. No undo
   * can restore them. Needs an admin token.
   */
  readonly purge?: boolean | undefined;
}

/** The option that labels a write. */
export interface Labelled {
  /**
   * Labels the call's changes in key history, so that `undo` and `history` can select them. 1 to 64 visible
   * ASCII characters; any number of calls may share one.
   */
  readonly action?: string | undefined;
}

/** Options of a write. */
export interface Write extends Call, Labelled {
  /** The key expires after this time. Without it, a put removes any TTL that the key had. */
  readonly ttl?: Duration | undefined;
  /**
   * 1 to 128 visible ASCII characters. Of all calls with this key in one keyspace and view, at most one
   * commits, so pass one to repeat a call safely after a restart. A repeat returns the first result, or
   * throws an error with the outcome `committed`.
   */
  readonly idempotencyKey?: string | undefined;
}

/** The option of a write that does not change when the key expires. */
export interface KeepTtl {
  /** Keeps the key's current expiry time or lease, or its lack of one. */
  readonly keepTtl?: boolean | undefined;
}

/** The option of a write that ties the key to a lease. */
export interface Attach {
  /**
   * Attaches the key to a lease, whose end deletes it. Cannot be combined with `ttl` or `keepTtl`. The put
   * throws `no_such_lease` if the lease has ended, and `conflict` if it already has 256 other keys.
   */
  readonly lease?: Lease | string | undefined;
}

/** Options of `putMany`, which apply to every key. */
export type PutManyOptions = Omit<Write, "idempotencyKey"> & KeepTtl & Attach;

/** The option of a read that tolerates invalid values. */
export interface OnInvalid {
  /**
   * What a read of several keys does with a value that the codec rejects. `throw`, the default: the read
   * fails. `skip`: the entry is left out. A function: the entry is left out, and the function receives the
   * error, which has the `key`.
   */
  readonly onInvalid?: "throw" | "skip" | ((error: KvorumError<"invalid_value">) => void) | undefined;
}

/**
 * The condition of a write. It is checked atomically: of two writers that expect the same state, only one
 * succeeds.
 */
export type If = { readonly ifRevision: number } | { readonly ifAbsent: true };

/** A key with its value and metadata. */
export interface Entry<T> {
  /**
   * Identifies the key exactly, in any call. A byte that is not part of valid UTF-8 appears as the unpaired
   * surrogate U+DC00 plus the byte.
   */
  readonly key: string;
  /** The key as it is stored, without the prefix of a view. */
  readonly keyBytes: Uint8Array;
  readonly value: T;
  /** Increases with every change of the key, even across deletion and re-creation. */
  readonly revision: number;
  readonly contentType: string;
  /** When the key expires. Absent if it has no TTL. */
  readonly expires?: Date;
  /** The id of the lease that the key is attached to, if any. */
  readonly lease?: string;
}

/** The write was applied at `revision`. */
export interface Done {
  readonly ok: true;
  readonly revision: number;
}

/** The write's condition was not met, and nothing was written. */
export interface Refused {
  readonly ok: false;
  /** The key's current revision, or 0 if the key is absent. */
  readonly current: number;
}

/** The state of a counter after `increment`. */
export interface Counted {
  readonly value: number;
  readonly revision: number;
  /** When the counter expires. Absent if it has no TTL. */
  readonly expires?: Date;
}

/**
 * A prefix, a single key, or the keys from `start` (inclusive) to `end` (exclusive). Several fields select
 * the keys that satisfy all of them. `{ all: true }` selects all keys, and so does `{}` in a read.
 */
export type Range =
  | { readonly prefix: Key; readonly start?: Key; readonly end?: Key }
  | { readonly key: Key }
  | { readonly start?: Key; readonly end?: Key; readonly all?: true };

/** Options of `scan`. */
export interface ScanOptions extends Read, OnInvalid {
  /** Returns the keys in descending order. */
  readonly reverse?: boolean | undefined;
  /** The maximum number of entries, across all pages. */
  readonly limit?: number | undefined;
  /** Continues after the page that returned this cursor. */
  readonly cursor?: string | undefined;
  /** Returns entries without their values. */
  readonly keysOnly?: boolean | undefined;
}

/** One page of a scan. */
export interface Page<T> {
  readonly entries: readonly Entry<T>[];
  /** The position of the next page, or null after the last. A cursor does not expire. */
  readonly cursor: string | null;
}

/** Items that are fetched lazily, page by page. The call's timeout applies to each page. */
export interface Listing<Item> extends AsyncIterable<Item> {
  /** Fetches all items. Set a `limit` unless they are known to fit in memory. */
  toArray(): Promise<Item[]>;
}

/** Entries in key order. */
export interface Scan<T> extends Listing<Entry<T>> {
  /** Iterates over the pages, each with the cursor that resumes the scan after it. */
  pages(): AsyncIterable<Page<T>>;
}

/** The option of a scan that lists one level of keys. */
export interface Delimited {
  /**
   * 1 to 256 bytes, such as `"/"`. The keys that contain it after the range's prefix are replaced by their
   * common prefix, which counts once towards `limit`.
   */
  readonly delimiter: Key | undefined;
}

/** Stands for all keys that start with `prefix`. It is also their `Range`. */
export interface CommonPrefix {
  /** Ends with the delimiter, and has the form of `Entry.key`. */
  readonly prefix: string;
}

/** The entries and common prefixes of one level, in key order. `"prefix" in item` distinguishes them. */
export interface Level<T> extends Listing<Entry<T> | CommonPrefix> {
  /** Iterates over the pages, each with the cursor that resumes the scan after it. */
  pages(): AsyncIterable<LevelPage<T>>;
}

/** One page of a scan with a delimiter. */
export interface LevelPage<T> extends Pick<Page<T>, "cursor"> {
  readonly entries: readonly (Entry<T> | CommonPrefix)[];
}

/** Options of `history`. Each filter that is given must match. */
export interface HistoryOptions extends Call, OnInvalid {
  /** Inclusive. Changes from before the keyspace's window are missing. */
  readonly since?: Time | undefined;
  /** Inclusive. */
  readonly until?: Time | undefined;
  /** The name of the token that made the changes. */
  readonly by?: string | undefined;
  /** The `action` of the writes. */
  readonly action?: string | undefined;
  readonly type?: Version<unknown>["type"] | undefined;
  /** `time`, the default: newest first. `key`: key by key, oldest first, which is faster for many changes. */
  readonly order?: "time" | "key" | undefined;
  /** The maximum number of changes. */
  readonly limit?: number | undefined;
}

/** A change in key history. A new TTL is a `put` with the value's old revision. */
export type Version<T> = {
  /** The key, in the form of `Entry.key`. */
  readonly key: string;
  /** The commit time, in µs since 1970. A read `at` it shows the change, and one at `time - 1` does not. */
  readonly time: number;
  readonly revision: number;
  /** The name of the token that made the change, if it has one. */
  readonly by?: string;
  /** The `action` of the write, or the id of a range delete, undo or restore. */
  readonly action?: string;
} & (
  | ({ readonly type: "put" } & Omit<Entry<T>, "keyBytes">)
  | { readonly type: "delete" | "expire"; readonly value?: undefined }
);

/** Options of `watch`. */
export interface WatchOptions extends Call, OnInvalid {
  /** Resumes after this token, which must come from a watch on the same keys. Overrides `initial`. */
  readonly from?: string | undefined;
  /** Starts with a `put` for each existing key, followed by `ready`. */
  readonly initial?: boolean | undefined;
  /**
   * What happens if the server no longer retains the changes since the last one received. `reset`, the
   * default: the watch yields `reset`, a `put` for each existing key, and `ready`. `throw`: the watch fails
   * with `compacted`.
   */
  readonly onCompacted?: "reset" | "throw" | undefined;
  /**
   * Called when the changes of some watched keys are delayed because their shards are unavailable, and with
   * an empty list after that. No change is lost meanwhile. Default: a warning.
   */
  readonly onBehind?: ((ranges: readonly BehindRange[]) => void) | undefined;
}

/** Watched keys whose shard is unavailable. */
export interface BehindRange {
  readonly shard: number;
  /**
   * The bounds of the keys, in the form of `Entry.key`; `end` is exclusive. They include the prefix of a
   * view. A bound is absent if there is none, and both are in a hash keyspace.
   */
  readonly start?: string;
  readonly end?: string;
}

/**
 * An event of a watch.
 * - `put`, `delete`, `expire`: a change of a key.
 * - `ready`: the watch is established, and no later write will be missed.
 * - `reset`: changes were missed. Discard any cached state; the current values follow.
 */
export type Change<T> = {
  /** Resumes after this change, in any process: `watch(range, { from: token })`. */
  readonly token: string;
} & (
  | { readonly type: "put"; readonly entry: Entry<T> }
  | (Gone & ({ readonly type: "delete" } | { readonly type: "expire" }))
  | { readonly type: "ready" }
  | { readonly type: "reset" }
);

/** The option of a watch that yields whole transactions. */
export interface Ordered {
  readonly order: "commit";
}

/**
 * An event of a watch in commit order. `put` occurs only for the initial state, which is exact at `ready`.
 */
export type OrderedChange<T> =
  | Extract<Change<T>, { readonly type: "put" | "ready" | "reset" }>
  | {
      readonly type: "transaction";
      readonly token: string;
      /** The commit time, in µs since 1970. Transactions come in the order of `time`, then of `id`. */
      readonly time: number;
      readonly id: string;
      /** The transaction's changes to the watched keys, in key order; empty if all of them were skipped. */
      readonly changes: readonly KeyChange<T>[];
    };

/** A change within a transaction. A `touch` has set a new TTL, and kept the value and its revision. */
export type KeyChange<T> =
  | { readonly type: "put"; readonly entry: Entry<T> }
  | { readonly type: "touch"; readonly entry: Entry<T> }
  | (Gone & ({ readonly type: "delete" } | { readonly type: "expire" }));

/** @inline */
interface Gone {
  readonly key: string;
  readonly keyBytes: Uint8Array;
  readonly revision: number;
}

/**
 * A stream that yields each change once, in order per key. It survives dropped connections, node failures and
 * cluster restarts. It ends when its signal aborts, the loop exits or the client is closed. `timeout` limits
 * only the time to establish it.
 */
export interface Watch<T, Event = Change<T>> extends AsyncIterable<Event> {
  /** The latest resume token: that of the last change, or a later one after an idle period. */
  readonly token: string | undefined;
}

/** Options of `live`. */
export interface LiveOptions extends Call, OnInvalid {
  /**
   * The map always shows a state that existed, never a part of a transaction: it changes all keys of one
   * before it calls a listener. Changes wait for all shards of the range.
   */
  readonly consistent?: boolean | undefined;
}

/**
 * A map of the keys in a range that a watch keeps current. While no server is reachable, it keeps its last
 * state, and it catches up afterwards. Its connection keeps the process alive until the map is closed.
 * Reading an invalid value throws. So does every read after an error that retries cannot fix, or after the
 * map's `signal` has aborted.
 */
export interface Live<T> extends ReadonlyMap<string, Entry<T>>, Disposable {
  /** Aborted when the map stops being updated: it was closed, or it met an error that retries cannot fix. */
  readonly lost: AbortSignal;
  /**
   * Adds a listener for the changes of keys.
   * @param listener - called for each change; `entry` is undefined if the key was deleted or expired
   * @returns a function that removes the listener
   */
  onChange(listener: (key: string, entry: Entry<T> | undefined) => void): () => void;
  /**
   * While it is `reconnecting`, the map may be outdated: it has no connection, or a shard of its keys is
   * unavailable. A silent connection counts as lost after 12 s.
   */
  readonly status: LiveStatus;
  /**
   * Adds a listener for the state of the connection.
   * @param listener - called for each change of `status`
   * @returns a function that removes the listener
   */
  onStatus(listener: (status: LiveStatus) => void): () => void;
  /** Stops the updates, and ends the watch. Disposal does the same. */
  close(): void;
}

/** The state of a live map. `connected` does not prove that the map has caught up. */
export type LiveStatus = "connected" | "reconnecting" | "closed";

/** Options of `lock`. */
export interface LockOptions extends Call {
  /** How long the lock outlives a crashed holder; at least 3 s. The client renews it while it is held. */
  readonly ttl: Duration;
  /** How long to wait for the lock: 0 not to wait, `Infinity` for no limit. Default: the call's timeout. */
  readonly wait?: Duration | undefined;
  /** The value of the key while the lock is held, such as the holder's name. */
  readonly value?: Value | undefined;
}

/** A lock, held exclusively until `lost` is aborted. It keeps the process alive until it is released. */
export interface Lock extends AsyncDisposable {
  readonly keyspace: string;
  /** The prefix of the view that has acquired the lock, which `key` omits. */
  readonly prefix?: string;
  readonly key: Key;
  /**
   * Fencing token, which increases with each holder. The protected resource should reject a token below the
   * highest that it has seen, because a paused process may not know yet that it has lost the lock.
   */
  readonly fence: number;
  /** Aborted as soon as another process may hold the lock. The reason says why. */
  readonly lost: AbortSignal;
  /** Releases the lock. Never throws: if no server responds, the lock expires with its TTL. */
  release(): Promise<void>;
}

/** Options of `lease`. */
export interface LeaseOptions extends Call {
  /** How long the lease and its keys outlive a crashed holder; at least 3 s. */
  readonly ttl: Duration;
}

/** A lease that renews itself until it is revoked or lost. It keeps the process alive until then. */
export interface Lease extends AsyncDisposable {
  readonly id: string;
  /**
   * Aborted before the lease can have expired, and at the next renewal after another process has revoked it.
   * The reason says why. A paused process learns this late, so guard important writes with `tx.guard`.
   */
  readonly lost: AbortSignal;
  /**
   * Stops the renewals and ends the lease. Resolves once its keys are gone. Disposal does the same, but never
   * throws.
   */
  revoke(options?: Call): Promise<void>;
}

/**
 * Operations on keys whose values have type `T`. Failed calls throw a `KvorumError`; an invalid argument
 * gives `bad_parameter`.
 */
export interface Keys<T> {
  /**
   * Returns a view of the keys that start with `prefix`. Keys are passed and returned without the prefix. A
   * codec gives the values a type: `kv.at("users/", json(User))`. The view of a view appends its prefix, and
   * inherits the codec by default.
   */
  at(prefix: string): Keys<T>;
  /** Returns a view whose values `codec` encodes and decodes. */
  at<U>(prefix: string, codec: Codec<U>): Keys<U>;
  /**
   * Reads a key.
   * @returns null if the key is absent
   */
  get(key: Key, options?: Read): Promise<Entry<T> | null>;
  /**
   * Reads any number of keys, in batches. The result is not a snapshot: each key is read
   * independently. An absent or skipped entry is null.
   */
  getMany<const K extends readonly Key[]>(
    keys: K,
    options?: Read & OnInvalid,
  ): Promise<{ [I in keyof K]: Entry<T> | null }>;
  /** Writes a key if the condition is met. An unmet condition is returned as `Refused`, not thrown. */
  put<V>(key: Key, value: Writable<T, V>, options: Write & KeepTtl & Attach & If): Promise<Done | Refused>;
  /** Writes a key. */
  put<V>(key: Key, value: Writable<T, V>, options?: Write & KeepTtl & Attach): Promise<Done>;
  /**
   * Writes any number of keys, such as a `Map` or `Object.entries(…)`. Of two entries for a key, the later
   * one counts. This is not atomic, and the timeout applies to each request.
   * @throws KvorumError whose `applied` lists the keys that are known to be written
   */
  putMany<V>(entries: Iterable<readonly [Key, Writable<T, V>]>, options?: PutManyOptions): Promise<void>;
  /** Deletes any number of keys, as `putMany` writes them. `deleted` counts those that existed. */
  deleteMany(keys: Iterable<Key>, options?: Call & Labelled): Promise<{ readonly deleted: number }>;
  /** Deletes a key if it is at `ifRevision`. */
  delete(
    key: Key,
    options: Omit<Write, "ttl"> & Purge & { readonly ifRevision: number },
  ): Promise<Done | Refused>;
  /** Deletes a key. `deleted` says whether it existed. */
  delete(key: Key, options?: Omit<Write, "ttl"> & Purge): Promise<{ readonly deleted: boolean }>;
  /**
   * Atomically adds `by` (default 1) to a counter. An absent key counts as 0, and `ttl` applies only in that
   * case.
   * @throws KvorumError `not_a_number`, `out_of_range`
   */
  increment(key: Key, by?: number, options?: Write): Promise<Counted>;
  /** Sets a new TTL. The value and revision stay, and watches see no event. An absent key gives `Refused`. */
  touch(
    key: Key,
    ttl: Duration,
    options?: Omit<Write, "ttl"> & { readonly ifRevision?: number },
  ): Promise<Done | Refused>;
  /**
   * Read-modify-write with optimistic concurrency. `change` receives the current value, or null if the key is
   * absent, and returns the new value, or null to delete the key. It is called again if another write
   * intervenes. The key keeps its TTL or lease, unless the call has `ttl`, `lease` or `keepTtl: false`. With
   * `keepTtl: true`, `ttl` or `lease` applies only if the update creates the key.
   * @returns the new entry, or null if the key is now absent
   * @throws KvorumError `timeout`, even if `change` hangs; `bad_parameter` if it writes through the client;
   * an error with the outcome `committed` if an earlier call with this `idempotencyKey` has written
   */
  update(
    key: Key,
    change: (old: T | null) => T | null | Promise<T | null>,
    options?: Write & KeepTtl & Attach,
  ): Promise<Entry<T> | null>;
  /** Iterates over the keys of a range, without their values. */
  scan(
    range: Range,
    options: ScanOptions & { readonly keysOnly: true; readonly delimiter?: never },
  ): Scan<undefined>;
  /** Lists one level of keys, without their values. */
  scan(range: Range, options: ScanOptions & Delimited & { readonly keysOnly: true }): Level<undefined>;
  /** Lists one level of keys, at a cost that follows the number of results. */
  scan(range: Range, options: ScanOptions & Delimited): Level<T>;
  /** Iterates over a range in key order. */
  scan(range: Range, options?: ScanOptions): Scan<T>;
  /**
   * Counts the keys of a range on the servers. Like a scan, it is exact at one instant only with `at` or a
   * snapshot. The timeout applies to each request.
   */
  count(range: Range, options?: Read): Promise<number>;
  /**
   * Iterates over the changes of a key or a range, newest first. The timeout applies to each page.
   * @throws KvorumError `compacted` if the keyspace keeps no key history, or `until` is before its window
   */
  history(keys: Key | Range, options?: HistoryOptions): Listing<Version<T>>;
  /**
   * Deletes all keys in a range; `{ all: true }` deletes every key. This is not atomic: a key that is written
   * meanwhile may or may not survive. The client's timeout limits each request, and the call's own all.
   * @returns `atLeast` if a response was lost, and no key history could supply its count
   * @throws KvorumError `bad_parameter` if the range is empty, or has an undefined field or an empty `prefix`
   * or `end`. An error after a part of the work has the outcome `unknown`, and the fields `deleted` and
   * `action`.
   */
  deleteRange(
    range: Range,
    options?: Call & Purge & Labelled,
  ): Promise<{ readonly deleted: number; readonly atLeast?: true }>;
  /** Watches whole transactions, in the order of their commit times across shards. */
  watch(range: Range | readonly Range[], options: WatchOptions & Ordered): Watch<T, OrderedChange<T>>;
  /** Watches up to 16 keys and prefixes, or one range between two keys. */
  watch(range: Range | readonly Range[], options?: WatchOptions): Watch<T>;
  /** Returns a live map once it holds all current keys. It omits keys whose values are skipped as invalid. */
  live(range: Range | readonly Range[], options?: LiveOptions): Promise<Live<T>>;
}
