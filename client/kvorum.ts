// A bundle has its modules in the order of these imports, and compresses better with related ones together.
// biome-ignore-all assist/source/organizeImports: the imports go from the lowest layer to the highest
import type {
  Call,
  Key,
  Keys,
  Lease,
  LeaseOptions,
  Lock,
  LockOptions,
  Range,
  Read,
  Value,
  Write,
} from "./base/types.ts";
import { handlesOf } from "./base/handles.ts";
import { clientMethods } from "./arguments/arguments.ts";
import { addChecks, warnings } from "./arguments/check.ts";
import { adminOf, type ClientAdmin } from "./admin/admin.ts";
import { anyValue, bytes, type Codec } from "./values/codec.ts";
import { type Addresses, callerFor, type KvorumOptions, optionsOf } from "./client-options.ts";
import type { Caller } from "./requests/caller.ts";
import { addSpans, type Space, spaceOf } from "./requests/space.ts";
import { inOrder } from "./keys/ordered-writes.ts";
import { TypedKeys, unorderedKeys } from "./keys/typed-keys.ts";
import { type BatchResults, runBatch } from "./requests/batch.ts";
import { encodedNow, type Operation } from "./requests/operations.ts";
import {
  runTransaction,
  runWithoutResults,
  type Transaction,
  type TransactionResult,
  type WithoutResults,
} from "./transactions/txn.ts";
import { type Undone, type UndoOptions, undo } from "./keys/undo.ts";
import { openSnapshot, type Snapshot, type SnapshotOptions } from "./snapshots/snapshot.ts";
import { grantLease } from "./locks/lease.ts";
import { acquireLock } from "./locks/lock.ts";
import { runCallback } from "./transactions/callback/run.ts";
import type { Tx, TxOptions } from "./transactions/callback/types.ts";
import { queueMethods } from "./queues/jobs/arguments.ts";
import { QueueStore } from "./queues/jobs/store.ts";
import type { QueueOptions } from "./queues/jobs/types.ts";
import { JobQueue } from "./queues/queue.ts";
import type { Queue } from "./queues/types.ts";
import { collectionSignature } from "./collections/arguments.ts";
import { openCollection } from "./collections/collection.ts";
import type { AnyIndexes, Collection, CollectionOptions } from "./collections/types.ts";

export type { Addresses, KvorumOptions };

/** The `Caller` of a client that `keyspace` or `clientOver` makes, by its options. */
const callers = new WeakMap<object, Caller>();

let spaceOfClient: (kv: Kvorum) => Space;

/**
 * A client of a Kvorum cluster, for Node, Bun, Deno, workerd and browsers. It connects on the first call.
 * Besides its own methods, it has all those of {@link Keys}, such as `get`, `put`, `scan` and `watch`.
 *
 * A call fails over between addresses until it succeeds or times out. Writes carry an idempotency key, so a
 * retried write is applied at most once.
 */
export class Kvorum extends TypedKeys<Value> {
  readonly #space: Space;
  #admin: ClientAdmin | undefined;

  static {
    spaceOfClient = (kv) => kv.#space;
    addSpans(Kvorum.prototype, (kv) => kv.#space, "method", ["lock", "undo"]);
    for (const methods of [clientMethods, queueMethods, { throwing: { collection: collectionSignature } }])
      addChecks(Kvorum.prototype, "", (kv) => kv.#space.caller.seams.warn, methods);
  }

  /**
   * @param options - the options, or just the addresses
   * @throws KvorumError `bad_parameter`; for an invalid address or an empty list, it is also a `TypeError`
   */
  constructor(options?: Addresses | KvorumOptions);
  constructor(options: Addresses | KvorumOptions = {}, surplus?: unknown) {
    const shared = callers.get(options as object);
    const all = shared ? (options as KvorumOptions) : optionsOf(options, surplus);
    const { keyspace = "default" } = all;
    const caller = shared ?? callerFor(all);
    const space = spaceOf(caller, keyspace);
    super(space, "", anyValue);
    this.#space = space;
    Object.defineProperty(this, warnings, { value: caller.seams.warn });
  }

  /** The admin API: nodes, shards, keyspaces and cluster settings. */
  get admin(): ClientAdmin {
    this.#admin ??= adminOf(this.#space.caller);
    return this.#admin;
  }

  /** Returns a client for another keyspace of the same cluster. */
  keyspace(name: string): Kvorum {
    const options = { keyspace: name };
    callers.set(options, this.#space.caller);
    return new Kvorum(options);
  }

  /**
   * Returns a collection: records with secondary indexes, under keys that start with `name` and `!`. It sends
   * no request. The first write stores which indexes there are; add a later one with `buildIndex`.
   */
  collection<T = Value, I extends AnyIndexes<T> = AnyIndexes<T>>(
    name: string,
    options?: CollectionOptions<T, I>,
  ): Collection<T, I>;
  collection(name: string, options?: object): Collection<Value> {
    // The check has converted `indexes` to a map.
    const { caller, keyspace } = this.#space;
    return openCollection({
      kv: this,
      caller,
      keyspace,
      name,
      codec: anyValue,
      indexes: new Map(),
      ...options,
    });
  }

  /**
   * Runs up to 1,000 independent operations in one request. Returns, in order, each operation's result or its
   * `KvorumError`.
   */
  batch<const Ops extends readonly Operation<unknown>[]>(
    operations: Ops,
    options: Omit<Write, "ttl"> & Read = {},
  ): Promise<BatchResults<Ops>> {
    const encoded = encodedNow(operations, this.#space.caller.seams.warn, options) as object as Ops;
    return this.#inOrder(encoded, options, (call) => runBatch(this.#space, encoded, call));
  }

  /** Runs a transaction without returning the results of its operations. */
  txn(
    transaction: Transaction<readonly Operation<unknown>[], readonly Operation<unknown>[]>,
    options: WithoutResults,
  ): Promise<{ readonly succeeded: boolean }>;
  /**
   * Runs a transaction atomically: `then` if all conditions are met, otherwise `else`.
   * @throws KvorumError `contention`, or the error of a failed operation; nothing was applied then.
   * `invalid_value` with the outcome `unknown` means that the transaction was applied, but a codec rejects a
   * value that it read.
   */
  txn<
    const Then extends readonly Operation<unknown>[] = [],
    const Else extends readonly Operation<unknown>[] = [],
  >(
    transaction: Transaction<Then, Else>,
    options?: Omit<Write, "ttl">,
  ): Promise<TransactionResult<Then, Else>>;
  txn(
    transaction: Transaction<readonly Operation<unknown>[], readonly Operation<unknown>[]>,
    options: Omit<Write, "ttl"> & { readonly results?: boolean } = {},
  ): Promise<{ readonly succeeded: boolean }> {
    const run = options.results === false ? runWithoutResults : runTransaction;
    const { warn } = this.#space.caller.seams;
    const encoded = {
      if: encodedNow(transaction.if ?? [], warn),
      then: encodedNow(transaction.then ?? [], warn, options),
      else: encodedNow(transaction.else ?? [], warn, options),
    };
    return this.#inOrder([...encoded.then, ...encoded.else], options, (call) =>
      run(this.#space, encoded, call),
    );
  }

  /** Batches and transactions do not wait for each other, or one busy key would limit the rate of all. */
  #inOrder<R, Options extends Call>(
    operations: readonly Operation<unknown>[],
    options: Options,
    send: (options: Options) => Promise<R>,
  ): Promise<R> {
    const keys = operations.filter(({ writes }) => writes);
    return inOrder(this.#space, options, { keys, kind: "request", send });
  }

  /**
   * Runs `callback` as one serializable transaction over any keys, and returns its result. Its writes are
   * applied together when it returns, and not at all if it throws. If another write has changed what it read,
   * it runs again, so it must have no other effects. The timeout and the signal cover all runs, and end the
   * call even if the callback hangs.
   * @throws KvorumError `contention` if every run conflicted; `bad_parameter` if the callback returned before
   * its reads; `conflict` if it overwrote its own reads outside `tx`; or what the callback throws
   */
  transaction<R>(callback: (tx: Tx) => R | Promise<R>, options: TxOptions = {}): Promise<R> {
    const keysOf = (name: string): Keys<Uint8Array> =>
      (name === this.#space.keyspace ? this : this.keyspace(name)).at("", bytes);
    const snapshot = (scope: SnapshotOptions): Promise<Snapshot> => openSnapshot(this.#space, this, scope);
    return runCallback({ space: this.#space, keysOf, snapshot }, callback, options);
  }

  /**
   * Reverts the selected changes of a range, and keeps every later write. The keyspace needs key history. A
   * key that cannot be reverted is skipped, so check `skipped`. The timeout applies to each page.
   * @throws KvorumError `compacted` if `since` is before the window. After an error with the outcome
   * `unknown`, some keys may be reverted, and a repeated call with the `until` in its message reverts the
   * others.
   */
  undo(range: Range, options: UndoOptions): Promise<Undone> {
    return undo(this.#space, range, options);
  }

  /**
   * Returns the queue of this name, of 1 to 128 characters. It needs no creation. A codec gives its jobs a
   * type: `kv.queue("mails", json(Mail))`.
   */
  queue(name: string, codec?: undefined, options?: QueueOptions): Queue<Value>;
  /** Returns the queue of this name, whose jobs `codec` encodes and decodes. */
  queue<T>(name: string, codec: Codec<T>, options?: QueueOptions): Queue<T>;
  queue(name: string, codec: Codec<Value> = anyValue, options?: QueueOptions): Queue<Value> {
    return new JobQueue(this, new QueueStore(this.#space, name, codec, options));
  }

  /**
   * Opens a snapshot, which shows all shards at one point in time:
   * `await using snapshot = await kv.snapshot()`. It renews itself until it is closed.
   * @throws KvorumError `conflict` if `max_open_snapshots` are open
   */
  snapshot(options: SnapshotOptions = {}): Promise<Snapshot> {
    return openSnapshot(this.#space, this, options, handlesOf(this.#space.caller).others);
  }

  /**
   * Grants a lease that renews itself: `await using lease = await kv.lease({ ttl: "10s" })`. The keys that
   * are put with `{ lease }`, in any keyspace, are deleted together when it ends.
   */
  lease(options: LeaseOptions): Promise<Lease> {
    return grantLease(this.#space.caller, options);
  }

  /**
   * Acquires a distributed lock: `await using lock = await kv.lock("jobs/nightly", { ttl: "10s" })`. The lock
   * is not fair: when it is released, any waiter may get it.
   * @throws KvorumError `conflict` if the lock is still held after `wait`
   */
  lock(key: Key, options: LockOptions): Promise<Lock> {
    return lockWithGrace(this, key, options, 0);
  }

  /**
   * Ends all that this client keeps open, in any keyspace: `await using kv = new Kvorum()`. It first stops
   * the workers, and waits for their running jobs. It then ends the watches and live maps, and releases the
   * locks, leases and snapshots. Afterwards, opening another throws `bad_parameter`; other calls still work.
   * A job's handler must not await it. Never throws: what no server confirms within 2 s expires with its TTL.
   */
  close(): Promise<void> {
    return handlesOf(this.#space.caller).close();
  }

  /** Calls `close`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/**
 * Returns a client whose requests go through `caller`. It is not public: the command uses it for its own
 * retry policy and TLS files.
 */
export function clientOver(caller: Caller, keyspace: string | undefined): Kvorum {
  const options = optionsOf({ keyspace }, undefined);
  callers.set(options, caller);
  return new Kvorum(options);
}

/** Like `Kvorum.lock`, with a key that outlasts `ttl`. It is not public, and checks no argument. */
export function lockWithGrace(kv: Kvorum, key: Key, options: LockOptions, graceMs: number): Promise<Lock> {
  const space = spaceOfClient(kv);
  // A renewal must not wait behind the attempts of this client's waiters.
  const keys = unorderedKeys(space, "", anyValue);
  return acquireLock(space, keys, key, options, graceMs);
}
