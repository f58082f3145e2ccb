import type { GroupId } from "#proto";
import type { Cancel, Clock } from "#runtime";

/**
 * After writes have waited for a barrier, a shard accepts no other for this many times as long. Writes thus
 * wait for at most a tenth of the time.
 */
const restRatio = 9;
const restMsMax = 2_000;
/** A router's wait for the present barriers, and for the rest that will follow them. */
const busyWaitMs = 200;
/** Other routers' barriers may join for this share of a step's time limit: all waited for the same rest. */
const joinShare = 1 / 5;
/** Upper bounds of the histogram's buckets, in seconds. */
const buckets = [0.001, 0.0025, 0.005, 0.01, 0.02, 0.03, 0.05, 0.1, 0.25, 0.5, 1, 10];

interface Barrier {
  readonly stepMs: number;
  readonly onEnd: (() => void)[];
  isHolding: boolean;
  cancelTimer: Cancel;
}

/** A shard that has barriers, or rests after them. Times are monotonic. */
interface PausedShard {
  readonly barriers: Map<string, Barrier>;
  joinUntilMs: number;
  /** The most shards that one of its barriers has covered since its last complete rest. */
  width: number;
  restUntilMs: number;
  /** When the first write began to wait for the present barriers; undefined if none has. */
  delayedSinceMs: number | undefined;
  /** Set while a barrier holds. */
  pause: { readonly sinceMs: number; readonly waiting: (() => void)[] } | undefined;
  cancelTimer: Cancel;
}

/**
 * The leader's side of the barriers that open snapshots. It queues the writes of a held shard before the log,
 * ends a barrier whose router is gone, and limits how often a shard pauses. It affects only liveness: a write
 * that passes it voids the hold at apply (R54).
 */
export class WritePauses {
  /** A histogram of the pauses: how many took at most each number of seconds, and their `sum`. */
  readonly seconds: Record<string, number> = Object.fromEntries(
    [...buckets, "+Inf", "sum"].map((name) => [name, 0]),
  );
  /** Barriers that their router did not end in time. */
  lapsed = 0;
  readonly #clock: Clock;
  readonly #shards = new Map<GroupId, PausedShard>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The queue that the caller's command must join instead of being proposed, if the shard is paused. */
  queueOf(group: GroupId): (() => void)[] | undefined {
    const waiting = this.#shards.size === 0 ? undefined : this.#shards.get(group)?.pause?.waiting;
    if (waiting !== undefined) this.recordDelay(group);
    return waiting;
  }

  /** Records that a write or a prepare has to wait. The shard then rests after its present barriers. */
  recordDelay(group: GroupId): void {
    const shard = this.#shards.get(group);
    if (shard !== undefined && shard.barriers.size > 0) shard.delayedSinceMs ??= this.#clock.nowMs();
  }

  /** Runs `run` when a barrier that has begun ends or lapses. */
  onEnd(group: GroupId, barrier: string, run: () => void): void {
    this.#shards.get(group)?.barriers.get(barrier)?.onEnd.push(run);
  }

  has(group: GroupId, barrier: string): boolean {
    return this.#shards.get(group)?.barriers.has(barrier) === true;
  }

  /** How long a router should wait before it begins a barrier. */
  waitMs(group: GroupId): number {
    const shard = this.#shards.get(group);
    if (shard === undefined) return 0;
    const leftMs = Math.ceil(shard.restUntilMs - this.#clock.nowMs());
    return Math.max(leftMs, shard.delayedSinceMs === undefined ? 0 : busyWaitMs);
  }

  /**
   * Begins a barrier, which must hold within `stepMs`. It may interrupt the rest after narrower barriers.
   * These could otherwise starve it, by keeping one of its shards resting at all times.
   * @param width - the number of shards that it covers
   * @returns false if the shard rests
   */
  begin(group: GroupId, id: string, stepMs: number, width: number): boolean {
    if (this.has(group, id)) return true;
    const nowMs = this.#clock.nowMs();
    const joinUntilMs = nowMs + stepMs * joinShare;
    let shard = this.#shards.get(group);
    shard?.cancelTimer();
    if (shard === undefined || (shard.barriers.size === 0 && nowMs >= shard.restUntilMs)) {
      const times = { joinUntilMs, restUntilMs: nowMs, delayedSinceMs: undefined };
      shard = { ...times, width, barriers: new Map(), pause: undefined, cancelTimer: () => {} };
      this.#shards.set(group, shard);
    } else if (width > shard.width) {
      shard.width = width;
      shard.joinUntilMs = joinUntilMs;
    } else if (
      nowMs >= shard.joinUntilMs &&
      (shard.delayedSinceMs !== undefined || nowMs < shard.restUntilMs)
    ) {
      this.#forgetAfterRest(group, shard);
      return false;
    }
    shard.barriers.set(id, {
      stepMs,
      onEnd: [],
      isHolding: false,
      cancelTimer: this.#lapseAfter(stepMs, group, id),
    });
    return true;
  }

  /** Pauses the shard's writes until the barrier ends or lapses. Does nothing if it already has. */
  hold(group: GroupId, id: string): void {
    const shard = this.#shards.get(group);
    const barrier = shard?.barriers.get(id);
    if (shard === undefined || barrier === undefined || barrier.isHolding) return;
    barrier.isHolding = true;
    barrier.cancelTimer();
    barrier.cancelTimer = this.#lapseAfter(barrier.stepMs, group, id);
    shard.pause ??= { sinceMs: this.#clock.nowMs(), waiting: [] };
  }

  /** Ends a barrier. The queued writes follow in their order, unless another barrier holds. */
  end(group: GroupId, id: string): void {
    const shard = this.#shards.get(group);
    const barrier = shard?.barriers.get(id);
    if (shard === undefined || barrier === undefined) return;
    const nowMs = this.#clock.nowMs();
    barrier.cancelTimer();
    shard.barriers.delete(id);
    for (const run of barrier.onEnd) run();
    if (shard.barriers.size === 0) {
      const delayMs = nowMs - (shard.delayedSinceMs ?? nowMs);
      const restMs = Math.max(0, shard.restUntilMs - nowMs) + delayMs * restRatio;
      shard.restUntilMs = nowMs + Math.min(restMs, restMsMax);
      shard.delayedSinceMs = undefined;
      this.#forgetAfterRest(group, shard);
    }
    const { pause } = shard;
    if (pause === undefined || [...shard.barriers.values()].some(({ isHolding }) => isHolding)) return;
    shard.pause = undefined;
    this.#count((nowMs - pause.sinceMs) / 1000);
    for (const resume of pause.waiting) resume();
  }

  close(): void {
    for (const shard of this.#shards.values()) {
      shard.cancelTimer();
      for (const barrier of shard.barriers.values()) barrier.cancelTimer();
    }
    this.#shards.clear();
  }

  #count(seconds: number): void {
    const names = [...buckets.filter((bound) => seconds <= bound), "+Inf"];
    for (const name of names) this.seconds[name] = (this.seconds[name] ?? 0) + 1;
    this.seconds["sum"] = (this.seconds["sum"] ?? 0) + seconds;
  }

  #lapseAfter(ms: number, group: GroupId, id: string): Cancel {
    return this.#clock.after(ms, () => {
      this.lapsed += 1;
      this.end(group, id);
    });
  }

  #forgetAfterRest(group: GroupId, shard: PausedShard): void {
    if (shard.barriers.size > 0) return;
    const leftMs = shard.restUntilMs - this.#clock.nowMs();
    shard.cancelTimer = this.#clock.after(leftMs, () => this.#shards.delete(group));
  }
}
