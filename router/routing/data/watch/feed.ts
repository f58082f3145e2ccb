import {
  type Change,
  containsRange,
  type GroupId,
  type KeyRange,
  type PrefixFilter,
  type ShardDescriptor,
} from "#proto";
import { invariant } from "#runtime";
import { WheelTimer } from "../../core/calls/timer-wheel.ts";
import { commonRange, hullOf } from "../../core/routes/key-ranges.ts";
import { ChangesPoll, type Poll, type PollFailure, type PollResult, type PollScope } from "./changes-poll.ts";
import type { PollFilter } from "./poll-filter.ts";
import { coveringRange } from "./range-index.ts";

/** How long a replica may hold a poll. Short, so that a replica that receives no changes is noticed soon. */
const waitMs = 3_000;
const responseBytesMax = 1024 * 1024;
/** Minimum interval between the clock bumps of an unordered feed. Each appends a no-op entry to the log. */
const bumpEveryMs = 250;
/** Minimum interval between the passes over all subscribers that narrow the poll after some have left. */
const narrowEveryMs = 1_000;
/**
 * How often leader changes may replace a poll before one has a response. A new poll has no backoff and no
 * deadline so far, and replicas that name each other as the leader would replace it at every round trip.
 */
const leaderChangesMax = 4;

/** What a poll raises its shard's clock to: the leader's wall clock if `floor` is set, and `floorMicros`. */
export interface ClockFloors {
  readonly floor: boolean;
  readonly floorMicros?: number;
}

/** A request to raise the shard's clock. */
interface PendingBump {
  readonly floors: ClockFloors;
  /** In monotonic ms. Earlier polls do not carry the floors. */
  readonly atMs: number;
}

/** A watch's cursor that has caught up with the shard's history. It reads its position from the feed. */
export interface Subscriber {
  readonly range: KeyRange;
  readonly values: boolean;
  /**
   * Buffers the changes that its watch selects, while the feed still has its previous revision. `upTo` is the
   * new one. It delivers nothing.
   */
  take(changes: readonly Change[], upTo: number, resolvedMicros: number): void;
  /** The feed has passed it changes, or has the response that it waited for. */
  advance(): void;
  /** Until when the subscriber needs no poll of a shard that is resolved up to this time, in monotonic ms. */
  restUntilMs(resolvedMicros: number): number;
  /** The feed has ended. The subscriber must continue by polling on its own. */
  dropped(): void;
}

/** What a feed needs from the feeds of its keyspace. */
export interface FeedOwner extends PollScope {
  readonly isOrdered: boolean;
  readonly filter: Pick<PollFilter, "current">;
  /** The subscribers of `feed` whose watches select any of `changes`, each with those changes. */
  recipientsOf(feed: Feed, changes: readonly Change[]): ReadonlyMap<Subscriber, readonly Change[]>;
  /** When a feed may poll again, if its last poll started at `lastMs`. */
  nextPollMs(lastMs: number): number;
  ended(feed: Feed): void;
}

/** What a feed polls. It covers what every subscriber needs. */
interface Coverage {
  readonly range: KeyRange;
  readonly values: boolean;
}

/** A feed alternates between `polling` and a pause from its first subscriber until it has none. */
type FeedState =
  | { readonly kind: "new" | "ended" }
  | {
      readonly kind: "polling";
      readonly coverage: Coverage;
      readonly filter: PrefixFilter | undefined;
      readonly poll: Poll;
    }
  /** `resting`: no subscriber needs a poll before its next round. */
  | { readonly kind: "pausing" | "resting"; readonly coverage: Coverage };

/**
 * Tails a shard's history for all caught-up watches in this process, with one poll at a time. It polls the
 * leader, because a follower learns of a commit up to a tick later (ADR 68). A response costs nothing for a
 * subscriber that neither wants one of its changes nor waits for it.
 */
export class Feed extends WheelTimer {
  readonly shard: GroupId;
  readonly #owner: FeedOwner;
  readonly #subscribers = new Set<Subscriber>();
  /** The subscribers that are notified of the next response, even if it has no change for them. */
  readonly #waiting = new Set<Subscriber>();
  #state: FeedState = { kind: "new" };
  #upTo: number;
  #resolvedMicros = 0;
  /** The shard's epoch version when the coverage was last computed from all subscribers. */
  #version: number | undefined;
  /** The epoch version at which the shard is known to have reached `upTo`. A token may name any revision. */
  #reachedVersion: number | undefined;
  /** When the coverage is computed again. Undefined if no subscriber has left since the last time. */
  #narrowAtMs: number | undefined;
  /** Sent with every poll until one has a response, because a change of leader replaces the poll. */
  #bump: PendingBump | undefined;
  #lastBumpMs = Number.NEGATIVE_INFINITY;
  /** Since the last response. */
  #leaderChanges = 0;
  /** The failure of a poll that has been replaced since the last response. */
  #earlierFailure: PollFailure | undefined;

  constructor(owner: FeedOwner, shard: GroupId, upTo: number) {
    super();
    this.shard = shard;
    this.#owner = owner;
    this.#upTo = upTo;
  }

  /** Every change up to this revision has been passed to the subscribers that want it. */
  get upTo(): number {
    return this.#upTo;
  }

  /** The shard's resolved time as of `upTo` (R79); 0 if it is unknown. */
  get resolvedMicros(): number {
    return this.#resolvedMicros;
  }

  /** The epoch version that the shard had at `upTo`. Undefined unless it has reported that revision. */
  get reachedVersion(): number | undefined {
    return this.#reachedVersion;
  }

  get failure(): PollFailure | undefined {
    return this.#earlierFailure ?? (this.#state.kind === "polling" ? this.#state.poll.failure : undefined);
  }

  /** Notes that the shard has reported `revision` as its present one, at epoch `version`. */
  noteReached(revision: number, version: number): void {
    if (revision === this.#upTo) this.#reachedVersion = version;
  }

  has(subscriber: Subscriber): boolean {
    return this.#subscribers.has(subscriber);
  }

  /** @param subscriber - must already have every change up to `upTo` */
  join(subscriber: Subscriber): void {
    this.#subscribers.add(subscriber);
    const state = this.#state;
    if (!("coverage" in state) || state.kind === "resting") return this.#poll(this.#exactCoverage());
    const { range, values } = state.coverage;
    // Only the current filter is certain to match the new subscriber's keys.
    const filter = state.kind === "polling" ? state.filter : undefined;
    const isMatched = filter === undefined || filter === this.#owner.filter.current();
    const isInRange = containsRange(range, subscriber.range);
    if (isMatched && isInRange && (values || !subscriber.values)) return;
    this.#poll({
      range: isInRange ? range : this.#widened(hullOf(range, subscriber.range)),
      values: values || subscriber.values,
    });
  }

  leave(subscriber: Subscriber): void {
    this.#subscribers.delete(subscriber);
    this.#waiting.delete(subscriber);
    this.#narrowAtMs ??= this.#owner.context.clock.nowMs() + narrowEveryMs;
    if (this.#subscribers.size === 0) this.#end();
  }

  /** Notifies a subscriber of the next response. */
  awaitResponse(subscriber: Subscriber): void {
    this.#waiting.add(subscriber);
  }

  /**
   * Raises the shard's clock with the poll that reads its changes. A bump that is pending takes the place of
   * this one.
   *
   * An unordered feed replaces its poll in flight, and limits the rate itself. An ordered feed accepts a bump
   * only while it rests: its watches bump too often to cancel a poll each time, so `ClockBumps` limits their
   * rate and otherwise sends a request of its own.
   * @returns false if the caller must send the floors itself
   */
  bumpClock(floors: ClockFloors): boolean {
    const { context, isOrdered } = this.#owner;
    const { kind } = this.#state;
    if (isOrdered && kind !== "resting") return false;
    if (this.#bump !== undefined) return true;
    const nowMs = context.clock.nowMs();
    const atMs = isOrdered ? nowMs : Math.max(nowMs, this.#lastBumpMs + bumpEveryMs);
    this.#bump = { floors, atMs };
    // A feed that pauses polls again soon, and sends the bump then.
    if (kind === "resting") this.run();
    else if (kind === "polling") context.wheel.set(this, atMs);
    return true;
  }

  /** Polls again after a split or merge, because the shard may no longer serve the polled range. */
  followRoutes(): void {
    if (this.#state.kind === "polling" && this.#isOutdated(this.#state.coverage)) this.run();
  }

  /** Polls again, because the previous leader may never respond. */
  followLeader(): void {
    if (this.#state.kind !== "polling") return;
    this.#leaderChanges += 1;
    if (this.#leaderChanges <= leaderChangesMax) this.run();
  }

  override run(): void {
    const state = this.#state;
    invariant("coverage" in state, "a feed polls only while it has subscribers");
    const mayNarrow = this.#owner.context.clock.nowMs() >= (this.#narrowAtMs ?? Number.POSITIVE_INFINITY);
    this.#poll(mayNarrow ? this.#exactCoverage() : state.coverage);
  }

  get #descriptor(): ShardDescriptor | undefined {
    return this.#owner.context.cache.shard(this.shard)?.shard;
  }

  /** The version alone does not tell: a poll can start while some watches have yet to follow a split. */
  #isOutdated({ range }: Coverage): boolean {
    const shard = this.#descriptor;
    return shard !== undefined && (shard.epoch.version !== this.#version || !containsRange(shard, range));
  }

  #exactCoverage(): Coverage {
    this.#version = this.#descriptor?.epoch.version;
    this.#narrowAtMs = undefined;
    const subscribers = [...this.#subscribers];
    return {
      range: subscribers.map(({ range }) => range).reduce(hullOf),
      values: subscribers.some(({ values }) => values),
    };
  }

  /** Widens a range to a whole prefix. Otherwise each watch of ascending keys would replace the poll. */
  #widened(range: KeyRange): KeyRange {
    const shard = this.#descriptor;
    const prefixed = shard && commonRange(coveringRange(range), shard);
    return prefixed === undefined ? range : hullOf(range, prefixed);
  }

  /** Starts a new poll. Cancelling the current one is safe, because polls do not change any key. */
  #poll(wanted: Coverage): void {
    invariant(this.#state.kind !== "ended", "a feed that has ended polls no more");
    this.#earlierFailure = this.failure;
    if (this.#state.kind === "polling") this.#state.poll.cancel();
    const { context, isOrdered } = this.#owner;
    const coverage = this.#isOutdated(wanted) ? this.#exactCoverage() : wanted;
    const version = this.#version;
    const nowMs = context.clock.nowMs();
    const bump = this.#bump;
    const floors = bump !== undefined && bump.atMs <= nowMs ? bump.floors : undefined;
    if (floors !== undefined) this.#lastBumpMs = nowMs;
    if (bump === undefined || floors !== undefined) context.wheel.clear(this);
    else context.wheel.set(this, bump.atMs);
    const filter = this.#owner.filter.current();
    const params = {
      range: coverage.range,
      log: this.shard,
      after: { revision: this.#upTo, of: this.shard },
      values: coverage.values,
      filter,
      floor: floors?.floor === true,
      floorMicros: floors?.floorMicros,
      waitMs: floors === undefined ? waitMs : 0,
      maxBytes: responseBytesMax,
      resolvedMicros: isOrdered ? this.#resolvedMicros : undefined,
    };
    const poll = new ChangesPoll(this.#owner, this.shard, "leader", params, (result) => {
      if (floors !== undefined) this.#bump = undefined;
      this.#leaderChanges = 0;
      this.#earlierFailure = undefined;
      this.#state = { kind: "pausing", coverage };
      if (result.kind !== "changes") return this.drop();
      // Only the head of the log is certain to follow the split or merge that began this version.
      if (result.upTo > this.#upTo) this.#reachedVersion = result.more ? undefined : version;
      this.#dispatch(result);
      this.#pollAgain(nowMs, result.more);
    });
    this.#state = { kind: "polling", coverage, filter, poll };
  }

  /**
   * The feed's revision is also that of its idle subscribers, so all changes are buffered before it moves and
   * before any is delivered. Otherwise a token could pass a change that its watch has yet to receive (R27).
   */
  #dispatch(result: Extract<PollResult, { kind: "changes" }>): void {
    const upTo = Math.max(this.#upTo, result.upTo);
    const resolvedMicros = Math.max(this.#resolvedMicros, result.resolvedMicros ?? 0);
    const notified = new Set(this.#waiting);
    this.#waiting.clear();
    for (const [subscriber, changes] of this.#owner.recipientsOf(this, result.changes)) {
      subscriber.take(changes, upTo, resolvedMicros);
      notified.add(subscriber);
    }
    this.#upTo = upTo;
    this.#resolvedMicros = resolvedMicros;
    for (const subscriber of notified) subscriber.advance();
  }

  #pollAgain(lastMs: number, hasMore: boolean): void {
    if (this.#state.kind !== "pausing") return;
    const { clock, wheel } = this.#owner.context;
    const restUntilMs = hasMore ? undefined : this.#restUntilMs(clock.nowMs());
    if (restUntilMs !== undefined) {
      this.#state = { kind: "resting", coverage: this.#state.coverage };
      wheel.set(this, restUntilMs);
      return;
    }
    const nextMs = this.#owner.nextPollMs(lastMs);
    if (clock.nowMs() < nextMs) wheel.set(this, nextMs);
    else this.run();
  }

  /** @returns undefined if a subscriber needs a poll now */
  #restUntilMs(nowMs: number): number | undefined {
    let untilMs = Number.POSITIVE_INFINITY;
    for (const subscriber of this.#subscribers) {
      untilMs = Math.min(untilMs, subscriber.restUntilMs(this.#resolvedMicros));
      if (untilMs <= nowMs) return undefined;
    }
    return untilMs;
  }

  /** Ends the feed. Its subscribers continue by polling on their own. */
  drop(): void {
    const subscribers = [...this.#subscribers];
    this.#subscribers.clear();
    this.#end();
    for (const subscriber of subscribers) subscriber.dropped();
  }

  #end(): void {
    if (this.#state.kind === "ended") return;
    if (this.#state.kind === "polling") this.#state.poll.cancel();
    this.#state = { kind: "ended" };
    this.#owner.context.wheel.clear(this);
    this.#owner.ended(this);
  }
}
