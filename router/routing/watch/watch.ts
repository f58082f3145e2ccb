import { type Change, type Code, decodeKey, type GroupId, isSameRange, type ShardDescriptor } from "#proto";
import type { Context } from "../calls/call.ts";
import { WheelTimer } from "../calls/timer-wheel.ts";
import { isWhole } from "../routes/route-cache.ts";
import type { KeyspaceRoutes } from "../routes/route-map.ts";
import type { Feeds } from "./feed.ts";
import { InitialState } from "./initial-state.ts";
import { KeyIterator } from "./key-iterator.ts";
import { canDeliver, type Marks, marksMax, positionOf } from "./position.ts";
import { commonRange, type Selection } from "./selection.ts";
import { type CursorOwner, type CursorStart, ShardCursor } from "./shard-cursor.ts";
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
  readonly #spec: WatchSpec;
  readonly #listener: WatchListener;
  readonly #closed: (watch: Watch) => void;
  cursors: readonly ShardCursor[] = [];
  /** The marks of the resume token, or of the cursors that the current ones replaced. */
  #marks: Marks;
  /** Changes up to this revision precede the start of the watch. */
  #start = 0;
  #isOpen = false;
  #isClosed = false;
  #isProgressDue = true;
  /**
   * The token names a shard that is not in the routes: it split off recently, or was merged away. Cursors only ask for
   * the current revision until every shard has confirmed its range, which proves that the routes are complete.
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
    this.#marks = spec.from?.position.marks ?? new Map();
    this.#areRoutesStale = [...this.#marks.keys()].some((shard) => context.cache.shard(shard) === undefined);
    const { selection, from, initial } = spec;
    if (from === undefined ? initial : from.iterator !== undefined)
      this.#initial = new InitialState(this, new KeyIterator(selection, routes.descriptor, from?.iterator));
    this.#setTimer(spec.timeoutMs);
  }

  get keyspace(): number {
    return this.routes.descriptor.id;
  }

  /** The shards that hold selected keys, in key order. */
  get shards(): readonly GroupId[] {
    return this.cursors.map((cursor) => cursor.shard);
  }

  wants(key: Uint8Array): boolean {
    if (this.#initial !== undefined) return this.#initial.iterator.hasPassed(key);
    return this.#spec.selection.rangeOf(key) >= 0;
  }

  resumedAt(shard: GroupId): number | undefined {
    return this.#spec.from?.position.marks.get(shard);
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
      cache.refresh();
      return;
    }
    const cursors = this.routes.sorted.flatMap(({ shard }) => this.#cursorsIn(shard));
    const before = this.cursors;
    if (cursors.length === before.length && cursors.every((cursor, i) => cursor === before[i])) return;
    if (before.length > 0) this.#marks = positionOf(before, this.#marks).marks;
    this.cursors = cursors;
    for (const cursor of before) if (!cursors.includes(cursor)) cursor.close();
    this.advance();
  }

  /** The cursors of one shard. Normally there is one; after a merge there are several until all have caught up. */
  #cursorsIn(shard: ShardDescriptor): ShardCursor[] {
    const range = this.#spec.selection.within(shard);
    if (range === undefined) return [];
    if (this.cursors.length === 0) return [new ShardCursor(this, shard.id, range, this.#startOf(shard.id))];
    const cursors = this.cursors.flatMap((cursor) => {
      const common = commonRange(cursor.range, range);
      if (common === undefined) return [];
      const stays = cursor.shard === shard.id && isSameRange(cursor.range, common);
      return [stays ? cursor : new ShardCursor(this, shard.id, common, this.#resumePointOf(cursor))];
    });
    const [first] = cursors;
    // A cursor that subscribed at a later revision has delivered changes that the others have yet to receive.
    const areCaughtUp =
      cursors.length > 1 && cursors.every((cursor) => cursor.isCaughtUp && cursor.upTo === first?.upTo);
    return areCaughtUp && first !== undefined
      ? [new ShardCursor(this, shard.id, range, first.rest)]
      : cursors;
  }

  /** A shard that no longer exists was merged into another, whose revisions are not comparable with its own. */
  #resumePointOf({ rest, shard }: ShardCursor): CursorStart | undefined {
    if (rest === undefined || this.context.cache.shard(shard) !== undefined) return rest;
    return { after: { of: shard, ...rest.after }, isFloor: false };
  }

  #startOf(shard: GroupId): CursorStart | undefined {
    const { from } = this.#spec;
    if (from === undefined || this.#areRoutesStale) return undefined;
    const revision = from.position.marks.get(shard);
    return { after: { revision: revision ?? from.position.floor }, isFloor: revision === undefined };
  }

  advance(): void {
    if (this.#isClosed || this.isFull) return;
    if (this.#areRoutesStale && this.cursors.every((cursor) => cursor.hasStarted)) {
      this.#restartFromToken();
      return;
    }
    if (this.#isOpen || this.#mayOpen()) {
      this.isBlocked = !this.#deliver();
      if (this.isBlocked) this.#bumpClocks();
    }
    this.#readNext();
  }

  /** The routes are now at least as new as the token, so its marks can position the cursors. */
  #restartFromToken(): void {
    this.#areRoutesStale = false;
    this.#marks = this.#spec.from?.position.marks ?? new Map();
    for (const cursor of this.cursors) cursor.close();
    this.cursors = [];
    this.followRoutes();
  }

  /** Whether every shard has confirmed that its history reaches back to the watch's start. */
  #mayOpen(): boolean {
    if (this.#areRoutesStale || !this.cursors.every((cursor) => cursor.hasStarted)) return false;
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
        if (!canDeliver(this.cursors, this.#marks, page.cursor, page.revision)) return false;
        this.#deliverFromPage();
      } else if (cursor !== undefined && change !== undefined) {
        if (!canDeliver(this.cursors, this.#marks, cursor, change.revision)) return false;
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
    const position = positionOf(this.cursors, this.#marks);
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
    for (const cursor of this.cursors) if (cursor.isIdle) cursor.follow();
    let busy = this.cursors.filter((cursor) => cursor.isReading).length;
    let polling = this.cursors.filter((cursor) => cursor.isPolling).length;
    const idle = this.cursors.filter((cursor) => cursor.isIdle);
    for (const cursor of idle.sort((a, b) => a.upTo - b.upTo)) {
      // Always allow one poll: buffered cursors may be waiting for this one, and would otherwise deadlock.
      if (cursor.rest !== undefined && busy >= readsMax && polling > 0) continue;
      cursor.read();
      busy += 1;
      polling += 1;
    }
    if (this.#isOpen) this.#initial?.readNext();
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

/** The cursor whose next change has the lower revision. */
function earlier(a: ShardCursor | undefined, b: ShardCursor): ShardCursor | undefined {
  if (b.next === undefined) return a;
  return a?.next === undefined || b.next.revision < a.next.revision ? b : a;
}
