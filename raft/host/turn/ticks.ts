import { type Cancel, type Clock, untilNextMultiple } from "#runtime";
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
/** A node rests after this many ticks without work. */
const idleTicksMin = 40;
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
 * Periodic work. The timer only sets a flag; the turn evaluates timeouts after the socket poll (R15). A node
 * without work *rests*: it only checks its peers and its disk, in the wake-up of each heartbeat (R143).
 */
export class Ticks {
  readonly #parts: TickParts;
  readonly #restMs: number;
  /**
   * The last tick before a rest. Ticks resume in its phase: followers that ticked from their common wake-up
   * would split their votes.
   */
  #phaseMs = 0;
  /** When the tick that has not run yet was due. */
  #dueMs: number | undefined;
  #count = 0;
  #idleTicks = 0;
  #lastHousekeepingMs = 0;
  #isStopped = false;
  #cancel: Cancel = () => {};

  constructor(parts: TickParts) {
    this.#parts = parts;
    this.#restMs = restFactor * parts.timing.heartbeatMs;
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

  /** Ends or postpones a rest if anything needs ticks. Each turn calls it. */
  wakeForWork(): void {
    const { scheduler, quiescing, failover, sender, receiver, lagging } = this.#parts;
    const hasGroups = scheduler.active.size > 0 || quiescing.isReading || lagging.groups.size > 0;
    if (hasGroups || failover.isBusy || sender.isSending || receiver.isReceiving) this.wake();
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

  /** A peer that may be suspected before the next check needs the usual ticks, or it would be found late. */
  #restIfIdle(): void {
    const { clock, liveness, timing } = this.#parts;
    this.#idleTicks += 1;
    if (this.#idleTicks < idleTicksMin) return;
    if (!liveness.arePeersLiveFor(this.#restMs + timing.tickMs / 2)) this.wake();
    else if (!liveness.isResting) {
      this.#phaseMs = clock.nowMs();
      liveness.beginRest();
    }
  }

  /** Runs in a turn, after the received messages have been stepped. */
  run(): void {
    const { clock, scheduler, sender, failover, quiescing, heartbeats, health, transfers, diskSpace } =
      this.#parts;
    const nowMs = clock.nowMs();
    const lateMs = nowMs - (this.#dueMs ?? nowMs);
    this.#dueMs = undefined;
    this.#restIfIdle();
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
    const stride = this.#stride();
    for (const group of scheduler.active) {
      if (group.installing) continue;
      diskSpace.pauseFullFollowers(group);
      this.#abandonIfLeaderless(group, nowMs);
      // Quiesce before the tick, which may send a heartbeat.
      if (quiescing.quiesceIfIdle(group, nowMs) || failover.queue.defer(group)) continue;
      // Every third tick triples the timeouts of a follower that should not lead (R35, R39), and of a
      // transient group (R20). That group's heartbeats still come twice within any follower's timeout.
      const isDelayed = quiescing.isTransient(group) || failover.yields(group);
      const isTicked = this.#count % (isDelayed ? Math.max(3, stride) : stride) === 0;
      if (isTicked) group.core.step({ kind: "tick", nowMs });
      if (group.reads.retry(nowMs) || isTicked) scheduler.enqueue(group);
    }
    heartbeats.refreshIfChanged();
    if (nowMs - this.#lastHousekeepingMs >= housekeepingEveryMs) this.#housekeeping(nowMs);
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
