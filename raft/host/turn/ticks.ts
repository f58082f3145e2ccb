import { type Cancel, type Clock, IdleSampler, untilNextMultiple } from "#runtime";
import { restFactor } from "#transport";
import type { LagLimits } from "../catch-up/lag-limits.ts";
import type { LaggingFollowers } from "../catch-up/lagging-followers.ts";
import type { LogRetention } from "../catch-up/log-retention.ts";
import type { HostTiming } from "../config.ts";
import type { Group } from "../group/group.ts";
import type { Scheduler } from "../group/scheduler.ts";
import type { Failover } from "../liveness/failover.ts";
import type { Health } from "../liveness/health.ts";
import type { Heartbeats } from "../liveness/heartbeats.ts";
import type { Liveness } from "../liveness/liveness.ts";
import type { Quiescing } from "../liveness/quiescing.ts";
import type { ConfChanges } from "../membership/conf-changes.ts";
import type { GroupDiskSpace } from "../membership/disk-space.ts";
import type { LeaderTransfer } from "../membership/leader-transfer.ts";
import type { RemovedMembers } from "../membership/removed-members.ts";
import type { SnapshotReceiver } from "../snapshots/receive.ts";
import type { SnapshotSender } from "../snapshots/send.ts";

const housekeepingEveryMs = 1000;
/** A node rests after this many ticks in a row that nothing needed. */
const idleTicksMin = 5;
/** A busier event loop stalls too often for sparse heartbeats, and saves little by a rest. */
const idleShareMin = 0.5;
/** An election timeout lasts at least this many round trips. With less than one, no leader would last. */
const roundTripsPerElection = 1.5;
/** A leader that takes every fourth tick still sends a heartbeat within any follower's timeout. */
const strideMax = 4;

interface TickParts {
  readonly clock: Clock;
  readonly timing: HostTiming;
  readonly scheduler: Scheduler;
  readonly sender: SnapshotSender;
  readonly receiver: SnapshotReceiver;
  readonly failover: Failover;
  readonly health: Health;
  readonly liveness: Liveness;
  readonly quiescing: Quiescing;
  readonly heartbeats: Heartbeats;
  readonly confChanges: ConfChanges;
  readonly transfers: LeaderTransfer;
  readonly diskSpace: GroupDiskSpace;
  readonly removed: RemovedMembers;
  readonly lagging: LaggingFollowers;
  readonly retention: LogRetention;
  readonly lagLimits: LagLimits;
}

/**
 * Periodic work. The timer only sets a flag; the turn evaluates timeouts after the socket poll (R15). While
 * no deadline precedes its next heartbeat, a node *rests*: it ticks only in the wake-up of each heartbeat,
 * and then passes the omitted ticks to its groups together (R143).
 */
export class Ticks {
  readonly #parts: TickParts;
  readonly #restMs: number;
  /** A rest skips no deadline within this time. */
  readonly #horizonMs: number;
  readonly #idle: IdleSampler;
  /**
   * The last tick before a rest. Ticks resume in its phase: followers that ticked from their common wake-up
   * would split their votes.
   */
  #phaseMs = 0;
  /** When the tick that has not run yet was due. */
  #dueMs: number | undefined;
  /** When the latest tick ran, if the timer of the next one was set for a rest. */
  #restedSinceMs: number | undefined;
  /** The leaders that quiesce once their followers have acknowledged the appends of the latest tick. */
  readonly #finishing: Set<Group> = new Set();
  #count = 0;
  #idleTicks = 0;
  #lastHousekeepingMs = 0;
  #isStopped = false;
  #cancel: Cancel = () => {};

  constructor(parts: TickParts) {
    this.#parts = parts;
    this.#restMs = restFactor * parts.timing.heartbeatMs;
    this.#horizonMs = this.#restMs + parts.timing.tickMs / 2;
    this.#idle = new IdleSampler(parts.clock);
  }

  start(): void {
    this.#schedule(this.#parts.timing.tickMs);
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancel();
  }

  get isDue(): boolean {
    return this.#dueMs !== undefined;
  }

  /** Ends or postpones a rest if the node has work that counts ticks. Each turn calls it. */
  wakeForWork(): void {
    const { failover, sender, receiver, lagging } = this.#parts;
    if (failover.isBusy || sender.isSending || receiver.isReceiving || lagging.groups.size > 0) this.wake();
  }

  /** Called after a group has been processed. A resting node has no tick soon that would notice its state. */
  settle(group: Group): void {
    const { clock, liveness, quiescing } = this.#parts;
    if (!liveness.isResting) return;
    const nowMs = clock.nowMs();
    if (this.#finishing.has(group) && quiescing.quiesceIfIdle(group, nowMs)) this.#finishing.delete(group);
    if (this.#deadlineOf(group) <= nowMs) this.wake();
  }

  /**
   * The time by which a group needs a tick. A leader that only replicates, and a follower that has one, need
   * none until their contact is an election timeout old. The heartbeats of a rest renew that contact.
   */
  #deadlineOf(group: Group): number {
    const { core, quiescence, reads } = group;
    if (group.quiesced) return reads.retryDueMs;
    const isSteady =
      core.role === "leader" ? quiescence.isOnlyWriting && core.isReplicating : core.leader !== 0;
    if (!isSteady) return Number.NEGATIVE_INFINITY;
    const contactMs = core.role === "leader" ? core.confirmedMs : core.contactMs;
    const timeoutMs = Math.max(contactMs, quiescence.sinceMs) + this.#parts.timing.electionMinMs;
    return Math.min(reads.retryDueMs, timeoutMs);
  }

  wake(): void {
    const { clock, liveness, timing } = this.#parts;
    this.#idleTicks = 0;
    if (!liveness.isResting || this.#isStopped) return;
    liveness.endRest();
    this.#cancel();
    this.#schedule(timing.tickMs - ((clock.nowMs() - this.#phaseMs) % timing.tickMs));
  }

  #schedule(delayMs: number): void {
    const { clock } = this.#parts;
    const dueMs = clock.nowMs() + delayMs;
    this.#cancel = clock.after(delayMs, () => this.#onTimer(dueMs));
  }

  #onTimer(dueMs: number): void {
    const { clock, liveness, scheduler, timing } = this.#parts;
    this.#dueMs ??= dueMs;
    this.#schedule(liveness.isResting ? untilNextMultiple(clock, this.#restMs) : timing.tickMs);
    scheduler.schedule();
  }

  /** Rests unless the node is busy, or a group's deadline or a peer's suspicion could be found late. */
  #planNext(nowMs: number): void {
    const { health, liveness, scheduler, quiescing } = this.#parts;
    const isDue = (group: Group): boolean => this.#deadlineOf(group) < nowMs + this.#horizonMs;
    const needsTicks =
      this.#idle.take(nowMs) < idleShareMin ||
      // The heartbeats carry the rate of writes that the store accepts (R102).
      Number.isFinite(health.writeBytesPerS) ||
      !liveness.arePeersLiveFor(this.#horizonMs) ||
      scheduler.active.values().some(isDue) ||
      quiescing.reading.some(isDue);
    this.#restedSinceMs = liveness.isResting ? nowMs : undefined;
    if (needsTicks) return this.wake();
    this.#idleTicks += 1;
    if (this.#idleTicks < idleTicksMin || liveness.isResting) return;
    this.#phaseMs = nowMs;
    liveness.beginRest();
  }

  /**
   * The number of ticks that a rest has omitted since the group's timers last restarted, the present one
   * included. The lateness of a tick never counts (R15).
   */
  #restedTicks({ core, quiescence }: Group, dueMs: number): number {
    // Any other state restarts the timers at an unknown time, and has ended the rest at once.
    if (this.#restedSinceMs === undefined || core.leader === 0 || core.transferTarget !== 0) return 1;
    const sinceMs = Math.max(this.#restedSinceMs, quiescence.sinceMs, core.contactMs);
    return Math.floor((dueMs - sinceMs) / this.#parts.timing.tickMs);
  }

  /** Runs in a turn, after the received messages have been stepped. */
  run(): void {
    const { clock, scheduler, sender, failover, quiescing, heartbeats, health, transfers, diskSpace } =
      this.#parts;
    const nowMs = clock.nowMs();
    const dueMs = this.#dueMs ?? nowMs;
    const lateMs = nowMs - dueMs;
    this.#dueMs = undefined;
    sender.tick();
    this.#parts.receiver.tick(nowMs);
    if (health.check(lateMs)) {
      // Notify peers at once; otherwise they could transfer leaderships back.
      heartbeats.refresh();
      transfers.transferAll();
    }
    failover.checkPeers();
    failover.tickCampaigns(lateMs);
    quiescing.retryReads(nowMs);
    this.#parts.lagging.tick(nowMs);
    this.#parts.retention.tick(nowMs);
    this.#parts.lagLimits.tick(nowMs);
    this.#count += 1;
    this.#finishing.clear();
    const stride = this.#stride();
    for (const group of scheduler.active) {
      if (group.installing) continue;
      diskSpace.pauseFullFollowers(group);
      this.#abandonIfLeaderless(group, nowMs);
      // Quiesce before the tick, which may send a heartbeat.
      if (quiescing.quiesceIfIdle(group, nowMs) || failover.queue.defer(group)) continue;
      if (this.#isFinishing(group, nowMs)) {
        this.#finishing.add(group);
        continue;
      }
      // Every third tick triples the timeouts of a follower that should not lead (R35, R39), and of a
      // transient group (R20). That group's heartbeats still come twice within any follower's timeout.
      const isDelayed = quiescing.isTransient(group) || failover.yields(group);
      const count = Math.max(1, this.#restedTicks(group, dueMs));
      const isTicked = count > 1 || this.#count % (isDelayed ? Math.max(3, stride) : stride) === 0;
      if (isTicked) group.core.step({ kind: "tick", nowMs, count });
      if (group.reads.retry(nowMs) || isTicked) scheduler.enqueue(group);
    }
    heartbeats.refreshIfChanged();
    if (nowMs - this.#lastHousekeepingMs >= housekeepingEveryMs) this.#housekeeping(nowMs);
    this.#planNext(nowMs);
  }

  /**
   * Whether a write has woken this leader during the rest. One follower has just received its entries, and
   * this turn sends them to the other. The request to quiesce follows, so heartbeats would add nothing.
   */
  #isFinishing(group: Group, nowMs: number): boolean {
    if (!this.#parts.liveness.isResting || group.role !== "leader") return false;
    const hasJustWoken = group.quiescence.sinceMs > (this.#restedSinceMs ?? nowMs);
    return hasJustWoken && this.#deadlineOf(group) >= nowMs + this.#horizonMs;
  }

  /** Groups take only one of this many ticks, which lengthens their timeouts on slow links (R144). */
  #stride(): number {
    const { liveness, scheduler, timing } = this.#parts;
    if (scheduler.active.size === 0) return 1;
    const needed = Math.ceil((roundTripsPerElection * liveness.roundTripMs) / timing.electionMinMs);
    return Math.min(Math.max(1, needed), strideMax);
  }

  /**
   * Only a leader decides an appended entry. Without a quorum there is none for an unlimited time, and the
   * proposers would keep the permits that they share with other groups (R111). A transfer takes less than a
   * lease, so its outcomes are still awaited.
   */
  #abandonIfLeaderless({ leadership, proposals }: Group, nowMs: number): void {
    const { leaderlessSinceMs = nowMs } = leadership;
    if (nowMs - leaderlessSinceMs >= this.#parts.timing.leaseMs) proposals.abandonAppended();
  }

  #housekeeping(nowMs: number): void {
    const { scheduler, failover, confChanges, transfers, removed } = this.#parts;
    this.#lastHousekeepingMs = nowMs;
    if (failover.leaderPenalty > 0) transfers.transferAll();
    removed.tick(nowMs);
    for (const group of scheduler.active) confChanges.checkJoint(group, nowMs);
  }
}
