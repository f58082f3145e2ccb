/**
 * A store for express-rate-limit: `import { KvorumRateLimitStore } from "kvorum/express-rate-limit"`.
 * @module
 */
import type { ClientRateLimitInfo, Options, Store } from "express-rate-limit";
import { type Kvorum, KvorumError, op, when } from "#client";
import { badParameter } from "#client/internal";
import {
  type AdapterOptions,
  boundedTtl,
  type Connection,
  connect,
  rangeToClear,
  textOf,
} from "./connection.ts";

export type { AdapterOptions } from "./connection.ts";

/**
 * Counts hits across all servers. Each hit counts once, even if it is retried after a lost response. Limiters
 * share their counts exactly if their stores have the same `prefix`.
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

  /** @throws KvorumError `bad_parameter` without a `prefix` */
  constructor(options: AdapterOptions & { readonly prefix: string }) {
    if (options?.prefix === undefined || options.prefix === null)
      throw badParameter(
        "KvorumRateLimitStore: options.prefix is required, because limiters with one prefix share their " +
          'counts; name the limiter, as in { client, prefix: "rate-limit/login/" }',
      );
    this.#connection = connect("KvorumRateLimitStore", [options], "");
    this.prefix = this.#connection.prefix;
    this.#kv = this.#connection.kv;
  }

  /**
   * @throws KvorumError `bad_parameter` if another limiter uses this store. The library only logs that error,
   * so each later call throws it too.
   */
  init({ windowMs, limit }: Pick<Options, "windowMs"> & Partial<Pick<Options, "limit">>): void {
    const settings = `${windowMs}/${typeof limit === "number" ? limit : "any"}`;
    if ((this.#settings ?? settings) !== settings) {
      this.#conflict = badParameter(
        "KvorumRateLimitStore: two limiters use one store; create a store for each",
      );
      throw this.#conflict;
    }
    this.#settings = settings;
    this.#windowMs = boundedTtl(windowMs);
  }

  async get(key: string): Promise<ClientRateLimitInfo | undefined> {
    const entry = await this.#kv.get(this.#name(key));
    return entry === null ? undefined : { totalHits: Number(entry.value), resetTime: entry.expires };
  }

  /** The first hit starts a window, which ends when the key expires. */
  async increment(key: string): Promise<ClientRateLimitInfo> {
    const count = () => this.#kv.increment(this.#name(key), 1, { ttl: this.#windowMs });
    const { value, expires } = await this.#connection.outsideTransaction(count);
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
      await this.#connection.outsideTransaction(() => this.#kv.txn({ if: [when.exists(name)], then: steps }));
    } catch (error) {
      if (!KvorumError.is(error, "out_of_range")) throw error;
    }
  }

  async resetKey(key: string): Promise<void> {
    await this.#connection.outsideTransaction(() => this.#kv.delete(this.#name(key)));
  }

  async resetAll(): Promise<void> {
    if (this.#conflict) throw this.#conflict;
    await this.#connection.outsideTransaction(() => this.#kv.deleteRange(rangeToClear(this.prefix)));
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
