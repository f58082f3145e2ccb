import type { Ready } from "#raft/core";
import type { Clock } from "#runtime";
import type { Batch, Engine } from "#storage";
import type { Transport } from "#transport";
import { agedTarget, compactionTarget } from "../compaction/compaction.ts";
import type { ManualCompactions } from "../compaction/manual-compactions.ts";
import type { HostLimits } from "../config.ts";
import type { Group } from "../group/group.ts";
import type { Registry } from "../group/registry.ts";
import type { Scheduler } from "../group/scheduler.ts";
import type { CallbackQueue } from "../io/callbacks.ts";
import type { FailStop } from "../io/fail-stop.ts";
import type { Outbox } from "../io/outbox.ts";
import type { Writer } from "../io/writer.ts";
import type { Failover } from "../liveness/failover.ts";
import type { Liveness } from "../liveness/liveness.ts";
import type { Quiescing } from "../liveness/quiescing.ts";
import type { ConfChanges } from "../membership/conf-changes.ts";
import type { HostStats } from "../options.ts";
import type { Creation, Creations } from "../replicas/creation.ts";
import type { MergeTakeover } from "../replicas/merge-takeover.ts";
import type { Removal, Removals } from "../replicas/removal.ts";
import type { SplitChildren } from "../replicas/split-children.ts";
import type { Installs } from "../snapshots/install.ts";
import type { SnapshotReceiver } from "../snapshots/receive.ts";
import type { SnapshotSender } from "../snapshots/send.ts";
import type { GroupView } from "../types.ts";
import type { Applier } from "./apply.ts";
import type { Deferral } from "./deferral.ts";
import type { Dispatcher } from "./dispatcher.ts";
import type { Inbox } from "./inbox.ts";
import type { Ticks } from "./ticks.ts";

interface TurnParts {
  readonly clock: Clock;
  readonly engine: Engine;
  readonly transport: Transport;
  readonly limits: HostLimits;
  readonly stats: HostStats;
  readonly failStop: FailStop;
  readonly scheduler: Scheduler;
  readonly callbacks: CallbackQueue;
  readonly writer: Writer;
  readonly inbox: Inbox;
  readonly ticks: Ticks;
  readonly outbox: Outbox;
  readonly applier: Applier;
  readonly registry: Registry;
  readonly creations: Creations;
  readonly removals: Removals;
  readonly children: SplitChildren;
  readonly takeover: MergeTakeover;
  readonly sender: SnapshotSender;
  readonly receiver: SnapshotReceiver;
  readonly installs: Installs;
  readonly liveness: Liveness;
  readonly failover: Failover;
  readonly quiescing: Quiescing;
  readonly deferral: Deferral;
  readonly dispatcher: Dispatcher;
  readonly confChanges: ConfChanges;
  readonly compactions: ManualCompactions;
  readonly onLeadershipChange?: (view: GroupView) => void;
}

/** A group and its Ready for this turn. */
interface GroupReady {
  readonly group: Group;
  readonly ready: Ready;
}

/** The work to complete once a turn's batch is durable. */
interface Written {
  readonly readys: readonly GroupReady[];
  readonly creations: readonly Creation[];
  readonly removals: readonly Removal[];
  /** The groups whose committed entries did not fit the turn. */
  readonly paused: readonly Group[];
}

/**
 * The Raft loop of a node. One iteration is called a turn, and does the following for all groups together:
 * 1. Steps the received messages, and takes the Ready of each group that has work.
 * 2. Passes appends and heartbeats to the outbox.
 * 3. Applies the entries that are committed and locally durable.
 * 4. Submits one batch to the engine (group commit).
 * 5. Runs the callbacks and sends the messages.
 *
 * A turn never waits for the disk. When a batch becomes durable, in turn order, its votes and
 * acknowledgements are sent and the cores are notified, without waiting for another turn (R2).
 */
export class TurnLoop {
  readonly #parts: TurnParts;
  #scheduled = false;
  #working = false;
  /** Batches that completed while a turn was running. */
  #written: Written[] = [];

  constructor(parts: TurnParts) {
    this.#parts = parts;
  }

  /**
   * Schedules a turn after the next socket poll, so that input from all sockets shares it. The fixed costs,
   * one write and one packet per peer, are paid per turn rather than per message.
   */
  schedule(): void {
    const { clock, failStop, transport } = this.#parts;
    if (this.#scheduled || failStop.stopped) return;
    this.#scheduled = true;
    transport.expectFlush();
    clock.soon(() => {
      this.#scheduled = false;
      failStop.guarded(() => this.#turn());
    });
  }

  /** Runs `run` once the rows of the current turn are readable. What it sends shares the turn's packets. */
  afterWrite(run: () => void): void {
    if (this.#working) this.#parts.callbacks.add(run);
    else this.#parts.clock.soon(run);
  }

  #turn(): void {
    const { failStop, engine, transport, stats, callbacks, outbox, applier, scheduler } = this.#parts;
    stats.turns += 1;
    this.#working = true;
    const ticked = this.#takeInputs();
    const readys = this.#gather();
    for (const { group, ready } of readys) this.#parts.dispatcher.sendNow(group, ready.sendNow, ticked);
    const batch = engine.batch();
    const paused = applier.applyCommitted(readys, batch);
    if (failStop.stopped) return;
    this.#write(readys, paused, batch);
    if (failStop.stopped) return;
    this.#parts.children.open();
    for (const { group } of readys) {
      this.#afterStep(group);
      if (!group.closed && !group.installing && group.core.hasReady()) scheduler.enqueue(group);
    }
    this.#working = false;
    for (const written of this.#takeWritten()) this.#onWritten(written);
    callbacks.flush();
    // A callback may have stopped the host, after which nothing may be sent.
    if (failStop.stopped) return;
    outbox.flush();
    transport.flush();
    this.#parts.ticks.wakeForWork();
    if (scheduler.anyDue || this.#hasInputs) this.schedule();
  }

  get #hasInputs(): boolean {
    const { inbox, ticks, creations, removals, compactions, failover } = this.#parts;
    const anyRequests = creations.anyUnwritten || removals.anyUnwritten || compactions.pending;
    return !inbox.isEmpty || ticks.isDue || anyRequests || failover.campaignsDue;
  }

  /** @returns whether the groups were ticked */
  #takeInputs(): boolean {
    const { inbox, ticks, failover, deferral } = this.#parts;
    inbox.stepWaiting();
    // Evaluate timeouts only after all received messages have been stepped (R15).
    const ticked = ticks.isDue && inbox.isEmpty;
    // A write holds its place in the window until both followers have it (R20).
    deferral.sendDue(ticked || failover.requests.anyWaiting);
    if (ticked) ticks.run();
    if (failover.campaignsDue) failover.runCampaigns();
    return ticked;
  }

  /** Proposes the queued commands, requests read indexes and takes the Readys. */
  #gather(): GroupReady[] {
    const { scheduler, clock, confChanges } = this.#parts;
    const nowMs = clock.nowMs();
    const readys: GroupReady[] = [];
    for (const group of scheduler.takeDue()) {
      group.clearDue();
      if (group.closed || group.installing) continue;
      // The commands of a quiesced group wait for the request window, even if a read queues it (R20).
      if (!group.quiesced) group.proposals.proposeCommands();
      confChanges.propose(group);
      group.removalBarrier.step();
      group.reads.requestIndex(nowMs);
      if (group.core.hasReady()) readys.push({ group, ready: group.core.takeReady() });
      else this.#afterStep(group);
    }
    return readys;
  }

  /** Serves the reads and reports the leadership changes that result from this turn. */
  #afterStep(group: Group): void {
    if (group.closed || group.installing) return;
    group.reads.serve();
    this.#parts.quiescing.settle(group);
    this.#noteLeadership(group);
    this.#parts.ticks.settle(group);
  }

  /** Adds the log entries, hard states, creations and removals of all groups to the batch, and submits it. */
  #write(readys: readonly GroupReady[], paused: readonly Group[], batch: Batch): void {
    const { compactions, removals, creations, writer } = this.#parts;
    const mustSync = this.#collect(readys, batch);
    compactions.collect(batch);
    const removed = removals.collect(batch);
    const created = creations.collect(batch);
    const written: Written = {
      readys: readys.filter(waitsForWrite),
      creations: created,
      removals: removed,
      paused,
    };
    // Rows leave the journal's memory only after a sync.
    const sync = mustSync || paused.length > 0 || created.length > 0 || removed.length > 0;
    writer.writeTurn(batch, sync, () => {
      if (this.#working) this.#written.push(written);
      else this.#writtenBetweenTurns(written);
    });
  }

  #takeWritten(): readonly Written[] {
    const written = this.#written;
    if (written.length > 0) this.#written = [];
    return written;
  }

  /** @returns whether the batch must be synced */
  #collect(readys: readonly GroupReady[], batch: Batch): boolean {
    const { receiver, takeover, stats } = this.#parts;
    let mustSync = false;
    for (const { group, ready } of readys) {
      if (group.closed) continue;
      if (ready.snapshot !== undefined) {
        const end = receiver.writeMarker(group.group, batch, group.machine.snapshotRanges());
        takeover.forSnapshot(group, end.takenOver ?? [], end.ranges);
        group.log.reset(batch, ready.snapshot);
        group.beginInstall();
      }
      group.log.append(batch, ready.append);
      stats.entriesAppended += ready.append.length;
      if (ready.hardState !== undefined) group.log.setHardState(batch, ready.hardState);
      mustSync ||= ready.mustSync;
      if (!group.installing) this.#compact(group, batch);
    }
    return mustSync;
  }

  #compact(group: Group, batch: Batch): void {
    const { limits, liveness, writer } = this.#parts;
    if (group.log.needsSweep) return group.log.sweep(batch, limits.sliceRows);
    // Many logs age at the same time. Once the batch is large, the rest wait for their next turn (R13).
    const aged =
      batch.size < 4 * limits.sliceRows
        ? agedTarget(group, writer.writtenBytes, limits, liveness)
        : undefined;
    const target = compactionTarget(group, limits, liveness) ?? aged;
    if (target !== undefined) group.log.compact(batch, target, limits.sliceRows);
  }

  #writtenBetweenTurns(written: Written): void {
    this.#onWritten(written);
    const { failStop, outbox } = this.#parts;
    // If a turn is already scheduled, the messages share its packets.
    if (!this.#scheduled && !failStop.stopped) outbox.flush();
  }

  /** Called once a turn's batch and all earlier ones are written, and synced where required. */
  #onWritten({ readys, creations, removals, paused }: Written): void {
    for (const { group, ready } of readys) {
      if (group.closed) continue;
      if (ready.snapshot === undefined) this.#acknowledge(group, ready);
      else this.#parts.installs.run(group, () => this.#installed(group, ready));
    }
    for (const group of paused) {
      group.backlog.resume();
      this.#parts.scheduler.enqueue(group);
      this.schedule();
    }
    this.#parts.creations.written(creations);
    this.#parts.removals.written(removals);
  }

  /** Sends the messages that required durability, and notifies the core of its own write (R2). */
  #acknowledge(group: Group, { sendAfterSync, appendAck }: Ready): void {
    const { scheduler, dispatcher } = this.#parts;
    for (const message of sendAfterSync) dispatcher.send(group, message);
    if (appendAck !== undefined) group.core.step({ kind: "appended", ack: appendAck });
    if (group.core.hasReady()) scheduler.enqueue(group);
    if (scheduler.anyDue) this.schedule();
  }

  /** Resumes the group after its snapshot is installed. */
  #installed(group: Group, ready: Ready): void {
    const { stats, registry, receiver, scheduler } = this.#parts;
    stats.snapshotsInstalled += 1;
    registry.noteMembersChanged();
    const { index, term } = group.log.applied;
    group.proposals.snapshotInstalled(index, term);
    receiver.finish(group.group);
    this.#acknowledge(group, ready);
    scheduler.enqueue(group);
    this.schedule();
  }

  #noteLeadership(group: Group): void {
    if (!group.leadership.hasChanged(group.core)) return;
    // An uninitialised replica's only heartbeat peer is its leader.
    if (!group.initialised) this.#parts.registry.noteMembersChanged();
    if (group.leadership.update(group.core, this.#parts.clock.nowMs())) this.#parts.stats.electionsWon += 1;
    if (group.core.leader !== 0 && group.reads.hasUnconfirmed) {
      group.reads.resend(this.#parts.clock.nowMs());
      this.#parts.scheduler.enqueue(group);
    }
    // The follower would ignore the snapshot of an earlier term, and the stream holds back compaction (R9).
    if (group.outgoing.any && group.role !== "leader")
      this.#parts.sender.abort(group, "this replica no longer leads");
    group.machine.leadershipChanged(group);
    this.#parts.onLeadershipChange?.(group);
  }
}

/** Whether anything depends on the Ready's write. Nothing waits for a change of the commit index alone. */
function waitsForWrite({ ready }: GroupReady): boolean {
  return ready.mustSync || ready.sendAfterSync.length > 0 || (ready.appendAck?.toSelf.length ?? 0) > 0;
}
