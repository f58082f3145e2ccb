import { type Backoff, backoffMs } from "#client/shared";
import type { GroupId } from "#proto";
import { invariant, jittered, type Random } from "#runtime";
import { CircuitBreaker } from "./circuit-breaker.ts";
import { RouterSession } from "./router-session.ts";
import { WheelTimer } from "./timer-wheel.ts";

/** The interval between leader probes, across all calls to a shard. */
const probeBackoff: Backoff = { minMs: 20, maxMs: 250 };

/** A call as a member of its shard's intrusive linked list. */
export abstract class ShardCall extends WheelTimer {
  /** @internal */
  nextSibling: ShardCall | undefined;
  /** @internal */
  previousSibling: ShardCall | undefined;

  /** Derives the next action from the current state. */
  abstract advance(): void;
  /** Fails the call now, with the outcome known so far. */
  abstract expire(detail: string): void;
}

/** The calls in flight to one shard, with their router session, leader-probe state and circuit breaker. */
export class ShardCalls {
  readonly shard: GroupId;
  readonly breaker: CircuitBreaker = new CircuitBreaker();
  readonly #random: Random;
  /** The calls that wait for the end of an outage. */
  readonly #waiting = new Set<ShardCall>();
  #first: ShardCall | undefined;
  #session: RouterSession | undefined;
  #nextProbeMs = 0;
  #lastProbeMs = 0;
  /** The doublings of the interval, in the present search for a leader. */
  #doublings = 0;
  /** Selects the replica for the next probe. */
  rotation = 0;

  constructor(shard: GroupId, random: Random) {
    this.shard = shard;
    this.#random = random;
  }

  /** One per shard, so that a write stuck in one shard does not hold back the others' watermarks (R23). */
  get session(): RouterSession {
    this.#session ??= new RouterSession(this.#random);
    return this.#session;
  }

  get isIdle(): boolean {
    return this.#first === undefined;
  }

  get calls(): readonly ShardCall[] {
    const calls: ShardCall[] = [];
    for (let call = this.#first; call !== undefined; call = call.nextSibling) calls.push(call);
    return calls;
  }

  get hasWaiting(): boolean {
    return this.#waiting.size > 0;
  }

  beginWait(call: ShardCall): void {
    invariant(!this.#waiting.has(call), "a call waits once at a time (R111)");
    this.#waiting.add(call);
  }

  endWait(call: ShardCall): void {
    const wasWaiting = this.#waiting.delete(call);
    invariant(wasWaiting, "only a waiting call ends its wait (R111)");
  }

  enter(call: ShardCall): void {
    call.previousSibling = undefined;
    call.nextSibling = this.#first;
    if (this.#first !== undefined) this.#first.previousSibling = call;
    this.#first = call;
  }

  leave(call: ShardCall): void {
    if (call.previousSibling === undefined) this.#first = call.nextSibling;
    else call.previousSibling.nextSibling = call.nextSibling;
    if (call.nextSibling !== undefined) call.nextSibling.previousSibling = call.previousSibling;
    call.nextSibling = undefined;
    call.previousSibling = undefined;
  }

  get nextProbeMs(): number {
    return this.#nextProbeMs;
  }

  /** @param isFallback - a new leader will be announced anyway, so probes come at the longest interval */
  recordProbe(nowMs: number, isFallback: boolean): void {
    // Reset the backoff if the last probe belongs to an earlier search.
    if (nowMs - this.#lastProbeMs > 4 * probeBackoff.maxMs) this.#doublings = 0;
    if (isFallback) this.#doublings = Number.POSITIVE_INFINITY;
    this.#lastProbeMs = nowMs;
    this.#nextProbeMs = nowMs + jittered(backoffMs(probeBackoff, this.#doublings), this.#random);
    this.#doublings += 1;
    this.rotation += 1;
  }

  /** Resets the probe backoff, because a leader is known. */
  found(): void {
    this.breaker.allowReadProbe();
    this.#doublings = 0;
  }
}

export class CallsByShard {
  readonly #shards = new Map<GroupId, ShardCalls>();
  readonly #random: Random;
  #sizeAfterPruning = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  of(shard: GroupId): ShardCalls {
    let calls = this.#shards.get(shard);
    if (calls === undefined) {
      calls = new ShardCalls(shard, this.#random);
      this.#shards.set(shard, calls);
    }
    return calls;
  }

  isUnavailable(shard: GroupId, nowMs: number): boolean {
    return (this.#shards.get(shard)?.breaker.outage(nowMs) ?? "none") !== "none";
  }

  /** Advances all calls to `shard`, after a leader change. */
  wake(shard: GroupId): void {
    const calls = this.#shards.get(shard);
    if (calls === undefined) return;
    calls.found();
    for (const call of calls.calls) call.advance();
  }

  /** Drops the state of idle shards that no longer exist, each time that the number of states has doubled. */
  prune(exists: (shard: GroupId) => boolean): void {
    if (this.#shards.size < 2 * this.#sizeAfterPruning) return;
    for (const [id, { isIdle }] of this.#shards) if (isIdle && !exists(id)) this.#shards.delete(id);
    this.#sizeAfterPruning = this.#shards.size;
  }

  all(): ShardCall[] {
    return [...this.#shards.values()].flatMap(({ calls }) => calls);
  }
}
