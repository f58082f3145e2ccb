import { type Change, decodeKey, type GroupId, type KeyRange } from "#proto";
import type { Context } from "../../core/calls/call.ts";
import type { KeyspaceRoutes } from "../../core/routes/route-map.ts";
import type { Poll, PollResult, PollScope } from "./changes-poll.ts";
import { type ClockFloors, Feed, type FeedOwner, type Subscriber } from "./feed.ts";
import { PollFilter } from "./poll-filter.ts";
import { coveringPrefix, RangeIndex } from "./range-index.ts";
import type { Selection } from "./selection.ts";
import { SharedStart } from "./shared-start.ts";

/**
 * The feeds of a keyspace poll again at once, up to `promptPollsMax` times in `pollIntervalMs`. Beyond that,
 * each polls once per interval, so that busy shards return larger responses.
 */
const pollIntervalMs = 10;
const promptPollsMax = 8;
/** A feed whose shard has not confirmed its revision gives way to a cursor that is this far behind, in µs. */
const aheadMicrosMax = 10_000_000;

/** What the feeds need from a watch. */
export interface Watcher {
  readonly selection: Selection;
  readonly cursors: readonly Subscriber[];
}

/** This process's feeds for one kind of watch in one keyspace, and the index of those watches by user key. */
export class Feeds implements FeedOwner {
  readonly context: Context;
  readonly routes: KeyspaceRoutes;
  /** The feeds serve ordered watches, and so have touches, commits and resolved times. */
  readonly isOrdered: boolean;
  readonly filter: PollFilter;
  readonly #feeds = new Map<GroupId, Feed>();
  readonly #starts = new Map<GroupId, SharedStart>();
  readonly #watchers = new RangeIndex<Watcher>();
  #interval = { endMs: Number.NEGATIVE_INFINITY, promptPolls: 0 };

  constructor({ context, routes }: PollScope, isOrdered: boolean) {
    this.context = context;
    this.routes = routes;
    this.isOrdered = isOrdered;
    this.filter = new PollFilter(context.clock, routes.descriptor.partition, () => this.#watchers.prefixes());
  }

  /** A watch must be added before any of its cursors joins a feed. */
  add(watcher: Watcher): void {
    const { ranges } = watcher.selection;
    this.#watchers.add(watcher, ranges);
    for (const range of ranges) this.filter.noteAdded(coveringPrefix(range));
  }

  delete(watcher: Watcher): void {
    this.#watchers.delete(watcher, watcher.selection.ranges);
    this.filter.noteDeleted();
  }

  /** Requests a revision that follows every write that the shard has acknowledged so far. */
  requestStart(shard: GroupId, range: KeyRange, done: (result: PollResult) => void): Poll {
    const start =
      this.#starts.get(shard) ??
      new SharedStart(this, shard, this.isOrdered, () => this.#starts.delete(shard));
    this.#starts.set(shard, start);
    return start.request(range, done);
  }

  /**
   * The revision of a shard's feed, if the shard had epoch `version` then. It precedes every write that
   * starts from now on, but may also precede some that are already acknowledged.
   */
  reachedRevision(shard: GroupId, version: number): number | undefined {
    const feed = this.#feeds.get(shard);
    return feed?.reachedVersion === version ? feed.upTo : undefined;
  }

  /** Subscribes to all changes after `upTo`. Returns undefined if the shard's feed is past that revision. */
  join(shard: GroupId, upTo: number, subscriber: Subscriber): Feed | undefined {
    const known = this.#feeds.get(shard);
    // A token can name any revision. A feed that started in the future must not block other watches.
    const isInFuture =
      known !== undefined && known.reachedVersion === undefined && known.upTo > upTo + aheadMicrosMax;
    const feed = known === undefined || isInFuture ? new Feed(this, shard, upTo) : known;
    if (feed.upTo > upTo) return undefined;
    this.#feeds.set(shard, feed);
    feed.join(subscriber);
    // The dropped subscribers run their watches, which must not happen while this one is joining.
    if (isInFuture) this.context.clock.soon(() => known.drop());
    return feed;
  }

  /** Must be called after the watches have matched their cursors to the routes. */
  followRoutes(): void {
    for (const feed of this.#feeds.values()) feed.followRoutes();
  }

  followLeader(shard: GroupId): void {
    this.#feeds.get(shard)?.followLeader();
  }

  /** @returns false unless the shard has a feed that accepts the bump */
  bumpClock(shard: GroupId, floors: ClockFloors): boolean {
    return this.#feeds.get(shard)?.bumpClock(floors) ?? false;
  }

  recipientsOf(feed: Feed, changes: readonly Change[]): ReadonlyMap<Subscriber, readonly Change[]> {
    const { partition } = this.routes.descriptor;
    const selected = new Map<Watcher, Change[]>();
    for (const change of changes) {
      for (const watcher of this.#watchers.find(decodeKey(change.key, partition))) {
        const earlier = selected.get(watcher);
        if (earlier === undefined) selected.set(watcher, [change]);
        else earlier.push(change);
      }
    }
    const recipients = new Map<Subscriber, readonly Change[]>();
    for (const [{ cursors }, own] of selected)
      for (const cursor of cursors) if (feed.has(cursor)) recipients.set(cursor, own);
    return recipients;
  }

  nextPollMs(lastMs: number): number {
    const nowMs = this.context.clock.nowMs();
    if (nowMs >= this.#interval.endMs) this.#interval = { endMs: nowMs + pollIntervalMs, promptPolls: 0 };
    this.#interval.promptPolls += 1;
    return this.#interval.promptPolls <= promptPollsMax ? nowMs : lastMs + pollIntervalMs;
  }

  ended(feed: Feed): void {
    if (this.#feeds.get(feed.shard) === feed) this.#feeds.delete(feed.shard);
  }
}
