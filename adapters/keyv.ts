/**
 * A store for Keyv, and thus for cacheable, cache-manager and NestJS:
 * `import { KeyvKvorum } from "kvorum/keyv"`.
 * @module
 */
import { EventEmitter } from "node:events";
import { type Codec, type Entry, type Kvorum, op, type Value } from "#client";
import { anyValue, contentTypeOf } from "#client/internal";
import {
  type AdapterArgument,
  type Connection,
  cacheTtl,
  connect,
  rangeToClear,
  textOf,
} from "./connection.ts";

export type { AdapterOptions } from "./connection.ts";

interface Item {
  readonly key: string;
  readonly value: Value;
  readonly ttl?: number;
}

/** A parameter of an item's content type: the length of the namespace with which its key starts. */
const parameter = "; namespace-length=";

/**
 * Stores each item under `prefix` (default `keyv/`), the namespace, `:` (`::` for Keyv 6), and Keyv's key.
 * Both may contain `:`, and the namespace may be absent, so the content type records where it ends.
 */
export class KeyvKvorum extends EventEmitter {
  /** The namespace, which Keyv sets. */
  namespace: string | undefined;
  /** Keyv 5 enables iteration only for the dialects that it knows by name. */
  readonly opts = { dialect: "etcd", url: "" };
  readonly #kv: Kvorum;
  readonly #prefix: string;
  readonly #connection: Connection<unknown>;
  #isKeyv6 = false;

  constructor(...args: [argument?: AdapterArgument]) {
    super();
    this.#connection = connect("KeyvKvorum", args, "keyv/");
    this.#kv = this.#connection.kv;
    this.#prefix = this.#connection.prefix;
  }

  /**
   * Keyv 6 reads this when it adopts a store, and Keyv 5 never does. Only Keyv 5 has the namespace in its
   * keys, and the two expect different results of `deleteMany`.
   */
  get capabilities(): undefined {
    this.#isKeyv6 = true;
    return undefined;
  }

  async get<T>(key: string): Promise<T | undefined> {
    return this.#valueOf(await this.#kv.get(this.#name(key))) as T | undefined;
  }

  async getMany<T>(keys: string[]): Promise<(T | undefined)[]> {
    const entries = await this.#kv.getMany(keys.map((key) => this.#name(key)));
    return entries.map((entry) => this.#valueOf(entry) as T | undefined);
  }

  async set(key: string, value: Value, ttl?: number): Promise<boolean> {
    const put = () => this.#kv.at("", this.#codecOf(value)).put(this.#name(key), value, cacheTtl(ttl));
    if (isExpired(ttl)) await this.delete(key);
    else await this.#connection.outsideTransaction(put);
    return true;
  }

  /** Resolves to `true` for each item. Keyv 5 returns that, although its type for stores says `void`. */
  setMany(items: Item[]): Promise<void>;
  async setMany(items: Item[]): Promise<unknown> {
    const writes = items.map(({ key, value, ttl }) =>
      isExpired(ttl)
        ? op.delete(this.#name(key))
        : op.put(this.#name(key), value, { ...cacheTtl(ttl), codec: this.#codecOf(value) }),
    );
    await this.#connection.writeAll("setMany", writes);
    return items.map(() => true);
  }

  async delete(key: string): Promise<boolean> {
    const { deleted } = await this.#connection.outsideTransaction(() => this.#kv.delete(this.#name(key)));
    return deleted;
  }

  /** @returns whether all keys existed; under Keyv 6, whether each key existed */
  deleteMany(keys: string[]): Promise<boolean>;
  async deleteMany(keys: string[]): Promise<boolean | boolean[]> {
    const names = keys.map((key) => this.#name(key));
    const deletes = names.map((name) => op.delete(name));
    const results = await this.#connection.writeAll("deleteMany", deletes);
    const existed = names.map((name) => results.get(name)?.deleted === true);
    return this.#isKeyv6 ? existed : existed.every(Boolean);
  }

  async has(key: string): Promise<boolean> {
    return (await this.get(key)) !== undefined;
  }

  /** Keyv 6 passes its namespace only to a store that has this method too. */
  async hasMany(keys: string[]): Promise<boolean[]> {
    return (await this.getMany(keys)).map((value) => value !== undefined);
  }

  /** Deletes the items of this namespace, or those that have none. It is not atomic. */
  async clear(): Promise<void> {
    const scan = this.#kv.scan(rangeToClear(this.#name("")), { keysOnly: true });
    for await (const { entries } of scan.pages()) {
      const deletes = entries.filter((entry) => this.#owns(entry)).map(({ key }) => op.delete(key));
      await this.#connection.writeAll("clear", deletes);
    }
  }

  async *iterator<T>(): AsyncGenerator<(string | Awaited<T> | undefined)[], void> {
    const prefix = this.#name("");
    const hidden = this.#isKeyv6 ? prefix : this.#prefix;
    for await (const entry of this.#kv.scan({ prefix }))
      if (this.#owns(entry)) yield [entry.key.slice(hidden.length), entry.value as Awaited<T>];
  }

  /** Adds the namespace, with the separator that this version of Keyv uses, unless Keyv 5 has done so. */
  #name(given: string): string {
    const key = textOf(given, "KeyvKvorum: key", this.#connection.warn);
    const space = this.namespace ? this.namespace + (this.#isKeyv6 ? "::" : ":") : "";
    return this.#prefix + (!this.#isKeyv6 && key.startsWith(space) ? key : space + key);
  }

  #codecOf(value: Value): Codec<Value> {
    return { ...anyValue, contentType: contentTypeOf(anyValue, value) + parameter + this.#namespaceLength };
  }

  get #namespaceLength(): string {
    return `${this.namespace?.length ?? 0}`;
  }

  /** @param unmarked - the result for an item that does not record its namespace */
  #hasNamespace({ contentType }: Entry<unknown>, unmarked: boolean): boolean {
    const [, length] = contentType.split(parameter);
    return length === undefined ? unmarked : length === this.#namespaceLength;
  }

  /** An item that may belong to another namespace is neither listed nor cleared. */
  #owns(entry: Entry<unknown>): boolean {
    const mayBeForeign = !this.namespace && entry.key.includes(":", this.#prefix.length);
    return this.#hasNamespace(entry, !mayBeForeign);
  }

  #valueOf(entry: Entry<Value> | null): Value | undefined {
    return entry && this.#hasNamespace(entry, true) ? entry.value : undefined;
  }
}

/** Keyv 5 passes a negative TTL on. Such an item still replaces the previous one. */
function isExpired(ttl: number | undefined): boolean {
  return ttl !== undefined && ttl < 0;
}
