import type { DiskCondition, GroupId, NodeId, ReplicaId } from "#proto";
import type { ConfChange } from "#raft/core";
import type { CompactDone } from "./compaction/manual-compactions.ts";
import type { Group } from "./group/group.ts";
import type { ReadDone } from "./group/reads.ts";
import type { ProposeDone } from "./group/waiters.ts";
import type { Slowness } from "./liveness/slow-node.ts";
import type { HostOptions, HostStats } from "./options.ts";
import { type HostParts, makeParts } from "./parts.ts";
import type {
  GroupHost,
  GroupSpaceStatus,
  GroupView,
  ReadOptions,
  ReplicaInit,
  WriteLimit,
} from "./types.ts";

/** Runs all Raft groups of a node. Writes are queued for the next turn, and reads for the next flush. */
export class Host implements GroupHost {
  readonly nodeId: NodeId;
  readonly #options: HostOptions;
  readonly #parts: HostParts;

  constructor(options: HostOptions) {
    this.nodeId = options.nodeId;
    this.#options = options;
    this.#parts = makeParts(options);
  }

  get stats(): Readonly<HostStats> {
    return this.#parts.stats;
  }

  /** The number of groups on this node, and how many of them are not quiesced. */
  get size(): { readonly groups: number; readonly awake: number } {
    return { groups: this.#parts.registry.size, awake: this.#parts.scheduler.active.size };
  }

  /** The number of groups whose writes wait for a lagging follower (R103). */
  get pacedGroups(): number {
    return this.#parts.diskSpace.pacedGroups;
  }

  // ---- Lifecycle

  /** Opens the groups stored on disk and starts the turn loop. */
  start(): void {
    const { opener, installs, replicas, failStop, inbox, ticks, scheduler } = this.#parts;
    opener.start();
    installs.recover();
    if (failStop.stopped) return;
    replicas.openStored();
    if (failStop.stopped) return;
    inbox.open();
    ticks.start();
    scheduler.schedule();
  }

  /** Stops permanently and fails all pending requests. Nothing is sent or written afterwards. */
  stop(): void {
    const { failStop, sender, creations, compactions, registry, callbacks } = this.#parts;
    if (failStop.stopped) return;
    failStop.stop("graceful");
    sender.close();
    creations.abandon();
    compactions.abandon();
    const groups = [...registry.all()];
    this.#forgetAll();
    for (const group of groups) {
      group.close();
      group.abandon("stopped");
      group.machine.closed();
    }
    callbacks.flush();
  }

  /** Stops as if the process had crashed: no callback runs. */
  kill(): void {
    this.#parts.failStop.stop("silent");
    for (const group of this.#parts.registry.all()) group.close();
    this.#forgetAll();
  }

  #forgetAll(): void {
    const { registry, scheduler, inbox } = this.#parts;
    registry.clear();
    scheduler.clear();
    inbox.clear();
  }

  /** Ends or postpones a rest, because a peer may have failed (R143). */
  wake(): void {
    this.#parts.ticks.wake();
  }

  /** Transfers leaderships away from now on, and campaigns only if no other live voter can (R35). */
  drain(): void {
    const { failover, heartbeats, transfers } = this.#parts;
    failover.drain(true);
    // Notify peers at once; otherwise placement could transfer leaderships back to this node.
    heartbeats.refresh();
    transfers.transferAll();
  }

  undrain(): void {
    this.#parts.failover.drain(false);
  }

  /** The number of groups that this node leads and that another live voter should lead instead. */
  get leadersToTransfer(): number {
    return this.#parts.transfers.remaining;
  }

  get roundTripMs(): number {
    return this.#parts.liveness.roundTripMs;
  }

  // ---- Group operations

  propose(id: GroupId, command: Uint8Array, done: ProposeDone): void {
    const group = this.#take(id, done);
    if (group === undefined) return;
    // Commands that pass no admission, such as expiries, must not fill a stalled node's memory (R102).
    if (this.#parts.writer.pressure.isFull && group.role === "leader") {
      group.proposals.reject([done], "uncommitted_limit");
      return this.#parts.scheduler.schedule();
    }
    // The entry would carry an unchecked time (R112). A sole voter starts without any other node.
    const isUncompared = this.#options.isClockCompared?.() === false && group.core.conf.voters.length > 1;
    if (isUncompared || this.#options.clock.isInDoubt?.() === true) {
      group.proposals.reject([done], "no_leader");
      return this.#parts.scheduler.schedule();
    }
    this.#parts.stats.commandsProposed += 1;
    // A quiesced group has had no tick since a follower's disk filled.
    if (group.quiesced) this.#parts.diskSpace.pauseFullFollowers(group);
    group.proposals.add(command, done);
    // A follower only rejects the command, which must not wait.
    if (group.role === "leader") this.#parts.failover.requests.request(group, this.#enqueueWrite);
    else this.#enqueueWrite(group);
  }

  readonly #enqueueWrite = (group: Group): void => this.#parts.scheduler.enqueueWrite(group);

  proposeConfChange(id: GroupId, change: ConfChange, done: ProposeDone): void {
    const group = this.#take(id, done);
    if (group === undefined) return;
    group.proposals.addConfChange(change, done);
    this.#parts.scheduler.enqueueWork(group);
  }

  read(id: GroupId, options: ReadOptions, done: ReadDone): void {
    const group = this.#take(id, done);
    if (group === undefined) return;
    // A paused follower receives no entries, so the read would only time out (ADR 12).
    const mayBePaused = this.ailment === "no_space" || this.#parts.health.writeBytesPerS === 0;
    if (mayBePaused && group.role !== "leader") {
      const { leaderNode } = group;
      return done({ kind: "refused", reason: "not_leader", leaderNode });
    }
    const deadlineMs = this.#options.clock.nowMs() + options.timeoutMs;
    group.reads.add({ done, lease: options.lease, key: options.key, deadlineMs });
    // Heartbeats keep the lease, so only a `leader` read keeps its group active (R17).
    const { requests } = this.#parts.failover;
    if (options.lease && requests.admitsLease(group)) requests.request(group, this.#enqueueLeaseRead);
    else this.#parts.quiescing.enqueueRead(group);
  }

  readonly #enqueueLeaseRead = (group: Group): void => {
    group.quiescence.noteActivity(this.#options.clock.nowMs());
    this.#parts.scheduler.wake(group);
    this.#parts.scheduler.enqueueRead(group);
  };

  #take(
    id: GroupId,
    done: (outcome: { readonly kind: "refused"; readonly reason: "no_replica" | "stopped" }) => void,
  ): Group | undefined {
    const { registry, failStop } = this.#parts;
    const group = registry.get(id);
    if (group !== undefined && !group.installing && !failStop.stopped) return group;
    done({ kind: "refused", reason: failStop.stopped ? "stopped" : "no_replica" });
    return undefined;
  }

  afterWrite(run: () => void): void {
    this.#parts.turns.afterWrite(run);
  }

  stalenessMs(id: GroupId): number | undefined {
    const { clock, timing } = this.#options;
    const group = this.#parts.registry.get(id);
    const confirmedMs = group?.reads.confirmedMs;
    if (group === undefined || confirmedMs === undefined || group.installing) return undefined;
    const stalenessMs = clock.nowMs() - confirmedMs;
    // Only a ReadIndex renews the staleness bound, so stale reads issue one periodically (R19).
    if (stalenessMs > timing.readRetryMs && !group.reads.hasUnconfirmed) {
      this.read(id, { lease: false, timeoutMs: timing.electionMaxMs }, () => {});
    }
    return stalenessMs;
  }

  transferLeader(id: GroupId, to: ReplicaId): void {
    const group = this.#parts.registry.get(id);
    if (group === undefined || group.installing) return;
    this.#parts.transfers.transfer(group, to);
    this.#parts.scheduler.schedule();
  }

  spaceStatus(id: GroupId): GroupSpaceStatus {
    const group = this.#parts.registry.get(id);
    return group === undefined ? "enough" : this.#parts.diskSpace.statusOf(group);
  }

  writeLimit(id: GroupId): WriteLimit | undefined {
    const { registry, diskSpace } = this.#parts;
    const group = diskSpace.anyLimitsWrites ? registry.get(id) : undefined;
    return group?.role === "leader" ? diskSpace.writeLimitOf(group) : undefined;
  }

  campaign(id: GroupId): void {
    const group = this.#parts.registry.get(id);
    if (group !== undefined) this.#parts.failover.campaignLater(group, 0);
  }

  compact(id: GroupId, done: CompactDone): void {
    const group = this.#parts.registry.get(id);
    if (group === undefined || group.installing || this.#parts.failStop.stopped) done(false);
    else this.#parts.compactions.request(group, done);
  }

  // ---- Node operations

  /** Returns a function that compacts every log up to what is applied now, unless an absent node needs it. */
  prepareCompaction(): (done: () => void) => void {
    return this.#parts.compactions.prepareAll(this.#parts.registry.all());
  }

  /** An estimate of the size of all logs, which needs no I/O. */
  get logBytes(): number {
    let bytes = 0;
    for (const { log } of this.#parts.registry.all()) bytes += log.knownBytes;
    const { sampledBytes } = this.#options.engine.maintenance;
    return Math.max(bytes, sampledBytes({ family: "raft", start: new Uint8Array(0) }));
  }

  view(id: GroupId): GroupView | undefined {
    return this.#parts.registry.get(id);
  }

  groups(): readonly GroupId[] {
    return this.#parts.registry.ids();
  }

  takeRecentlyActive(): ReadonlySet<GroupId> {
    return this.#parts.scheduler.takeRecentlyActive();
  }

  snapshotBytes(group: GroupId): number {
    return this.#parts.sender.bytesAcknowledged(group);
  }

  suspected(node: NodeId): boolean {
    return this.#parts.liveness.isSuspected(node);
  }

  /** This node's disk condition, if it is unhealthy. An unhealthy node avoids leadership (R39). */
  get ailment(): DiskCondition | undefined {
    return this.#parts.health.ailment;
  }

  /** Defined while this node is much slower than its peers, and therefore avoids leadership (R39). */
  get slowness(): Slowness | undefined {
    return this.#parts.health.slowness;
  }

  create(init: ReplicaInit, done: (result: "created" | "exists" | "destroyed") => void): void {
    if (this.#parts.failStop.stopped) done("exists");
    else this.#parts.creations.begin({ init, done });
  }

  destroy(id: GroupId, done: () => void): void {
    if (this.#parts.failStop.stopped) return;
    this.#parts.replicas.remove(id, done);
    this.#parts.scheduler.schedule();
  }
}
