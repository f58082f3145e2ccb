/**
 * A store for Keyv, and thus for cacheable, cache-manager and NestJS:
 * `import { KeyvKvorum } from "kvorum/keyv"`.
 * @module
 */
import { EventEmitter } from "node:events";
import type { KeyvStoreAdapter, StoredData } from "keyv";
import { type Kvorum, op, type Value } from "#client";
import {
  type AdapterArgument,
  type Connection,
  cacheTtl,
  clearPrefix,
  connect,
  doAll,
  textOf,
} from "./connection.ts";

export type { AdapterOptions } from "./connection.ts";

interface Item {
  readonly key: string;
  readonly value: Value;
  readonly ttl?: number;
}

/** Stores each item under `prefix` (default `keyv/`), the namespace, `:`, and Keyv's key. */
export class KeyvKvorum extends EventEmitter implements KeyvStoreAdapter {
  /** The namespace, which Keyv sets. */
  namespace: string | undefined;
  /** Keyv 5 enables iteration only for the dialects that it knows by name. */
  readonly opts = { dialect: "etcd", url: "" };
  readonly #kv: Kvorum;
  readonly #prefix: string;
  readonly #connection: Connection<unknown>;
  #isKeyv6 = false;

  constructor(argument: AdapterArgument = {}) {
    super();
    this.#connection = connect("KeyvKvorum", argument, "keyv/");
    this.#kv = this.#connection.kv;
    this.#prefix = this.#connection.prefix;
  }

  /**
   * Keyv 6 reads this when it adopts a store, and Keyv 5 never does. The two expect different results of
   * `deleteMany`.
   */
  get capabilities(): undefined {
    this.#isKeyv6 = true;
    return undefined;
  }

  async get<T>(key: string): Promise<StoredData<T> | undefined> {
    const entry = await this.#kv.get(this.#name(key));
    return entry?.value as StoredData<T> | undefined;
  }

  async getMany<T>(keys: string[]): Promise<StoredData<T | undefined>[]> {
    const entries = await this.#kv.getMany(keys.map((key) => this.#name(key)));
    return entries.map((entry) => entry?.value as StoredData<T | undefined>);
  }

  async set(key: string, value: Value, ttl?: number): Promise<boolean> {
    if (isExpired(ttl)) await this.delete(key);
    else await this.#kv.put(this.#name(key), value, cacheTtl(ttl));
    return true;
  }

  /** Resolves to `true` for each item. Keyv 5 returns that, although its type for stores says `void`. */
  setMany(items: Item[]): Promise<void>;
  async setMany(items: Item[]): Promise<unknown> {
    await doAll<unknown>(
      this.#kv,
      items.map(({ key, value, ttl }) =>
        isExpired(ttl) ? op.delete(this.#name(key)) : op.put(this.#name(key), value, cacheTtl(ttl)),
      ),
    );
    return items.map(() => true);
  }

  async delete(key: string): Promise<boolean> {
    return (await this.#kv.delete(this.#name(key))).deleted;
  }

  /** @returns whether all keys existed; under Keyv 6, whether each key existed */
  deleteMany(keys: string[]): Promise<boolean>;
  async deleteMany(keys: string[]): Promise<boolean | boolean[]> {
    const results = await doAll(
      this.#kv,
      keys.map((key) => op.delete(this.#name(key))),
    );
    const existed = results.map(({ deleted }) => deleted);
    return this.#isKeyv6 ? existed : existed.every(Boolean);
  }

  async has(key: string): Promise<boolean> {
    return (await this.#kv.get(this.#name(key))) !== null;
  }

  /** Deletes all items, or only those of the namespace if there is one. */
  async clear(): Promise<void> {
    // Keyv 5 has a namespace unless it was given an empty or undefined one. Keyv 6 has none by default.
    if (this.namespace === undefined && !this.#isKeyv6)
      this.#connection.warn(
        "KeyvKvorum: there is no namespace, so clear() deletes the items of all namespaces",
      );
    await clearPrefix(this.#connection, this.#name(""));
  }

  async *iterator<T>(): AsyncGenerator<(string | Awaited<T> | undefined)[], void> {
    for await (const { key, value } of this.#kv.scan({ prefix: this.#name("") })) {
      yield [key.slice(this.#prefix.length), value as Awaited<T>];
    }
  }

  /** Adds the namespace if it is missing. Keyv 5 adds it unless configured not to; Keyv 6 always does. */
  #name(given: string): string {
    const key = textOf(given, "KeyvKvorum: key", this.#connection.warn);
    const space = this.namespace === undefined ? "" : `${this.namespace}:`;
    return this.#prefix + (key.startsWith(space) ? key : space + key);
  }
}

/** Keyv 5 passes a negative TTL on. Such an item still replaces the previous one. */
function isExpired(ttl: number | undefined): boolean {
  return ttl !== undefined && ttl < 0;
}
