import type { GroupId } from "#proto";
import type { GroupView } from "#raft/host";
import type { Cancel, Clock } from "#runtime";
import type { Engine } from "#storage";
import type { ShardObserver, ShardStateMachine } from "../apply/state-machine.ts";
import { type ExpiryLog, LedShard } from "./led-shard.ts";

/** So much later a key may go than its TTL says; and how long a jump of the clock can stay unseen. */
const lookEveryMs = 250;
/** In one go, before others have their turn (R13); of a thread that does nothing else, such slices take a quarter. */
const sliceMs = 2;
const restsPerWork = 3;
/** A wall clock that goes further ahead than time itself, at once, has jumped. */
const jumpMs = 500;
/** By then placement has said whether the clock that jumped is the right one (R25). */
const doubtMs = 3_000;

/**
 * Proposes that keys past their TTL go, for all shards led here (R26). One timer for the node, and none while no shard
 * led here has a TTL; shards sleep until something is due.
 */
export class ExpirySweeper implements ShardObserver {
  readonly #engine: Pick<Engine, "get" | "scan">;
  readonly #clock: Clock;
  readonly #log: ExpiryLog;
  readonly #led: Map<GroupId, LedShard> = new Map();
  /** Those that have a TTL, or may have one. Who had its turn goes to the end. */
  readonly #active: Set<LedShard> = new Set();
  #timer: { readonly atMs: number; readonly cancel: Cancel } | undefined;
  #closed = false;
  /** How far the wall clock was ahead of the monotonic one, ms. */
  #aheadMs: number | undefined;
  #doubtedUntilMs = 0;
  /** By how much the wall clock has jumped ahead while in doubt. */
  #ignoredMs = 0;
  #expired = 0;

  constructor(engine: Pick<Engine, "get" | "scan">, clock: Clock, log: ExpiryLog) {
    this.#engine = engine;
    this.#clock = clock;
    this.#log = log;
  }

  /** Keys that went here as leader, since the start. */
  get expired(): number {
    return this.#expired;
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
  }

  leadershipChanged(machine: ShardStateMachine, { role, applied, lastIndex }: GroupView): void {
    this.closed(machine);
    if (role !== "leader") return;
    // The last entry is the new leader's own no-op.
    const shard = new LedShard(machine, this.#engine, this.#log, applied < lastIndex - 1);
    this.#led.set(machine.group, shard);
    this.#activate(shard);
  }

  closed({ group }: ShardStateMachine): void {
    const shard = this.#led.get(group);
    if (shard === undefined) return;
    this.#led.delete(group);
    this.#active.delete(shard);
  }

  ttlSet(group: GroupId, key: Uint8Array, expiresMs: number): void {
    const shard = this.#led.get(group);
    if (shard === undefined) return;
    shard.ttlSet(key, expiresMs);
    this.#activate(shard);
  }

  keysCame(group: GroupId): void {
    const shard = this.#led.get(group);
    if (shard === undefined) return;
    shard.readAgain();
    this.#activate(shard);
  }

  watermarkRaised(group: GroupId): void {
    const shard = this.#led.get(group);
    if (shard !== undefined) this.#activate(shard);
  }

  /** Runs before a write is proposed, so that its conditions meet no overdue key even if the timer is late. */
  beforeWrite(group: GroupId): void {
    const shard = this.#led.get(group);
    if (shard?.mayHaveTtls === true) shard.beforeWrite(this.#trustedWallMs());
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

  #activate(shard: LedShard): void {
    if (this.#active.has(shard)) return;
    this.#active.add(shard);
    this.#workIn(0);
  }

  #workIn(delayMs: number): void {
    const atMs = this.#clock.nowMs() + delayMs;
    if (this.#closed || (this.#timer !== undefined && this.#timer.atMs <= atMs)) return;
    this.#timer?.cancel();
    this.#timer = { atMs, cancel: this.#clock.after(delayMs, () => this.#look()) };
  }

  #look(): void {
    this.#timer = undefined;
    const startMs = this.#clock.nowMs();
    const isMoreLeft = this.#work(startMs, this.#trustedWallMs());
    const tookMs = this.#clock.nowMs() - startMs;
    if (this.#active.size > 0) this.#workIn(isMoreLeft ? Math.max(1, tookMs * restsPerWork) : lookEveryMs);
  }

  /** One slice. @returns whether there is more to do at once */
  #work(startMs: number, wallMs: number): boolean {
    // For every shard in every slice: this must not queue behind the deletions of other shards.
    for (const shard of this.#active) shard.coverLag(wallMs);
    let isMoreLeft = false;
    for (const shard of [...this.#active]) {
      const left = shard.work(wallMs, (expired) => this.#decided(expired));
      this.#active.delete(shard);
      if (left !== "nothing") this.#active.add(shard);
      isMoreLeft ||= left === "more";
      if (this.#clock.nowMs() - startMs > sliceMs) return true;
    }
    return isMoreLeft;
  }

  #decided(expired: number | undefined): void {
    // What could not be proposed is tried again when the timer comes round.
    if (expired === undefined) return;
    this.#expired += expired;
    this.#workIn(0);
  }

  /**
   * The wall clock. A jump ahead is ignored until placement has judged it: it would end TTLs early, and with them locks.
   */
  #trustedWallMs(): number {
    const nowMs = this.#clock.nowMs();
    const wallMs = Math.floor(this.#clock.wallMicros() / 1000);
    const jumpedMs = wallMs - nowMs - (this.#aheadMs ?? wallMs - nowMs);
    this.#aheadMs = wallMs - nowMs;
    if (nowMs >= this.#doubtedUntilMs) this.#ignoredMs = 0;
    if (jumpedMs > jumpMs) this.#doubtedUntilMs = nowMs + doubtMs;
    if (Math.abs(jumpedMs) > jumpMs) this.#ignoredMs = Math.max(0, this.#ignoredMs + Math.round(jumpedMs));
    return wallMs - this.#ignoredMs;
  }
}
