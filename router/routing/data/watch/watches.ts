import { type Code, equalBytes, type KeyspaceDescriptor, progressEveryMs, systemKeyspace } from "#proto";
import type { Context } from "../../core/calls/call.ts";
import { originOf } from "../../core/routes/origin.ts";
import type { KeyRange, KeyspaceRoutes } from "../../core/routes/route-map.ts";
import type { BaseWatch, WatchListener } from "./base-watch.ts";
import { ClockBumps } from "./ordered/clock-bumps.ts";
import { type OrderedSpec, OrderedWatch } from "./ordered/ordered-watch.ts";
import { decodeOrderedToken, endOfTime, type OrderedPosition } from "./ordered/position.ts";
import { Selection } from "./selection.ts";
import { type DecodedToken, decodeToken, isOutdatedToken, mayBeTruncated } from "./token.ts";
import { Watch, type WatchStart } from "./watch.ts";
import { WatchedKeyspace } from "./watched-keyspace.ts";

/**
 * Ordered watches share `max_inflight_bytes` for the changes that they hold back (R41), in at least this many
 * parts.
 */
const sharesMin = 4;

export interface WatchIntent {
  readonly keyspace: string;
  /** Ranges of user keys; at least one. */
  readonly ranges: readonly KeyRange[];
  /** Whether put events carry their values. */
  readonly values: boolean;
  /**
   * A token to resume after. Without one, the watch delivers every write that starts after its first event,
   * and none that was acknowledged before this request.
   */
  readonly from?: string;
  /** An alternative to `from`: resumes after this revision, on every shard, or after this commit time. */
  readonly after?: number;
  /** Deliver the current values first. Ignored when resuming. */
  readonly initial: boolean;
  /** Timeout for the first event. */
  readonly timeoutMs: number;
  /** Delivers whole transactions in commit order (R79). `progressMs` shortens the idle progress interval. */
  readonly ordered?: { readonly progressMs?: number | undefined } & Pick<OrderedSpec, "paceMs">;
}

interface Rejection {
  readonly code: Code;
  readonly detail: string;
}

const badToken: Rejection = {
  code: "bad_parameter",
  detail: "the token is not valid for a watch on these keys",
};
const otherHistory: Rejection = {
  code: "compacted",
  detail: "the token was issued before a recovery, by another cluster, or for a keyspace that was deleted",
};
const outdatedToken: Rejection = {
  code: "compacted",
  detail: "the token was issued by a release before 0.9.0",
};
const truncatedKey: Rejection = {
  code: "compacted",
  detail: "the initial state was interrupted at a key that is too long for a token",
};

/** All watches of this process. */
export class Watches {
  readonly #context: Context;
  readonly #bumps = new ClockBumps();
  readonly #keyspaces = new Map<KeyspaceRoutes, WatchedKeyspace>();
  readonly #ordered = new Set<BaseWatch>();

  constructor(context: Context) {
    this.#context = context;
    context.cache.onChange(() => {
      for (const keyspace of [...this.#keyspaces.values()]) keyspace.followRoutes();
    });
    context.cache.onLeaderChange((shard) => {
      for (const keyspace of this.#keyspaces.values()) keyspace.followLeader(shard);
    });
  }

  start(routes: KeyspaceRoutes, intent: WatchIntent, listener: WatchListener): void {
    const keyspace = this.#keyspaces.get(routes) ?? new WatchedKeyspace({ context: this.#context, routes });
    const watch = this.#create(keyspace, intent, listener);
    if ("code" in watch) return listener.ended(watch.code, watch.detail);
    this.#keyspaces.set(routes, keyspace);
    keyspace.add(watch);
    if (intent.ordered !== undefined) this.#ordered.add(watch);
    listener.started(watch);
    watch.followRoutes();
  }

  #create(keyspace: WatchedKeyspace, intent: WatchIntent, listener: WatchListener): BaseWatch | Rejection {
    const { routes } = keyspace.feeds;
    const { descriptor } = routes;
    const { values, initial, timeoutMs, ordered, from: token, after } = intent;
    const selection = new Selection(descriptor, intent.ranges);
    const origin = originOf(this.#context.cache.clusterId, descriptor);
    const spec = { selection, origin, values, initial, timeoutMs };
    const closed = (): void => {
      keyspace.delete(watch);
      if (keyspace.watches.size === 0) this.#keyspaces.delete(routes);
      this.#ordered.delete(watch);
    };
    const scope = { context: this.#context, routes, closed };
    let watch: BaseWatch;
    if (ordered === undefined) {
      if (token !== undefined && isOutdatedToken(token)) return outdatedToken;
      const from =
        token === undefined ? positionAfter(after) : this.#check(decodeToken(token), descriptor, selection);
      if (from !== undefined && "code" in from) return from;
      if (token !== undefined && mayBeTruncated(token)) return truncatedKey;
      watch = new Watch({ ...scope, feeds: keyspace.feeds }, { ...spec, from }, listener);
      return watch;
    }
    const from = this.#orderedStart(intent, descriptor, selection);
    if (from !== undefined && "code" in from) return from;
    const share = (): number => this.#context.inFlight.limits.bytes / Math.max(sharesMin, this.#ordered.size);
    const progressMs = Math.min(ordered.progressMs ?? progressEveryMs, progressEveryMs);
    watch = new OrderedWatch(
      { ...scope, feeds: keyspace.orderedFeeds, bumps: this.#bumps, heldBytesMax: share },
      { ...spec, from, isToken: token !== undefined, progressMs, paceMs: ordered.paceMs },
      listener,
    );
    return watch;
  }

  #orderedStart(
    { from, after }: WatchIntent,
    keyspace: KeyspaceDescriptor,
    selection: Selection,
  ): OrderedPosition | Rejection | undefined {
    if (from !== undefined) return this.#check(decodeOrderedToken(from), keyspace, selection);
    if (after === undefined) return undefined;
    if (after < (keyspace.recoveredMicros ?? 0))
      return { code: "compacted", detail: "the time precedes a recovery of the keyspace" };
    return { last: endOfTime(after), readyMicros: 0 };
  }

  /**
   * A token from another history is `compacted`, not a bad parameter: the client did nothing wrong, and
   * clients react to that code by reading the current state (R27, R43).
   */
  #check<Token extends Pick<DecodedToken, "origin" | "selection">>(
    token: Token | undefined,
    descriptor: KeyspaceDescriptor,
    selection: Selection,
  ): Token | Rejection {
    if (token === undefined) return badToken;
    const { origin } = token;
    const { cache } = this.#context;
    const isOrigin = (keyspace: KeyspaceDescriptor): boolean =>
      originOf(cache.clusterId, keyspace) === origin;
    if (origin !== undefined && !isOrigin(descriptor))
      return cache.keyspaces().some((other) => isOrigin(other.descriptor)) ? badToken : otherHistory;
    if (!equalBytes(token.selection, selection.fingerprint)) return badToken;
    // Its revisions prove nothing: nodes that the recovery left behind may have issued later ones.
    return origin === undefined && descriptor.recoveredMicros !== undefined ? otherHistory : token;
  }

  /** Ends all watches but those of the internal keyspace. */
  interrupt(detail: string): void {
    for (const [{ descriptor }, { watches }] of [...this.#keyspaces])
      if (descriptor.name !== systemKeyspace)
        for (const watch of [...watches]) watch.fail("unavailable", detail);
  }

  close(detail: string): void {
    const all = [...this.#keyspaces.values()].flatMap(({ watches }) => [...watches]);
    for (const watch of all) watch.fail("unavailable", detail);
    this.#bumps.close();
  }
}

function positionAfter(revision: number | undefined): WatchStart | undefined {
  return revision === undefined ? undefined : { position: { floor: revision, shardPositions: new Map() } };
}
