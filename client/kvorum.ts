import { type Admin, adminOf } from "./admin.ts";
import { type BatchResults, runBatch } from "./batch.ts";
import { Caller, type CallerOptions } from "./caller.ts";
import { anyValue, type Codec } from "./codec.ts";
import { defaultSeams, defaultToken, defaultUrls } from "./defaults.ts";
import { msOf } from "./duration.ts";
import { acquireLock } from "./lock.ts";
import type { Operation } from "./operations.ts";
import type { Fetch, Seams } from "./seams.ts";
import type { Space } from "./space.ts";
import { runTransaction, type Transaction, type TransactionResult } from "./transaction.ts";
import { TypedKeys } from "./typed-keys.ts";
import type { Duration, Key, Keys, Lock, LockOptions, Read, Value, Write } from "./types.ts";

const timeoutMsDefault = 10_000;

/** A URL or `host:port`. A string may hold several, separated by commas. */
type Address = string | { readonly href: string };
export type Addresses = Address | readonly Address[];

export interface KvorumOptions {
  /**
   * Of any nodes or routers of one cluster, in a list or with commas between. Without it `KVORUM_URL`, in a page where the
   * page came from, else `http://127.0.0.1:7401`.
   */
  readonly urls?: Addresses | undefined;
  /** Another name for `urls`. */
  readonly url?: Addresses | undefined;
  /** `default` unless said. */
  readonly keyspace?: string | undefined;
  /** Where the cluster asks for one: the token, or what is asked for it before each request. `KVORUM_TOKEN` unless said. */
  readonly token?: string | (() => string | Promise<string>) | undefined;
  /** For a call with all its attempts, unless that says otherwise; 10 s. */
  readonly timeout?: Duration | undefined;
  /** false: each call is one attempt at one address. */
  readonly retry?: boolean | undefined;
  readonly fetch?: Fetch | undefined;
  /** Time and chance, where they are not real: `kvorum/testing` hands them in. */
  readonly seams?: Partial<Seams> | undefined;
}

/** Who asks, for clients that were made from another. */
const callers = new WeakMap<KvorumOptions, Caller>();

/**
 * A client of a Kvorum cluster, for Node and browsers. It opens nothing: the first call does.
 *
 * Every call ends by its timeout; until then it goes from address to address. Writes go out under an id, so that they are
 * done once, however often they had to be sent.
 */
export class Kvorum extends TypedKeys<Value> {
  readonly #options: KvorumOptions;
  readonly #space: Space;
  #admin: Admin | undefined;

  /**
   * @param options - or the addresses alone
   * @throws TypeError if an address is invalid, or the list is empty
   */
  constructor(options: Addresses | KvorumOptions = {}) {
    const all = isAddresses(options) ? { urls: options } : options;
    const { keyspace = "default" } = all;
    const caller = callers.get(all) ?? callerFor(all);
    const path = keyspace === "default" ? "/v1" : `/v1/ks/${encodeURIComponent(keyspace)}`;
    const space = { caller, path };
    super(space, "", anyValue);
    this.#options = all;
    this.#space = space;
  }

  /** Nodes, shards, keyspaces and settings of the cluster. */
  get admin(): Admin {
    this.#admin ??= adminOf(this.#space.caller);
    return this.#admin;
  }

  /** The same cluster, another keyspace. */
  keyspace(name: string): Kvorum {
    const options = { ...this.#options, keyspace: name };
    callers.set(options, this.#space.caller);
    return new Kvorum(options);
  }

  /**
   * The keys that begin with `prefix`, which is left out of them. With a codec their values are of one type:
   * `kv.at("users/", json(User))`.
   */
  at(prefix: string): Keys<Value>;
  at<T>(prefix: string, codec: Codec<T>): Keys<T>;
  at(prefix: string, codec: Codec<Value> = anyValue): Keys<Value> {
    return new TypedKeys(this.#space, prefix, codec);
  }

  /**
   * Up to 1,000 operations in one request, each on its own: results are in their place, or the `KvorumError` that one
   * failed with.
   */
  batch<const Ops extends readonly Operation<unknown>[]>(
    operations: Ops,
    options?: Omit<Write, "ttl"> & Read,
  ): Promise<BatchResults<Ops>> {
    return runBatch(this.#space, operations, options);
  }

  /**
   * Does `then` where all conditions hold, else `else`: as one, or not at all.
   * @throws KvorumError `cross_shard` where the keys are not in one shard: give them the same `{tag}`
   */
  txn<
    const Then extends readonly Operation<unknown>[] = [],
    const Else extends readonly Operation<unknown>[] = [],
  >(
    transaction: Transaction<Then, Else>,
    options?: Omit<Write, "ttl">,
  ): Promise<TransactionResult<Then, Else>> {
    return runTransaction(this.#space, transaction, options);
  }

  /**
   * What one process at a time may have: `await using lock = await kv.lock("jobs/nightly", { ttl: "10s" })`. Whoever waits
   * takes it as soon as it is free, in no order.
   * @throws KvorumError `conflict` where others have it for longer than `wait`
   */
  lock(key: Key, options: LockOptions): Promise<Lock> {
    return acquireLock(this.#space.caller, this, key, options);
  }
}

function callerFor({
  url,
  urls = url ?? defaultUrls(),
  token = defaultToken(),
  ...options
}: KvorumOptions): Caller {
  const seams = { ...defaultSeams, ...options.seams };
  return new Caller({
    urls: addressesOf(urls),
    token: typeof token === "function" ? token : () => token,
    timeoutMs: options.timeout === undefined ? timeoutMsDefault : msOf(options.timeout),
    retry: options.retry ?? true,
    seams,
    fetch: (options.fetch ?? seams.fetch) as CallerOptions<Response>["fetch"],
    newHeaders: (init) => new Headers(init),
  });
}

/** Anything but an options object, so that an argument of a wrong type fails and does not select the default address. */
function isAddresses(options: Addresses | KvorumOptions): options is Addresses {
  return typeof options !== "object" || Array.isArray(options) || "href" in options;
}

/** @throws TypeError */
function addressesOf(urls: Addresses): string[] {
  const list = [urls].flat().map((url) => (typeof url === "string" ? url : url?.href));
  if (list.length === 0 || !list.every(Boolean)) throw new TypeError("an address is missing or not a string");
  return list
    .join()
    .split(",")
    .map((url) =>
      new URL(/^https?:/i.test(url.trim()) ? url : `http://${url.trim()}`).href.replace(/\/+$/, ""),
    );
}
