import type { GroupId } from "#proto";
import { WheelTimer } from "../../../core/calls/timer-wheel.ts";
import type { KeyspaceRoutes } from "../../../core/routes/route-map.ts";
import { ChangesPoll, type Poll, type PollScope } from "../changes-poll.ts";
import type { ClockFloors } from "../feed.ts";
import type { Feeds } from "../feeds.ts";
import type { ShardCursor } from "../shard-cursor.ts";

/** Minimum interval between the bumps of one shard. Each may append a no-op entry to its log. */
const everyMsMin = 50;
/** The interval grows with the shards of the keyspace, so that they get at most 500 bumps a second. */
const msPerShard = 2;

/** The minimum interval between the bumps of one shard of a keyspace. */
export function bumpIntervalMs({ sorted }: KeyspaceRoutes): number {
  return Math.max(everyMsMin, msPerShard * sorted.length);
}

type BumpScope = PollScope & { readonly feeds: Feeds };

/** A time that some shard's clock has reached, or the wall clock of the shard's own leader (R25). */
export type Floor = number | "wall clock";

/**
 * Advances the clocks of the shards that ordered watches wait for. All watches of the process share one
 * request for each shard. They learn of its effect from their polls.
 */
export class ClockBumps {
  readonly #bumps = new Map<GroupId, Bump>();

  request(scope: BumpScope, cursor: Pick<ShardCursor, "shard" | "range">, floors: readonly Floor[]): void {
    const { shard } = cursor;
    const known = this.#bumps.get(shard);
    const bump = known ?? new Bump(scope, cursor, () => this.#bumps.delete(shard));
    for (const floor of floors) bump.want(floor);
    if (known !== undefined) return;
    this.#bumps.set(shard, bump);
    bump.run();
  }

  close(): void {
    for (const bump of this.#bumps.values()) bump.cancel();
    this.#bumps.clear();
  }
}

/** Alternates between a request and a pause, and ends after a pause in which no floor was wanted. */
class Bump extends WheelTimer {
  readonly #scope: BumpScope;
  readonly #cursor: Pick<ShardCursor, "shard" | "range">;
  readonly #ended: () => void;
  #wanted: Required<ClockFloors> | undefined;
  #poll: Poll | undefined;

  constructor(
    { context, routes, feeds }: BumpScope,
    { shard, range }: Pick<ShardCursor, "shard" | "range">,
    ended: () => void,
  ) {
    super();
    this.#scope = { context, routes, feeds };
    this.#cursor = { shard, range };
    this.#ended = ended;
  }

  want(floor: Floor): void {
    const before = this.#wanted ?? { floor: false, floorMicros: 0 };
    this.#wanted =
      floor === "wall clock"
        ? { ...before, floor: true }
        : { ...before, floorMicros: Math.max(before.floorMicros, floor) };
  }

  override run(): void {
    const wanted = this.#wanted;
    if (wanted === undefined) return this.#ended();
    this.#wanted = undefined;
    const { context, routes, feeds } = this.#scope;
    const { shard, range } = this.#cursor;
    const nextAtMs = context.clock.nowMs() + bumpIntervalMs(routes);
    if (feeds.bumpClock(shard, wanted)) return context.wheel.set(this, nextAtMs);
    // The poll reads nothing, so it returns at once. After a failure, the watches ask again.
    const nothing = { after: { revision: 0 }, until: 0, values: false, waitMs: 0, maxBytes: 1 };
    const params = { range, log: shard, resolvedMicros: 0, ...nothing, ...wanted };
    this.#poll = new ChangesPoll(this.#scope, shard, "leader", params, () =>
      context.wheel.set(this, nextAtMs),
    );
  }

  cancel(): void {
    this.#poll?.cancel();
    this.#scope.context.wheel.clear(this);
  }
}
