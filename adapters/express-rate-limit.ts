/**
 * A store for express-rate-limit: `import { KvorumRateLimitStore } from "kvorum/express-rate-limit"`.
 * @module
 */
import type { ClientRateLimitInfo, Options, Store } from "express-rate-limit";
import { type Kvorum, KvorumError, op, when } from "#client";
import { badParameter } from "#client/internal";
import {
  type AdapterArgument,
  type AdapterOptions,
  boundedTtl,
  type Connection,
  connect,
  rangeToClear,
  textOf,
} from "./connection.ts";

export type { AdapterOptions } from "./connection.ts";

const defaultPrefix = "rate-limit/";

/** The default prefixes that limiters have taken, for each client. Stores without a client share one set. */
const taken = new WeakMap<object, Set<string>>();

/**
 * Counts hits across all servers. Each hit counts once, even if it is retried after a lost response. Limiters
 * share their counts if they have the same `prefix`. The default is `rate-limit/WINDOW_MS/LIMIT/`, which is
 * the same on each server, and separates limiters with different settings.
 */
export class KvorumRateLimitStore implements Store {
  readonly localKeys = false;
  prefix: string;
  readonly #kv: Kvorum;
  readonly #connection: Connection<AdapterOptions>;
  #windowMs = 60_000;
  /** The window and the limit of the store's limiter, after `init`. */
  #settings: string | undefined;
  #conflict: KvorumError | undefined;

  constructor(argument: AdapterArgument = {}) {
    this.#connection = connect("KvorumRateLimitStore", argument, defaultPrefix);
    this.prefix = this.#connection.prefix;
    this.#kv = this.#connection.kv;
  }

  /** @throws KvorumError `bad_parameter` if another limiter has the same counts by accident */
  init({ windowMs, limit }: Pick<Options, "windowMs"> & Partial<Pick<Options, "limit">>): void {
    const settings = `${windowMs}/${typeof limit === "number" ? limit : "any"}/`;
    if ((this.#settings ?? settings) !== settings)
      this.#reject("two limiters use one store; create a store for each");
    this.#settings = settings;
    this.#windowMs = boundedTtl(windowMs);
    const { prefix, client, urls, url, keyspace } = this.#connection.options;
    if (prefix !== undefined && prefix !== null) return;
    this.prefix = defaultPrefix + settings;
    const owner = client ?? KvorumRateLimitStore;
    const names = taken.get(owner) ?? new Set();
    const name = JSON.stringify([urls ?? url, keyspace, settings]);
    if (names.has(name))
      this.#reject(
        "two limiters with the same windowMs and limit would share their counts; give each store its own " +
          "prefix, or the same prefix if they are one limiter",
      );
    taken.set(owner, names.add(name));
  }

  /** The library may only log an error of `init`, so each later call throws it too. */
  #reject(problem: string): never {
    this.#conflict = badParameter(`KvorumRateLimitStore: ${problem}`);
    throw this.#conflict;
  }

  async get(key: string): Promise<ClientRateLimitInfo | undefined> {
    const entry = await this.#kv.get(this.#name(key));
    return entry === null ? undefined : { totalHits: Number(entry.value), resetTime: entry.expires };
  }

  /** The first hit starts a window, which ends when the key expires. */
  async increment(key: string): Promise<ClientRateLimitInfo> {
    const { value, expires } = await this.#kv.increment(this.#name(key), 1, { ttl: this.#windowMs });
    return { totalHits: value, resetTime: expires };
  }

  /** Takes one hit back. Does nothing if the window is over or the count is zero. */
  async decrement(key: string): Promise<void> {
    const name = this.#name(key);
    // Transactions have no "greater than" condition. The last two operations cancel out, but they overflow,
    // and so abort the transaction, exactly if the new count is negative. Unlike compare-and-swap, this needs
    // no retries.
    const steps = [-1, Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER].map((by) => op.increment(name, by));
    try {
      await this.#kv.txn({ if: [when.exists(name)], then: steps });
    } catch (error) {
      if (!KvorumError.is(error, "out_of_range")) throw error;
    }
  }

  async resetKey(key: string): Promise<void> {
    await this.#kv.delete(this.#name(key));
  }

  async resetAll(): Promise<void> {
    if (this.#conflict) throw this.#conflict;
    await this.#kv.deleteRange(rangeToClear(this.prefix));
  }

  /** Requests without a key share one count, as in the library's own store. */
  #name(key: string | null | undefined): string {
    if (this.#conflict) throw this.#conflict;
    const { warn } = this.#connection;
    const name = "KvorumRateLimitStore: key";
    if (key !== undefined && key !== null) return this.prefix + textOf(key, name, warn);
    warn(`${name} is ${key}, so all such requests share one count`);
    return this.prefix + key;
  }
}
