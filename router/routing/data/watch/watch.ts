import { type Change, type GroupId, progressEveryMs, type ShardDescriptor } from "#proto";
import { invariant } from "#runtime";
import {
  BaseWatch,
  openingCheckMs,
  type WatchEvent,
  type WatchListener,
  type WatchScope,
  type WatchSpec,
} from "./base-watch.ts";
import { continuedIn } from "./cursor-layout.ts";
import { HeldBack, heldBackMax, isOnlyCursor } from "./held-back.ts";
import { InitialState, putOf } from "./initial-state.ts";
import { KeyIterator } from "./key-iterator.ts";
import { listedShardsMax, PositionTracker, sharesShard, type WatchPosition } from "./position-tracker.ts";
import { ShardCursor } from "./shard-cursor.ts";
import { digestOf, encodeToken, type TokenContent, type TokenLayout } from "./token.ts";

/** Where a watch resumes: at a token, or after one revision on all shards, which needs no layout. */
export type WatchStart = Pick<TokenContent, "position"> & Partial<TokenContent>;

/** If a token cannot list all shards, clocks are bumped before its low watermark is this old, in µs. */
const floorAgeMax = 30_000_000;

/** A watch starts in one of the first two states, continues in order, and can be closed in any. */
type WatchState =
  /**
   * The token lists a shard that has no selected keys by the routes, so a split or merge lies between the
   * two. Cursors only ask for the present revision, until every shard has thereby confirmed its route.
   */
  | { readonly kind: "checking-routes" }
  /** Waits until every shard has confirmed its history and, if there is a common `start`, reached it. */
  | { readonly kind: "opening"; start?: number }
  | OpenState
  | { readonly kind: "closed" };

/** Delivers events. `floor` is the low watermark of the last token. */
type OpenState = { readonly kind: "open"; floor: number; isProgressDue: boolean };

/** A watch that delivers single changes, in order for each key (R27). */
export class Watch extends BaseWatch {
  readonly #spec: WatchSpec<WatchStart>;
  readonly #tracker: PositionTracker;
  readonly #heldBack = new HeldBack();
  /** When the watch fails unless it has opened, in monotonic ms. */
  readonly #deadlineMs: number;
  #state: WatchState;
  /** Undefined if the initial state was not requested or has been delivered. */
  #initial: InitialState | undefined;
  /** An event is waiting for other shards' revisions to advance. */
  #isBlocked = false;

  constructor(scope: WatchScope, spec: WatchSpec<WatchStart>, listener: WatchListener) {
    super(scope, spec, listener);
    const { selection, from, initial } = spec;
    this.#spec = spec;
    this.#tracker = new PositionTracker(from?.position);
    const isStale = this.#listedShards().some((shard) => !(shard && selection.within(shard)));
    this.#state = { kind: isStale ? "checking-routes" : "opening" };
    if (from === undefined ? initial : from.iterator !== undefined)
      this.#initial = new InitialState(
        this,
        new KeyIterator(selection, this.routes.descriptor, from?.iterator),
      );
    this.#deadlineMs = this.context.clock.nowMs() + spec.timeoutMs;
    this.#setTimer(Math.min(spec.timeoutMs, openingCheckMs));
  }

  /** The cursors that the tracker's positions describe. */
  get #tracked(): readonly ShardCursor[] {
    return this.#heldBack.others(this.cursors);
  }

  get #isActive(): boolean {
    return !this.isClosed && !this.isFull;
  }

  /** The shards that the resume token lists, each undefined if it has no route. */
  #listedShards(): readonly (ShardDescriptor | undefined)[] {
    const ids = this.#spec.from?.position.shardPositions.keys() ?? [];
    return [...ids].map((id) => this.context.cache.shard(id)?.shard);
  }

  wants({ key, revision }: Change, log: GroupId): boolean {
    if (this.#tracker.wasDelivered(revision, log) && !this.#heldBack.hasKey(key)) return false;
    if (this.#initial !== undefined) return this.#initial.iterator.hasPassed(key);
    return this.selection.rangeOf(key) >= 0;
  }

  override savePosition(): void {
    if (this.#state.kind === "open") this.#tracker.save(this.#tracked);
  }

  protected cursorsIn(shard: ShardDescriptor): readonly ShardCursor[] {
    const range = this.selection.within(shard);
    if (range === undefined) return [];
    const { version } = shard.epoch;
    if (this.#state.kind === "open") return continuedIn(this, shard, this.cursors);
    const kept = this.unchangedCursors(shard, range);
    if (kept !== undefined) return kept;
    // Nothing has been delivered, so the watch can start again.
    if (this.#state.kind === "opening") this.#state = { kind: "opening" };
    const from = this.#state.kind === "opening" ? this.#spec.from : undefined;
    const revision = from?.layout?.heldBack.get(shard.id);
    const start =
      revision === undefined ? from && { token: from.position } : { revision, mayReadMerged: false };
    return [new ShardCursor(this, shard.id, version, range, start)];
  }

  advance(): void {
    if (!this.#isActive) return;
    if (this.#state.kind === "checking-routes" && this.haveAllStarted()) return this.#restartFromToken();
    if (this.#state.kind === "opening" && this.haveAllStarted() && this.#haveCommonStart(this.#state))
      this.#open();
    if (this.#state.kind === "open" && !this.#heldBack.isEmpty) this.#reviewHeldBack();
    if (this.#state.kind === "open") {
      const open = this.#state;
      this.#isBlocked = !this.#deliver(open);
      if (this.#isBlocked && this.#holdBack()) this.#isBlocked = !this.#deliver(open);
      this.joinCursors();
    }
    this.#readNext();
  }

  #open(): void {
    const { digest, heldBack } = this.#spec.from?.layout ?? {};
    // Only the layout says which keys a held-back position describes.
    if (heldBack !== undefined && heldBack.size > 0 && digest !== digestOf(this.cursors))
      return this.fail("compacted", "the shards were split or merged while one of them was behind");
    for (const cursor of this.cursors) if (heldBack?.has(cursor.shard)) this.#heldBack.add(cursor);
    if (this.#tracked.length === 0) return this.fail("bad_parameter", "the token has no low watermark");
    this.#state = { kind: "open", floor: 0, isProgressDue: true };
    this.#setTimer(progressEveryMs);
  }

  /**
   * Resumes although some shards are unavailable (R111). Their cursors cannot ask which positions of the
   * token apply to their keys, so the shards must be those that the token was issued for. The watch is then
   * in the state of the one that issued it.
   */
  #openWithout(waiting: readonly ShardCursor[]): void {
    const { position, layout } = this.#spec.from ?? {};
    const isPartial = waiting.length < this.cursors.length;
    if (position === undefined || layout === undefined || !isPartial || !this.routes.isWhole) return;
    const isKnown = ({ shard }: ShardCursor): boolean => layout.isDirect || layout.heldBack.has(shard);
    if (layout.digest !== digestOf(this.cursors) || sharesShard(this.cursors) || !waiting.every(isKnown))
      return;
    for (const cursor of waiting) {
      const { shard } = cursor;
      cursor.resumeAfter(layout.heldBack.get(shard) ?? position.shardPositions.get(shard) ?? position.floor);
    }
    this.#open();
  }

  /**
   * Takes the unavailable shards out of the low watermark, which the next event waits for.
   * @returns whether there were any
   */
  #holdBack(): boolean {
    const tracked = this.#tracked;
    const behind = this.behindCursors().filter((cursor) => !this.#heldBack.has(cursor));
    const heldCount = this.cursors.length - tracked.length + behind.length;
    const canHold = (cursor: ShardCursor): boolean =>
      isOnlyCursor(cursor, this.cursors) && this.#tracker.isPastLastLog(cursor);
    if (behind.length === 0 || behind.length === tracked.length || heldCount > heldBackMax) return false;
    if (!behind.every(canHold)) return false;
    this.savePosition();
    for (const cursor of behind) this.#heldBack.add(cursor);
    return true;
  }

  /** Returns the held-back shards that have caught up to the low watermark. */
  #reviewHeldBack(): void {
    let held = this.#heldBack.among(this.cursors);
    if (held.length > heldBackMax || !held.every((cursor) => isOnlyCursor(cursor, this.cursors)))
      return this.fail("compacted", "a shard was split or merged while the watch was behind in it");
    for (const cursor of held) {
      if (cursor.failure !== undefined || !this.#tracker.tryAdd(this.#tracked, cursor)) continue;
      held = held.filter((other) => other !== cursor);
      this.#heldBack.keep(held);
    }
  }

  #canDeliver(cursor: ShardCursor, revision: number): boolean {
    return this.#heldBack.has(cursor) || this.#tracker.canDeliver(this.#tracked, cursor, revision);
  }

  /** If an event waits for an unavailable shard, the changes of all shards are delayed. */
  #progress(ready: boolean): WatchEvent {
    const behind = this.behindCursors();
    const isStopped = this.#isBlocked && behind.some((cursor) => !this.#heldBack.has(cursor));
    return { kind: "progress", ready, ...this.behindField(isStopped ? this.cursors : behind) };
  }

  /** The routes are at least as new as the token, so its shard positions can place the cursors. */
  #restartFromToken(): void {
    this.#state = { kind: "opening" };
    this.restartCursors();
  }

  /** If a token cannot list the revisions of all shards, a new watch starts at the highest of them. */
  #haveCommonStart(opening: { start?: number }): boolean {
    if (this.#spec.from !== undefined || this.cursors.length <= listedShardsMax) return true;
    const start = opening.start ?? newest(this.cursors);
    if (opening.start === undefined) for (const cursor of this.cursors) cursor.skip(start);
    opening.start = start;
    this.#isBlocked = this.cursors.some((cursor) => cursor.upTo < start);
    return !this.#isBlocked;
  }

  /** Bumps the clocks of the shards that are more than `lagMicros` behind the newest one. */
  #bumpClocks(lagMicros = 0): void {
    const wanted = newest(this.cursors) - lagMicros;
    for (const cursor of this.cursors) if (cursor.upTo < wanted) cursor.bumpClock();
  }

  /** @returns false if the next event must wait for other shards to advance */
  #deliver(open: OpenState): boolean {
    while (this.#isActive) {
      if (open.isProgressDue) {
        open.isProgressDue = false;
        this.#send(this.#progress(false));
        continue;
      }
      if (this.#initial?.iterator.isExhausted) {
        this.#initial.end();
        this.#initial = undefined;
        this.#send(this.#progress(true));
        continue;
      }
      const cursor = this.cursors.reduce(earlier, undefined);
      const change = cursor?.next;
      const page = this.#initial?.ready;
      if (this.#initial && page && (change === undefined || page.revision < change.revision)) {
        if (!this.#canDeliver(page.cursor, page.revision)) return false;
        this.#deliverFromPage(this.#initial);
      } else if (cursor !== undefined && change !== undefined) {
        if (!this.#canDeliver(cursor, change.revision)) return false;
        if (!this.#heldBack.has(cursor)) this.#tracker.recordDelivered(change.revision, cursor.log);
        cursor.shift();
        this.#sendChange(change);
      } else return true;
    }
    return true;
  }

  /** Delivers one row of the initial state, or requests the next page. */
  #deliverFromPage(initial: InitialState): void {
    const row = initial.shift();
    if (row === undefined) initial.readNext();
    else this.#sendChange(putOf(row, this.values));
  }

  #sendChange(change: Change): void {
    this.#send({ kind: "change", ...this.withUserKey(change) });
  }

  #send(event: WatchEvent): void {
    const state = this.#state;
    invariant(state.kind === "open", "a watch delivers no event before it opens or after it ends");
    const position = this.#tracker.positionOf(this.#tracked);
    invariant(position.floor >= state.floor, "the low watermark of a watch never moves back (R27)");
    state.floor = position.floor;
    const { selection, origin } = this.#spec;
    const iterator = this.#initial?.iterator.position;
    const token = encodeToken(selection.fingerprint, {
      position,
      origin,
      iterator,
      layout: this.#layoutOf(position),
    });
    if (this.listener.event(event, token)) return;
    this.isFull = true;
    this.#initial?.discard();
    for (const cursor of this.cursors) cursor.discard();
  }

  #layoutOf(position: WatchPosition): TokenLayout {
    return {
      digest: digestOf(this.cursors),
      isDirect: this.#tracker.isDirect(this.#tracked, position),
      heldBack: this.#heldBack.positionsOf(this.cursors),
    };
  }

  #readNext(): void {
    if (!this.#isActive) return;
    // Called first, because they may unpause cursors.
    if (this.#isBlocked) this.#initial?.discardAhead();
    if (this.#state.kind === "open") this.#initial?.readNext();
    this.readCursors();
    // After a merge, the next page waits until the shard's cursors have the same revision and are joined.
    const isPageBlocked = this.#initial !== undefined && sharesShard(this.cursors);
    if (!this.#isBlocked && !isPageBlocked) return;
    // After the cursors have joined their feeds, because only a feed can bump a clock.
    this.#bumpClocks();
    for (const cursor of this.cursors) cursor.awaitFeed();
  }

  override run(): void {
    if (this.#state.kind !== "open") return this.#checkOpening();
    this.failIfUnavailable(this.cursors.length);
    if (this.isClosed) return;
    this.#state.isProgressDue = true;
    if (this.cursors.length > listedShardsMax) this.#bumpClocks(floorAgeMax);
    this.#setTimer(progressEveryMs);
    this.advance();
  }

  #checkOpening(): void {
    const leftMs = this.#deadlineMs - this.context.clock.nowMs();
    this.#setTimer(Math.min(leftMs, openingCheckMs));
    const waiting = this.cursors.filter(({ hasStarted }) => !hasStarted);
    const behind = new Set(this.behindCursors());
    const areBehind = waiting.every((cursor) => behind.has(cursor));
    if (this.#state.kind === "opening" && areBehind) this.#openWithout(waiting);
    const shards = waiting.length > 0 ? this.describeShards(waiting) : "some shards";
    if (this.#state.kind !== "open" && leftMs <= 0)
      return this.fail(
        "timeout",
        `${shards} did not respond before the deadline`,
        waiting.find((cursor) => behind.has(cursor))?.shard,
      );
    if (this.#state.kind !== "open" && areBehind) this.failIfBlockedByOutage();
    this.advance();
  }

  #setTimer(ms: number): void {
    const { clock, wheel } = this.context;
    wheel.set(this, clock.nowMs() + ms);
  }

  override close(): void {
    this.#state = { kind: "closed" };
    this.#initial?.discard();
    super.close();
  }
}

/** The highest revision that any cursor has reached or will deliver next. */
function newest(cursors: readonly ShardCursor[]): number {
  return cursors.reduce((max, { next, upTo }) => Math.max(max, next?.revision ?? upTo), 0);
}

/** The cursor whose next change has the lower revision, or at the same revision the lower log. */
function earlier(a: ShardCursor | undefined, b: ShardCursor): ShardCursor | undefined {
  if (b.next === undefined) return a;
  return a?.next === undefined || (b.next.revision - a.next.revision || b.log - a.log) < 0 ? b : a;
}
