import { type Change, type Code, decodeKey, type GroupId, type ShardDescriptor } from "#proto";
import type { Context } from "../calls/call.ts";
import { WheelTimer } from "../calls/timer-wheel.ts";
import { isWhole } from "../routes/route-cache.ts";
import type { KeyRange, KeyspaceRoutes } from "../routes/route-map.ts";
import { continuedIn, divided, joined } from "./cursor-layout.ts";
import type { Feeds } from "./feed.ts";
import { InitialState } from "./initial-state.ts";
import { KeyIterator } from "./key-iterator.ts";
import { marksMax, sharesShard } from "./position.ts";
import { PositionTracker } from "./position-tracker.ts";
import type { Selection } from "./selection.ts";
import { type CursorOwner, ShardCursor } from "./shard-cursor.ts";
import { encodeToken, type TokenContent } from "./token.ts";

/** Maximum interval between progress events. The API promises 5 s. */
const progressEveryMs = 4_000;
/** Maximum number of cursors that poll on their own at once, because their responses are buffered in memory. */
const readsMax = 4;
/** If a token cannot name all shards, idle shards' clocks are bumped before its low watermark is this old, in µs. */
const floorAgeMax = 30_000_000;

export type WatchEvent =
  /** `key` is the user key, not encoded. */
  | { readonly kind: "change"; readonly change: Change; readonly key: Uint8Array }
  /** `ready` marks the end of the initial state. */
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
  readonly from?: TokenContent;
  /** Deliver the current values first. Ignored when resuming. */
  readonly initial: boolean;
  /** Timeout for the first event. */
  readonly timeoutMs: number;
}

/**
 * One client's watch, with a cursor for each shard that holds selected keys. Every event ends in `advance`, which
 * delivers what it can and restarts idle cursors.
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
  readonly #closed: (watch: Watch) => void;
  cursors: readonly ShardCursor[] = [];
  readonly #tracker: PositionTracker;
  /** Changes up to this revision precede the start of the watch. */
  #start = 0;
  #isOpen = false;
  #isClosed = false;
  #isProgressDue = true;
  /**
   * The token names a shard that has no selected keys by the routes, so a split or merge lies between the two. Cursors only
   * ask for the current revision until every shard has confirmed its range, which proves that the routes are complete.
   */
  #areRoutesStale: boolean;
  /** Undefined if the initial state was not requested or has been delivered. */
  #initial: InitialState | undefined;

  constructor(
    context: Context,
    feeds: Feeds,
    routes: KeyspaceRoutes,
    spec: WatchSpec,
    listener: WatchListener,
    closed: (watch: Watch) => void,
  ) {
    super();
    this.context = context;
    this.feeds = feeds;
    this.values = spec.values;
    this.routes = routes;
    this.#spec = spec;
    this.#listener = listener;
    this.#closed = closed;
    const { selection, from, initial } = spec;
    this.selection = selection;
    this.#tracker = new PositionTracker(from?.position);
    this.#areRoutesStale = [...(from?.position.marks.keys() ?? [])].some((id) => {
      const route = context.cache.shard(id);
      return route === undefined || selection.within(route.shard) === undefined;
    });
    if (from === undefined ? initial : from.iterator !== undefined)
      this.#initial = new InitialState(this, new KeyIterator(selection, routes.descriptor, from?.iterator));
    this.#setTimer(spec.timeoutMs);
  }

  /** The shards that hold selected keys, in key order. */
  get shards(): readonly GroupId[] {
    return this.cursors.map((cursor) => cursor.shard);
  }

  wants({ key, revision }: Change, log: GroupId): boolean {
    if (this.#tracker.wasDelivered(revision, log)) return false;
    if (this.#initial !== undefined) return this.#initial.iterator.hasPassed(key);
    return this.selection.rangeOf(key) >= 0;
  }

  savePosition(): void {
    if (this.#isOpen) this.#tracker.save(this.cursors);
  }

  divide(cursor: ShardCursor, source: KeyRange): void {
    this.#replaceCursors(
      this.cursors.flatMap((other) => (other === cursor ? divided(this, cursor, source) : other)),
    );
  }

  /** Rebuilds the cursors to match the current shards. */
  followRoutes(): void {
    if (this.#isClosed) return;
    const { cache } = this.context;
    if (cache.keyspace(this.routes.descriptor.name) !== this.routes) {
      this.fail("unavailable", "the keyspace was deleted");
      return;
    }
    if (!isWhole(this.routes)) {
      for (const cursor of this.cursors.filter((cursor) => this.#isOutdated(cursor))) {
        cursor.discard();
        cursor.close();
      }
      cache.refresh();
      return;
    }
    this.#replaceCursors(this.routes.sorted.flatMap(({ shard }) => this.#cursorsIn(shard)));
    this.advance();
  }

  /** The cursor's shard may have keys that belong to other cursors. Its mark must not move until that is known. */
  #isOutdated({ shard, version }: ShardCursor): boolean {
    return (this.context.cache.shard(shard)?.shard.epoch.version ?? version) !== version;
  }

  #cursorsIn(shard: ShardDescriptor): readonly ShardCursor[] {
    const range = this.selection.within(shard);
    if (range === undefined) return [];
    const { version } = shard.epoch;
    if (this.#isOpen) {
      const continued = continuedIn(this, shard, this.cursors);
      for (const cursor of continued) cursor.version = version;
      return continued;
    }
    const kept = this.cursors.filter((cursor) => cursor.shard === shard.id && cursor.version === version);
    if (kept.length > 0) return kept;
    // Nothing has been delivered, so the watch can start again.
    const token = this.#areRoutesStale ? undefined : this.#spec.from?.position;
    this.#start = 0;
    return [new ShardCursor(this, shard.id, version, range, token && { token })];
  }

  #replaceCursors(cursors: readonly ShardCursor[]): void {
    const before = this.cursors;
    if (cursors.length === before.length && cursors.every((cursor, i) => cursor === before[i])) return;
    this.savePosition();
    this.cursors = cursors;
    for (const cursor of before) if (!cursors.includes(cursor)) cursor.close();
  }

  advance(): void {
    if (this.#isClosed || this.isFull) return;
    if (this.#areRoutesStale && this.#haveAllStarted()) {
      this.#restartFromToken();
      return;
    }
    if (this.#isOpen || this.#mayOpen()) {
      this.isBlocked = !this.#deliver();
      if (this.isBlocked) this.#bumpClocks();
      if (sharesShard(this.cursors)) this.#replaceCursors(joined(this, this.cursors));
    }
    this.#readNext();
  }

  /** The routes are now at least as new as the token, so its marks can position the cursors. */
  #restartFromToken(): void {
    const { origin, position } = this.#spec.from ?? {};
    const namesMergedShard = [...(position?.marks.keys() ?? [])].some(
      (id) => this.context.cache.shard(id) === undefined,
    );
    // In a token of cluster version 4, the target's mark may be past the merge while the source's is not.
    if (origin === undefined && namesMergedShard)
      return this.fail("compacted", "a shard of the token was merged");
    this.#areRoutesStale = false;
    this.#replaceCursors([]);
    this.followRoutes();
  }

  #haveAllStarted(): boolean {
    return (
      this.cursors.length > 0 && this.cursors.every((cursor) => cursor.hasStarted) && isWhole(this.routes)
    );
  }

  /** Whether every shard has confirmed that its history reaches back to the watch's start. */
  #mayOpen(): boolean {
    if (this.#areRoutesStale || !this.#haveAllStarted()) return false;
    if (this.#spec.from !== undefined || this.cursors.length <= marksMax) return true;
    // Each shard is at a different revision, and a token cannot hold them all. The watch starts at the highest.
    if (this.#start === 0) {
      this.#start = newest(this.cursors);
      for (const cursor of this.cursors) cursor.skip(this.#start);
    }
    this.isBlocked = this.cursors.some((cursor) => cursor.upTo < this.#start);
    if (this.isBlocked) this.#bumpClocks();
    return !this.isBlocked;
  }

  /** Bumps the clocks of the shards that are behind the newest one. */
  #bumpClocks(): void {
    const wanted = newest(this.cursors);
    for (const cursor of this.cursors) if (cursor.upTo < wanted) cursor.bumpClock();
  }

  /** @returns false if the next event must wait for other shards to advance */
  #deliver(): boolean {
    while (!this.#isClosed && !this.isFull) {
      if (this.#isProgressDue) {
        this.#isProgressDue = false;
        this.#send({ kind: "progress", ready: false });
        continue;
      }
      const cursor = this.cursors.reduce(earlier, undefined);
      const change = cursor?.next;
      const page = this.#initial?.ready;
      if (page !== undefined && (change === undefined || page.revision < change.revision)) {
        if (!this.#tracker.canDeliver(this.cursors, page.cursor, page.revision)) return false;
        this.#deliverFromPage();
      } else if (cursor !== undefined && change !== undefined) {
        if (!this.#tracker.canDeliver(this.cursors, cursor, change.revision)) return false;
        this.#tracker.recordDelivered(change.revision, cursor.log);
        cursor.shift();
        this.#sendChange(change);
      } else return true;
    }
    return true;
  }

  /** Delivers one row of the initial state, or the event that marks its end. */
  #deliverFromPage(): void {
    const initial = this.#initial;
    const row = initial?.shift();
    if (row !== undefined) {
      const { value, ...head } = row.stored;
      this.#sendChange({ kind: "put", key: row.key, ...head, ...(this.values ? { value } : {}) });
    } else if (initial?.iterator.isExhausted) {
      initial.end();
      this.#initial = undefined;
      this.#send({ kind: "progress", ready: true });
    } else initial?.readNext();
  }

  #sendChange(change: Change): void {
    this.#send({ kind: "change", change, key: decodeKey(change.key, this.routes.descriptor.partition) });
  }

  #send(event: WatchEvent): void {
    if (!this.#isOpen) this.#open();
    const position = this.#tracker.positionOf(this.cursors);
    const iterator = this.#initial === undefined ? {} : { iterator: this.#initial.iterator.position };
    const { selection, origin } = this.#spec;
    if (this.#listener.event(event, encodeToken(selection.fingerprint, { position, origin, ...iterator })))
      return;
    this.isFull = true;
    this.#initial?.discard();
    for (const cursor of this.cursors) cursor.discard();
  }

  #open(): void {
    this.#isOpen = true;
    this.#setTimer(progressEveryMs);
  }

  /** Subscribes idle cursors to their feeds, or starts their polls, beginning with those furthest behind. */
  #readNext(): void {
    if (this.#isClosed || this.isFull) return;
    // Called first, because it may unpause a cursor.
    if (this.#isOpen) this.#initial?.readNext();
    const mayRead = (cursor: ShardCursor): boolean => cursor.isIdle && !this.#isOutdated(cursor);
    for (const cursor of this.cursors) if (mayRead(cursor)) cursor.follow();
    let busy = this.cursors.filter((cursor) => cursor.isReading).length;
    let polling = this.cursors.filter((cursor) => cursor.isPolling).length;
    const idle = this.cursors.filter(mayRead);
    for (const cursor of idle.sort((a, b) => a.upTo - b.upTo)) {
      // Always allow one poll: buffered cursors may be waiting for this one, and would otherwise deadlock.
      if (!cursor.isFromNow && busy >= readsMax && polling > 0) continue;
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
    if (!this.#isOpen) {
      this.fail("timeout", "some shards did not respond before the deadline");
      return;
    }
    this.#isProgressDue = true;
    this.#bumpIdleClocks();
    this.#setTimer(progressEveryMs);
    this.advance();
  }

  #bumpIdleClocks(): void {
    if (this.cursors.length <= marksMax) return;
    const oldest = newest(this.cursors) - floorAgeMax;
    for (const cursor of this.cursors) if (cursor.upTo < oldest) cursor.bumpClock();
  }

  #setTimer(ms: number): void {
    const { clock, wheel } = this.context;
    wheel.set(this, clock.nowMs() + ms);
  }

  fail(code: Code, detail: string): void {
    if (this.#isClosed) return;
    this.close();
    this.#listener.ended(code, detail);
  }

  /** Ends the watch without notifying the listener. */
  close(): void {
    this.#isClosed = true;
    this.context.wheel.clear(this);
    for (const cursor of this.cursors) cursor.close();
    this.#initial?.discard();
    this.#closed(this);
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
