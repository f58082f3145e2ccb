import { type Change, type Code, containsRange, type GroupId, inRange, type KeyRange } from "#proto";
import { invariant } from "#runtime";
import { ChangesPoll, type Poll, type PollFailure, type PollResult, type PollScope } from "./changes-poll.ts";
import type { Feed, Subscriber } from "./feed.ts";
import type { Feeds } from "./feeds.ts";
import { pollEarlierLog } from "./log-poll.ts";
import type { CursorPosition, WatchPosition } from "./position-tracker.ts";
import type { Selection } from "./selection.ts";

/** Size limit of a response to a cursor's own poll. */
export const responseBytesMax: number = 64 * 1024;
/** How long the next poll waits if the last one made no progress. */
const waitMs = 100;

/** What a cursor needs from its watch. */
export interface CursorOwner extends PollScope {
  readonly feeds: Feeds;
  readonly selection: Selection;
  readonly values: boolean;
  /** False while backpressure would leave further changes in the cursors' buffers. */
  readonly takesChanges: boolean;
  /** Whether a change from the log of shard `log` is to be delivered. */
  wants(change: Change, log: GroupId): boolean;
  /** Called before a cursor's `mayReadMerged` becomes true. */
  savePosition(): void;
  /** Replaces a cursor by parts that begin at `start`, because only its keys in `source` were merged. */
  divide(cursor: ShardCursor, source: KeyRange, start: CursorStart): void;
  /** Delivers and requests what has become possible. */
  advance(): void;
  /** Called when a cursor has received a response or lost its feed. It leads to `advance`. */
  onCursorChange(): void;
  restUntilMs: Subscriber["restUntilMs"];
  fail(code: Code, detail: string): void;
}

/** Where a cursor starts: where a token puts its keys, or after the revision of the cursor it replaces. */
export type CursorStart =
  | { readonly token: WatchPosition }
  | { readonly revision: number; readonly of?: GroupId | undefined; readonly mayReadMerged: boolean };

/** The search for the log that has a cursor's next changes, back through splits and merges (ADR 10). */
interface LogSearch {
  /** The log of an earlier owner of the keys, up to revision `at`. If absent, the own shard is polled. */
  readonly earlier?: { readonly group: GroupId; readonly at: number } | undefined;
  readonly mayReadMerged: boolean;
}

/**
 * A cursor begins in one of the first three states and never returns to them. A *referral* is a response
 * that names an earlier owner of the keys.
 *
 * | from                   | event                                   | to                       |
 * | ---------------------- | --------------------------------------- | ------------------------ |
 * | starting               | the shard reports its revision          | caught-up                |
 * | locating               | a referral settles the token's revision | resuming                 |
 * | locating               | the watch opens without the shard       | resuming                 |
 * | any that polls         | changes from an earlier owner's log     | inheriting               |
 * | any that polls         | changes from the own shard's log        | catching-up or caught-up |
 * | catching-up, caught-up | a referral                              | inheriting               |
 * | caught-up              | the feed accepts the cursor, or not     | following or catching-up |
 * | following              | the cursor is limited                   | caught-up                |
 * | caught-up, following   | it stops or lags, or its feed ends      | catching-up              |
 */
type CursorState =
  /** Asks for the shard's present revision. */
  | { readonly kind: "starting" }
  /** Looks for the token's revision for its keys. `isListed`: the token has one for the polled log. */
  | ({ readonly kind: "locating"; readonly token: WatchPosition; readonly isListed: boolean } & LogSearch)
  /** Has a revision that no shard has confirmed yet. `of` is the merged shard that it refers to, if any. */
  | ({ readonly kind: "resuming"; readonly of?: GroupId | undefined } & LogSearch)
  /** Reads the changes that its keys had in other shards. */
  | ({ readonly kind: "inheriting" } & LogSearch)
  /** Has read its own shard's log since `ownFrom`. It is caught up if the last poll reached the head. */
  | { readonly kind: "catching-up" | "caught-up"; readonly ownFrom: number }
  /** Receives its changes from the shard's feed. Without a buffered change, it has the feed's position. */
  | { readonly kind: "following"; readonly ownFrom: number; readonly feed: Feed };

/** Changes from one log. Those from index `at` on are undelivered; after them, the cursor is at `end`. */
interface Received {
  readonly changes: readonly Change[];
  readonly log: GroupId;
  at: number;
  readonly end: number;
  /** The resolved time as of `end`. */
  readonly resolvedMicros: number;
}

/**
 * A watch's position in one shard's history. The cursor polls on its own until it has caught up, then
 * follows the shard's shared feed. If it cannot keep up, it polls again from where it stopped.
 */
export class ShardCursor implements CursorPosition, Subscriber {
  readonly shard: GroupId;
  /** The shard's epoch version when the watch last matched its cursors to the routes. */
  version: number;
  readonly range: KeyRange;
  readonly values: boolean;
  lastDelivered = 0;
  readonly #owner: CursorOwner;
  #state: CursorState = { kind: "starting" };
  /** This and `#resolvedMicros` may be behind the feed's, while the cursor is level with it. */
  #upTo = 0;
  #resolvedMicros = 0;
  #received: Received;
  #poll: Poll | undefined;
  /** The failure of a poll that has been cancelled since the last response. */
  #earlierFailure: PollFailure | undefined;
  #waitMs = 0;
  /** Set if the cursor started at the present: the shard's revision and epoch version then. */
  #started: { readonly revision: number; readonly version: number } | undefined;
  /** Only changes after `#skipped` are delivered, and only those up to `#limit` are requested. */
  #skipped = 0;
  #limit = Number.POSITIVE_INFINITY;

  /** @param start - absent to start at the present */
  constructor(owner: CursorOwner, shard: GroupId, version: number, range: KeyRange, start?: CursorStart) {
    this.shard = shard;
    this.version = version;
    this.range = range;
    this.values = owner.values;
    this.#owner = owner;
    this.#received = { changes: [], log: shard, at: 0, end: 0, resolvedMicros: 0 };
    if (start === undefined) return;
    if ("token" in start) this.#locate(start.token, { mayReadMerged: false });
    else {
      this.#upTo = start.revision;
      this.#state = { kind: "resuming", of: start.of, mayReadMerged: start.mayReadMerged };
    }
  }

  get state(): CursorState["kind"] {
    return this.#state.kind;
  }

  /** A shard has confirmed that its history reaches back to the cursor's start. */
  get hasStarted(): boolean {
    return this.state === "inheriting" || "ownFrom" in this.#state;
  }

  get upTo(): number {
    return Math.max(this.#upTo, this.#levelFeed?.upTo ?? 0);
  }

  /**
   * For an ordered watch: every change of the range with a commit time up to this has been delivered (R79).
   */
  get resolvedMicros(): number {
    return Math.max(this.#resolvedMicros, this.#levelFeed?.resolvedMicros ?? 0);
  }

  /** The feed that the cursor follows, if the cursor has delivered every change that it got from it. */
  get #levelFeed(): Feed | undefined {
    return this.#state.kind === "following" && this.next === undefined ? this.#state.feed : undefined;
  }

  get mayReadParent(): boolean {
    return !("ownFrom" in this.#state);
  }

  get mayReadMerged(): boolean {
    return "mayReadMerged" in this.#state && this.#state.mayReadMerged;
  }

  get next(): Change | undefined {
    return this.#received.changes[this.#received.at];
  }

  /** The shard from whose log `next` came. */
  get log(): GroupId {
    return this.#received.log;
  }

  get isPolling(): boolean {
    return this.#poll !== undefined;
  }

  /** Set while no replica of the shard serves the cursor or its feed. */
  get failure(): PollFailure | undefined {
    if (this.#state.kind === "following") return this.#state.feed.failure;
    return this.#earlierFailure ?? this.#poll?.failure;
  }

  /** The cursor holds a response of its own in memory, or is waiting for one. */
  get isReading(): boolean {
    return this.isPolling || (this.state !== "following" && this.next !== undefined);
  }

  /** The cursor is below its limit, but has no subscription, no poll and no buffered change. */
  get isIdle(): boolean {
    return this.state !== "following" && !this.isReading && this.#upTo < this.#limit;
  }

  /** Where a cursor of `shard` starts that replaces this one. */
  restIn(shard: GroupId): CursorStart {
    invariant(this.state !== "starting" && this.state !== "locating", "an open watch has its revisions");
    // The id of a merged shard tells its successor whose revision this is.
    const { context, feeds } = this.#owner;
    const of = this.#of ?? (feeds.isOrdered || context.cache.shard(this.shard) ? undefined : this.shard);
    return { revision: this.upTo, of, mayReadMerged: this.mayReadMerged || shard !== this.shard };
  }

  /** Whether reading the shard's own log again from `revision` would deliver nothing twice. */
  canRewindTo(revision: number): boolean {
    return "ownFrom" in this.#state && revision >= Math.max(this.#state.ownFrom, this.lastDelivered);
  }

  get #of(): GroupId | undefined {
    return this.#state.kind === "resuming" ? this.#state.of : undefined;
  }

  get #earlier(): LogSearch["earlier"] {
    return "earlier" in this.#state ? this.#state.earlier : undefined;
  }

  // Buffered changes

  /** Skips changes up to `revision`, which precede the start of the watch. */
  skip(revision: number): void {
    this.#skipped = revision;
    while (this.next !== undefined && this.next.revision <= revision) this.#received.at += 1;
    this.#updateUpTo();
  }

  /** Records that `next` is delivered. */
  shift(): void {
    const revision = this.next?.revision ?? 0;
    invariant(revision > this.#upTo, "a cursor delivers each change once, in revision order (R27)");
    this.#received.at += 1;
    this.lastDelivered = revision;
    this.#updateUpTo();
  }

  /** Discards undelivered changes. They can be read again. */
  discard(): void {
    this.#cancelPoll();
    if (this.next === undefined) return;
    // In this order, because an empty buffer would give the cursor its feed's position.
    this.#leaveFeed("catching-up");
    this.#buffer([], this.shard, this.#upTo, 0);
  }

  take(changes: readonly Change[], upTo: number, resolvedMicros: number): void {
    invariant(this.state === "following", "a feed serves only the cursors that follow it");
    const undelivered = this.#undelivered(changes, this.shard);
    if (undelivered.length === 0) return;
    if (this.next !== undefined || !this.#owner.takesChanges) return this.#leaveFeed("catching-up");
    this.#keepPosition();
    this.#buffer(undelivered, this.shard, upTo, resolvedMicros);
  }

  advance(): void {
    this.#owner.onCursorChange();
  }

  restUntilMs(resolvedMicros: number): number {
    return this.#owner.restUntilMs(resolvedMicros);
  }

  /** Copies the feed's position, before the cursor ceases to be level with it. */
  #keepPosition(): void {
    this.#upTo = this.upTo;
    this.#resolvedMicros = this.resolvedMicros;
  }

  #undelivered(changes: readonly Change[], log: GroupId): readonly Change[] {
    // The feed's position counts too, because a faulty replica may send a change from before it (R40).
    const after = Math.max(this.upTo, this.#skipped);
    const { start, end } = this.range;
    return changes.filter(
      (change) =>
        change.revision > after && inRange(change.key, start, end) && this.#owner.wants(change, log),
    );
  }

  #buffer(changes: readonly Change[], log: GroupId, end: number, resolvedMicros: number): void {
    this.#received = { changes, log, at: 0, end, resolvedMicros };
    this.#updateUpTo();
  }

  /** Moves `#upTo` to just before the next undelivered change. */
  #updateUpTo(): void {
    this.#upTo = Math.max(this.#upTo, this.next === undefined ? this.#received.end : this.next.revision - 1);
    if (this.next === undefined) this.#resolve(this.#received.resolvedMicros);
  }

  #resolve(micros: number): void {
    this.#resolvedMicros = Math.max(this.#resolvedMicros, micros);
  }

  // Requests

  /** Starts a poll of its own. */
  read(): void {
    invariant(this.isIdle, "a cursor has one source of changes at a time");
    const done = (result: PollResult): void => this.#onResponse(result);
    if (this.state === "starting") {
      this.#poll = this.#owner.feeds.requestStart(this.shard, this.range, done);
      return;
    }
    const earlier = this.#earlier;
    const until = earlier?.at ?? this.#limit;
    const params = {
      range: this.range,
      log: earlier?.group ?? this.shard,
      after: { revision: this.#upTo, of: this.#of },
      until: Number.isFinite(until) ? until : undefined,
      values: this.values,
      floor: false,
      waitMs: this.#waitMs,
      maxBytes: responseBytesMax,
      resolvedMicros: this.#owner.feeds.isOrdered ? this.#resolvedMicros : undefined,
    };
    // The feed polls the leader, so a cursor that polled a follower might never catch up with it.
    const replica = this.state === "catching-up" ? "leader" : "nearest";
    this.#poll =
      earlier === undefined
        ? new ChangesPoll(this.#owner, this.shard, replica, params, done)
        : pollEarlierLog(this.#owner, params, done);
  }

  #cancelPoll(): void {
    this.#earlierFailure ??= this.#poll?.failure;
    this.#poll?.cancel();
    this.#poll = undefined;
  }

  /** Advances the clock of an idle shard. */
  bumpClock(): void {
    if (this.#state.kind === "following") this.#state.feed.bumpClock({ floor: true });
  }

  /** Advances the watch after the feed's next response, even if that has no change for it. */
  awaitFeed(): void {
    if (this.#state.kind === "following") this.#state.feed.awaitResponse(this);
  }

  // Transitions

  #startAt(revision: number): void {
    this.#state = { kind: "caught-up", ownFrom: revision };
    this.#upTo = revision;
    this.#started = { revision, version: this.version };
  }

  /** Gives a cursor that has not started the revision that its keys have in the token. */
  resumeAfter(revision: number): void {
    invariant(!this.hasStarted, "a cursor that has started keeps its position (R27)");
    this.#cancelPoll();
    this.#upTo = revision;
    this.#state = { kind: "resuming", mayReadMerged: false };
  }

  /** Subscribes to the feed if the cursor has caught up with it. */
  follow(): void {
    if (this.#state.kind !== "caught-up" || Number.isFinite(this.#limit)) return;
    const { ownFrom } = this.#state;
    const feed = this.#owner.feeds.join(this.shard, this.#upTo, this);
    this.#earlierFailure = undefined;
    this.#state = feed ? { kind: "following", ownFrom, feed } : { kind: "catching-up", ownFrom };
    if (this.#started !== undefined) feed?.noteReached(this.#started.revision, this.#started.version);
  }

  /** Requests nothing after `revision`, which must not be below `upTo`. */
  limitTo(revision: number): void {
    this.#cancelPoll();
    this.#leaveFeed("caught-up");
    this.#limit = revision;
    this.#waitMs = 0;
  }

  /** Cancels the poll or subscription. The cursor keeps its position, and may be read again. */
  stop(): void {
    this.#cancelPoll();
    this.#leaveFeed("catching-up");
  }

  dropped(): void {
    this.#leaveFeed("catching-up");
    this.#owner.onCursorChange();
  }

  #leaveFeed(kind: "catching-up" | "caught-up"): void {
    const state = this.#state;
    this.#keepPosition();
    if (state.kind === "following") state.feed.leave(this);
    if (state.kind === "following" || state.kind === "caught-up")
      this.#state = { kind, ownFrom: state.ownFrom };
  }

  /** After `moved`, the watch has replaced this cursor or soon will. Until then, the poll is repeated. */
  #onResponse(result: PollResult): void {
    this.#poll = undefined;
    this.#earlierFailure = undefined;
    if (result.kind === "changes") this.#onChanges(result);
    else if (result.kind === "before" || result.kind === "merged") this.#onReferral(result);
    else if (result.kind === "compacted")
      this.#owner.fail("compacted", `shard ${this.shard} no longer retains the requested changes`);
    this.#owner.onCursorChange();
  }

  #onChanges({ changes, upTo, more, resolvedMicros = 0 }: Extract<PollResult, { kind: "changes" }>): void {
    const state = this.#state;
    const earlier = this.#earlier;
    if (state.kind === "starting") {
      // The feed may have moved on since the response was sent. Any revision up to the present is a start.
      this.#startAt(Math.max(upTo, this.#owner.feeds.reachedRevision(this.shard, this.version) ?? 0));
      this.#resolve(resolvedMicros);
      return;
    }
    const isDone = earlier !== undefined && upTo >= earlier.at;
    if (earlier === undefined) {
      const ownFrom = "ownFrom" in state ? state.ownFrom : Math.max(this.#upTo, upTo);
      this.#state = { kind: more ? "catching-up" : "caught-up", ownFrom };
    } else {
      const { mayReadMerged } = this;
      this.#state = { kind: "inheriting", earlier: isDone ? undefined : earlier, mayReadMerged };
    }
    const reached = Math.min(upTo, earlier?.at ?? this.#limit);
    this.#waitMs = more || isDone || reached > this.#upTo ? 0 : waitMs;
    const log = earlier?.group ?? this.shard;
    this.#buffer(this.#undelivered(changes, log), log, reached, resolvedMicros);
  }

  /** After the cursor's revision, the polled shard split off from `group`, or took over its keys. */
  #onReferral(referral: Extract<PollResult, { kind: "before" | "merged" }>): void {
    const state = this.#state;
    const polled = this.#earlier;
    // No split or merge follows the present, so such a response is malformed and the poll is repeated.
    if (state.kind === "starting") return;
    const isMerge = referral.kind === "merged";
    // The token's revision for a shard applies to the keys that it got by its split, but not by a later
    // merge.
    const token = state.kind === "locating" && (isMerge || !state.isListed) ? state.token : undefined;
    if (isMerge && !containsRange(referral, this.range))
      return this.#owner.divide(
        this,
        referral,
        token ? { token } : { revision: this.#upTo, mayReadMerged: true },
      );
    if (isMerge && polled === undefined) this.#owner.savePosition();
    const mayReadMerged = polled === undefined ? isMerge : this.mayReadMerged;
    const search = { earlier: { group: referral.group, at: referral.at }, mayReadMerged };
    const kind = this.hasStarted ? "inheriting" : "resuming";
    const of = isMerge || this.#of === polled?.group ? undefined : this.#of;
    if (token !== undefined) this.#locate(token, search);
    else this.#state = kind === "resuming" ? { kind, of, ...search } : { kind, ...search };
    // If the earlier log has nothing after the cursor's revision, the search starts again at the own shard.
    if (this.#upTo >= referral.at) this.#state = { kind, mayReadMerged };
  }

  /** Moves to the polled shard's position in the token if it owned the keys then, else to the floor. */
  #locate(token: WatchPosition, search: LogSearch): void {
    const { group, at } = search.earlier ?? { group: this.shard, at: Number.POSITIVE_INFINITY };
    const listed = token.shardPositions.get(group);
    const isListed = listed !== undefined && listed <= at;
    this.#state = { kind: "locating", token, isListed, ...search };
    this.#upTo = isListed ? listed : token.floor;
  }
}
