import { type Change, type Code, type GroupId, inRange, type Position } from "#proto";
import type { Context } from "../calls/call.ts";
import type { KeyRange, KeyspaceRoutes } from "../routes/route-map.ts";
import { ChangesPoll, type PollResult } from "./changes-poll.ts";
import type { Feed, Feeds, Subscriber } from "./feed.ts";
import { LogPoll } from "./log-poll.ts";
import type { ShardPosition, WatchPosition } from "./position.ts";
import { isInside, type Selection } from "./selection.ts";

/** Size limit of a response to a cursor's own poll. */
const responseBytesMax = 64 * 1024;
/** How long the next poll waits if the last one made no progress. */
const waitMs = 100;

/** What a cursor needs from its watch. */
export interface CursorOwner {
  readonly context: Context;
  readonly feeds: Feeds;
  readonly routes: KeyspaceRoutes;
  readonly selection: Selection;
  readonly values: boolean;
  /** Backpressure: the client accepts no events at present. */
  readonly isFull: boolean;
  /** An event is waiting for other shards' revisions to advance. */
  readonly isBlocked: boolean;
  /** Whether a change from the log of shard `log` is to be delivered. */
  wants(change: Change, log: GroupId): boolean;
  /** Called before a cursor loses `canMark`. */
  savePosition(): void;
  /** Replaces a cursor, because only its keys in `source` were in a merged shard. */
  divide(cursor: ShardCursor, source: KeyRange): void;
  /** Called when there may be something to deliver or to request. */
  advance(): void;
  fail(code: Code, detail: string): void;
}

/** Where a cursor starts: after a position of its own, or where a token's marks put its keys. */
export type CursorStart =
  | { readonly after: Position; readonly canMark: boolean }
  | { readonly token: WatchPosition };

/**
 * A watch's position in one shard's history. The cursor polls on its own until it has caught up, then subscribes to the
 * shard's shared feed. If it cannot keep up, it unsubscribes and polls again from where it stopped.
 */
export class ShardCursor implements ShardPosition, Subscriber {
  readonly shard: GroupId;
  /** The shard's epoch version when the watch last matched its cursors to the routes. */
  version: number;
  readonly range: KeyRange;
  canMark = true;
  readonly #owner: CursorOwner;
  #upTo = 0;
  /** The shard that `#upTo` refers to, if that shard was merged into this one. */
  #of: GroupId | undefined;
  /** Set until the cursor has found the mark that applies to its keys, or that none does. */
  #token: WatchPosition | undefined;
  /** `#upTo` is the token's mark for the log that is being polled. */
  #isAtMark = false;
  #lastDelivered = 0;
  /** Changes up to this revision are not delivered. */
  #skipped = 0;
  /** The shard has confirmed that its history reaches back to the cursor's start. */
  #hasStarted = false;
  /** The revision from which the cursor has been reading its own shard's log, not that of an earlier owner. */
  #ownFrom: number | undefined;
  /** The cursor starts at the present, and has not yet learned that revision. */
  #isFromNow: boolean;
  /** Buffered changes. Those from `#at` on are undelivered; after them, the cursor is at `#bufferEnd`. */
  #changes: readonly Change[] = [];
  #log: GroupId;
  #at = 0;
  #bufferEnd = 0;
  #feed: Feed | undefined;
  #poll: ChangesPoll | LogPoll | undefined;
  /** The last poll reached the head of the history. */
  #mayFollow = false;
  #waitMs = 0;
  /** No change after this revision is delivered. */
  #limit = Number.POSITIVE_INFINITY;
  /** Set while the next changes are in the log of an earlier owner of the keys, up to revision `at`. */
  #before: { readonly group: GroupId; readonly at: number } | undefined;

  /** @param start - absent to start at the present */
  constructor(owner: CursorOwner, shard: GroupId, version: number, range: KeyRange, start?: CursorStart) {
    this.shard = shard;
    this.version = version;
    this.range = range;
    this.#owner = owner;
    this.#log = shard;
    this.#isFromNow = start === undefined;
    if (start !== undefined && "token" in start) {
      this.#token = start.token;
      this.#seekMark(shard, Number.POSITIVE_INFINITY);
    } else if (start !== undefined) {
      this.#upTo = start.after.revision;
      this.#of = start.after.of;
      this.canMark = start.canMark;
    }
  }

  get values(): boolean {
    return this.#owner.values;
  }

  get hasStarted(): boolean {
    return this.#hasStarted;
  }

  get upTo(): number {
    return this.#upTo;
  }

  get lastDelivered(): number {
    return this.#lastDelivered;
  }

  get mayReadParent(): boolean {
    return this.#ownFrom === undefined;
  }

  /** The shard from whose log `next` came. */
  get log(): GroupId {
    return this.#log;
  }

  get isFromNow(): boolean {
    return this.#isFromNow;
  }

  /**
   * Where a replacement cursor would start.
   * @param shard - the replacement's shard, unless it is a part of a divided cursor
   * @param isMerged - this cursor's shard is gone. A build of cluster version 4 then needs its id to continue.
   */
  restIn(shard: GroupId | undefined, isMerged: boolean): CursorStart {
    if (this.#token !== undefined) return { token: this.#token };
    const after = isMerged ? { of: this.shard, ...this.#position } : this.#position;
    return { after, canMark: this.canMark && shard === this.shard };
  }

  /** Whether reading the shard's own log again from `revision` would deliver nothing twice. */
  canRewindTo(revision: number): boolean {
    return this.#ownFrom !== undefined && revision >= Math.max(this.#ownFrom, this.#lastDelivered);
  }

  get #position(): Position {
    const revision = this.#upTo;
    return this.#of === undefined ? { revision } : { revision, of: this.#of };
  }

  /** Skips changes up to `revision`, which precede the start of the watch. */
  skip(revision: number): void {
    this.#skipped = revision;
    while (this.next !== undefined && this.next.revision <= revision) this.#at += 1;
    this.#updateUpTo();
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

  /** The cursor holds a response of its own in memory, or is waiting for one. */
  get isReading(): boolean {
    return this.#poll !== undefined || (this.#feed === undefined && this.next !== undefined);
  }

  /** Delivers nothing after `revision`, which must not be below `upTo`. */
  limitTo(revision: number): void {
    const mayFollow = this.#mayFollow;
    this.close();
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
    const { feeds, routes } = this.#owner;
    this.#feed = feeds.join(routes, this.shard, this.#upTo, this);
    this.#mayFollow = this.#feed !== undefined;
  }

  /** Starts a poll of its own. */
  read(): void {
    const { context, routes, values } = this.#owner;
    const before = this.#before;
    const until = before?.at ?? this.#limit;
    const params = {
      range: this.range,
      log: before?.group ?? this.shard,
      ...(this.#isFromNow ? {} : { after: this.#position }),
      ...(until === Number.POSITIVE_INFINITY ? {} : { until }),
      values,
      floor: false,
      waitMs: this.#waitMs,
      maxBytes: responseBytesMax,
    };
    const done = (result: PollResult): void => {
      this.#poll = undefined;
      this.#onResponse(result);
      this.#owner.advance();
    };
    this.#poll =
      before === undefined
        ? new ChangesPoll(context, routes, this.shard, params, done)
        : new LogPoll(context, routes, params, done);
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

  take(changes: readonly Change[], upTo: number): void {
    const { next } = this;
    const undelivered = changes.filter((change) => this.#isUndelivered(change, this.shard));
    if (undelivered.length > 0 && (next !== undefined || this.#owner.isFull)) this.#leave();
    else if (next === undefined) this.#buffer(undelivered, this.shard, upTo);
    else this.#bufferEnd = upTo;
    if (undelivered.length > 0 || this.#owner.isBlocked) this.#owner.advance();
  }

  dropped(): void {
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
        this.#onSplit(result);
        return;
      case "merged":
        this.#onMerge(result);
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
    this.#token = undefined;
    this.#of = undefined;
    if (before === undefined) {
      this.#ownFrom ??= Math.max(this.#upTo, upTo);
      this.canMark = true;
    }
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
    const log = before?.group ?? this.shard;
    const undelivered = changes.filter((change) => this.#isUndelivered(change, log));
    this.#buffer(undelivered, log, reached);
  }

  /** The polled shard split off from `group` after the position. Its mark, if it has one, applies to all its keys. */
  #onSplit({ group, at }: Extract<PollResult, { kind: "before" }>): void {
    if (this.#before === undefined) this.canMark = true;
    if (this.#isAtMark) this.#token = undefined;
    if (this.#of === this.#before?.group) this.#of = undefined;
    this.#readEarlier(group, at);
  }

  /** A merge after the position brought keys to the polled shard. That shard's mark does not apply to them. */
  #onMerge(source: Extract<PollResult, { kind: "merged" }>): void {
    this.#of = undefined;
    if (!isInside(this.range, source)) return this.#owner.divide(this, source);
    if (this.#before === undefined) {
      this.#owner.savePosition();
      this.canMark = false;
    }
    this.#readEarlier(source.group, source.at);
  }

  #readEarlier(group: GroupId, at: number): void {
    this.#ownFrom = undefined;
    this.#seekMark(group, at);
    this.#before = this.#upTo < at ? { group, at } : undefined;
    if (this.#before !== undefined) return;
    this.#token = undefined;
    this.#of = undefined;
  }

  /** Moves to the token's mark for `group`, if that shard still owned the keys then, and else to the low watermark. */
  #seekMark(group: GroupId, ownedUntil: number): void {
    if (this.#token === undefined) return;
    const mark = this.#token.marks.get(group) ?? Number.NaN;
    this.#isAtMark = mark <= ownedUntil;
    this.#upTo = this.#isAtMark ? mark : this.#token.floor;
  }

  #buffer(changes: readonly Change[], log: GroupId, afterwards: number): void {
    this.#changes = changes;
    this.#log = log;
    this.#at = 0;
    this.#bufferEnd = afterwards;
    this.#updateUpTo();
  }

  /** Moves `#upTo` to just before the next undelivered change. */
  #updateUpTo(): void {
    this.#upTo = Math.max(this.#upTo, this.next === undefined ? this.#bufferEnd : this.next.revision - 1);
  }

  #isUndelivered(change: Change, log: GroupId): boolean {
    if (change.revision <= Math.max(this.#upTo, this.#skipped)) return false;
    return inRange(change.key, this.range.start, this.range.end) && this.#owner.wants(change, log);
  }
}

const noChanges: readonly Change[] = [];
