import {
  firstLogIndex,
  type GroupId,
  type LeadReport,
  type LoadReport,
  type NodeId,
  type PeerReport,
  type ReplicaReport,
  type ShardDescriptor,
  type SplitHint,
} from "#proto";
import type { GroupView } from "#raft/host";
import type { PlacementDependencies, ShardStats, SplitKeyRequest, SplitKeyResult } from "../dependencies.ts";
import { differs, liveBytes, stateDiffers, temperatureDiffers } from "../model/report-changes.ts";
import { Stalls } from "./stalls.ts";

/** How long a shard's size is cached. It is more expensive to obtain than the rest of a report. */
const statsIntervalMs = 2_000;
/** How long a split hint is reported. A later split needs a new one, because data and load change. */
const hintRetentionMs = 30_000;
/** The replicas that each report inspects in rotation, in case one has changed without a notification. */
const sweepGroups = 64;
/** The most groups that a report inspects only because they have had requests (R13). */
const usedGroupsMax = 256;

/**
 * Builds the replica section of a node's reports and tracks what placement has acknowledged. It inspects only
 * groups that were active, have load or have changed, and a few others, so that idle groups cost nothing
 * (R33).
 */
export class ReplicaReporter {
  /** Whether placement decides tiers by rates that are otherwise too small to be worth a report. */
  reportsTemperatures = false;
  /** The shards whose split keys are being read. */
  readonly #suggesting: Set<GroupId> = new Set();
  readonly #parts: Pick<PlacementDependencies, "host" | "clock" | "shards">;
  readonly #descriptorOf: (group: GroupId) => ShardDescriptor | undefined;
  /** The last report of each replica that placement acknowledged. */
  readonly #acknowledged = new Map<GroupId, ReplicaReport>();
  /**
   * The groups of reports without a reply. Placement may have accepted those, so each group is reported again
   * even if it has returned to its acknowledged state (R33).
   */
  readonly #unconfirmed = new Set<GroupId>();
  /** The groups that the next report inspects. A group stays until a change of its state is acknowledged. */
  readonly #touched = new Set<GroupId>();
  /** The groups that were active or have load. They are reported in turn, oldest first. */
  readonly #used = new Set<GroupId>();
  readonly #stats = new Map<GroupId, { readonly atMs: number; readonly stats: ShardStats | undefined }>();
  readonly #hints = new Map<GroupId, { readonly atMs: number; readonly hint: SplitHint }>();
  /** The shards that report their snapshots. If all did, each snapshot would change the report of each. */
  readonly #reportingSnapshots = new Set<GroupId>();
  readonly #stalls = new Stalls();
  /** The groups that the current rotation has yet to inspect. */
  #unswept: GroupId[] = [];
  /** Whether each node with a follower of a local leader was suspected when a report last described it. */
  readonly #suspected = new Map<NodeId, boolean>();

  constructor(
    parts: Pick<PlacementDependencies, "host" | "clock" | "shards">,
    descriptorOf: (group: GroupId) => ShardDescriptor | undefined,
  ) {
    this.#parts = parts;
    this.#descriptorOf = descriptorOf;
  }

  /** The number of groups that wait for an inspection. */
  get pending(): number {
    return this.#touched.size + this.#used.size;
  }

  touch(group: GroupId): void {
    this.#touched.add(group);
  }

  /** Computes a split hint for the next reports. */
  suggest(group: GroupId, question: SplitKeyRequest): void {
    // Placement repeats its order until it has the hint.
    if (this.#suggesting.has(group)) return;
    this.#suggesting.add(group);
    this.#parts.shards.suggestSplit(group, question, (result) => {
      this.#suggesting.delete(group);
      this.#addHint(group, question, result);
    });
  }

  #addHint(group: GroupId, { by, ways }: SplitKeyRequest, result: SplitKeyResult): void {
    const version = this.#descriptorOf(group)?.epoch.version;
    if (version === undefined) return;
    const head = { by, ways, version };
    const hint =
      result.kind === "at"
        ? { ...head, boundaries: result.boundaries, blocked: "" }
        : { ...head, boundaries: [], blocked: result.reason };
    this.#hints.set(group, { atMs: this.#parts.clock.nowMs(), hint });
    this.touch(group);
  }

  /** Adds a shard's open snapshots to its next reports, until it has none. */
  reportSnapshots(group: GroupId): void {
    this.#reportingSnapshots.add(group);
  }

  /** Returns the replicas that changed since they were last acknowledged, or all if `full` is set. */
  collect(full: boolean): { readonly replicas: ReplicaReport[]; readonly removed: GroupId[] } {
    const host = this.#parts.host();
    const nowMs = this.#parts.clock.nowMs();
    this.#touchUsed();
    for (const group of full ? host.groups() : this.#takeSweep()) this.#touched.add(group);
    this.#touchForSuspicions();
    if (full) this.#unconfirmed.clear();
    const replicas: ReplicaReport[] = [];
    const removed: GroupId[] = [];
    for (const group of this.#touched) {
      const previous = full ? undefined : this.#acknowledged.get(group);
      const view = host.view(group);
      if (view === undefined) {
        if (previous === undefined && !this.#unconfirmed.has(group)) this.#touched.delete(group);
        else removed.push(group);
        continue;
      }
      const measured = this.#stats.get(group)?.stats;
      const report = this.#describe(view, previous, nowMs);
      if (report === undefined) continue;
      const size = this.#limitedSizeState(previous?.lead, measured, report.lead);
      const hasChanged =
        previous === undefined ||
        this.#unconfirmed.has(group) ||
        differs(previous, report) ||
        size === "due" ||
        (this.reportsTemperatures && temperatureDiffers(previous, report));
      if (hasChanged) replicas.push(report);
      if (size !== "reported" || isChanging(previous, report)) continue;
      this.#touched.delete(group);
      if (hasChanged || report.load !== undefined) this.#used.add(group);
    }
    for (const group of [...replicas.map((report) => report.group), ...removed]) this.#unconfirmed.add(group);
    return { replicas, removed };
  }

  /**
   * Under a size limit, a shard reports each change of 1 %, and its latest size once that has stopped
   * changing, so that small deletions make room too (R85).
   * @param measured - at the previous inspection
   */
  #limitedSizeState(
    reported: LeadReport | undefined,
    measured: ShardStats | undefined,
    now: LeadReport | undefined,
  ): "reported" | "changing" | "due" {
    if (reported === undefined || now === undefined || !this.#isLimited(now.descriptor)) return "reported";
    const change = Math.abs(liveBytes(now) - liveBytes(reported));
    if (change === 0) return "reported";
    const isSteady = measured !== undefined && liveBytes(measured) === liveBytes(now);
    return isSteady || change > liveBytes(now) / 100 ? "due" : "changing";
  }

  #isLimited({ keyspace }: ShardDescriptor): boolean {
    return this.#parts.shards.hasSizeLimit(keyspace);
  }

  #touchUsed(): void {
    for (const group of this.#parts.host().takeRecentlyActive()) {
      const descriptor = this.#descriptorOf(group);
      // A late size would let a keyspace exceed its limit further (R85).
      if (descriptor !== undefined && this.#isLimited(descriptor)) this.#touched.add(group);
      else this.#used.add(group);
    }
    let left = usedGroupsMax;
    for (const group of this.#used) {
      if (left-- === 0) return;
      this.#used.delete(group);
      this.#touched.add(group);
    }
  }

  #takeSweep(): GroupId[] {
    if (this.#unswept.length === 0) this.#unswept = [...this.#parts.host().groups()];
    return this.#unswept.splice(-sweepGroups);
  }

  /** A node's failure or return changes the report of a quiesced leader that has a follower there. */
  #touchForSuspicions(): void {
    const host = this.#parts.host();
    if ([...this.#suspected].every(([node, was]) => host.suspected(node) === was)) return;
    this.#suspected.clear();
    for (const [group, { state }] of this.#acknowledged) if (state === "leader") this.#touched.add(group);
  }

  /** Records that placement has accepted a report. */
  acknowledged(replicas: readonly ReplicaReport[], removed: readonly GroupId[], full: boolean): void {
    if (full) this.#acknowledged.clear();
    for (const group of removed) {
      this.#acknowledged.delete(group);
      this.#unconfirmed.delete(group);
      this.#stats.delete(group);
      this.#hints.delete(group);
      this.#reportingSnapshots.delete(group);
      this.#stalls.forget(group);
    }
    for (const report of replicas) {
      this.#acknowledged.set(report.group, report);
      this.#unconfirmed.delete(report.group);
    }
  }

  #describe(view: GroupView, previous: ReplicaReport | undefined, nowMs: number): ReplicaReport | undefined {
    const { group, replica, term, role } = view;
    const descriptor = this.#descriptorOf(group);
    const state = role === "leader" ? "leader" : view.leaderReplica === undefined ? "leaderless" : "follower";
    const load = descriptor && this.#loadOf(group, descriptor, nowMs);
    const head = {
      ...(load === undefined ? {} : { load }),
      group,
      replicaId: replica,
      term,
      state,
      confVersion: descriptor?.epoch.confVersion ?? 0,
    } as const;
    if (state !== "leader" || descriptor === undefined) return head;
    // Placement destroys the replicas that a reported membership omits, so a membership is reported only
    // after it can no longer be reverted (R10).
    if (!view.settled) return previous?.lead !== undefined && previous.term === term ? undefined : head;
    return { ...head, lead: this.#lead(view, descriptor, load, nowMs) };
  }

  #loadOf(group: GroupId, descriptor: ShardDescriptor, nowMs: number): LoadReport | undefined {
    const rates = this.#parts.shards.ratesOf(group);
    const splitHint = this.#hintOf(group, descriptor, nowMs);
    return rates === undefined || splitHint === undefined ? rates : { ...rates, splitHint };
  }

  #lead(
    view: GroupView,
    descriptor: ShardDescriptor,
    load: LoadReport | undefined,
    nowMs: number,
  ): LeadReport {
    const stats = this.#statsOf(view.group, descriptor, nowMs);
    const splitHint = this.#hintOf(view.group, descriptor, nowMs);
    const frozen = this.#frozenOf(view, descriptor);
    const historySerial = this.#parts.shards.historySerialOf(view.group);
    const history = this.#parts.shards.historyOf(view.group, stats?.versionBytes ?? 0);
    const snapshots = this.#snapshotsOf(view.group);
    const peers = this.#peers(view, descriptor, nowMs);
    const streams = peers.filter(({ state }) => state === "Snapshot").length;
    return {
      descriptor,
      peers,
      bytes: Math.round(stats?.bytes ?? 0),
      keys: Math.round(stats?.keys ?? 0),
      writesPerSecond: load?.writesPerSecond ?? 0,
      readsPerSecond: load?.readsPerSecond ?? 0,
      rooted: isOnAllReplicas(view, descriptor, firstLogIndex + 1),
      ...(splitHint === undefined ? {} : { splitHint }),
      ...(frozen === undefined ? {} : { frozen }),
      ...(historySerial === undefined ? {} : { historySerial }),
      ...(history === undefined ? {} : { history }),
      ...(stats?.shape === undefined ? {} : { shape: stats.shape }),
      ...(stats?.isOneKey === true ? { isOneKey: true } : {}),
      ...(stats?.versionBytes ? { versionBytes: Math.round(stats.versionBytes) } : {}),
      ...(snapshots === undefined ? {} : { snapshots }),
      ...(streams === 0
        ? {}
        : { copiedBytes: Math.round(this.#parts.host().snapshotBytes(view.group) / streams) }),
    };
  }

  #snapshotsOf(group: GroupId): LeadReport["snapshots"] {
    if (!this.#reportingSnapshots.has(group)) return undefined;
    const cuts = this.#parts.shards.cutsOf(group) ?? [];
    const [oldest] = cuts;
    if (oldest !== undefined) return { oldest: oldest.name, count: cuts.length };
    this.#reportingSnapshots.delete(group);
    return undefined;
  }

  /** An acknowledged entry is durable on the follower (R2), and an applied entry is durable on the leader. */
  #frozenOf(view: GroupView, descriptor: ShardDescriptor): LeadReport["frozen"] {
    const frozen = this.#parts.shards.frozenOf(view.group);
    if (frozen === undefined) return undefined;
    return { ...frozen, everywhere: isOnAllReplicas(view, descriptor, frozen.index) };
  }

  /** Whether a shard led here is frozen, but not all its replicas have acknowledged the freeze. */
  isFreezing(group: GroupId): boolean {
    const view = this.#parts.host().view(group);
    const descriptor = this.#descriptorOf(group);
    if (view?.role !== "leader" || descriptor === undefined) return false;
    return this.#frozenOf(view, descriptor)?.everywhere === false;
  }

  #hintOf(group: GroupId, { epoch }: ShardDescriptor, nowMs: number): SplitHint | undefined {
    const cached = this.#hints.get(group);
    if (cached === undefined) return undefined;
    if (cached.hint.version === epoch.version && nowMs - cached.atMs < hintRetentionMs) return cached.hint;
    this.#hints.delete(group);
    return undefined;
  }

  #peers(view: GroupView, descriptor: ShardDescriptor, nowMs: number): PeerReport[] {
    const host = this.#parts.host();
    const peers: PeerReport[] = [];
    const { progress, lastIndex } = view;
    for (const { replicaId, nodeId } of descriptor.replicas) {
      const peer = progress.get(replicaId);
      if (peer === undefined || replicaId === view.replica) continue;
      const lag = Math.max(0, lastIndex - peer.match);
      this.#suspected.set(nodeId, host.suspected(nodeId));
      const isStalled = this.#stalls.observe(view, replicaId, peer.match, nowMs);
      peers.push({ replicaId, lag, active: !host.suspected(nodeId) && !isStalled, state: peer.state });
    }
    return peers;
  }

  #statsOf(group: GroupId, descriptor: ShardDescriptor, nowMs: number): ShardStats | undefined {
    const { epoch } = descriptor;
    const isLimited = this.#isLimited(descriptor);
    const cached = isLimited ? undefined : this.#stats.get(group);
    // The size from before a split would trigger another split.
    if (cached?.stats?.descriptor.epoch.version === epoch.version && nowMs - cached.atMs < statsIntervalMs)
      return cached.stats;
    const stats = this.#parts.shards.statsOf(group, isLimited);
    const isProvisional = stats?.isProvisional === true;
    if (isProvisional) this.#used.add(group);
    this.#stats.set(group, { atMs: isProvisional ? Number.NEGATIVE_INFINITY : nowMs, stats });
    return stats;
  }
}

/**
 * Whether placement may be waiting for the replica's next report, which then must not wait behind the others.
 */
function isChanging(previous: ReplicaReport | undefined, now: ReplicaReport): boolean {
  if (previous === undefined || stateDiffers(previous, now)) return true;
  if (now.lead === undefined) return false;
  const { splitHint, descriptor } = now.lead;
  return splitHint !== undefined || descriptor.replicas.some(({ role }) => role !== "voter");
}

/** Whether every replica has durably stored the log up to `index`. */
function isOnAllReplicas(
  { progress, replica }: GroupView,
  { replicas }: ShardDescriptor,
  index: number,
): boolean {
  return replicas.every(
    ({ replicaId }) => replicaId === replica || (progress.get(replicaId)?.match ?? 0) >= index,
  );
}
