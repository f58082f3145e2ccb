import { isSameEpoch, type LoadReport, type NodeId, type ReplicaId } from "#proto";
import { replicaLoads, sumOfLoads } from "./load.ts";
import { type GroupModel, isVoter } from "./model.ts";
import type { ReportedReplica } from "./reports.ts";
import { continueTrouble, type Onset, type Trouble } from "./trouble.ts";

/** The part of a group's model that comes from the replicated state. */
type GroupRows = Pick<
  GroupModel,
  "descriptor" | "creation" | "keyspace" | "operation" | "isCold" | "unsound"
>;

/**
 * Combines a group's rows with its reports. Only the reports of the nodes that are `up` count.
 * @param history - the time and a shard's previous trouble. Without it, the group has no trouble.
 */
export function buildGroup(
  { descriptor, creation, keyspace, operation, isCold = false, unsound }: GroupRows,
  reports: readonly ReportedReplica[],
  up: ReadonlySet<NodeId>,
  history?: { readonly now: Onset; readonly before: Trouble | undefined },
): GroupModel {
  const live = reports.filter(({ node }) => up.has(node));
  const present = new Set<ReplicaId>();
  for (const { nodeId, replicaId } of descriptor.replicas)
    if (live.some(({ node, report }) => node === nodeId && report.replicaId === replicaId))
      present.add(replicaId);
  const leading = leaderAmong(live);
  const leader = leading && {
    nodeId: leading.node,
    replicaId: leading.report.replicaId,
    term: leading.report.term,
  };
  const lead = leading?.report.lead;
  const working = workingOf(present, live, lead);
  const loadOn = (id: NodeId): LoadReport | undefined => live.find(({ node }) => node === id)?.report.load;
  const load = lead && sumOfLoads(replicaLoads({ descriptor, leader, lead, present }, loadOn).values());
  const voters = descriptor.replicas.filter(isVoter);
  const isUnderReplicated =
    creation !== undefined ||
    unsound !== undefined ||
    voters.length < (keyspace?.replicas ?? 0) ||
    voters.some(({ replicaId }) => !working.has(replicaId));
  const health = leader === undefined ? "leaderless" : isUnderReplicated ? "under_replicated" : "healthy";
  return {
    id: descriptor.id,
    descriptor,
    keyspace,
    creation,
    operation,
    leader,
    lead,
    present,
    working,
    unsound,
    health,
    trouble:
      health === "healthy"
        ? undefined
        : history && continueTrouble(history.before, leader !== undefined, history.now),
    isCold,
    load,
  };
}

/** A reported leader is stale if any live replica is in a higher term (R32). */
function leaderAmong(live: readonly ReportedReplica[]): ReportedReplica | undefined {
  const term = live.reduce((highest, { report }) => Math.max(highest, report.term), 0);
  return live.find(
    ({ report }) => report.term === term && report.state === "leader" && report.lead !== undefined,
  );
}

function workingOf(
  present: ReadonlySet<ReplicaId>,
  live: readonly ReportedReplica[],
  lead: GroupModel["lead"],
): ReadonlySet<ReplicaId> {
  // Uninitialised replicas vote, but none of them can lead (R5).
  if (lead === undefined) return live.some(({ report }) => report.confVersion > 0) ? present : new Set();
  const inactive = lead.peers.filter((peer) => !peer.active);
  if (inactive.length === 0) return present;
  return new Set([...present].filter((id) => !inactive.some((peer) => peer.replicaId === id)));
}

/** See `Shards`. */
export function isSteady({ creation, operation, descriptor, lead }: GroupModel): boolean {
  if (creation !== undefined || operation !== undefined || lead === undefined) return false;
  const { replicas, epoch } = descriptor;
  return replicas.every(({ role }) => role === "voter") && isSameEpoch(lead.descriptor.epoch, epoch);
}
