import { callback, duration, flag, isFunction, name, value as unchecked } from "./arguments/arguments.ts";
import {
  type Fields,
  fields,
  is,
  isObject,
  nullable,
  once,
  rejectUndefined,
  type Table,
} from "./arguments/check.ts";
import { msOf } from "./arguments/duration.ts";
import { badAddress, badParameter } from "./base/errors.ts";
import type { Fetch, Seams } from "./base/seams.ts";
import type { TlsOptions } from "./base/tls.ts";
import type { Tracer } from "./base/tracer.ts";
import type { Duration } from "./base/types.ts";
import { Caller } from "./requests/caller.ts";
import {
  defaultFetch,
  defaultSeams,
  defaultUrls,
  defaultWarn,
  overFetch,
} from "./requests/transport/defaults.ts";
import { readVariable } from "./requests/transport/environment.ts";
import type { HttpFetch } from "./requests/transport/http.ts";
import type { TransportOptions } from "./requests/transport/node-transport.ts";
import { outsideTransaction } from "./transactions/outside-writes.ts";

const timeoutMsDefault = 10_000;

/** @inline */
type Address = string | { readonly href: string };
/** One or more addresses, each a URL or `host:port`. A string may hold several, separated by commas. */
export type Addresses = Address | readonly Address[];

/**
 * Options of `new Kvorum`. The addresses, the keyspace and the token have their defaults only if they are
 * left out: `undefined` is rejected, because it usually comes from a failed lookup.
 */
export interface KvorumOptions {
  /**
   * Addresses of any nodes or routers of one cluster, as an array or separated by commas. Default:
   * `KVORUM_URL`, then the page's origin in a browser, then `http://127.0.0.1:7401`.
   */
  readonly urls?: Addresses;
  /** Another name for `urls`. */
  readonly url?: Addresses;
  /** The keyspace of the client's keys, which must exist. Default: `default`. */
  readonly keyspace?: string;
  /**
   * The bearer token, or a function that is called for it before each request. An empty string sends none.
   * Default: `KVORUM_TOKEN`.
   */
  readonly token?: string | (() => string | Promise<string>);
  /** The default time limit for a call, including retries. Default: 10 s. */
  readonly timeout?: Duration | undefined;
  /** If false, each call makes one attempt at one address. Default: true. */
  readonly retry?: boolean | undefined;
  /** If false, concurrent calls do not share HTTP requests, nor watches connections. Default: true. */
  readonly batching?: boolean | undefined;
  /** If false, a key is not sent to its shard's leader, and `putMany` is slower. Default: true. */
  readonly leaderRouting?: boolean | undefined;
  /**
   * If true, calls go to the addresses that the nodes advertise, so that the client follows nodes that join
   * or leave. `urls` stay as the fallback. Default: false.
   */
  readonly discovery?: boolean | undefined;
  /**
   * Replaces the built-in transport, which is `node:http` in Node, and the global `fetch` elsewhere.
   */
  readonly fetch?: Fetch | undefined;
  /** The authorities and the client's certificate for TLS. Only in Node, and without `fetch`. */
  readonly tls?: TlsOptions | undefined;
  /** Traces calls, transactions and jobs: `openTelemetry()` of `kvorum/opentelemetry`. */
  readonly tracer?: Tracer | undefined;
  /** Replaces the clock, timers, randomness and the receiver of warnings. `kvorum/testing` uses this. */
  readonly seams?: Partial<Seams> | undefined;
}

const hook = nullable(callback);
const toggle = nullable(flag);
const seams: Table<Seams> = {
  fetch: hook,
  nowMs: hook,
  wallMs: hook,
  after: hook,
  soon: hook,
  onCallback: hook,
  workers: nullable(is("an object", isObject)),
  hex: hook,
  warn: hook,
};
const checkSeams = fields(seams);

function isTracer(value: unknown): boolean {
  return isObject(value) && isFunction(value["span"]) && isFunction(value["untraced"]);
}

const table: Table<KvorumOptions> = {
  // `addressesOf` checks the addresses.
  urls: unchecked,
  url: unchecked,
  keyspace: name,
  token: is(
    "a string or a function",
    (value) => typeof value === "string" || isFunction(value),
    (value) => (value === null || value === false || Number.isFinite(value) ? `${value}` : undefined),
  ),
  timeout: duration,
  retry: toggle,
  batching: toggle,
  leaderRouting: toggle,
  discovery: toggle,
  fetch: hook,
  // The transport checks the fields.
  tls: nullable(unchecked),
  tracer: nullable(is("the result of openTelemetry() of kvorum/opentelemetry", isTracer)),
  // An undefined `soon` has a meaning: it replaces the default.
  seams: nullable((value, own, warn) => {
    const known = checkSeams(value, own, warn) as Fields;
    return "soon" in (value as Fields) ? { soon: undefined, ...known } : known;
  }),
};

const checkOptions = fields(table, (known, given, own) => {
  if ("url" in known && "urls" in known) throw badParameter(`${own} needs url or urls, not both`);
  rejectUndefined(given, own, {
    token: 'use KVORUM_TOKEN; "" sends no token',
    keyspace: "use the default keyspace",
  });
  if (!("url" in known || "urls" in known))
    rejectUndefined(given, own, { url: "use KVORUM_URL", urls: "use KVORUM_URL" });
});

/**
 * @param surplus - a second argument of the constructor, as other clients take their options after the
 *   address
 * @throws KvorumError `bad_parameter`
 */
export function optionsOf(argument: Addresses | KvorumOptions | undefined, surplus: unknown): KvorumOptions {
  // Anything but an options object is an address, so that a wrong type fails and does not select the default
  // address.
  const given: Fields = isObject(argument) && !("href" in argument) ? argument : { urls: argument };
  const custom = (given["seams"] as Partial<Seams> | undefined)?.warn;
  const warn = asOwnCallback(once(typeof custom === "function" ? custom : defaultWarn));
  if (isObject(surplus) && Object.values(surplus).some((field) => field !== undefined))
    throw badParameter("Kvorum: there is no second argument; pass one object, as in { urls, token }");
  const options = checkOptions(given, "Kvorum: options", warn) as KvorumOptions;
  return { ...options, seams: { ...options.seams, warn } };
}

/** Whichever call happens to need such a callback, its writes are outside that call's transaction (R67). */
function asOwnCallback<Args extends unknown[], R>(run: (...args: Args) => R): (...args: Args) => R {
  return (...args) => outsideTransaction(() => run(...args));
}

/** What a client without the option `fetch` uses in Node. */
interface BuiltIn {
  readonly seams: Partial<Seams>;
  /** @throws KvorumError `bad_parameter` if the TLS options are invalid */
  transport(options: TransportOptions): HttpFetch;
}

let inNode: BuiltIn | undefined;

/** Only `node.ts` calls this, while it loads. */
export function setBuiltIn(builtIn: BuiltIn): void {
  inNode = builtIn;
}

export function callerFor({
  url,
  urls = url ?? defaultUrls(),
  token = readVariable("KVORUM_TOKEN"),
  ...options
}: KvorumOptions): Caller {
  const { batching = true, tls } = options;
  const simulated = options.seams?.fetch;
  const custom = options.fetch ?? simulated;
  const builtIn = custom ? undefined : inNode;
  if (tls !== undefined && !builtIn && !simulated)
    throw badParameter("Kvorum: options.tls needs Node and no option fetch; set TLS up in your fetch");
  const seams = { ...defaultSeams, ...builtIn?.seams, ...options.seams };
  const transport = custom
    ? overFetch(asOwnCallback(custom), !simulated)
    : builtIn?.transport({ tls, batching, nowMs: seams.nowMs });
  return new Caller({
    urls: addressesOf(urls),
    token: typeof token === "function" ? asOwnCallback(token) : () => token || undefined,
    timeoutMs: options.timeout === undefined ? timeoutMsDefault : msOf(options.timeout),
    retry: options.retry ?? true,
    seams,
    fetch: transport ?? defaultFetch,
    batching,
    leaderRouting: options.leaderRouting ?? true,
    discovery: options.discovery ?? false,
    tracer: options.tracer,
  });
}

/** @throws KvorumError `bad_parameter`, which is also a `TypeError` */
function addressesOf(urls: Addresses): string[] {
  const list = [urls].flat().map((url) => (typeof url === "string" ? url : url?.href));
  if (list.length === 0 || !list.every((url) => url && typeof url === "string"))
    throw badAddress("Kvorum: urls: an address is missing or not a string");
  return list
    .join()
    .split(",")
    .map((url, i) => {
      const whole = /^https?:/i.test(url.trim()) ? url : `http://${url.trim()}`;
      try {
        return new URL(whole).href.replace(/\/+$/, "");
      } catch {
        // The address is not shown, because it may hold a password.
        throw badAddress(`Kvorum: urls: address ${i + 1} is not a valid URL`);
      }
    });
}
