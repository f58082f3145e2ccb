import type { Cancel, Clock } from "#runtime";
import type { HostTiming } from "../config.ts";
import type { Agenda } from "../group/scheduler.ts";
import type { Failover } from "../liveness/failover.ts";
import type { Health } from "../liveness/health.ts";
import type { Heartbeats } from "../liveness/heartbeats.ts";
import type { Quiescing } from "../liveness/quiescing.ts";
import type { ConfChanges } from "../membership/conf-changes.ts";
import type { GroupRoom } from "../membership/disk-space.ts";
import type { HandOver } from "../membership/leader-transfer.ts";
import type { RemovedMembers } from "../membership/removed-members.ts";
import type { SnapshotReceiver } from "../snapshots/receive.ts";
import type { SnapshotSender } from "../snapshots/send.ts";

const housekeepingEveryMs = 1000;

interface TickParts {
  readonly clock: Clock;
  readonly timing: HostTiming;
  readonly agenda: Agenda;
  readonly sender: SnapshotSender;
  readonly receiver: SnapshotReceiver;
  readonly failover: Failover;
  readonly health: Health;
  readonly quiescing: Quiescing;
  readonly heartbeats: Heartbeats;
  readonly confChanges: ConfChanges;
  readonly handOver: HandOver;
  readonly room: GroupRoom;
  readonly removed: RemovedMembers;
}

/** Periodic work. The timer only sets a flag; the turn evaluates timeouts after it has read the sockets (R15). */
export class Ticks {
  readonly #parts: TickParts;
  #due = false;
  #count = 0;
  #housekeptMs = 0;
  #cancel: Cancel = () => {};

  constructor(parts: TickParts) {
    this.#parts = parts;
  }

  start(): void {
    const { clock, timing, agenda } = this.#parts;
    this.#cancel = clock.after(timing.tickMs, () => {
      this.#due = true;
      this.start();
      agenda.schedule();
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
    const { clock, agenda, sender, failover, quiescing, heartbeats, health, handOver, room } = this.#parts;
    const nowMs = clock.nowMs();
    sender.tick();
    if (health.look()) {
      // Notify peers at once; otherwise they could transfer leaderships back.
      heartbeats.refresh();
      handOver.all();
    }
    failover.judge();
    failover.tickCampaigns();
    this.#count += 1;
    for (const group of agenda.awake) {
      if (group.installing) continue;
      room.tend(group);
      // Quiesce before the tick, which may send a heartbeat.
      if (quiescing.quiesceIfIdle(group, nowMs)) continue;
      // A follower that should not lead gets every third tick, which triples its election timeout (R35, R39).
      if (this.#count % 3 === 0 || !failover.yields(group)) group.core.step({ kind: "tick", nowMs });
      group.reads.retry(nowMs);
      agenda.mark(group);
    }
    heartbeats.refreshIfChanged();
    if (nowMs - this.#housekeptMs >= housekeepingEveryMs) this.#keepHouse(nowMs);
  }

  #keepHouse(nowMs: number): void {
    const { agenda, receiver, failover, confChanges, handOver, removed } = this.#parts;
    this.#housekeptMs = nowMs;
    if (failover.reluctance > 0) handOver.all();
    receiver.sweep(nowMs);
    removed.tick(nowMs);
    for (const group of agenda.awake) confChanges.tendJoint(group, nowMs);
  }
}
