import { type Change, containsRange, type GroupId, type KeyRange } from "#proto";
import { invariant } from "#runtime";
import type { Context } from "../calls/call.ts";
import { WheelTimer } from "../calls/timer-wheel.ts";
import type { KeyspaceRoutes } from "../routes/route-map.ts";
import { ChangesPoll, type Poll, type PollParams, type PollResult, type PollScope } from "./changes-poll.ts";
import { hullOf } from "./selection.ts";

/** How long a replica may hold a poll. Short, so that a replica that receives no changes is noticed soon. */
const waitMs = 3_000;
const responseBytesMax = 1024 * 1024;
/** Minimum interval between polls. */
const pollIntervalMs = 10;
/** Minimum interval between clock bumps. Each one appends a no-op entry to the shard's log. */
const bumpEveryMs = 250;

/** A watch's cursor that has caught up with the shard's history. */
export interface Subscriber {
  readonly range: KeyRange;
  readonly values: boolean;
  /** Receives all changes in the feed's range after its previous revision. `upTo` is the new one. */
  take(changes: readonly Change[], upTo: number, resolvedMicros: number): void;
  /** The feed has ended. The subscriber must continue by polling on its own. */
  dropped(): void;
}

/** A feed alternates between `polling` and `pausing` from its first subscriber until it has none. */
type FeedState =
  | { readonly kind: "new" | "ended" }
  | { readonly kind: "polling"; readonly params: PollParams; readonly poll: Poll }
  | { readonly kind: "pausing"; readonly params: PollParams };

/** Tails a shard's history for all caught-up watches in this process, with one poll at a time. */
export class Feed extends WheelTimer {
  readonly #scope: PollScope;
  readonly #shard: GroupId;
  readonly #ended: () => void;
  readonly #subscribers = new Set<Subscriber>();
  #state: FeedState = { kind: "new" };
  #upTo: number;
  /** Undefined unless the feed serves ordered watches. */
  #resolvedMicros: number | undefined;
  /** When to request a no-op entry. Undefined if none is needed. */
  #bumpAtMs: number | undefined;
  #lastBumpMs = Number.NEGATIVE_INFINITY;

  constructor(scope: PollScope, shard: GroupId, upTo: number, isOrdered: boolean, ended: () => void) {
    super();
    this.#resolvedMicros = isOrdered ? 0 : undefined;
    this.#scope = scope;
    this.#shard = shard;
    this.#upTo = upTo;
    this.#ended = ended;
  }

  /** Every change up to this revision has been passed to the subscribers. */
  get upTo(): number {
    return this.#upTo;
  }

  /** The shard's resolved time as of `upTo` (R79); 0 if it is unknown. */
  get resolvedMicros(): number {
    return this.#resolvedMicros ?? 0;
  }

  /** @param subscriber - must already have every change up to `upTo` */
  join(subscriber: Subscriber): void {
    this.#subscribers.add(subscriber);
    const last = "params" in this.#state ? this.#state.params : undefined;
    const isCovered = last !== undefined && containsRange(last.range, subscriber.range);
    if (!isCovered || (subscriber.values && !last.values)) this.run();
  }

  leave(subscriber: Subscriber): void {
    this.#subscribers.delete(subscriber);
    if (this.#subscribers.size === 0) this.#end();
  }

  /** Advances an idle shard's clock to the present, by requesting a no-op entry. */
  bumpClock(): void {
    if (this.#bumpAtMs !== undefined) return;
    const { clock, wheel } = this.#scope.context;
    this.#bumpAtMs = Math.max(clock.nowMs(), this.#lastBumpMs + bumpEveryMs);
    // If no poll is in flight, the next one is due soon and will make the request.
    if (this.#state.kind === "polling") wheel.set(this, this.#bumpAtMs);
  }

  /** Starts a new poll. Cancelling the current one is safe, because polls do not change any key. */
  override run(): void {
    invariant(this.#state.kind !== "ended", "a feed that has ended polls no more");
    if (this.#state.kind === "polling") this.#state.poll.cancel();
    const { clock, wheel } = this.#scope.context;
    const nowMs = clock.nowMs();
    const floor = this.#bumpAtMs !== undefined && this.#bumpAtMs <= nowMs;
    if (floor) this.#lastBumpMs = nowMs;
    else if (this.#bumpAtMs !== undefined) wheel.set(this, this.#bumpAtMs);
    const subscribers = [...this.#subscribers];
    const params = {
      range: subscribers.map((subscriber) => subscriber.range).reduce(hullOf),
      log: this.#shard,
      after: { revision: this.#upTo, of: this.#shard },
      values: subscribers.some((subscriber) => subscriber.values),
      floor,
      waitMs: floor ? 0 : waitMs,
      maxBytes: responseBytesMax,
      resolvedMicros: this.#resolvedMicros,
    };
    const poll = new ChangesPoll(this.#scope, this.#shard, params, (result) => {
      if (floor) this.#bumpAtMs = undefined;
      this.#state = { kind: "pausing", params };
      this.#take(result, nowMs + pollIntervalMs);
    });
    this.#state = { kind: "polling", params, poll };
  }

  /** @param nextAtMs - the earliest time of the next poll, so that a busy shard returns larger responses */
  #take(result: PollResult, nextAtMs: number): void {
    if (result.kind !== "changes") {
      const subscribers = [...this.#subscribers];
      this.#subscribers.clear();
      this.#end();
      for (const subscriber of subscribers) subscriber.dropped();
      return;
    }
    this.#upTo = Math.max(this.#upTo, result.upTo);
    if (this.#resolvedMicros !== undefined)
      this.#resolvedMicros = Math.max(this.#resolvedMicros, result.resolvedMicros ?? 0);
    for (const subscriber of [...this.#subscribers])
      if (this.#subscribers.has(subscriber)) subscriber.take(result.changes, this.#upTo, this.resolvedMicros);
    if (this.#state.kind !== "pausing") return;
    const { clock, wheel } = this.#scope.context;
    if (clock.nowMs() < nextAtMs) wheel.set(this, nextAtMs);
    else this.run();
  }

  #end(): void {
    if (this.#state.kind === "polling") this.#state.poll.cancel();
    this.#state = { kind: "ended" };
    this.#scope.context.wheel.clear(this);
    this.#ended();
  }
}

/** A cursor that has caught up with any replica is never this far behind a feed, in µs. */
const aheadMax = 10_000_000;

/** This process's feeds for one kind of watch: one for each watched shard. */
export class Feeds {
  /** The feeds serve ordered watches, and so have touches, commits and resolved times. */
  readonly isOrdered: boolean;
  readonly #context: Context;
  readonly #feeds = new Map<GroupId, Feed>();

  constructor(context: Context, isOrdered: boolean) {
    this.isOrdered = isOrdered;
    this.#context = context;
  }

  /** Subscribes to all changes after `upTo`. Returns undefined if the shard's feed is past that revision. */
  join(routes: KeyspaceRoutes, shard: GroupId, upTo: number, subscriber: Subscriber): Feed | undefined {
    let feed = this.#feeds.get(shard);
    // A token can name any revision. A feed that started in the future must not block other watches.
    if (feed === undefined || feed.upTo > upTo + aheadMax) {
      const created = new Feed({ context: this.#context, routes }, shard, upTo, this.isOrdered, () => {
        if (this.#feeds.get(shard) === created) this.#feeds.delete(shard);
      });
      this.#feeds.set(shard, created);
      feed = created;
    }
    if (feed.upTo > upTo) return undefined;
    feed.join(subscriber);
    return feed;
  }
}
