import {
  type GroupId,
  isVacancy,
  type KeyspaceDescriptor,
  type LeadReport,
  type LoadReport,
  type Membership,
  type NodeId,
  type ReplicaDescriptor,
  type ReplicaId,
  type Settings,
  type ShardDescriptor,
} from "#proto";
import type { Command } from "../state/commands.ts";
import type { RecentMoves } from "../state/recent-moves.ts";
import type { NodeRow, OperationRow, ShardCreation } from "../state/records.ts";
import type { PlacementState } from "../state/state.ts";
import type { Ages } from "./ages.ts";
import type { Liveness } from "./liveness.ts";
import type { ReportedNode, ReportedReplica } from "./reports.ts";
import type { TierUnits } from "./tier-unit.ts";
import type { Timings } from "./timings.ts";
import type { Trouble } from "./trouble.ts";

/** A node must have been reporting for this long before it receives leaders. */
export const settledAfterMs = 3_000;

export interface NodeModel {
  readonly row: NodeRow;
  readonly liveness: Liveness;
  /** Undefined until its first report in this placement term. */
  readonly reported?: ReportedNode;
  /** Why its store is damaged. */
  readonly damage?: string;
  /** It has stopped its replicas because of that, and is down without the wait of `down_after_ms` (R104). */
  readonly isWithdrawn?: true;
  readonly clockBad: boolean;
  /** The node meets the conditions of `eligibility.ts` that all work has. */
  readonly usable: boolean;
  /** Usable for some time, with a healthy disk, and neither slow nor stopping. */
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
  readonly keyspace?: KeyspaceDescriptor | undefined;
  readonly creation?: ShardCreation | undefined;
  /** Undefined if no node that is up reports a leader. */
  readonly leader?: LeaderModel | undefined;
  /** That leader's report. */
  readonly lead?: LeadReport | undefined;
  /** The members of the descriptor that nodes which are up have reported. */
  readonly present: ReadonlySet<ReplicaId>;
  /**
   * The members of `present` that the leader does not report as unreachable or stalled. Only they count for
   * health. Empty if no live replica is initialised.
   */
  readonly working: ReadonlySet<ReplicaId>;
  /**
   * The nodes of the voters whose store is damaged, or which a scrub could not read. They may still vote, but
   * count for no health (R117). Undefined if there are none.
   */
  readonly unsound?: readonly NodeId[] | undefined;
  readonly health: Health;
  /** Undefined while it is healthy. */
  readonly trouble?: Trouble | undefined;
  readonly operation?: OperationRow | undefined;
  /** Whether its temperature has put it on the cold tier. */
  readonly isCold?: boolean;
  /** The result of `loadOf`, if it has been computed with the model. */
  readonly load?: Load | undefined;
}

/** Requests per second, and their CPU time. */
export type Load = Omit<LoadReport, "version" | "splitHint" | "indivisible" | "unused" | "unusedText">;

/**
 * Shards that have the same keyspace, tier, leader's node and trouble, and replicas in the same roles and
 * states on the same nodes. A shard that runs an operation is a cohort of its own.
 */
export interface Cohort {
  /** The smallest of them. */
  readonly shard: GroupModel;
  /** All of them, starting with the one that has been unchanged for longest. */
  readonly shards: readonly GroupModel[];
  readonly count: number;
  /** The size of one replica of each, and the part of that which is key history. */
  readonly bytes: number;
  readonly versionBytes: number;
  /** The sums of their `load`. */
  readonly readsPerSecond: number;
  readonly missesPerSecond: number;
  /** The XOR of the hashes of their ids and epochs. */
  readonly checksum: number;
}

/**
 * The shards by id, with a summary that spares most readers a visit of each. A shard is steady if it is
 * created, runs no operation, has only voters, and has a leader that reports the recorded epoch. In a plain
 * map, every shard counts as unsteady.
 */
export interface Shards extends ReadonlyMap<GroupId, GroupModel> {
  /** In the order of their ids. */
  readonly unsteady?: readonly GroupModel[];
  readonly cohorts?: readonly Cohort[];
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
  readonly recent: RecentMoves;
  /**
   * Every node has reported in this placement term or has had time to. Until then a missing report means
   * nothing, and no new work is scheduled.
   */
  readonly warm: boolean;
  /** The leader's round trip to the other nodes. Absent: negligible. */
  readonly roundTripMs?: number | undefined;
  /** The highest cluster version that the stateless routers allow (R58). Absent: any. */
  readonly routersSupport?: number;
  readonly nodes: ReadonlyMap<NodeId, NodeModel>;
  /** All groups except the placement group. */
  readonly shards: Shards;
  /** The reported replicas that no recorded descriptor lists. Only they can be orphans (R34). */
  readonly unlisted: readonly ReportedReplica[];
  readonly placement: GroupModel;
  /** The temperature history of the shards whose keyspace has the tier `auto`. */
  readonly tierUnits: TierUnits;
  readonly timings: Timings;
  /** Of the nodes that are up and have reported their disks. */
  readonly historyBudgets: ReadonlyMap<NodeId, HistoryBudget>;
  /** For each overloaded node, its excess summed over the seconds since it became overloaded. */
  readonly overloads?: ReadonlyMap<NodeId, number>;
  /** The shards of splits by load whose start has long added no capacity (R145). Only a full pass has it. */
  readonly needlessParts?: ReadonlySet<GroupId>;
  /** The latest check of each group that has a voter in a damaged store (R117). */
  readonly copiesRead?: ReadonlyMap<GroupId, CopiesRead>;
}

/** The key history of a node, and its limits (R119). Nodes on one file system divide its limits evenly. */
export interface HistoryBudget {
  /** The versions of its replicas, as their leaders report them. */
  readonly usedBytes: number;
  /** The limit by `history_disk_percent`; infinite without one. */
  readonly shareBytes: number;
  /** The limit by the disk's free space. */
  readonly freeSpaceLimitBytes: number;
  /** That limit has been observed for long enough, and without history the disk would accept writes. */
  readonly isFreeSpaceBinding: boolean;
  /** The disk has been observed for some seconds, and is not low: a report of a full disk erases nothing. */
  readonly isShareBinding: boolean;
}

export interface CopiesRead {
  /** The end of the check, on the monotonic clock. */
  readonly atMs: number;
  /** The range version that was read; undefined if no replica was. */
  readonly version: number | undefined;
  /** The replicas that were read to their end, if they agree. */
  readonly whole: ReadonlySet<ReplicaId>;
  /** Why the others were not. */
  readonly problems: readonly string[];
}

/** The shards that are changing or have no leader. Every other shard is steady: see `Shards`. */
export function unsteadyShards({ shards }: Pick<Model, "shards">): readonly GroupModel[] {
  return shards.unsteady ?? [...shards.values()];
}

/** One shard of each cohort. */
export function representatives({ shards }: Pick<Model, "shards">): GroupModel[] {
  return shards.cohorts?.map(({ shard }) => shard) ?? [...shards.values()];
}

/** Time since an operation started its current step, in ms. */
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

/** Whether the node gives up its leaders by itself, because of its disk or because it is slow (R39). */
export function avoidsLeading(reported: ReportedNode | undefined): boolean {
  return reported?.ailment !== undefined || reported?.slowness !== undefined;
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

export function titleOf({ id, keyspace }: GroupModel): string {
  return keyspace === undefined ? "placement" : `shard ${id}`;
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
  for (const { descriptor } of representatives(model)) {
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
