import { type Addresses, Kvorum } from "#client";
import {
  type AdapterAccess,
  adapterAccess,
  badParameter,
  type Check,
  fields,
  ignore,
  is,
  isObject,
  mismatch,
  rejectUndefined,
  type Warn,
} from "#client/internal";

/** The longest TTL that servers accept: 3,650 days. */
const ttlMsMax = 315_360_000_000;

export interface AdapterOptions {
  /** An existing client. Without one, the adapter creates a client from `urls`, as `new Kvorum` does. */
  readonly client?: Kvorum;
  readonly urls?: Addresses;
  /** Another name for `urls`. */
  readonly url?: Addresses;
  /** Default: the client's keyspace. */
  readonly keyspace?: string;
  /** The prefix of all keys. The adapter never reads, changes or clears a key outside it. */
  readonly prefix?: string;
}

/** The argument of an adapter's constructor: its options, a client, or addresses. */
export type AdapterArgument<Options = AdapterOptions> = Options | Kvorum | Addresses;

export interface Connection<Options> extends AdapterAccess {
  readonly kv: Kvorum;
  readonly prefix: string;
  readonly options: Partial<Options>;
}

const defaults = {
  client: "create a client",
  keyspace: "use the client's keyspace",
  prefix: "use the adapter's default",
};

/** The client checks these. */
const passed: Check = (value) => value;
const isClient = (value: unknown): value is Kvorum => isObject(value) && typeof value["txn"] === "function";

const checkClient = is(
  "a Kvorum client of the adapter's release",
  (value) => isObject(value) && adapterAccess in value,
);

/**
 * A number is accepted as its digits. Anything else would give unrelated items one key, such as
 * `[object Object]`.
 */
const checkText = is(
  "a string",
  (value) => typeof value === "string",
  (value) => (Number.isFinite(value) || typeof value === "bigint" ? `${value}` : undefined),
);

/**
 * Checks the argument of an adapter's constructor, and creates a client unless it has one.
 * @param own - checks of the adapter's own options
 * @throws KvorumError `bad_parameter`
 */
export function connect<Options extends AdapterOptions>(
  adapter: string,
  args: readonly [argument?: AdapterArgument<Options>],
  defaultPrefix: string,
  own: Readonly<Record<string, Check>> = {},
): Connection<Options> {
  // Only a missing argument selects the defaults. An undefined one is rejected (R66).
  const [argument] = args.length === 0 ? [{}] : args;
  // Anything but options or a client is an address, so that a wrong type fails and does not select the
  // default address.
  const isAddresses = !isObject(argument) || "href" in argument;
  // Not `instanceof`: the client may come from the other module form.
  const given = isAddresses ? { urls: argument } : isClient(argument) ? { client: argument } : argument;
  const options = given as object as Partial<Options> & AdapterOptions;
  const { client } = options;
  const name = `${adapter}: options`;
  rejectUndefined(options, name, defaults);
  if (client !== undefined) checkClient(client, `${name}.client`, ignore);
  const addresses = Object.entries(options).filter(([field]) => field === "urls" || field === "url");
  const kv = inKeyspace(client ?? new Kvorum(Object.fromEntries(addresses)), options.keyspace);
  const access = (kv as Kvorum & { readonly [adapterAccess]: AdapterAccess })[adapterAccess];
  const table = {
    client: passed,
    urls: passed,
    url: passed,
    keyspace: passed,
    prefix: checkText,
    ...own,
  };
  const { prefix = defaultPrefix } = fields(table)(options, name, access.warn) as AdapterOptions;
  return { ...access, kv, prefix, options };
}

function inKeyspace(client: Kvorum, keyspace: string | undefined): Kvorum {
  return keyspace === undefined ? client : client.keyspace(keyspace);
}

/**
 * Checks a library's key, before a prefix hides its type.
 * @throws KvorumError `bad_parameter`
 */
export function textOf(key: unknown, name: string, warn: Warn): string {
  return checkText(key, name, warn) as string;
}

/**
 * The range of an adapter's keys, in order to delete them. An empty prefix may come from an empty variable.
 * @throws KvorumError `bad_parameter`
 */
export function rangeToClear(prefix: string): { readonly prefix: string } {
  if (prefix !== "") return { prefix };
  throw badParameter(
    "the adapter's prefix is empty, so clearing it would delete every key of the keyspace; give it a " +
      "prefix, or call kv.deleteRange({ all: true })",
  );
}

/** A positive time in ms as a TTL that servers accept. */
export function boundedTtl(ms: number): number {
  return Math.min(Math.ceil(ms), ttlMsMax);
}

/**
 * The options of a put for a cache's TTL. Caches use 0 and `Infinity` for an item that never expires.
 * @throws KvorumError `bad_parameter` for a TTL such as `"1h"`, which would otherwise mean the same
 */
export function cacheTtl(ttl: unknown, unitMs = 1): { readonly ttl?: number } {
  const isNumeric = typeof ttl === "number" || typeof ttl === "string" || !ttl;
  const ms = isNumeric ? Number(ttl ?? 0) * unitMs : Number.NaN;
  if (Number.isNaN(ms)) mismatch("ttl", `a number of ${unitMs === 1 ? "milliseconds" : "seconds"}`, ttl);
  return ms === 0 || ms === Number.POSITIVE_INFINITY ? {} : { ttl: boundedTtl(ms) };
}
