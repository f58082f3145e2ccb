import type { Change, GroupId, ShardDescriptor } from "#proto";
import { invariant } from "#runtime";
import {
  BaseWatch,
  progressEveryMs,
  type WatchEvent,
  type WatchListener,
  type WatchScope,
  type WatchSpec,
} from "./base-watch.ts";
import { continuedIn } from "./cursor-layout.ts";
import { InitialState, putOf } from "./initial-state.ts";
import { KeyIterator } from "./key-iterator.ts";
import { listedShardsMax, PositionTracker, sharesShard } from "./position-tracker.ts";
import { ShardCursor } from "./shard-cursor.ts";
import { encodeToken, type TokenContent } from "./token.ts";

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
  readonly #spec: WatchSpec<TokenContent>;
  readonly #tracker: PositionTracker;
  #state: WatchState;
  /** Undefined if the initial state was not requested or has been delivered. */
  #initial: InitialState | undefined;
  /** An event is waiting for other shards' revisions to advance. */
  #isBlocked = false;

  constructor(scope: WatchScope, spec: WatchSpec<TokenContent>, listener: WatchListener) {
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
    this.#setTimer(spec.timeoutMs);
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
    if (this.#tracker.wasDelivered(revision, log)) return false;
    if (this.#initial !== undefined) return this.#initial.iterator.hasPassed(key);
    return this.selection.rangeOf(key) >= 0;
  }

  override savePosition(): void {
    if (this.#state.kind === "open") this.#tracker.save(this.cursors);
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
    const token = this.#state.kind === "opening" ? this.#spec.from?.position : undefined;
    return [new ShardCursor(this, shard.id, version, range, token && { token })];
  }

  advance(): void {
    if (!this.#isActive) return;
    if (this.#state.kind === "checking-routes" && this.haveAllStarted()) return this.#restartFromToken();
    if (this.#state.kind === "opening" && this.haveAllStarted() && this.#haveCommonStart(this.#state)) {
      this.#state = { kind: "open", floor: 0, isProgressDue: true };
      this.#setTimer(progressEveryMs);
    }
    if (this.#state.kind === "open") {
      this.#isBlocked = !this.#deliver(this.#state);
      this.joinCursors();
    }
    this.#readNext();
  }

  /** The routes are at least as new as the token, so its shard positions can place the cursors. */
  #restartFromToken(): void {
    // In a token of cluster version 4, the target's position may be past the merge while the source's is not.
    if (this.#spec.from?.origin === undefined && this.#listedShards().includes(undefined))
      return this.fail("compacted", "a shard of the token was merged");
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
        this.#send({ kind: "progress", ready: false });
        continue;
      }
      if (this.#initial?.iterator.isExhausted) {
        this.#initial.end();
        this.#initial = undefined;
        this.#send({ kind: "progress", ready: true });
        continue;
      }
      const cursor = this.cursors.reduce(earlier, undefined);
      const change = cursor?.next;
      const page = this.#initial?.ready;
      if (this.#initial && page && (change === undefined || page.revision < change.revision)) {
        if (!this.#tracker.canDeliver(this.cursors, page.cursor, page.revision)) return false;
        this.#deliverFromPage(this.#initial);
      } else if (cursor !== undefined && change !== undefined) {
        if (!this.#tracker.canDeliver(this.cursors, cursor, change.revision)) return false;
        this.#tracker.recordDelivered(change.revision, cursor.log);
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
    const position = this.#tracker.positionOf(this.cursors);
    invariant(position.floor >= state.floor, "the low watermark of a watch never moves back (R27)");
    state.floor = position.floor;
    const { selection, origin } = this.#spec;
    const iterator = this.#initial?.iterator.position;
    if (this.listener.event(event, encodeToken(selection.fingerprint, { position, origin, iterator })))
      return;
    this.isFull = true;
    this.#initial?.discard();
    for (const cursor of this.cursors) cursor.discard();
  }

  #readNext(): void {
    if (!this.#isActive) return;
    // Called first, because it may unpause a cursor.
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
    if (this.#state.kind !== "open")
      return this.fail("timeout", "some shards did not respond before the deadline");
    this.#state.isProgressDue = true;
    if (this.cursors.length > listedShardsMax) this.#bumpClocks(floorAgeMax);
    this.#setTimer(progressEveryMs);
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
