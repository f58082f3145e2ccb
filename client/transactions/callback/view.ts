import { txMethods, txRootMethods } from "../../arguments/arguments.ts";
import { addChecks, mismatch } from "../../arguments/check.ts";
import type { Duration, Entry, Key, Lock, OnInvalid, Range, Value } from "../../base/types.ts";
import { inView, queueMethods } from "../../queues/jobs/arguments.ts";
import { QueueStore } from "../../queues/jobs/store.ts";
import type { QueueOptions, TxQueue } from "../../queues/jobs/types.ts";
import { op } from "../../requests/operations.ts";
import { arrayOf } from "../../requests/scan.ts";
import { leaseIdOf, spaceOf } from "../../requests/space.ts";
import { toBytes } from "../../values/bytes.ts";
import { anyValue, type Codec, contentTypeOf, counter, encodedAs } from "../../values/codec.ts";
import { entryOf, type Stored } from "../../values/entry.ts";
import { keepsLifetime } from "../../values/lifetime.ts";
import { checkUntyped } from "../../values/own-keys.ts";
import { KeyPrefix } from "../../values/ranges.ts";
import type { Place } from "../../values/rewrite.ts";
import { type Buffered, incremented, type TxBuffer } from "./buffer.ts";
import { txQueue } from "./jobs.ts";
import type { Tx, TxKeys, TxPutOptions, TxScan, TxScanOptions } from "./types.ts";

type Ttl = { readonly ttl?: Duration };

/** Implements `TxKeys` for the keys under a prefix of one keyspace, with a codec for their values. */
class TxView<T> implements TxKeys<T> {
  readonly #buffer: TxBuffer;
  readonly #keyspace: string;
  readonly #prefix: KeyPrefix;
  readonly #codec: Codec<T>;

  static {
    addChecks(TxView.prototype, "tx.", (view) => view.#buffer.caller, txMethods, true);
  }

  constructor(buffer: TxBuffer, keyspace: string, prefix: string, codec: Codec<T>) {
    this.#buffer = buffer;
    this.#keyspace = keyspace;
    this.#prefix = new KeyPrefix(prefix);
    this.#codec = codec;
  }

  at(prefix: string): TxKeys<T>;
  at<U>(prefix: string, codec: Codec<U>): TxKeys<U>;
  at(prefix: string, codec: Codec<T> = this.#codec): TxKeys<T> {
    return new TxView(this.#buffer, this.#keyspace, this.#prefix.text + prefix, codec);
  }

  get(key: Key): Promise<Entry<T> | null> {
    return this.#buffer.gate.read(() => this.#get(key));
  }

  getMany<const K extends readonly Key[]>(
    keys: K,
    options?: OnInvalid,
  ): Promise<{ [I in keyof K]: Entry<T> | null }> {
    const entries = this.#buffer.gate.read(() => Promise.all(keys.map((key) => this.#get(key, options))));
    return entries as Promise<{ [I in keyof K]: Entry<T> | null }>;
  }

  scan(range: Range, options: TxScanOptions = {}): TxScan<T> {
    const { reverse = false, limit = Number.POSITIVE_INFINITY, onInvalid } = options;
    const { gate } = this.#buffer;
    const prefix = this.#prefix;
    const pass = this.#buffer.scan({ keyspace: this.#keyspace, ...prefix.bounds(range) }, reverse, limit);
    const decode = (key: Key, stored: Stored) => this.#entryOf(key, stored, { onInvalid });
    async function* entries(isWhole: boolean): AsyncGenerator<Entry<T>> {
      for await (const { key, stored } of pass(isWhole)) {
        const entry = await decode(prefix.ownKey(key), stored);
        if (entry !== null) yield entry;
      }
    }
    const all = gate.read(() => arrayOf(entries(true)), true);
    return Object.assign(all, {
      toArray: () => all,
      [Symbol.asyncIterator](): AsyncIterator<Entry<T>> {
        const iterator = entries(false);
        return { next: () => gate.read(() => iterator.next()), return: () => iterator.return(undefined) };
      },
    });
  }

  put(key: Key, value: T, options: TxPutOptions = {}): void {
    this.#write(key, value, this.#buffer.rewrite.encodePut(this.#codec, this.#placeOf(key), value), options);
  }

  /** @param encoding - has started, so that later changes of `value` do not count */
  #write(key: Key, value: T, encoding: Promise<string | Uint8Array>, options: TxPutOptions): void {
    // The commit or a read reports a failure.
    void this.#buffer.gate.read(() => encoding);
    const contentType = contentTypeOf(this.#codec, value);
    const codec = encodedAs(encoding, contentType);
    const operation = op.put(this.#prefix.wholeKey(key), null, { ...options, codec });
    const own = { expires: this.#buffer.caller.expiryOf(options), lease: leaseIdOf(options.lease) };
    const after: Buffered["after"] = async (before) => {
      const { expires, lease } = (options.keepTtl && (await before())) || own;
      return { value: toBytes(await encoding), revision: 0, contentType, expires, lease };
    };
    // The lifetime to keep may come from an earlier write of this transaction.
    this.#buffer.write(this.#keyspace, { operation, after, keepsTtl: options.keepTtl }, !options.keepTtl);
  }

  update(
    key: Key,
    change: (old: T | null) => T | null | Promise<T | null>,
    options: TxPutOptions = {},
  ): Promise<Entry<T> | null> {
    const { keepTtl: _, ...lifetime } = options;
    const update = async (): Promise<Entry<T> | null> => {
      const old = await this.#get(key);
      const value = await change(old === null ? null : old.value);
      if (value !== null) {
        const encoding = this.#buffer.rewrite.encodeUpdate(this.#codec, this.#placeOf(key), value);
        this.#write(key, value, encoding, old && keepsLifetime(options) ? { keepTtl: true } : lifetime);
      } else if (old) this.delete(key);
      return this.#get(key);
    };
    return this.#buffer.gate.read(async () =>
      this.#buffer.serially(this.#keyspace, this.#prefix.wholeKey(key), update),
    );
  }

  delete(key: Key): void {
    const operation = op.delete(this.#prefix.wholeKey(key));
    this.#buffer.rewrite.noteDeleted(this.#placeOf(key));
    this.#buffer.write(this.#keyspace, { operation, after: () => Promise.resolve(null) }, true);
  }

  increment(key: Key, by = 1, options: Ttl = {}): void {
    const whole = this.#prefix.wholeKey(key);
    const operation = op.increment(whole, by, options);
    const created = { value: toBytes("0"), revision: 0, contentType: counter.contentType };
    const expires = this.#buffer.caller.expiryOf(options);
    const after: Buffered["after"] = async (before) =>
      incremented(whole, (await before()) ?? { ...created, expires }, by);
    this.#buffer.write(this.#keyspace, { operation, after }, false);
  }

  async #get(key: Key, options?: OnInvalid): Promise<Entry<T> | null> {
    const stored = await this.#buffer.get(this.#keyspace, this.#prefix.wholeKey(key));
    return stored && this.#entryOf(key, stored, options);
  }

  #entryOf(key: Key, stored: Stored, options?: OnInvalid): Promise<Entry<T> | null> {
    const codec = this.#buffer.rewrite.readerOf(this.#codec, this.#placeOf(key));
    return entryOf(key, { ...options, codec, prefix: this.#prefix.text }, stored);
  }

  #placeOf(key: Key): Place {
    return { keyspace: this.#keyspace, prefix: this.#prefix.text, key };
  }
}

/** Implements `Tx`. */
export class TxRoot<T = Value> extends TxView<T> implements Tx<T> {
  readonly #buffer: TxBuffer;
  readonly #keyspace: string;
  readonly #prefix: string;
  readonly #codec: Codec<T>;

  static {
    addChecks(TxRoot.prototype, "tx.", (tx) => tx.#buffer.caller, {
      throwing: { ...txRootMethods, ...queueMethods.throwing },
    });
  }

  constructor(buffer: TxBuffer, keyspace: string, prefix: string, codec: Codec<T>) {
    super(buffer, keyspace, prefix, codec);
    this.#buffer = buffer;
    this.#keyspace = keyspace;
    this.#prefix = prefix;
    this.#codec = codec;
  }

  /**
   * For the layers that work inside a caller's transaction.
   * @throws KvorumError `bad_parameter`
   */
  static bufferOf<V>(tx: Tx<V>): TxBuffer {
    return tx instanceof TxRoot ? tx.#buffer : mismatch("tx", "the argument of a transaction's callback", tx);
  }

  /**
   * Returns the transaction without its view's prefix, for a queue or collection, which names whole keys.
   * @param prefix - starts all the keys that the caller uses
   * @throws KvorumError `bad_parameter` if they lie outside the view
   */
  static unprefixed<V>(tx: Tx<V>, keyspace: string, prefix: string): Tx {
    const buffer = TxRoot.bufferOf(tx);
    buffer.checkInside(prefix);
    return new TxRoot(buffer, keyspace, "", anyValue);
  }

  /** The check has replaced a lease with its id. */
  guard(held: Lock | string): void {
    this.#buffer.guard(held);
  }

  queue(name: string, codec?: undefined, options?: QueueOptions): TxQueue<Value>;
  queue<J>(name: string, codec: Codec<J>, options?: QueueOptions): TxQueue<J>;
  queue(name: string, codec: Codec<Value> = anyValue, options?: QueueOptions): TxQueue<Value> {
    checkUntyped("tx.queue", this.#codec);
    const space = spaceOf(this.#buffer.caller, this.#keyspace);
    const store = new QueueStore(space, name, codec, inView(this.#prefix, options));
    return txQueue(this.#buffer, TxRoot.unprefixed(this, this.#keyspace, store.prefixOf(0)), store);
  }

  keyspace(name: string): Tx<T> {
    return new TxRoot(this.#buffer, name, this.#prefix, this.#codec);
  }
}
