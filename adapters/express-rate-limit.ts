/**
 * A store for express-rate-limit: `import { KvorumRateLimitStore } from "kvorum/express-rate-limit"`.
 * @module
 */
import type { ClientRateLimitInfo, Options, Store } from "express-rate-limit";
import { type Kvorum, KvorumError, op, when } from "#client";
import {
  type AdapterArgument,
  boundedTtl,
  type Connection,
  clearPrefix,
  connect,
  textOf,
} from "./connection.ts";

export type { AdapterOptions } from "./connection.ts";

/**
 * Counts hits across all servers. Each hit counts once, even if it is retried after a lost response. Give
 * independent limiters different prefixes; the default `prefix` is `rate-limit/`.
 */
export class KvorumRateLimitStore implements Store {
  readonly localKeys = false;
  readonly prefix: string;
  readonly #kv: Kvorum;
  readonly #connection: Connection<unknown>;
  #windowMs = 60_000;

  constructor(argument: AdapterArgument = {}) {
    this.#connection = connect("KvorumRateLimitStore", argument, "rate-limit/");
    this.prefix = this.#connection.prefix;
    this.#kv = this.#connection.kv;
  }

  init({ windowMs }: Pick<Options, "windowMs">): void {
    this.#windowMs = boundedTtl(windowMs);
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
    await clearPrefix(this.#connection, this.prefix);
  }

  /** Requests without a key share one count, as in the library's own store. */
  #name(key: string | null | undefined): string {
    const { warn } = this.#connection;
    const name = "KvorumRateLimitStore: key";
    if (key !== undefined && key !== null) return this.prefix + textOf(key, name, warn);
    warn(`${name} is ${key}, so all such requests share one count`);
    return this.prefix + key;
  }
}
