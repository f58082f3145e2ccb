import type { Change, GroupId } from "#proto";
import type { Context } from "../calls/call.ts";
import { WheelTimer } from "../calls/timer-wheel.ts";
import type { KeyRange } from "../routes/route-map.ts";
import { Question, type Told } from "./changes-poll.ts";
import { hullOf, isInside } from "./selection.ts";

/** A replica may wait so long for a change, ms: short enough to notice soon when it hears of none any more. */
const waitMs = 3_000;
const answerBytesMax = 1024 * 1024;
/** Between two questions, ms. */
const paceMs = 10;
/** Idle shards are asked to move on at most so often, ms: each time is an entry in their logs. */
const floorEveryMs = 250;

/** One watch's part of a shard, level with the shard's history. */
export interface Follower {
  readonly range: KeyRange;
  readonly values: boolean;
  /**
   * All changes of the feed's range behind its last revision have come.
   * @param before - that revision
   */
  take(changes: readonly Change[], before: number): void;
  /** The feed has ended; whoever follows goes on by itself. */
  dropped(): void;
}

/**
 * Follows the head of a shard's history for all watches of this process that are level with it: one question at a
 * time, however many follow.
 */
export class Feed extends WheelTimer {
  readonly #context: Context;
  readonly #keyspace: number;
  readonly #shard: GroupId;
  readonly #ended: () => void;
  readonly #followers = new Set<Follower>();
  #upTo: number;
  #question: Question | undefined;
  /** What the question is about. */
  #range: KeyRange | undefined;
  #values = false;
  #askedAtMs = Number.NEGATIVE_INFINITY;
  /** When the shard is to be asked to move on; undefined when it need not. */
  #floorAtMs: number | undefined;
  #lastFloorMs = Number.NEGATIVE_INFINITY;

  constructor(context: Context, keyspace: number, shard: GroupId, upTo: number, ended: () => void) {
    super();
    this.#context = context;
    this.#keyspace = keyspace;
    this.#shard = shard;
    this.#upTo = upTo;
    this.#ended = ended;
  }

  /** All changes up to this revision have been handed on. */
  get upTo(): number {
    return this.#upTo;
  }

  /** @param follower - has all changes up to this feed's last revision, or more */
  join(follower: Follower): void {
    this.#followers.add(follower);
    const isCovered = this.#range !== undefined && isInside(follower.range, this.#range);
    if (!isCovered || (follower.values && !this.#values)) this.#ask();
  }

  leave(follower: Follower): void {
    this.#followers.delete(follower);
    if (this.#followers.size === 0) this.#end();
  }

  /** Has an idle shard's revisions move on to now. */
  raise(): void {
    if (this.#floorAtMs !== undefined) return;
    const { clock, wheel } = this.#context;
    this.#floorAtMs = Math.max(clock.nowMs(), this.#lastFloorMs + floorEveryMs);
    // Without a question the next one is due soon, and sees to it.
    if (this.#question !== undefined) wheel.set(this, this.#floorAtMs);
  }

  override run(): void {
    this.#ask();
  }

  /** Anew, whatever is being asked: questions change nothing. */
  #ask(): void {
    this.#question?.cancel();
    const { clock, wheel } = this.#context;
    const nowMs = clock.nowMs();
    const floor = this.#floorAtMs !== undefined && this.#floorAtMs <= nowMs;
    if (floor) this.#lastFloorMs = nowMs;
    else if (this.#floorAtMs !== undefined) wheel.set(this, this.#floorAtMs);
    const followers = [...this.#followers];
    this.#range = followers.map((follower) => follower.range).reduce(hullOf);
    this.#values = followers.some((follower) => follower.values);
    this.#askedAtMs = nowMs;
    const wish = {
      range: this.#range,
      after: { revision: this.#upTo, of: this.#shard },
      values: this.#values,
      floor,
      waitMs: floor ? 0 : waitMs,
      maxBytes: answerBytesMax,
    };
    this.#question = new Question(this.#context, this.#keyspace, this.#shard, wish, (told) => {
      if (floor) this.#floorAtMs = undefined;
      this.#take(told);
    });
  }

  #take(told: Told): void {
    this.#question = undefined;
    if (told.kind !== "changes") {
      const followers = [...this.#followers];
      this.#followers.clear();
      this.#end();
      for (const follower of followers) follower.dropped();
      return;
    }
    const before = this.#upTo;
    this.#upTo = Math.max(before, told.upTo);
    for (const follower of [...this.#followers])
      if (this.#followers.has(follower)) follower.take(told.changes, before);
    if (this.#question === undefined && this.#followers.size > 0) this.#askSoon();
  }

  /** A busy shard has more to tell at once after a moment. */
  #askSoon(): void {
    const { clock, wheel } = this.#context;
    const atMs = this.#askedAtMs + paceMs;
    if (clock.nowMs() < atMs) wheel.set(this, atMs);
    else this.#ask();
  }

  #end(): void {
    this.#question?.cancel();
    this.#question = undefined;
    this.#context.wheel.clear(this);
    this.#ended();
  }
}

/** Nobody who has heard all from some replica is so far behind a feed, µs. */
const aheadMax = 10_000_000;

/** The feeds of this process: one for each shard that somebody watches. */
export class Feeds {
  readonly #context: Context;
  readonly #feeds = new Map<GroupId, Feed>();

  constructor(context: Context) {
    this.#context = context;
  }

  /**
   * Has `follower` hear of all changes behind `upTo`.
   * @returns undefined when the shard's feed is further on already
   */
  join(keyspace: number, shard: GroupId, upTo: number, follower: Follower): Feed | undefined {
    let feed = this.#feeds.get(shard);
    // A token may name any revision. Who has come from one that no shard has reached must not hold up the others.
    if (feed === undefined || feed.upTo > upTo + aheadMax) {
      const made = new Feed(this.#context, keyspace, shard, upTo, () => {
        if (this.#feeds.get(shard) === made) this.#feeds.delete(shard);
      });
      this.#feeds.set(shard, made);
      feed = made;
    }
    if (feed.upTo > upTo) return undefined;
    feed.join(follower);
    return feed;
  }
}
