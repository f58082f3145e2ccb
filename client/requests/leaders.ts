import { getOrCreate } from "../base/maps.ts";
import { ReadSpreader, saturatedMsMax } from "../base/read-spreader.ts";
import { keepInRequest } from "../base/sharing.ts";
import { type RoutedShard, RouteTable } from "./route-table.ts";
import { jsonOf, type Reply } from "./transport/http.ts";

/** Routes are fetched only after this many calls, so that a short script sends only its own requests. */
const callsMin = 50;
/** A client that has been calling for `steadyMs` is no short script, and needs only this many. */
const steadyCallsMin = 4;
const steadyMs = 1_000;
/** Routes that may be outdated are fetched again after this long, plus 1 ms for each shard. */
const ageMsMin = 1_000;
/** Others are fetched this many times less often. Reads give no sign that a leader has moved. */
const freshFactor = 10;
/** Routes serve this many calls before a periodic refresh, which costs the servers as much as ten. */
const freshCallsMin = 500;
/** A saturated node may soon lose its leaders, so routes then count as outdated after this many calls. */
const saturatedCallsMin = 100;

/** Splits the path of a key request into the keyspace's path and the escaped key. */
const keyPath = /^(\/v1(?:\/ks\/[^/]+)?)\/kv\/(.*)/;
/** The same for a range and its start, and for a transaction or batch, whose path has no key. */
const rangePath = /^(\/v1(?:\/ks\/[^/]+)?)\/(?:txn$|batch$|(?:scan|count)\?(?:prefix|start)=([^&]*))/;

interface Keyspace {
  table?: RouteTable;
  /** Resolves when the latest request for routes has ended. */
  fetching?: Promise<void>;
  fetchedMs: number;
  /** The client's count of calls at that time. */
  fetchedCalls: number;
  isOutdated: boolean;
  /** A node has been saturated since the last request for routes. */
  isDoubtful?: boolean;
}

const unfetched = (): Keyspace => ({ fetchedMs: -Infinity, fetchedCalls: -Infinity, isOutdated: false });

/** What selects the address of a request. */
export interface Routed {
  readonly method?: string;
  readonly query?: Readonly<Record<string, unknown>> | undefined;
  /** The escaped path, starting with `/v1`. It may include a query. */
  readonly path: string;
  /** An escaped key of a transaction, or of a batch whose keys share a shard. */
  readonly routingKey?: string | undefined;
}

/** The address for one call. */
export interface Route {
  /** The index of the chosen replica's address; undefined if the client has none that it can reach. */
  readonly at: number | undefined;
  readonly shard: RoutedShard;
  readonly keyspace: Keyspace;
  /** Whether the call has one key and no lease. Otherwise it may involve other shards too. */
  readonly isForOneKey: boolean;
}

export interface LeadersOptions {
  readonly addresses: number;
  readonly nowMs: () => number;
  /** Makes one short attempt at the address with this index, or at the one that last succeeded. */
  readonly get: (path: string, at?: number) => Promise<Reply>;
}

/**
 * Finds the address of the node that leads a key's shard (ADR 24), or of a follower while that node is
 * saturated. This is only a hint, because every node forwards requests: no result depends on routes.
 */
export class Leaders {
  readonly #options: LeadersOptions;
  readonly #keyspaces = new Map<string, Keyspace>();
  /** The index of each reachable node's address, by the node's name. */
  readonly #addresses = new Map<string | null, number>();
  /** When the node at each address last said that it is saturated, unless it has recovered since. */
  readonly #saturatedMs = new Map<number, number>();
  readonly #spreader = new ReadSpreader<number>(
    (at, nowMs) => nowMs - (this.#saturatedMs.get(at) ?? -Infinity) < saturatedMsMax,
  );
  /** The number of addresses that may lead to a leader. They come first among the client's. */
  #count: number;
  #calls = 0;
  #firstCallMs: number | undefined;

  constructor(options: LeadersOptions) {
    this.#options = options;
    this.#count = options.addresses;
  }

  /**
   * @param names - the nodes at the client's first addresses. If there are none, it has only the given ones.
   */
  onDiscovered(names: readonly string[]): void {
    this.#count = names.length || this.#options.addresses;
    this.#addresses.clear();
    this.#saturatedMs.clear();
    for (const [at, name] of names.entries()) this.#addresses.set(name, at);
    for (const keyspace of this.#keyspaces.values()) keyspace.isOutdated = true;
  }

  /**
   * A range has a route only in a range keyspace. A transaction goes to the leader of its first key, which is
   * its home.
   * @returns undefined if the request names no key, or its keyspace's routes are not known
   */
  routeOf({ method, path, query, routingKey = "" }: Routed, nowMs: number): Route | undefined {
    if (this.#count === 1) return undefined;
    const forKey = keyPath.exec(path);
    const [, space, escaped = routingKey] = forKey ?? rangePath.exec(path) ?? [];
    if (space === undefined || !this.#countCalls(1, nowMs)) return undefined;
    const keyspace = this.#keyspaceOf(space, nowMs);
    const { table } = keyspace;
    if (forKey === null && table?.isHashed && !(routingKey && path.endsWith("/txn"))) return undefined;
    const shard = table?.shardOf(unescape(escaped));
    if (shard === undefined) return undefined;
    let at = this.#addresses.get(shard.leader);
    const mayUseFollower = method === "GET" && query?.["consistency"] !== "leader";
    if (mayUseFollower && at !== undefined && this.#spreader.diverts(at, nowMs)) {
      const followers = shard.voters.flatMap((name) =>
        name === shard.leader ? [] : (this.#addresses.get(name) ?? []),
      );
      at = this.#spreader.choose(at, followers, nowMs);
    }
    return { at, shard, keyspace, isForOneKey: forKey !== null && query?.["lease"] === undefined };
  }

  /** Learns from a response to a routed request whether its node is saturated. */
  onResponse({ keyspace }: Route, at: number, headers: Reply["headers"]): void {
    if (!headers.get("kvorum-saturated")) return void this.#saturatedMs.delete(at);
    this.#saturatedMs.set(at, this.#options.nowMs());
    keyspace.isDoubtful = true;
  }

  /** The routes for a batch, each of whose keys counts as a call. `table` changes with each refresh. */
  routesFor(space: string, keys: number): Readonly<Pick<Keyspace, "table" | "fetching">> {
    const nowMs = this.#options.nowMs();
    return this.#countCalls(keys, nowMs) ? this.#keyspaceOf(space, nowMs) : {};
  }

  /** @returns whether routes are worth their requests */
  #countCalls(calls: number, nowMs: number): boolean {
    this.#calls += calls;
    this.#firstCallMs ??= nowMs;
    return this.#calls >= (nowMs - this.#firstCallMs < steadyMs ? callsMin : steadyCallsMin);
  }

  /** Starts a refresh if one is due. */
  #keyspaceOf(space: string, nowMs: number): Keyspace {
    const keyspace = getOrCreate(this.#keyspaces, space, unfetched);
    const { table, fetchedMs, fetchedCalls, isOutdated, isDoubtful } = keyspace;
    const ages = (nowMs - fetchedMs) / (ageMsMin + (table?.size ?? 0));
    const calls = this.#calls - fetchedCalls;
    const isUrgent = isOutdated || (isDoubtful && calls >= saturatedCallsMin);
    if (isUrgent ? ages > 1 : ages > freshFactor && calls >= freshCallsMin) this.#refresh(space, keyspace);
    return keyspace;
  }

  /** Learns from a successful write, which only a leader serves. */
  onWritten({ shard, keyspace, isForOneKey }: Route, servedBy: string | null): void {
    if (!isForOneKey || servedBy === null || servedBy === shard.leader) return;
    shard.leader = servedBy;
    keyspace.isOutdated = true;
  }

  /** Avoids an address until the next refresh finds it reachable. */
  onUnreachable(at: number): void {
    this.#forget(at);
    for (const keyspace of this.#keyspaces.values()) keyspace.isOutdated = true;
  }

  #refresh(space: string, keyspace: Keyspace): void {
    const { get, nowMs } = this.#options;
    // A moved leader is no reason to doubt a known address, and many clients notice it at the same time.
    const known = keyspace.isOutdated || keyspace.isDoubtful ? [...this.#addresses.values()] : [];
    keyspace.fetchedMs = nowMs();
    keyspace.fetchedCalls = this.#calls;
    keyspace.isOutdated = false;
    keyspace.isDoubtful = false;
    keyspace.fetching = get(`${space}/routes`)
      .then((reply) => {
        // A node that is starting or stopping has no routes to give.
        keyspace.isOutdated ||= reply.status >= 500;
        if (reply.status !== 200) return;
        keyspace.table = new RouteTable(jsonOf(reply));
        if (this.#count === 1) return;
        for (let at = 0; at < this.#count; at++) if (!known.includes(at)) this.#identify(at);
      })
      .catch(() => {
        keyspace.isOutdated = true;
      });
    keepInRequest(() => delete keyspace.fetching);
  }

  #identify(at: number): void {
    this.#options.get("/readyz", at).then(
      ({ status, headers }) => {
        const name = headers.get("kvorum-served-by");
        this.#forget(at);
        if (status === 200 && name !== null) this.#addresses.set(name, at);
      },
      () => this.#forget(at),
    );
  }

  #forget(at: number): void {
    for (const [name, index] of this.#addresses) if (index === at) this.#addresses.delete(name);
  }
}
