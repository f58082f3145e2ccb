import type { GroupId } from "#proto";
import type { GroupView } from "#raft/host";
import { type Clock, EarliestTimer, untilNextMultiple } from "#runtime";
import { type Engine, type Fetch, missed } from "#storage";
import type { ShardObserver, ShardStateMachine } from "../apply/state-machine.ts";
import { type ExpiryLog, ShardExpiry, type WorkLeft } from "./led-shard.ts";
import { nodeBytesMin, shardShareBytes, UpcomingExpiries } from "./upcoming.ts";

/** The keys that expire within one period share their commands. It bounds how late a deletion starts. */
const periodMs = 250;
/** The longest wait for the next expiry. It bounds how long a jump of the wall clock goes unnoticed. */
const waitMsMax = 2_000;
/** One work slice (R13). Three times as much idle time follows, so expiry uses a quarter of the thread. */
const sliceMs = 2;
const idleRatio = 3;
/** Limits the shards that hold fetched rows until their next slice. */
const fetchesMax = 16;
/** The wall clock has jumped if it gains this much on the monotonic clock between two readings. */
const jumpMs = 500;
/** Holders renew their locks within this time (R25). */
const jumpIgnoredMs = 3_000;

/**
 * Proposes the deletion of expired keys for all shards that this node leads (R26). It uses one timer, and
 * none while no such shard has a TTL. Shards stay quiesced until a key is due.
 */
export class ExpirySweeper implements ShardObserver {
  readonly #engine: Pick<Engine, "getMany" | "scan" | "fetches">;
  readonly #clock: Clock;
  readonly #log: ExpiryLog;
  readonly #led: Map<GroupId, ShardExpiry> = new Map();
  /** The shards that may have a TTL, in round-robin order. */
  readonly #active: Set<ShardExpiry> = new Set();
  readonly #shareBytes: () => number;
  /** The shards whose next unit of work waits for its rows, or has just received them. */
  readonly #fetches: Map<ShardExpiry, Fetch> = new Map();
  /** The end of the idle time after the last slice, in monotonic ms. */
  #restUntilMs = 0;
  readonly #timer: EarliestTimer;
  /** While a shard is active, a poll follows no later than this. */
  #nextPollWallMs = 0;
  /** The wall clock minus the monotonic clock at the last reading. */
  #aheadMs: number;
  #ignoreJumpUntilMs = 0;
  /** The size of the forward jump that is being ignored. */
  #ignoredMs = 0;
  #expired = 0;
  /** The shards among which the memory is divided. Those with few TTLs take nothing from the others. */
  #sharingShards = 1;

  /** @param memoryBytes - for the upcoming expiries of all shards (R102) */
  constructor(
    engine: Pick<Engine, "getMany" | "scan" | "fetches">,
    clock: Clock,
    log: ExpiryLog,
    memoryBytes: number = nodeBytesMin,
  ) {
    this.#engine = engine;
    this.#clock = clock;
    // A node that leads its first shard just after a jump must ignore that jump too.
    this.#aheadMs = Math.floor(clock.wallMicros() / 1000) - clock.nowMs();
    this.#timer = new EarliestTimer(clock, () => this.#poll());
    this.#log = log;
    this.#shareBytes = () => shardShareBytes(memoryBytes, this.#sharingShards);
  }

  /** Keys that this node has deleted as leader since it started. */
  get expired(): number {
    return this.#expired;
  }

  close(): void {
    this.#timer.close();
  }

  leadershipChanged(machine: ShardStateMachine, { role, applied, lastIndex }: GroupView): void {
    this.closed(machine);
    if (role !== "leader") return;
    const upcoming = new UpcomingExpiries(this.#shareBytes);
    // The last entry is the new leader's own no-op.
    const shard = new ShardExpiry(machine, this.#engine, this.#log, applied < lastIndex - 1, upcoming);
    this.#led.set(machine.group, shard);
    this.#activate(shard);
  }

  closed({ group }: ShardStateMachine): void {
    const shard = this.#led.get(group);
    if (shard === undefined) return;
    this.#led.delete(group);
    this.#active.delete(shard);
    this.#releaseFetch(shard);
  }

  ttlSet(group: GroupId, key: Uint8Array, expiresMs: number): void {
    const shard = this.#led.get(group);
    if (shard === undefined) return;
    shard.ttlSet(key, expiresMs);
    if (!this.#active.has(shard)) this.#activate(shard);
    else if (expiresMs + periodMs <= this.#nextPollWallMs) this.#pollAt(expiresMs);
  }

  keysMerged(group: GroupId): void {
    const shard = this.#led.get(group);
    if (shard === undefined) return;
    shard.rescan();
    this.#activate(shard);
  }

  watermarkRaised(group: GroupId): void {
    const shard = this.#led.get(group);
    if (shard !== undefined) this.#activate(shard);
  }

  /** Runs before a write is proposed, so that it finds no key whose TTL has ended. */
  beforeWrite(group: GroupId, command?: Uint8Array): void {
    const shard = this.#led.get(group);
    if (shard?.mayHaveTtls === true) shard.beforeWrite(this.#trustedWallMs(), command);
  }

  /**
   * Raises the watermark of a shard led here to the present.
   * @param done - receives false if the shard is not led here, or the command may not have been applied
   */
  expireNow(group: GroupId, done: (isApplied: boolean) => void): void {
    const shard = this.#led.get(group);
    if (shard === undefined) done(false);
    else shard.raise(this.#trustedWallMs(), done);
  }

  #activate(shard: ShardExpiry): void {
    if (this.#active.has(shard)) return this.#pollAt(0);
    this.#active.add(shard);
    this.#timer.schedule(0);
  }

  /** Polls at the end of the period in which a time of the wall clock falls, or of the present one. */
  #pollAt(dueMs: number): void {
    const wallMs = this.#clock.wallMicros() / 1000;
    const firstMs = untilNextMultiple(this.#clock, periodMs);
    const periods = Math.ceil((Math.min(dueMs - wallMs, waitMsMax) - firstMs) / periodMs);
    const delayMs = firstMs + periodMs * Math.max(0, periods);
    this.#nextPollWallMs = wallMs + delayMs;
    this.#timer.schedule(delayMs);
  }

  #poll(): void {
    const startMs = this.#clock.nowMs();
    const isMoreLeft = this.#work(startMs, this.#trustedWallMs());
    const tookMs = this.#clock.nowMs() - startMs;
    this.#restUntilMs = this.#clock.nowMs() + tookMs * idleRatio;
    if (this.#active.size === 0) return;
    if (isMoreLeft) this.#timer.schedule(Math.max(1, tookMs * idleRatio));
    else
      this.#pollAt(
        this.#active.values().reduce((ms, { dueMs }) => Math.min(ms, dueMs), Number.POSITIVE_INFINITY),
      );
  }

  /**
   * Works for one slice.
   * @returns whether more work is due now
   */
  #work(startMs: number, wallMs: number): boolean {
    // For every shard in every slice: this must not queue behind the deletions of other shards.
    for (const shard of this.#active) shard.coverLag(wallMs);
    this.#sharingShards = Math.max(1, [...this.#active].filter(({ needsShare }) => needsShare).length);
    let isMoreLeft = false;
    for (const shard of new Set([...this.#fetches.keys(), ...this.#active])) {
      if (this.#fetches.size === fetchesMax && !this.#fetches.has(shard)) break;
      const left = this.#workOn(shard, wallMs);
      this.#active.delete(shard);
      if (left !== "nothing") this.#active.add(shard);
      isMoreLeft ||= left === "more";
      if (this.#clock.nowMs() - startMs > sliceMs) return true;
    }
    return isMoreLeft;
  }

  #workOn(shard: ShardExpiry, wallMs: number): WorkLeft {
    const rowFetch = this.#fetches.get(shard) ?? this.#engine.fetches.begin();
    if (rowFetch.isWaiting) return "later";
    const left = shard.work(wallMs, rowFetch, (expired) => this.#onExpired(expired));
    if (left !== missed) {
      this.#releaseFetch(shard);
      return left;
    }
    this.#fetches.set(shard, rowFetch);
    rowFetch.wait("expiry", () => this.#timer.schedule(Math.max(0, this.#restUntilMs - this.#clock.nowMs())));
    return "later";
  }

  #releaseFetch(shard: ShardExpiry): void {
    this.#fetches.get(shard)?.release();
    this.#fetches.delete(shard);
  }

  #onExpired(expired: number | undefined): void {
    // A failed proposal is retried at the next poll.
    if (expired === undefined) return;
    this.#expired += expired;
    this.#timer.schedule(0);
  }

  /**
   * The wall clock, ignoring a forward jump for `jumpIgnoredMs`. A jump would end TTLs, and so locks, early.
   */
  #trustedWallMs(): number {
    const nowMs = this.#clock.nowMs();
    const wallMs = Math.floor(this.#clock.wallMicros() / 1000);
    const jumpedMs = wallMs - nowMs - this.#aheadMs;
    this.#aheadMs = wallMs - nowMs;
    if (nowMs >= this.#ignoreJumpUntilMs) this.#ignoredMs = 0;
    if (jumpedMs > jumpMs) this.#ignoreJumpUntilMs = nowMs + jumpIgnoredMs;
    if (Math.abs(jumpedMs) > jumpMs) this.#ignoredMs = Math.max(0, this.#ignoredMs + Math.round(jumpedMs));
    return wallMs - this.#ignoredMs;
  }
}
