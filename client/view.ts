// A bundle has its modules in the order of these imports, and compresses better with related ones together.
// biome-ignore-all assist/source/organizeImports: the imports go from the lowest layer to the highest
import type {
  Call,
  Key,
  Keys,
  Labelled,
  Lease,
  LeaseOptions,
  Lock,
  LockOptions,
  Purge,
  Range,
  Read,
  Value,
  Write,
} from "./base/types.ts";
import { handlesOf } from "./base/handles.ts";
import { viewMethods } from "./arguments/arguments.ts";
import { addChecks } from "./arguments/check.ts";
import { anyValue, bytes, type Codec } from "./values/codec.ts";
import { checkUntyped } from "./values/own-keys.ts";
import { KeyPrefix } from "./values/ranges.ts";
import { prefixed } from "./requests/prefixed.ts";
import { addSpans, type Space, spaceOf } from "./requests/space.ts";
import { TypedKeys, unorderedKeys } from "./keys/typed-keys.ts";
import { inOrder } from "./keys/ordered-writes.ts";
import { type BatchResults, runBatch } from "./requests/batch.ts";
import { type Condition, encodedNow, type Operation } from "./requests/operations.ts";
import {
  runTransaction,
  sendTransaction,
  type Transaction,
  type TransactionResult,
  type WithoutResults,
} from "./transactions/txn.ts";
import { adapterAccess, adapterAccessOf } from "./adapter-access.ts";
import type { Undone, UndoOptions } from "./keys/undo.ts";
import type { Deleted } from "./keys/range-delete.ts";
import { checkClosed, deleteInView, undoInView } from "./keys/view-ranges.ts";
import { grantLease } from "./locks/lease.ts";
import { acquireLock } from "./locks/lock.ts";
import { runCallback } from "./transactions/callback/run.ts";
import type { Tx, TxOptions, WholeKeys } from "./transactions/callback/types.ts";
import { openSnapshot, type Snapshot, type SnapshotOptions } from "./snapshots/snapshot.ts";
import { inView, queueMethods } from "./queues/jobs/arguments.ts";
import { QueueStore } from "./queues/jobs/store.ts";
import type { QueueOptions } from "./queues/jobs/types.ts";
import { JobQueue } from "./queues/queue.ts";
import type { Queue } from "./queues/types.ts";
import { collectionSignature, nameInView } from "./collections/arguments.ts";
import { openCollection } from "./collections/collection.ts";
import type { AnyIndexes, Collection, CollectionOptions } from "./collections/types.ts";

/**
 * The keys under one prefix, with a codec for their values: `kv.at("t/a/")`. Besides the methods of
 * {@link Keys}, a view has transactions, locks, queues, collections, snapshots and undo. All of them take and
 * return keys without the prefix, and read or write no key outside it. A view with a codec rejects `lock`,
 * `queue` and `collection`, whose keys would lie among its values.
 */
export class View<T = Value> extends TypedKeys<T> {
  /** Its scope is the view's prefix (R130). */
  readonly #space: Space;
  readonly #codec: Codec<T>;
  /** `at("")` has returned this view. */
  readonly #hasEmptyPrefix: boolean;

  static {
    addSpans(View.prototype, (view) => view.#space, "method", ["lock", "undo"]);
    for (const methods of [viewMethods, queueMethods, { throwing: { collection: collectionSignature } }])
      addChecks(View.prototype, "", (view) => view.#space.caller, methods);
    Object.defineProperty(View.prototype, adapterAccess, {
      get(this: View) {
        return adapterAccessOf(this.#space);
      },
    });
  }

  constructor(space: Space, codec: Codec<T>, hasEmptyPrefix = false) {
    super({ ...space, scope: "" }, space.scope, codec);
    this.#space = space;
    this.#codec = codec;
    this.#hasEmptyPrefix = hasEmptyPrefix;
  }

  /** Returns the view of the keys that start with `prefix`, with the same codec. */
  override at(prefix: string): View<T>;
  /** Returns a view whose values `codec` encodes and decodes: `kv.at("users/", json(User))`. */
  override at<U>(prefix: string, codec: Codec<U>): View<U>;
  override at(prefix: string, codec: Codec<T> = this.#codec): View<T> {
    return new View({ ...this.#space, scope: this.#space.scope + prefix }, codec, prefix === "");
  }

  /**
   * Returns a collection: records with secondary indexes, under keys that start with `name` and `!`. It sends
   * no request. The first write stores which indexes there are; add a later one with `buildIndex`.
   */
  collection<R = Value, I extends AnyIndexes<R> = AnyIndexes<R>>(
    name: string,
    options?: CollectionOptions<R, I>,
  ): Collection<R, I>;
  collection(name: string, options?: object): Collection<Value> {
    checkUntyped("collection", this.#codec);
    // The check has converted `indexes` to a map.
    const { caller, keyspace, scope } = this.#space;
    return openCollection({
      kv: wholeKeysOf(this.#space),
      caller,
      keyspace,
      name: nameInView(scope, name),
      codec: anyValue,
      indexes: new Map(),
      ...options,
    });
  }

  /**
   * Runs up to 1,000 independent operations in one request. Returns, in order, each operation's result or its
   * `KvorumError`. Here and in `txn`, an operation without a codec has the view's.
   */
  batch<const Ops extends readonly Operation<unknown>[]>(
    operations: Ops,
    options: Omit<Write, "ttl"> & Read = {},
  ): Promise<BatchResults<Ops>> {
    const encoded = this.#encoded(operations) as object as Ops;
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
    const encoded = {
      if: this.#encoded(transaction.if),
      then: this.#encoded(transaction.then),
      else: this.#encoded(transaction.else),
    };
    return this.#inOrder([...encoded.then, ...encoded.else], options, async (call) => {
      if (options.results !== false) return runTransaction(this.#space, encoded, call);
      const { succeeded } = await sendTransaction(this.#space, encoded, true, call, {});
      return { succeeded };
    });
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
   * Runs `callback` as one serializable transaction over the view's keys, and returns its result. Its writes
   * are applied together when it returns, and not at all if it throws. If another write has changed what it
   * read, it runs again, so it must have no other effects, and its writes through any client throw. The
   * timeout and the signal cover all runs, and end the call even if the callback hangs.
   * @throws KvorumError `contention` if every run conflicted; `bad_parameter` if the callback returned before
   * its reads; or what the callback throws
   */
  transaction<R>(callback: (tx: Tx<T>) => R | Promise<R>, options: TxOptions = {}): Promise<R> {
    const space = this.#space;
    const keysOf = (keyspace: string): Keys<Uint8Array> => this.#keysOf(keyspace, "", bytes);
    const snapshot = (covered: SnapshotOptions): Promise<Snapshot<Uint8Array>> =>
      openSnapshot({ ...space, scope: "" }, keysOf, covered);
    return runCallback({ space, keysOf, snapshot }, this.#codec, callback, options);
  }

  /** Like `Keys.deleteRange`. It keeps a collection that has the same prefix as the view, as a tuple can. */
  override async deleteRange(range: Range, options: Call & Purge & Labelled = {}): Promise<Deleted> {
    if (this.#hasEmptyPrefix) checkClosed("deleteRange", range);
    const { keyspace, scope } = this.#space;
    return await deleteInView(this.#space, this.#keysOf(keyspace, scope, bytes), range, options);
  }

  /**
   * Reverts the selected changes of a range, and keeps every later write. The keyspace needs key history. A
   * key that cannot be reverted is skipped, so check `skipped`. The timeout applies to each page.
   * @throws KvorumError `compacted` if `since` is before the window, or `not_found` if no change has the
   * `action`. After an error with the outcome `unknown`, some keys may be reverted, and a repeated call with
   * the `until` in its message reverts the others.
   */
  async undo(range: Range, options: UndoOptions): Promise<Undone> {
    if (this.#hasEmptyPrefix) checkClosed("undo", range);
    const { keyspace, scope } = this.#space;
    return await undoInView(this.#space, this.#keysOf(keyspace, scope, bytes), range, options);
  }

  /**
   * Returns the queue of this name, of 1 to 128 characters. It needs no creation. A codec gives its jobs a
   * type: `kv.queue("mails", json(Mail))`.
   */
  queue(name: string, codec?: undefined, options?: QueueOptions): Queue<Value>;
  /** Returns the queue of this name, whose jobs `codec` encodes and decodes. */
  queue<J>(name: string, codec: Codec<J>, options?: QueueOptions): Queue<J>;
  queue(name: string, codec: Codec<Value> = anyValue, options?: QueueOptions): Queue<Value> {
    checkUntyped("queue", this.#codec);
    const store = new QueueStore(this.#space, name, codec, inView(this.#space.scope, options));
    return new JobQueue(wholeKeysOf(this.#space), store);
  }

  /**
   * Opens a snapshot, which shows all shards at one point in time:
   * `await using snapshot = await kv.snapshot()`. It renews itself until it is closed.
   * @throws KvorumError `conflict` if `max_open_snapshots` are open
   */
  snapshot(options: SnapshotOptions = {}): Promise<Snapshot<T>> {
    const { caller, scope } = this.#space;
    const keysOf = (keyspace: string): Keys<T> => this.#keysOf(keyspace, scope, this.#codec);
    return openSnapshot(this.#space, keysOf, options, handlesOf(caller).others);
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
  async lock(key: Key, options: LockOptions): Promise<Lock> {
    checkUntyped("lock", this.#codec);
    return await lockIn(this.#space, key, options, 0);
  }

  /** The keys of a keyspace under `prefix`. */
  #keysOf<U>(keyspace: string, prefix: string, codec: Codec<U>): Keys<U> {
    return new TypedKeys(spaceOf(this.#space.caller, keyspace), prefix, codec);
  }

  /** Adds the view's prefix and codec to the parts, and starts to encode them. */
  #encoded<Part extends Condition>(parts: readonly Part[] = []): Part[] {
    const { caller, scope } = this.#space;
    const isPlain = scope === "" && this.#codec === (anyValue as Codec<unknown>);
    const own = isPlain ? parts : parts.map((part) => prefixed(part, new KeyPrefix(scope), this.#codec));
    return encodedNow(own, caller.seams.warn);
  }
}

/** A queue or collection names whole keys, and passes the transactions of its view to its callers. */
function wholeKeysOf(space: Space): WholeKeys {
  const view = new View(space, anyValue);
  const keys = new TypedKeys({ ...space, scope: "" }, "", anyValue);
  return Object.assign(keys, { transaction: view.transaction.bind(view) });
}

/** @param graceMs - the key outlasts `ttl` by this */
export function lockIn(space: Space, key: Key, options: LockOptions, graceMs: number): Promise<Lock> {
  // A renewal must not wait behind the attempts of this client's waiters.
  const keys = unorderedKeys(space, space.scope, anyValue);
  return acquireLock(space, keys, key, options, graceMs);
}
