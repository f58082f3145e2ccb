import {
  type Change,
  type Code,
  type CommitId,
  decodeKey,
  type GroupId,
  isSameRange,
  type KeyRange,
  type ShardDescriptor,
} from "#proto";
import { invariant } from "#runtime";
import type { Context } from "../../core/calls/call.ts";
import { WheelTimer } from "../../core/calls/timer-wheel.ts";
import { hullOf } from "../../core/routes/key-ranges.ts";
import type { KeyspaceRoutes } from "../../core/routes/route-map.ts";
import { divided, isTiling, joined } from "./cursor-layout.ts";
import type { Feeds } from "./feeds.ts";
import { sharesShard } from "./position-tracker.ts";
import type { Selection } from "./selection.ts";
import type { CursorOwner, CursorStart, ShardCursor } from "./shard-cursor.ts";

/** Limits the cursors that poll on their own at once, because their responses are buffered in memory. */
export const readsMax = 4;
/** A cursor is *behind* once its shard has failed it for this long, which is longer than an election. */
const behindAfterMs = 2_000;
/**
 * A watch that can deliver nothing ends after this long. Its node may be cut off, and the client then finds
 * another.
 */
const unavailableAfterMs = 60_000;
/** The interval at which a watch that is opening looks for unavailable shards. */
export const openingCheckMs = 250;

const shardsNamedMax = 4;

/** Watched keys whose changes are delayed, because their shard is unavailable (R111). */
export interface BehindRange {
  readonly shard: GroupId;
  /** User keys. Absent in a hash keyspace, where a shard's keys form no range. */
  readonly keys?: KeyRange;
}

export interface WatchedChange {
  readonly change: Change;
  /** The user key, not encoded. */
  readonly key: Uint8Array;
}

export type WatchEvent =
  | ({ readonly kind: "change" } & WatchedChange)
  /** Only in an ordered watch: all selected changes of one transaction, in key order. */
  | ({ readonly kind: "transaction"; readonly changes: readonly WatchedChange[] } & CommitId)
  /**
   * `ready` signals the end of the initial state. An ordered watch has delivered every transaction up to
   * `timeMicros`.
   */
  | {
      readonly kind: "progress";
      readonly ready: boolean;
      readonly timeMicros?: number;
      /** Absent if no shard is behind. */
      readonly behind?: readonly BehindRange[];
    };

/** Receives a watch's events. The first event is a `progress`. `ended` is called at most once, and last. */
export interface WatchListener {
  /** Called before any event. */
  started(watch: Pick<BaseWatch, "resume" | "close" | "shards">): void;
  /**
   * @param token - resumes the watch after this event
   * @returns false to pause delivery until `resume` (backpressure)
   */
  event(event: WatchEvent, token: string): boolean;
  ended(code: Code, detail: string, unavailableShard?: GroupId): void;
}

export interface WatchScope extends Pick<CursorOwner, "context" | "feeds" | "routes"> {
  /** Called when the watch has ended. */
  readonly closed: () => void;
}

export interface WatchSpec<From> {
  readonly selection: Selection;
  /** Goes into every token: see `originOf`. */
  readonly origin: number;
  readonly values: boolean;
  /** Where to resume. If absent, the watch starts at the present. */
  readonly from: From | undefined;
  /** Deliver the current values first. Ignored when resuming. */
  readonly initial: boolean;
  /** Timeout for the first event. */
  readonly timeoutMs: number;
}

/**
 * One client's watch, with a cursor for each shard that holds selected keys. This class keeps the cursors in
 * step with splits and merges. Every event ends in `advance`, where a subclass delivers what it can and
 * restarts idle cursors.
 */
export abstract class BaseWatch extends WheelTimer implements CursorOwner {
  readonly context: Context;
  readonly feeds: Feeds;
  readonly routes: KeyspaceRoutes;
  readonly selection: Selection;
  readonly values: boolean;
  /** Backpressure: the client accepts no events at present. */
  isFull = false;
  cursors: readonly ShardCursor[] = [];
  protected isClosed = false;
  protected readonly listener: WatchListener;
  readonly #closed: () => void;

  constructor(scope: WatchScope, spec: WatchSpec<unknown>, listener: WatchListener) {
    super();
    this.context = scope.context;
    this.feeds = scope.feeds;
    this.routes = scope.routes;
    this.selection = spec.selection;
    this.values = spec.values;
    this.listener = listener;
    this.#closed = scope.closed;
  }

  abstract wants(change: Change, log: GroupId): boolean;
  abstract advance(): void;
  /** The cursors for the selected keys of a shard, in key order. */
  protected abstract cursorsIn(shard: ShardDescriptor): readonly ShardCursor[];

  /** The shards that hold selected keys, in key order. */
  get shards(): readonly GroupId[] {
    return this.cursors.map((cursor) => cursor.shard);
  }

  get takesChanges(): boolean {
    return !this.isFull;
  }

  savePosition(): void {}

  onCursorChange(): void {
    this.advance();
  }

  restUntilMs(_resolvedMicros: number): number {
    return Number.NEGATIVE_INFINITY;
  }

  divide(cursor: ShardCursor, source: KeyRange, start: CursorStart): void {
    const parts = divided(this, cursor, source, start);
    this.#replaceCursors(this.cursors.flatMap((other) => (other === cursor ? parts : other)));
  }

  /** Rebuilds the cursors to match the current shards. */
  followRoutes(): void {
    if (this.isClosed) return;
    const { cache } = this.context;
    if (cache.keyspace(this.routes.descriptor.name) !== this.routes)
      return this.fail("unavailable", "the keyspace was deleted");
    if (!this.routes.isWhole) {
      for (const cursor of this.cursors.filter((cursor) => this.#isOutdated(cursor))) {
        cursor.discard();
        cursor.stop();
      }
      cache.refresh();
      return;
    }
    this.#replaceCursors(this.routes.sorted.flatMap(({ shard }) => this.cursorsIn(shard)));
    this.advance();
  }

  /** Resumes delivery after backpressure. */
  resume(): void {
    this.isFull = false;
    this.advance();
  }

  fail(code: Code, detail: string, unavailableShard?: GroupId): void {
    if (this.isClosed) return;
    this.close();
    this.listener.ended(code, detail, unavailableShard);
  }

  /** Ends the watch without notifying the listener. */
  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.context.wheel.clear(this);
    for (const cursor of this.cursors) cursor.stop();
    this.#closed();
  }

  /** The present cursors of a shard, if they were made for its version and cover `range`. */
  protected unchangedCursors(shard: ShardDescriptor, range: KeyRange): readonly ShardCursor[] | undefined {
    const kept = this.cursors.filter(
      ({ shard: id, version }) => id === shard.id && version === shard.epoch.version,
    );
    return kept.length > 0 && isSameRange(kept.map((cursor) => cursor.range).reduce(hullOf), range)
      ? kept
      : undefined;
  }

  /** Replaces all cursors by new ones, as soon as the routes are complete. */
  protected restartCursors(): void {
    for (const cursor of this.cursors) cursor.stop();
    this.cursors = [];
    this.followRoutes();
  }

  protected joinCursors(): void {
    if (sharesShard(this.cursors)) this.#replaceCursors(joined(this, this.cursors));
  }

  protected haveAllStarted(): boolean {
    return (
      this.cursors.length > 0 && this.cursors.every((cursor) => cursor.hasStarted) && this.routes.isWhole
    );
  }

  /** Subscribes idle cursors to their feeds, or starts their polls, beginning with those furthest behind. */
  protected readCursors(
    isWanted: (cursor: ShardCursor) => boolean = () => true,
    atOnce: number = readsMax,
  ): void {
    const mayRead = (cursor: ShardCursor): boolean =>
      cursor.isIdle && !this.#isOutdated(cursor) && isWanted(cursor);
    for (const cursor of this.cursors) if (mayRead(cursor)) cursor.follow();
    const idle = this.cursors.filter(mayRead);
    if (idle.length === 0) return;
    // The poll of an unavailable shard buffers nothing, and must not keep the others from catching up (R111).
    const served = this.cursors.filter(({ failure }) => failure === undefined);
    let busy = served.filter((cursor) => cursor.isReading).length;
    let polling = served.filter((cursor) => cursor.isPolling).length;
    for (const cursor of idle.sort((a, b) => a.upTo - b.upTo)) {
      // Always allow one poll: buffered cursors may be waiting for this one, and would otherwise deadlock.
      if (cursor.state !== "starting" && busy >= atOnce && polling > 0) continue;
      cursor.read();
      busy += 1;
      polling += 1;
    }
  }

  /** The cursors whose shards are unavailable. */
  protected behindCursors(): readonly ShardCursor[] {
    return this.cursors.filter(
      (cursor) => this.#hasFailedFor(cursor, behindAfterMs) || this.#isInLongOutage(cursor),
    );
  }

  #hasFailedFor({ failure }: ShardCursor, ms: number): boolean {
    return failure !== undefined && this.context.clock.nowMs() - failure.sinceMs >= ms;
  }

  #isInLongOutage({ shard, failure }: ShardCursor): boolean {
    const { clock, shards } = this.context;
    return failure !== undefined && shards.of(shard).breaker.outage(clock.nowMs()) === "long";
  }

  /** The field of a progress event that reports these cursors as behind. */
  protected behindField(cursors: readonly ShardCursor[]): { readonly behind?: readonly BehindRange[] } {
    if (cursors.length === 0) return {};
    const isRange = this.routes.descriptor.partition === "range";
    return { behind: cursors.map(({ shard, range }) => (isRange ? { shard, keys: range } : { shard })) };
  }

  /** Ends the watch if at least `count` of its shards have been unavailable for long. */
  protected failIfUnavailable(count: number): void {
    const behind = this.cursors.filter((cursor) => this.#hasFailedFor(cursor, unavailableAfterMs));
    if (behind.length >= count) this.#failFor(behind[0]);
  }

  /**
   * Ends a watch that cannot open during a long outage, so that such watches do not fill the places for open
   * streams (R111).
   */
  protected failIfBlockedByOutage(): void {
    this.#failFor(this.cursors.find((cursor) => this.#isInLongOutage(cursor)));
  }

  #failFor(cursor: ShardCursor | undefined): void {
    if (cursor === undefined) return;
    this.fail("unavailable", `shard ${cursor.shard} is unavailable: ${cursor.failure?.detail}`, cursor.shard);
  }

  /** Names the shards that have kept the watch from opening until its deadline. */
  protected describeShards(cursors: readonly ShardCursor[]): string {
    const ids = [...new Set(cursors.map(({ shard }) => shard))];
    const more = ids.length > shardsNamedMax ? " and others" : "";
    return `${ids.length > 1 ? "shards" : "shard"} ${ids.slice(0, shardsNamedMax).join(", ")}${more}`;
  }

  protected withUserKey(change: Change): WatchedChange {
    return { change, key: decodeKey(change.key, this.routes.descriptor.partition) };
  }

  /** The cursor's shard may hold keys of other cursors, so its position must not move until that is known. */
  #isOutdated({ shard, version }: ShardCursor): boolean {
    return (this.context.cache.shard(shard)?.shard.epoch.version ?? version) !== version;
  }

  #replaceCursors(cursors: readonly ShardCursor[]): void {
    const before = this.cursors;
    if (cursors.length === before.length && cursors.every((cursor, i) => cursor === before[i])) return;
    invariant(isTiling(cursors, this.selection), "each selected key has exactly one cursor (R27)");
    this.savePosition();
    this.cursors = cursors;
    for (const cursor of before) if (!cursors.includes(cursor)) cursor.stop();
  }
}
