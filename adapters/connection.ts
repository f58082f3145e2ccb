import { type Addresses, Kvorum, KvorumError, type Operation } from "#client";

/** The server's limit for one request. */
const batchMax = 1_000;

/** The longest TTL that servers accept: 3,650 days. */
const ttlMsMax = 315_360_000_000;

export interface AdapterOptions {
  /** An existing client. Without one, the adapter creates a client from `urls`, as `new Kvorum` does. */
  readonly client?: Kvorum | undefined;
  readonly urls?: Addresses | undefined;
  /** Another name for `urls`. */
  readonly url?: Addresses | undefined;
  /** Default: the client's keyspace. */
  readonly keyspace?: string | undefined;
  /** The prefix of all keys. The adapter never reads, changes or clears a key outside it. */
  readonly prefix?: string | undefined;
}

/** The argument of an adapter's constructor: its options, a client, or addresses. */
export type AdapterArgument<Options = AdapterOptions> = Options | Kvorum | Addresses;

/** Without this, an address in the place of the options would silently select the default address. */
export function optionsOf<Options extends AdapterOptions>(
  argument: AdapterArgument<Options>,
): Partial<Options> & AdapterOptions {
  const isAddresses = typeof argument !== "object" || Array.isArray(argument) || "href" in argument;
  // Not `instanceof`: the client may come from the other module form.
  const options = isAddresses ? { urls: argument } : "txn" in argument ? { client: argument } : argument;
  return options as Partial<Options> & AdapterOptions;
}

/** A positive time in ms as a TTL that servers accept. */
export function boundedTtl(ms: number): number {
  return Math.min(Math.ceil(ms), ttlMsMax);
}

/** The options of a put for a cache's TTL in ms. Caches use 0 and `Infinity` for an item that never expires. */
export function cacheTtl(ms: number | undefined): { readonly ttl?: number } {
  return !ms || ms === Number.POSITIVE_INFINITY ? {} : { ttl: boundedTtl(ms) };
}

export function connect({ client, urls, url, keyspace }: AdapterOptions): Kvorum {
  if (client === undefined) return new Kvorum({ urls, url, keyspace });
  return keyspace === undefined ? client : client.keyspace(keyspace);
}

/**
 * Runs operations in batches. @throws KvorumError of the first that failed; others in its batch may have been applied
 */
export async function doAll<R>(kv: Kvorum, operations: readonly Operation<R>[]): Promise<readonly R[]> {
  const all: R[] = [];
  for (let at = 0; at < operations.length; at += batchMax) {
    for (const result of await kv.batch(operations.slice(at, at + batchMax))) {
      if (KvorumError.is(result)) throw result;
      all.push(result as R);
    }
  }
  return all;
}
