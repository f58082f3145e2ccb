import type { Cancel, Clock } from "#runtime";
import type { LagLimits } from "../catch-up/lag-limits.ts";
import type { LaggingFollowers } from "../catch-up/lagging-followers.ts";
import type { LogRetention } from "../catch-up/log-retention.ts";
import type { HostTiming } from "../config.ts";
import type { Group } from "../group/group.ts";
import type { Scheduler } from "../group/scheduler.ts";
import type { Failover } from "../liveness/failover.ts";
import type { Health } from "../liveness/health.ts";
import type { Heartbeats } from "../liveness/heartbeats.ts";
import type { Quiescing } from "../liveness/quiescing.ts";
import type { ConfChanges } from "../membership/conf-changes.ts";
import type { GroupDiskSpace } from "../membership/disk-space.ts";
import type { LeaderTransfer } from "../membership/leader-transfer.ts";
import type { RemovedMembers } from "../membership/removed-members.ts";
import type { SnapshotReceiver } from "../snapshots/receive.ts";
import type { SnapshotSender } from "../snapshots/send.ts";

const housekeepingEveryMs = 1000;

interface TickParts {
  readonly clock: Clock;
  readonly timing: HostTiming;
  readonly scheduler: Scheduler;
  readonly sender: SnapshotSender;
  readonly receiver: SnapshotReceiver;
  readonly failover: Failover;
  readonly health: Health;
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

/** Periodic work. The timer only sets a flag; the turn evaluates timeouts after the socket poll (R15). */
export class Ticks {
  readonly #parts: TickParts;
  #due = false;
  #count = 0;
  #lastHousekeepingMs = 0;
  #cancel: Cancel = () => {};

  constructor(parts: TickParts) {
    this.#parts = parts;
  }

  start(): void {
    const { clock, timing, scheduler } = this.#parts;
    this.#cancel = clock.after(timing.tickMs, () => {
      this.#due = true;
      this.start();
      scheduler.schedule();
    });
  }

  stop(): void {
    this.#cancel();
  }

  get isDue(): boolean {
    return this.#due;
  }

  /** Runs in a turn, after the received messages have been stepped. */
  run(): void {
    this.#due = false;
    const { clock, scheduler, sender, failover, quiescing, heartbeats, health, transfers, diskSpace } =
      this.#parts;
    const nowMs = clock.nowMs();
    sender.tick();
    this.#parts.receiver.tick(nowMs);
    if (health.check()) {
      // Notify peers at once; otherwise they could transfer leaderships back.
      heartbeats.refresh();
      transfers.transferAll();
    }
    failover.checkPeers();
    failover.tickCampaigns();
    quiescing.retryReads(nowMs);
    this.#parts.lagging.tick(nowMs);
    this.#parts.retention.tick(nowMs);
    this.#parts.lagLimits.tick(nowMs);
    this.#count += 1;
    for (const group of scheduler.active) {
      if (group.installing) continue;
      diskSpace.pauseFullFollowers(group);
      this.#abandonIfLeaderless(group, nowMs);
      // Quiesce before the tick, which may send a heartbeat.
      if (quiescing.quiesceIfIdle(group, nowMs) || failover.queue.defer(group)) continue;
      // Every third tick triples the timeouts of a follower that should not lead (R35, R39), and of a
      // transient group (R20). That group's heartbeats still come twice within any follower's timeout.
      const isTicked = this.#count % 3 === 0 || !(quiescing.isTransient(group) || failover.yields(group));
      if (isTicked) group.core.step({ kind: "tick", nowMs });
      if (group.reads.retry(nowMs) || isTicked) scheduler.enqueue(group);
    }
    heartbeats.refreshIfChanged();
    if (nowMs - this.#lastHousekeepingMs >= housekeepingEveryMs) this.#housekeeping(nowMs);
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
