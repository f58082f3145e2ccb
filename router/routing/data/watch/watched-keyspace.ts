import type { GroupId } from "#proto";
import type { RouteEntry } from "../../core/routes/route-map.ts";
import type { BaseWatch } from "./base-watch.ts";
import type { PollScope } from "./changes-poll.ts";
import { Feeds } from "./feeds.ts";

/** The watches of one keyspace in this process, and their feeds. */
export class WatchedKeyspace {
  readonly feeds: Feeds;
  readonly orderedFeeds: Feeds;
  readonly #scope: PollScope;
  readonly #watches = new Set<BaseWatch>();
  /** The layout that the watches have followed. */
  #layout: readonly RouteEntry[] | undefined;

  constructor(scope: PollScope) {
    this.#scope = scope;
    this.feeds = new Feeds(scope, false);
    this.orderedFeeds = new Feeds(scope, true);
    this.#layout = layoutOf(scope);
  }

  get watches(): ReadonlySet<BaseWatch> {
    return this.#watches;
  }

  add(watch: BaseWatch): void {
    this.#watches.add(watch);
    watch.feeds.add(watch);
  }

  delete(watch: BaseWatch): void {
    this.#watches.delete(watch);
    watch.feeds.delete(watch);
  }

  /** Most route changes concern leaders, replicas or other keyspaces, and cost the watches nothing. */
  followRoutes(): void {
    const layout = layoutOf(this.#scope);
    if (layout !== undefined && layout === this.#layout) return;
    this.#layout = layout;
    for (const watch of [...this.#watches]) watch.followRoutes();
    this.feeds.followRoutes();
    this.orderedFeeds.followRoutes();
  }

  followLeader(shard: GroupId): void {
    this.feeds.followLeader(shard);
    this.orderedFeeds.followLeader(shard);
  }
}

/**
 * The keyspace's shards, as a new array after each split or merge.
 * @returns undefined if the keyspace is deleted, or its routes have a gap
 */
function layoutOf({ context, routes }: PollScope): readonly RouteEntry[] | undefined {
  if (context.cache.keyspace(routes.descriptor.name) !== routes || !routes.isWhole) return undefined;
  return routes.sorted;
}
