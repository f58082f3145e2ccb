import { type Change, type Code, type GroupId, inRange, type Position } from "#proto";
import type { Context } from "../calls/call.ts";
import type { KeyRange } from "../routes/route-map.ts";
import { ChangesPoll, type PollResult } from "./changes-poll.ts";
import type { Feed, Feeds, Subscriber } from "./feed.ts";
import type { ShardPosition } from "./position.ts";

/** Size limit of a response to a cursor's own poll. */
const responseBytesMax = 64 * 1024;
/** How long the next poll waits if the last one made no progress. */
const waitMs = 100;

/** What a cursor needs from its watch. */
export interface CursorOwner {
  readonly context: Context;
  readonly feeds: Feeds;
  /** The keyspace id. */
  readonly keyspace: number;
  readonly values: boolean;
  /** Backpressure: the client accepts no events at present. */
  readonly isFull: boolean;
  /** An event is waiting for other shards' revisions to advance. */
  readonly isBlocked: boolean;
  /** @param key - encoded */
  wants(key: Uint8Array): boolean;
  /** The revision that the watch's resume token records for a shard, if any. */
  resumedAt(shard: GroupId): number | undefined;
  /** Called when there may be something to deliver or to request. */
  advance(): void;
  fail(code: Code, detail: string): void;
}

/** Where a cursor starts. */
export interface CursorStart {
  readonly after: Position;
  /**
   * The position is the token's low watermark: the token has no mark for this shard, but may have one for an ancestor.
   */
  readonly isFloor: boolean;
}

/**
 * A watch's position in one shard's history. The cursor polls on its own until it has caught up, then subscribes to the
 * shard's shared feed. If it cannot keep up, it unsubscribes and polls again from where it stopped.
 */
export class ShardCursor implements ShardPosition, Subscriber {
  readonly shard: GroupId;
  readonly range: KeyRange;
  readonly #owner: CursorOwner;
  #upTo: number;
  /** The shard that `#upTo` refers to, if that shard was merged into this one. */
  #of: GroupId | undefined;
  #isFloor: boolean;
  #lastDelivered = 0;
  /** Changes up to this revision are not delivered. */
  #skipped = 0;
  /** The shard has confirmed that its history reaches back to the cursor's start. */
  #hasStarted = false;
  /** The last response came from the cursor's own shard, not from an ancestor. */
  #isOwn = false;
  /** The cursor starts at the present, and has not yet learned that revision. */
  #isFromNow: boolean;
  /** Buffered changes. Those from `#at` on are undelivered; after them, the cursor is at `#bufferEnd`. */
  #changes: readonly Change[] = [];
  #at = 0;
  #bufferEnd = 0;
  #feed: Feed | undefined;
  #poll: ChangesPoll | undefined;
  /** The last poll reached the head of the history. */
  #mayFollow = false;
  #waitMs = 0;
  /** No change after this revision is delivered. */
  #limit = Number.POSITIVE_INFINITY;
  /** Set while the next changes are in the history of a parent shard, up to the split at revision `at`. */
  #before: { readonly group: GroupId; readonly at: number } | undefined;

  /** @param start - absent to start at the present */
  constructor(owner: CursorOwner, shard: GroupId, range: KeyRange, start?: CursorStart) {
    this.shard = shard;
    this.range = range;
    this.#owner = owner;
    this.#isFromNow = start === undefined;
    this.#upTo = start?.after.revision ?? 0;
    this.#of = start?.after.of;
    this.#isFloor = start?.isFloor ?? false;
  }

  get values(): boolean {
    return this.#owner.values;
  }

  get hasStarted(): boolean {
    return this.#hasStarted;
  }

  get upTo(): number {
    return this.isCaughtUp ? Math.max(this.#upTo, this.#feed?.upTo ?? 0) : this.#upTo;
  }

  get lastDelivered(): number {
    return this.#lastDelivered;
  }

  get mayReadParent(): boolean {
    return !this.#isOwn;
  }

  /** Where a replacement cursor would start. Undefined means at the present. */
  get rest(): CursorStart | undefined {
    return this.#isFromNow ? undefined : { after: this.#position, isFloor: this.#isFloor };
  }

  get #position(): Position {
    const revision = this.upTo;
    return this.#of === undefined ? { revision } : { revision, of: this.#of };
  }

  /** Skips changes up to `revision`, which precede the start of the watch. */
  skip(revision: number): void {
    this.#skipped = revision;
  }

  /** The next change to deliver. */
  get next(): Change | undefined {
    return this.#changes[this.#at];
  }

  /** Marks `next` as delivered. */
  shift(): void {
    const change = this.next;
    if (change === undefined) return;
    this.#at += 1;
    this.#lastDelivered = change.revision;
    this.#updateUpTo();
  }

  /** The cursor is below its limit, but has no subscription, no poll and no buffered change. */
  get isIdle(): boolean {
    const isBusy = this.#feed !== undefined || this.#poll !== undefined || this.next !== undefined;
    return !isBusy && this.#upTo < this.#limit;
  }

  get isPolling(): boolean {
    return this.#poll !== undefined;
  }

  /** The cursor is subscribed to the feed and has nothing left to deliver. */
  get isCaughtUp(): boolean {
    return this.#feed !== undefined && this.next === undefined;
  }

  /** The cursor holds a response of its own in memory, or is waiting for one. */
  get isReading(): boolean {
    return this.#poll !== undefined || (this.#feed === undefined && this.next !== undefined);
  }

  /** Delivers nothing after `revision`, which must not be below `upTo`. */
  limitTo(revision: number): void {
    const mayFollow = this.#mayFollow;
    this.#upTo = this.upTo;
    this.#poll?.cancel();
    this.#poll = undefined;
    this.#leave();
    this.#limit = revision;
    this.#waitMs = 0;
    this.#mayFollow = mayFollow;
  }

  /** Records that initial-state rows were delivered as of `revision`, the cursor's limit. */
  recordDelivered(revision: number): void {
    this.#lastDelivered = revision;
  }

  /** Subscribes to the feed if the cursor has caught up with it. */
  follow(): void {
    if (!this.#mayFollow || this.#limit < Number.POSITIVE_INFINITY) return;
    const { feeds, keyspace } = this.#owner;
    this.#feed = feeds.join(keyspace, this.shard, this.#upTo, this);
    this.#mayFollow = this.#feed !== undefined;
  }

  /** Starts a poll of its own. */
  read(): void {
    const { context, keyspace, values } = this.#owner;
    const before = this.#before;
    const until = before?.at ?? this.#limit;
    const params = {
      range: this.range,
      ...(this.#isFromNow ? {} : { after: this.#position }),
      ...(until === Number.POSITIVE_INFINITY ? {} : { until }),
      values,
      floor: false,
      waitMs: this.#waitMs,
      maxBytes: responseBytesMax,
    };
    this.#poll = new ChangesPoll(context, keyspace, before?.group ?? this.shard, params, (result) => {
      this.#poll = undefined;
      this.#onResponse(result);
      this.#owner.advance();
    });
  }

  /** Advances the clock of an idle shard. */
  bumpClock(): void {
    this.#feed?.bumpClock();
  }

  /** Discards undelivered changes. They can be read again. */
  discard(): void {
    this.#poll?.cancel();
    this.#poll = undefined;
    if (this.next === undefined) return;
    this.#changes = noChanges;
    this.#at = 0;
    this.#leave();
  }

  close(): void {
    this.#poll?.cancel();
    this.#poll = undefined;
    this.#leave();
  }

  take(changes: readonly Change[], before: number): void {
    const { next } = this;
    const upTo = this.#feed?.upTo ?? before;
    if (next === undefined) this.#upTo = Math.max(this.#upTo, before);
    const undelivered = changes.filter((change) => this.#isUndelivered(change));
    if (undelivered.length === 0) this.#bufferEnd = upTo;
    else if (next !== undefined || this.#owner.isFull) this.#leave();
    else this.#buffer(undelivered, upTo);
    if (undelivered.length > 0 || this.#owner.isBlocked) this.#owner.advance();
  }

  dropped(): void {
    this.#upTo = this.upTo;
    this.#feed = undefined;
    this.#mayFollow = false;
    this.#owner.advance();
  }

  #leave(): void {
    this.#feed?.leave(this);
    this.#feed = undefined;
    this.#mayFollow = false;
  }

  #onResponse(result: PollResult): void {
    switch (result.kind) {
      case "changes":
        this.#onChanges(result);
        return;
      case "before":
        this.#readParent(result);
        return;
      case "compacted":
        this.#owner.fail("compacted", `shard ${this.shard} no longer retains the requested changes`);
        return;
      case "unavailable":
        this.#owner.fail("unavailable", `shard ${this.shard}: ${result.detail}`);
        return;
      default:
      // The routes have changed. The watch has replaced this cursor or soon will; until then the poll is repeated.
    }
  }

  #onChanges({ changes, upTo, more }: Extract<PollResult, { kind: "changes" }>): void {
    const before = this.#before;
    this.#hasStarted = true;
    this.#isOwn = before === undefined;
    this.#isFloor = false;
    this.#of = undefined;
    if (this.#isFromNow) {
      this.#isFromNow = false;
      this.#mayFollow = true;
      this.#upTo = upTo;
      return;
    }
    const isDone = before !== undefined && upTo >= before.at;
    const reached = Math.max(this.#upTo, Math.min(upTo, before?.at ?? this.#limit));
    this.#waitMs = more || isDone || reached > this.#upTo ? 0 : waitMs;
    this.#mayFollow = before === undefined && !more;
    if (isDone) this.#before = undefined;
    const undelivered = changes.filter((change) => this.#isUndelivered(change));
    this.#buffer(undelivered, reached);
  }

  /** A mark that the parent had before the split also covers this shard's keys. */
  #readParent({ group, at }: Extract<PollResult, { kind: "before" }>): void {
    const known = this.#isFloor ? this.#owner.resumedAt(group) : undefined;
    if (known !== undefined && known <= at) {
      this.#isFloor = false;
      this.#upTo = Math.max(this.#upTo, known);
    }
    this.#before = this.#upTo < at ? { group, at } : undefined;
  }

  #buffer(changes: readonly Change[], afterwards: number): void {
    this.#changes = changes;
    this.#at = 0;
    this.#bufferEnd = afterwards;
    this.#updateUpTo();
  }

  /** Moves `#upTo` to just before the next undelivered change. */
  #updateUpTo(): void {
    this.#upTo = Math.max(this.#upTo, this.next === undefined ? this.#bufferEnd : this.next.revision - 1);
  }

  #isUndelivered({ key, revision }: Change): boolean {
    if (revision <= Math.max(this.#upTo, this.#skipped)) return false;
    return inRange(key, this.range.start, this.range.end) && this.#owner.wants(key);
  }
}

const noChanges: readonly Change[] = [];
