import {
  type GroupId,
  isVacancy,
  type KeyspaceDescriptor,
  type LeadReport,
  type Membership,
  type NodeId,
  type ReplicaDescriptor,
  type ReplicaId,
  type Settings,
  type ShardDescriptor,
} from "#proto";
import type { Command } from "../state/commands.ts";
import type { NodeRow, OperationRow, ShardCreation } from "../state/records.ts";
import type { PlacementState } from "../state/state.ts";
import type { Ages } from "./ages.ts";
import { type Liveness, livenessOf } from "./liveness.ts";
import { clockOffset, type ReportedNode, type ReportStore, skewedClocks } from "./reports.ts";
import type { TierUnits } from "./tier-unit.ts";
import { noTimings, type Timings } from "./timings.ts";
import type { Troubles } from "./trouble.ts";

/** A node must have been reporting for this long before it receives leaders. */
export const settledAfterMs = 3_000;
/** The longest time that a new leader waits for the first report of every node. */
const graceMsMax = 3_000;

export interface NodeModel {
  readonly row: NodeRow;
  readonly liveness: Liveness;
  /** Undefined until its first report in this placement term. */
  readonly reported?: ReportedNode;
  /** Why its store is damaged. Such a node is down, without the wait of `down_after_ms` (R104). */
  readonly damage?: string;
  readonly clockBad: boolean;
  /** Up, reporting, active and without clock skew. The node can receive new replicas. */
  readonly usable: boolean;
  /** Usable for some time, with a healthy disk, and not stopping. The node can receive leaders. */
  readonly settled: boolean;
}

export type Health = "healthy" | "under_replicated" | "leaderless";

export interface LeaderModel {
  readonly nodeId: NodeId;
  readonly replicaId: ReplicaId;
  readonly term: number;
}

export interface GroupModel {
  readonly id: GroupId;
  readonly descriptor: ShardDescriptor;
  readonly keyspace?: KeyspaceDescriptor;
  readonly creation?: ShardCreation;
  /** Undefined if no node that is up reports a leader. */
  readonly leader?: LeaderModel;
  /** That leader's report. */
  readonly lead?: LeadReport;
  /** The members of the descriptor that nodes which are up have reported. */
  readonly present: ReadonlySet<ReplicaId>;
  /**
   * The members of `present` that the leader does not report as unreachable or stalled. Only they count for
   * health. Empty if no live replica is initialised.
   */
  readonly working: ReadonlySet<ReplicaId>;
  readonly health: Health;
  readonly operation?: OperationRow;
}

/**
 * The placement leader's view of the cluster at one moment: the replicated state combined with the nodes'
 * reports.
 */
export interface Model {
  readonly nowMs: number;
  readonly wallMicros: number;
  readonly self: NodeId;
  readonly settings: Settings;
  readonly state: PlacementState;
  readonly ages: Ages;
  /**
   * Every node has reported in this placement term or has had time to. Until then a missing report means
   * nothing, and no new work is scheduled.
   */
  readonly warm: boolean;
  /** The highest cluster version that the stateless routers allow (R58). Absent: any. */
  readonly routersSupport?: number;
  readonly nodes: ReadonlyMap<NodeId, NodeModel>;
  /** All groups except the placement group. */
  readonly shards: ReadonlyMap<GroupId, GroupModel>;
  readonly placement: GroupModel;
  /** The temperature history of the shards whose keyspace has the tier `auto`. */
  readonly tierUnits: TierUnits;
  readonly troubles: Troubles;
  readonly timings: Timings;
}

export interface ModelInput {
  readonly nowMs: number;
  readonly wallMicros: number;
  readonly self: NodeId;
  /** When this leader became active, on the monotonic clock. */
  readonly termStartMs: number;
  readonly state: PlacementState;
  readonly reports: ReportStore;
  readonly linkLost: (node: NodeId) => boolean;
}

/** @param previous - the last model built from these reports. Shards with unchanged inputs are reused. */
export function buildModel(input: ModelInput & { readonly ages: Ages }, previous?: Model): Model {
  const { nowMs, wallMicros, self, state } = input;
  const nodes = buildNodes(input);
  const operations = new Map<GroupId, OperationRow>();
  for (const row of state.operations.values()) {
    if (row.state !== "running") continue;
    operations.set(row.group, row);
    if (row.target !== undefined) operations.set(row.target, row);
  }
  const changed = input.reports.takeChanged();
  const reusable =
    changed !== undefined && areSameNodesUp(previous?.nodes, nodes) ? previous?.shards : undefined;
  const all = reusable === undefined ? collectGroupReports(nodes) : undefined;
  const seenOf = (id: GroupId): Seen | undefined => (all ?? collectGroupReports(nodes, id)).get(id);
  const shards = new Map<GroupId, GroupModel>();
  for (const { descriptor, creation } of state.shards.values()) {
    const { id } = descriptor;
    const keyspace = state.keyspaces.get(descriptor.keyspace);
    const operation = operations.get(id);
    const old = changed?.has(id) === false ? reusable?.get(id) : undefined;
    const isSameRow = old?.descriptor === descriptor && old.creation === creation;
    if (isSameRow && old.keyspace === keyspace && old.operation === operation) shards.set(id, old);
    else shards.set(id, buildGroup(descriptor, { creation, keyspace, operation }, seenOf(id), nodes));
  }
  const placement = buildGroup(state.own, { operation: operations.get(0) }, seenOf(0), nodes);
  const isInGracePeriod = nowMs - input.termStartMs < Math.min(state.settings.suspect_after_ms, graceMsMax);
  // Only nodes that are up are worth waiting for. A node whose link is lost will not report.
  const allReported = [...nodes.values()].every((n) => n.reported !== undefined || n.liveness !== "up");
  return {
    nowMs,
    wallMicros,
    self,
    settings: state.settings,
    state,
    ages: input.ages,
    warm: allReported || !isInGracePeriod,
    nodes,
    shards,
    placement,
    tierUnits: new Map(),
    troubles: new Map(),
    timings: noTimings,
  };
}

function areSameNodesUp(before: Model["nodes"] | undefined, now: Model["nodes"]): boolean {
  if (before?.size !== now.size) return false;
  return [...now].every(([id, { liveness }]) => before.get(id)?.liveness === liveness);
}

/** Builds only the node part of the model, which is cheap. */
export function buildNodes(input: ModelInput): Map<NodeId, NodeModel> {
  const { nowMs, state, reports } = input;
  const { settings } = state;
  const ages = new Map<NodeId, number>();
  for (const id of state.nodes.keys()) {
    ages.set(id, nowMs - (reports.get(id)?.lastSeenMs ?? input.termStartMs));
  }
  const live = [...state.nodes.keys()].filter(
    (id) => reports.get(id) !== undefined && (ages.get(id) ?? 0) < settings.suspect_after_ms,
  );
  const offsets = new Map(live.map((id) => [id, clockOffset(reports.get(id) as ReportedNode)]));
  const off = skewedClocks(offsets, settings.max_clock_skew_ms);
  let sharing: Map<NodeId, Set<NodeId>> | undefined;
  const nodes = new Map<NodeId, NodeModel>();
  for (const row of state.nodes.values()) {
    const reported = reports.get(row.id);
    const ageMs = ages.get(row.id) ?? 0;
    const isRecordedDown = row.downSinceMicros !== undefined;
    // Such a node's wait is over. A raised `down_after_ms` must not suspend its repair (R32).
    const downAfterMs = isRecordedDown ? settings.suspect_after_ms : settings.down_after_ms;
    const silent = ageMs >= downAfterMs;
    // Finding witnesses visits every shard, so it is done only after a long silence.
    if (silent) sharing ??= neighbours(state);
    const witnesses = live.filter((id) => id !== row.id && sharing?.get(row.id)?.has(id) === true);
    const damage = reports.damaged.get(row.id);
    const liveness = livenessOf({
      ageMs,
      linkLost: row.id !== input.self && input.linkLost(row.id),
      loggedDown: damage !== undefined || (isRecordedDown && reported === undefined),
      witnesses: witnesses.length,
      missedBy: witnesses.filter((id) => id === input.self || reports.get(id)?.absent.has(row.id)).length,
      suspectAfterMs: settings.suspect_after_ms,
      downAfterMs,
    });
    const clockBad = off.has(row.id);
    const usable =
      liveness === "up" && reported !== undefined && row.membership === "active" && clockBad === false;
    const acceptsLeaders = reported?.ailment === undefined && reported?.isStopping !== true;
    const settled = usable && acceptsLeaders && nowMs - reported.sinceMs >= settledAfterMs;
    nodes.set(row.id, {
      row,
      liveness,
      clockBad,
      usable,
      settled,
      ...(reported === undefined ? {} : { reported }),
      ...(damage === undefined ? {} : { damage }),
    });
  }
  return nodes;
}

/** Maps each node to the nodes that share a group with it. */
function neighbours(state: PlacementState): Map<NodeId, Set<NodeId>> {
  const sharing = new Map<NodeId, Set<NodeId>>();
  for (const { replicas } of [state.own, ...[...state.shards.values()].map((row) => row.descriptor)]) {
    for (const { nodeId } of replicas) {
      const others = sharing.get(nodeId) ?? new Set<NodeId>();
      sharing.set(nodeId, others);
      for (const other of replicas) if (other.nodeId !== nodeId) others.add(other.nodeId);
    }
  }
  return sharing;
}

interface Seen {
  readonly on: Map<NodeId, ReplicaId>;
  /** The highest term of any live replica. */
  term: number;
  /** Whether any live replica is initialised. */
  hasData?: true;
  leader?: LeaderModel;
  lead?: LeadReport;
}

/**
 * Collects the reports of the nodes that are up, by group. The leader with the highest term wins (R32).
 * @param only - the one group to collect; by default all
 */
function collectGroupReports(nodes: ReadonlyMap<NodeId, NodeModel>, only?: GroupId): Map<GroupId, Seen> {
  const groups = new Map<GroupId, Seen>();
  for (const [nodeId, { reported, liveness }] of nodes) {
    if (reported === undefined || liveness !== "up") continue;
    for (const report of only === undefined ? reported.replicas.values() : [reported.replicas.get(only)]) {
      if (report === undefined) continue;
      const seen: Seen = groups.get(report.group) ?? { on: new Map(), term: 0 };
      groups.set(report.group, seen);
      seen.on.set(nodeId, report.replicaId);
      seen.term = Math.max(seen.term, report.term);
      if (report.confVersion > 0) seen.hasData = true;
      if (report.state !== "leader" || report.lead === undefined) continue;
      if (seen.leader !== undefined && seen.leader.term >= report.term) continue;
      seen.leader = { nodeId, replicaId: report.replicaId, term: report.term };
      seen.lead = report.lead;
    }
  }
  return groups;
}

function buildGroup(
  descriptor: ShardDescriptor,
  parts: {
    readonly creation?: ShardCreation | undefined;
    readonly keyspace?: KeyspaceDescriptor | undefined;
    readonly operation?: OperationRow | undefined;
  },
  seen: Seen | undefined,
  nodes: ReadonlyMap<NodeId, NodeModel>,
): GroupModel {
  const { creation, keyspace, operation } = parts;
  const present = new Set(
    descriptor.replicas.filter((r) => seen?.on.get(r.nodeId) === r.replicaId).map((r) => r.replicaId),
  );
  // If a live replica is in a higher term, the reported leader is stale.
  const leader = seen?.leader !== undefined && seen.leader.term >= seen.term ? seen.leader : undefined;
  const working = workingOf(present, seen, leader !== undefined);
  const wanted = keyspace?.replicas ?? 0;
  const voters = descriptor.replicas.filter(isVoter);
  const liveVoters = voters.filter((r) => working.has(r.replicaId) && nodes.get(r.nodeId)?.liveness === "up");
  const isUnderReplicated =
    creation !== undefined || liveVoters.length < voters.length || liveVoters.length < wanted;
  return {
    id: descriptor.id,
    descriptor,
    present,
    working,
    health: leader === undefined ? "leaderless" : isUnderReplicated ? "under_replicated" : "healthy",
    ...(keyspace === undefined ? {} : { keyspace }),
    ...(creation === undefined ? {} : { creation }),
    ...(leader === undefined ? {} : { leader }),
    ...(leader === undefined || seen?.lead === undefined ? {} : { lead: seen.lead }),
    ...(operation === undefined ? {} : { operation }),
  };
}

function workingOf(
  present: ReadonlySet<ReplicaId>,
  seen: Seen | undefined,
  hasLeader: boolean,
): ReadonlySet<ReplicaId> {
  // Uninitialised replicas vote, but none of them can lead (R5).
  if (!hasLeader) return seen?.hasData === true ? present : new Set();
  const inactive = seen?.lead?.peers.filter((peer) => !peer.active) ?? [];
  if (inactive.length === 0) return present;
  return new Set([...present].filter((id) => !inactive.some((peer) => peer.replicaId === id)));
}

/** Time since an operation started its current step or finished, in ms. */
export function ageOf({ ages }: Model, { id }: OperationRow): number {
  return ages.operations.get(id) ?? 0;
}

/** Whether a node with this membership keeps its replicas. */
export function isStaying(membership: Membership): boolean {
  return membership === "active" || membership === "draining";
}

/** Whether the node is within the duration of its drain, during which it is not repaired. */
export function isExpectedBack({ wallMicros }: Pick<Model, "wallMicros">, { row }: NodeModel): boolean {
  return row.membership === "draining" && (row.drainUntilMicros ?? 0) > wallMicros;
}

export function isVoter(replica: ReplicaDescriptor): boolean {
  return replica.role !== "learner";
}

export function isJoint(descriptor: ShardDescriptor): boolean {
  return descriptor.replicas.some((r) => r.role === "incoming" || r.role === "outgoing");
}

/** Returns the two voter sets of a joint configuration, or the single set of a simple one. */
export function halves(descriptor: ShardDescriptor): readonly (readonly ReplicaDescriptor[])[] {
  const incoming = descriptor.replicas.filter((r) => r.role === "voter" || r.role === "incoming");
  if (!isJoint(descriptor)) return [incoming];
  return [incoming, descriptor.replicas.filter((r) => r.role === "voter" || r.role === "outgoing")];
}

/** The voters of one half of a configuration. `live` counts those that are up and make progress. */
export interface Quorum {
  readonly live: number;
  readonly voters: number;
  /** Live voters beyond a majority. Negative if there is no quorum. */
  readonly margin: number;
}

/** Returns the quorum of each half of the group's configuration. */
export function quorumsOf(model: Pick<Model, "nodes">, group: GroupModel): readonly Quorum[] {
  return halves(group.descriptor).map((half) => {
    const isUp = ({ replicaId, nodeId }: ReplicaDescriptor): boolean =>
      group.working.has(replicaId) && model.nodes.get(nodeId)?.liveness === "up";
    const live = half.filter(isUp).length;
    return { live, voters: half.length, margin: live - (Math.floor(half.length / 2) + 1) };
  });
}

/** Whether the group has a leader or enough live voters to elect one. */
export function canHaveLeader(model: Pick<Model, "nodes">, group: GroupModel): boolean {
  return group.leader !== undefined || quorumsOf(model, group).every(({ margin }) => margin >= 0);
}

/** A transfer to any other node would wait until its drain or its disk condition has ended. */
export function canTakeLeaders({ nodes }: Pick<Model, "nodes">, id: NodeId): boolean {
  const node = nodes.get(id);
  return node?.usable === true && node.reported?.ailment === undefined;
}

/** The number of entries that a replica may lag and still count as caught up. */
const caughtUpLag = 256;

/** Whether the group's leader reports this replica as caught up. */
export function isCaughtUp(group: GroupModel, replica: ReplicaId): boolean {
  if (group.leader?.replicaId === replica) return true;
  const peer = group.lead?.peers.find((p) => p.replicaId === replica);
  return peer?.active === true && peer.state === "Replicate" && peer.lag <= caughtUpLag;
}

/** Whether the leader is streaming a snapshot, which a change of leader would restart. */
export function isSendingSnapshot({ lead }: GroupModel): boolean {
  return lead?.peers.some(({ state }) => state === "Snapshot") === true;
}

/** Returns the name of a node, even of a deleted one. */
export function nameOf(model: Model, node: NodeId): string {
  if (isVacancy(node)) return "(vacant)";
  return model.nodes.get(node)?.row.name ?? model.state.deletedNodes.get(node) ?? `node ${node}`;
}

/** Returns the initial replicas of a new shard that are still members and have not been reported. */
export function missingInitialReplicas(shard: GroupModel): readonly { replicaId: number; nodeId: number }[] {
  const { creation, descriptor, present } = shard;
  if (creation === undefined) return [];
  const still = new Set(descriptor.replicas.filter((r) => !isVacancy(r.nodeId)).map((r) => r.replicaId));
  return creation.descriptor.replicas.filter((r) => still.has(r.replicaId) && !present.has(r.replicaId));
}

export function bytesOf(shard: GroupModel): number {
  return Math.round(shard.lead?.bytes ?? 0);
}

/** Whether an operation can start: the group is created, has a leader and only voters, and runs no other. */
export function isIdle(group: GroupModel): boolean {
  return group.creation === undefined && isStable(group);
}

/** Like `isIdle`, but also true of a new shard whose missing initial replicas are all on dead nodes. */
export function isRepairable(group: GroupModel, dead: ReadonlySet<NodeId>): boolean {
  return isStable(group) && missingInitialReplicas(group).every(({ nodeId }) => dead.has(nodeId));
}

function isStable({ descriptor, operation, leader }: GroupModel): boolean {
  if (operation !== undefined || leader === undefined) return false;
  return !isJoint(descriptor) && descriptor.replicas.every((r) => r.role === "voter");
}

/** Returns the nodes that hold shard replicas and are deleted, or are down and not expected back. */
export function deadNodes(model: Model): Set<NodeId> {
  const dead = new Set<NodeId>();
  for (const { descriptor } of model.shards.values()) {
    for (const { nodeId } of descriptor.replicas) {
      const node = model.nodes.get(nodeId);
      if (node === undefined || (node.liveness === "down" && !isExpectedBack(model, node))) dead.add(nodeId);
    }
  }
  return dead;
}

/**
 * Inspects the model and returns the commands to propose now, if any. A checker is pure: it reads no clock
 * and sends nothing.
 */
export type Checker = (model: Model) => readonly Command[];
