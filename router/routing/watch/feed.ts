import type { Change, GroupId } from "#proto";
import type { Context } from "../calls/call.ts";
import { WheelTimer } from "../calls/timer-wheel.ts";
import type { KeyRange, KeyspaceRoutes } from "../routes/route-map.ts";
import { ChangesPoll, type PollResult } from "./changes-poll.ts";
import { hullOf, isInside } from "./selection.ts";

/** How long a replica may hold a poll. Short enough to notice soon if the replica has stopped receiving changes. */
const waitMs = 3_000;
const responseBytesMax = 1024 * 1024;
/** Minimum interval between polls. */
const pollIntervalMs = 10;
/** Minimum interval between clock bumps. Each one appends a no-op entry to the shard's log. */
const floorEveryMs = 250;

/** A watch's cursor that has caught up with the shard's history. */
export interface Subscriber {
  readonly range: KeyRange;
  readonly values: boolean;
  /**
   * Receives all changes in the feed's range that follow the feed's previous revision.
   * @param upTo - the feed's new revision
   */
  take(changes: readonly Change[], upTo: number): void;
  /** The feed has ended. The subscriber must continue by polling on its own. */
  dropped(): void;
}

/**
 * Tails a shard's history on behalf of all caught-up watches in this process, with one poll at a time, however many
 * subscribe.
 */
export class Feed extends WheelTimer {
  readonly #context: Context;
  readonly #routes: KeyspaceRoutes;
  readonly #shard: GroupId;
  readonly #ended: () => void;
  readonly #subscribers = new Set<Subscriber>();
  #upTo: number;
  #poll: ChangesPoll | undefined;
  /** The range of the current poll. */
  #range: KeyRange | undefined;
  #values = false;
  #sentAtMs = Number.NEGATIVE_INFINITY;
  /** When to request a no-op entry. Undefined if none is needed. */
  #floorAtMs: number | undefined;
  #lastFloorMs = Number.NEGATIVE_INFINITY;

  constructor(context: Context, routes: KeyspaceRoutes, shard: GroupId, upTo: number, ended: () => void) {
    super();
    this.#context = context;
    this.#routes = routes;
    this.#shard = shard;
    this.#upTo = upTo;
    this.#ended = ended;
  }

  /** Every change up to this revision has been passed to the subscribers. */
  get upTo(): number {
    return this.#upTo;
  }

  /** @param subscriber - must already have every change up to `upTo` */
  join(subscriber: Subscriber): void {
    this.#subscribers.add(subscriber);
    const isCovered = this.#range !== undefined && isInside(subscriber.range, this.#range);
    if (!isCovered || (subscriber.values && !this.#values)) this.#send();
  }

  leave(subscriber: Subscriber): void {
    this.#subscribers.delete(subscriber);
    if (this.#subscribers.size === 0) this.#end();
  }

  /** Advances an idle shard's clock to the present, by requesting a no-op entry. */
  bumpClock(): void {
    if (this.#floorAtMs !== undefined) return;
    const { clock, wheel } = this.#context;
    this.#floorAtMs = Math.max(clock.nowMs(), this.#lastFloorMs + floorEveryMs);
    // If no poll is in flight, the next one is due soon and will make the request.
    if (this.#poll !== undefined) wheel.set(this, this.#floorAtMs);
  }

  override run(): void {
    this.#send();
  }

  /** Starts a new poll. Cancelling the current one is safe, because polls do not change any key. */
  #send(): void {
    this.#poll?.cancel();
    const { clock, wheel } = this.#context;
    const nowMs = clock.nowMs();
    const floor = this.#floorAtMs !== undefined && this.#floorAtMs <= nowMs;
    if (floor) this.#lastFloorMs = nowMs;
    else if (this.#floorAtMs !== undefined) wheel.set(this, this.#floorAtMs);
    const subscribers = [...this.#subscribers];
    this.#range = subscribers.map((subscriber) => subscriber.range).reduce(hullOf);
    this.#values = subscribers.some((subscriber) => subscriber.values);
    this.#sentAtMs = nowMs;
    const params = {
      range: this.#range,
      log: this.#shard,
      after: { revision: this.#upTo, of: this.#shard },
      values: this.#values,
      floor,
      waitMs: floor ? 0 : waitMs,
      maxBytes: responseBytesMax,
    };
    this.#poll = new ChangesPoll(this.#context, this.#routes, this.#shard, params, (result) => {
      if (floor) this.#floorAtMs = undefined;
      this.#take(result);
    });
  }

  #take(result: PollResult): void {
    this.#poll = undefined;
    if (result.kind !== "changes") {
      const subscribers = [...this.#subscribers];
      this.#subscribers.clear();
      this.#end();
      for (const subscriber of subscribers) subscriber.dropped();
      return;
    }
    this.#upTo = Math.max(this.#upTo, result.upTo);
    for (const subscriber of [...this.#subscribers])
      if (this.#subscribers.has(subscriber)) subscriber.take(result.changes, this.#upTo);
    if (this.#poll === undefined && this.#subscribers.size > 0) this.#sendSoon();
  }

  /** Pacing lets a busy shard return more changes per response. */
  #sendSoon(): void {
    const { clock, wheel } = this.#context;
    const atMs = this.#sentAtMs + pollIntervalMs;
    if (clock.nowMs() < atMs) wheel.set(this, atMs);
    else this.#send();
  }

  #end(): void {
    this.#poll?.cancel();
    this.#poll = undefined;
    this.#context.wheel.clear(this);
    this.#ended();
  }
}

/** A cursor that has caught up with any replica is never this far behind a feed, in µs. */
const aheadMax = 10_000_000;

/** This process's feeds: one for each watched shard. */
export class Feeds {
  readonly #context: Context;
  readonly #feeds = new Map<GroupId, Feed>();

  constructor(context: Context) {
    this.#context = context;
  }

  /**
   * Subscribes to all changes after `upTo`.
   * @returns undefined if the shard's feed is already past that revision
   */
  join(routes: KeyspaceRoutes, shard: GroupId, upTo: number, subscriber: Subscriber): Feed | undefined {
    let feed = this.#feeds.get(shard);
    // A token can name any revision. A feed that started from a future revision must not block other watches.
    if (feed === undefined || feed.upTo > upTo + aheadMax) {
      const created = new Feed(this.#context, routes, shard, upTo, () => {
        if (this.#feeds.get(shard) === created) this.#feeds.delete(shard);
      });
      this.#feeds.set(shard, created);
      feed = created;
    }
    if (feed.upTo > upTo) return undefined;
    feed.join(subscriber);
    return feed;
  }
}
