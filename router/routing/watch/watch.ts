import {
  type Change,
  type Code,
  decodeKey,
  type GroupId,
  isSameRange,
  type KeyRange,
  type ShardDescriptor,
} from "#proto";
import { invariant } from "#runtime";
import type { Context } from "../calls/call.ts";
import { WheelTimer } from "../calls/timer-wheel.ts";
import { isWhole } from "../routes/route-cache.ts";
import type { KeyspaceRoutes } from "../routes/route-map.ts";
import { continuedIn, divided, isTiling, joined } from "./cursor-layout.ts";
import type { Feeds } from "./feed.ts";
import { InitialState } from "./initial-state.ts";
import { KeyIterator } from "./key-iterator.ts";
import { listedShardsMax, PositionTracker, sharesShard } from "./position-tracker.ts";
import { hullOf, type Selection } from "./selection.ts";
import { type CursorOwner, type CursorStart, ShardCursor } from "./shard-cursor.ts";
import { encodeToken, type TokenContent } from "./token.ts";

/** Maximum interval between progress events. The API promises 5 s. */
const progressEveryMs = 4_000;
/** Limits the cursors that poll on their own at once, because their responses are buffered in memory. */
const readsMax = 4;
/** If a token cannot list all shards, clocks are bumped before its low watermark is this old, in µs. */
const floorAgeMax = 30_000_000;

export type WatchEvent =
  /** `key` is the user key, not encoded. */
  | { readonly kind: "change"; readonly change: Change; readonly key: Uint8Array }
  /** `ready` signals the end of the initial state. */
  | { readonly kind: "progress"; readonly ready: boolean };

/** Receives a watch's events. The first event is a `progress`. `ended` is called at most once, and last. */
export interface WatchListener {
  /** Called before any event. */
  started(watch: Pick<Watch, "resume" | "close" | "shards">): void;
  /**
   * @param token - resumes the watch after this event
   * @returns false to pause delivery until `Watch.resume` (backpressure)
   */
  event(event: WatchEvent, token: string): boolean;
  ended(code: Code, detail: string): void;
}

export interface WatchSpec {
  readonly selection: Selection;
  /** Goes into every token: see `originOf`. */
  readonly origin: number;
  readonly values: boolean;
  /** Where to resume. If absent, the watch starts at the present. */
  readonly from: TokenContent | undefined;
  /** Deliver the current values first. Ignored when resuming. */
  readonly initial: boolean;
  /** Timeout for the first event. */
  readonly timeoutMs: number;
}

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

/**
 * One client's watch, with a cursor for each shard that holds selected keys. Every event ends in `advance`,
 * which delivers what it can and restarts idle cursors.
 */
export class Watch extends WheelTimer implements CursorOwner {
  readonly context: Context;
  readonly feeds: Feeds;
  readonly values: boolean;
  isFull = false;
  isBlocked = false;
  readonly routes: KeyspaceRoutes;
  readonly selection: Selection;
  readonly #spec: WatchSpec;
  readonly #listener: WatchListener;
  readonly #closed: () => void;
  cursors: readonly ShardCursor[] = [];
  readonly #tracker: PositionTracker;
  #state: WatchState;
  /** Undefined if the initial state was not requested or has been delivered. */
  #initial: InitialState | undefined;

  constructor(
    { context, feeds, routes }: Pick<CursorOwner, "context" | "feeds" | "routes">,
    spec: WatchSpec,
    listener: WatchListener,
    closed: () => void,
  ) {
    super();
    const { selection, from, initial } = spec;
    this.context = context;
    this.feeds = feeds;
    this.values = spec.values;
    this.routes = routes;
    this.selection = selection;
    this.#spec = spec;
    this.#listener = listener;
    this.#closed = closed;
    this.#tracker = new PositionTracker(from?.position);
    const isStale = this.#listedShards().some((shard) => !(shard && selection.within(shard)));
    this.#state = { kind: isStale ? "checking-routes" : "opening" };
    if (from === undefined ? initial : from.iterator !== undefined)
      this.#initial = new InitialState(this, new KeyIterator(selection, routes.descriptor, from?.iterator));
    this.#setTimer(spec.timeoutMs);
  }

  /** The shards that hold selected keys, in key order. */
  get shards(): readonly GroupId[] {
    return this.cursors.map((cursor) => cursor.shard);
  }

  get #isActive(): boolean {
    return this.#state.kind !== "closed" && !this.isFull;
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

  savePosition(): void {
    if (this.#state.kind === "open") this.#tracker.save(this.cursors);
  }

  divide(cursor: ShardCursor, source: KeyRange, start: CursorStart): void {
    const parts = divided(this, cursor, source, start);
    this.#replaceCursors(this.cursors.flatMap((other) => (other === cursor ? parts : other)));
  }

  /** Rebuilds the cursors to match the current shards. */
  followRoutes(): void {
    if (this.#state.kind === "closed") return;
    const { cache } = this.context;
    if (cache.keyspace(this.routes.descriptor.name) !== this.routes)
      return this.fail("unavailable", "the keyspace was deleted");
    if (!isWhole(this.routes)) {
      for (const cursor of this.cursors.filter((cursor) => this.#isOutdated(cursor))) {
        cursor.discard();
        cursor.stop();
      }
      cache.refresh();
      return;
    }
    this.#replaceCursors(this.routes.sorted.flatMap(({ shard }) => this.#cursorsIn(shard)));
    this.advance();
  }

  /** The cursor's shard may hold keys of other cursors, so its position must not move until that is known. */
  #isOutdated({ shard, version }: ShardCursor): boolean {
    return (this.context.cache.shard(shard)?.shard.epoch.version ?? version) !== version;
  }

  #cursorsIn(shard: ShardDescriptor): readonly ShardCursor[] {
    const range = this.selection.within(shard);
    if (range === undefined) return [];
    const { version } = shard.epoch;
    if (this.#state.kind === "open") {
      const continued = continuedIn(this, shard, this.cursors);
      for (const cursor of continued) cursor.version = version;
      return continued;
    }
    const kept = this.cursors.filter((cursor) => cursor.shard === shard.id && cursor.version === version);
    if (kept.length > 0 && isSameRange(kept.map((cursor) => cursor.range).reduce(hullOf), range)) return kept;
    // Nothing has been delivered, so the watch can start again.
    if (this.#state.kind === "opening") this.#state = { kind: "opening" };
    const token = this.#state.kind === "opening" ? this.#spec.from?.position : undefined;
    return [new ShardCursor(this, shard.id, version, range, token && { token })];
  }

  #replaceCursors(cursors: readonly ShardCursor[]): void {
    const before = this.cursors;
    if (cursors.length === before.length && cursors.every((cursor, i) => cursor === before[i])) return;
    invariant(isTiling(cursors, this.selection), "each selected key has exactly one cursor (R27)");
    this.savePosition();
    this.cursors = cursors;
    for (const cursor of before) if (!cursors.includes(cursor)) cursor.stop();
  }

  advance(): void {
    if (!this.#isActive) return;
    if (this.#state.kind === "checking-routes" && this.#haveAllStarted()) return this.#restartFromToken();
    if (this.#state.kind === "opening" && this.#haveAllStarted() && this.#haveCommonStart(this.#state)) {
      this.#state = { kind: "open", floor: 0, isProgressDue: true };
      this.#setTimer(progressEveryMs);
    }
    if (this.#state.kind === "open") {
      this.isBlocked = !this.#deliver(this.#state);
      if (this.isBlocked) this.#bumpClocks();
      if (sharesShard(this.cursors)) this.#replaceCursors(joined(this, this.cursors));
    }
    this.#readNext();
  }

  /** The routes are at least as new as the token, so its shard positions can place the cursors. */
  #restartFromToken(): void {
    // In a token of cluster version 4, the target's position may be past the merge while the source's is not.
    if (this.#spec.from?.origin === undefined && this.#listedShards().includes(undefined))
      return this.fail("compacted", "a shard of the token was merged");
    this.#state = { kind: "opening" };
    for (const cursor of this.cursors) cursor.stop();
    this.cursors = [];
    this.followRoutes();
  }

  #haveAllStarted(): boolean {
    return (
      this.cursors.length > 0 && this.cursors.every((cursor) => cursor.hasStarted) && isWhole(this.routes)
    );
  }

  /** If a token cannot list the revisions of all shards, a new watch starts at the highest of them. */
  #haveCommonStart(opening: { start?: number }): boolean {
    if (this.#spec.from !== undefined || this.cursors.length <= listedShardsMax) return true;
    const start = opening.start ?? newest(this.cursors);
    if (opening.start === undefined) for (const cursor of this.cursors) cursor.skip(start);
    opening.start = start;
    this.isBlocked = this.cursors.some((cursor) => cursor.upTo < start);
    if (this.isBlocked) this.#bumpClocks();
    return !this.isBlocked;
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

  /** Delivers one row of the initial state, or the event that ends it. */
  #deliverFromPage(initial: InitialState): void {
    const row = initial.shift();
    if (row !== undefined) {
      const { value, ...head } = row.stored;
      this.#sendChange({ kind: "put", key: row.key, ...head, ...(this.values ? { value } : {}) });
    } else if (initial.iterator.isExhausted) {
      initial.end();
      this.#initial = undefined;
      this.#send({ kind: "progress", ready: true });
    } else initial.readNext();
  }

  #sendChange(change: Change): void {
    this.#send({ kind: "change", change, key: decodeKey(change.key, this.routes.descriptor.partition) });
  }

  #send(event: WatchEvent): void {
    const state = this.#state;
    invariant(state.kind === "open", "a watch delivers no event before it opens or after it ends");
    const position = this.#tracker.positionOf(this.cursors);
    invariant(position.floor >= state.floor, "the low watermark of a watch never moves back (R27)");
    state.floor = position.floor;
    const { selection, origin } = this.#spec;
    const iterator = this.#initial?.iterator.position;
    if (this.#listener.event(event, encodeToken(selection.fingerprint, { position, origin, iterator })))
      return;
    this.isFull = true;
    this.#initial?.discard();
    for (const cursor of this.cursors) cursor.discard();
  }

  /** Subscribes idle cursors to their feeds, or starts their polls, beginning with those furthest behind. */
  #readNext(): void {
    if (!this.#isActive) return;
    // Called first, because it may unpause a cursor.
    if (this.#state.kind === "open") this.#initial?.readNext();
    const mayRead = (cursor: ShardCursor): boolean => cursor.isIdle && !this.#isOutdated(cursor);
    for (const cursor of this.cursors) if (mayRead(cursor)) cursor.follow();
    let busy = this.cursors.filter((cursor) => cursor.isReading).length;
    let polling = this.cursors.filter((cursor) => cursor.isPolling).length;
    const idle = this.cursors.filter(mayRead);
    for (const cursor of idle.sort((a, b) => a.upTo - b.upTo)) {
      // Always allow one poll: buffered cursors may be waiting for this one, and would otherwise deadlock.
      if (cursor.state !== "starting" && busy >= readsMax && polling > 0) continue;
      cursor.read();
      busy += 1;
      polling += 1;
    }
  }

  /** Resumes delivery after backpressure. */
  resume(): void {
    this.isFull = false;
    this.advance();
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

  fail(code: Code, detail: string): void {
    if (this.#state.kind === "closed") return;
    this.close();
    this.#listener.ended(code, detail);
  }

  /** Ends the watch without notifying the listener. */
  close(): void {
    this.#state = { kind: "closed" };
    this.context.wheel.clear(this);
    for (const cursor of this.cursors) cursor.stop();
    this.#initial?.discard();
    this.#closed();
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
