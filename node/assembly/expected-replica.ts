import { type GroupId, type NodeId, placementGroup, type ReplicaId, type ShardDescriptor } from "#proto";
import type { Creator } from "#raft/host";
import type { RouteCache } from "#router/routing";

/** Replica IDs are global. Placement may have allocated this many since the node's last route update. */
const unseenIdsMax = 4096;
/** A keyspace with more shards is created in several steps, and one node may lag by hundreds of shards. */
const manyShards = 500;

interface LocalNode {
  readonly nodeId: NodeId;
  readonly routes: Pick<RouteCache, "shard" | "keyspaces" | "placementMembers">;
}

/**
 * Whether placement can have assigned this replica to the node (R40). A replica of an unknown group, or with
 * an implausibly high ID, would stay on disk and block the real replica that may come later (R34).
 */
export function isExpectedReplica(
  { routes, nodeId }: LocalNode,
  group: GroupId,
  replica: ReplicaId,
  sender: Creator,
): boolean {
  const known = routes.shard(group)?.shard;
  if (sender === "candidate") return known !== undefined && mayHaveMissedSplit(known, nodeId, replica);
  // The routes omit placement's replica IDs, which are far above the shards' after a recovery or after the
  // deletion of a large keyspace.
  if (group === placementGroup && routes.placementMembers.includes(nodeId)) return true;
  if (group !== placementGroup && known === undefined) return false;
  if (known !== undefined && awaitsCreation(routes, known, replica)) return false;
  // The common case needs no pass over all shards.
  if (known?.replicas.some(({ replicaId }) => replica <= replicaId) === true) return true;
  let highest = 0;
  for (const { sorted } of routes.keyspaces()) {
    for (const { shard } of sorted)
      for (const { replicaId } of shard.replicas) highest = Math.max(highest, replicaId);
  }
  return replica <= highest + unseenIdsMax;
}

/**
 * Whether this is a member of a shard that may be a split's child. A node that has passed the split by a
 * snapshot never creates the child, which may need its vote (R5). A shard of version 1 is no child: placement
 * orders the creation of its replicas, which saves their snapshots.
 */
function mayHaveMissedSplit({ epoch, replicas }: ShardDescriptor, node: NodeId, replica: ReplicaId): boolean {
  return (
    epoch.version > 1 && replicas.some(({ nodeId, replicaId }) => nodeId === node && replicaId === replica)
  );
}

/**
 * Whether this is an initial replica of a large keyspace. Placement orders its creation until the node
 * reports it. Were a leader's message to create it first, it would need a snapshot, and hundreds of those
 * would keep the node lagging.
 */
function awaitsCreation(
  routes: Pick<RouteCache, "keyspaces">,
  { keyspace, epoch, replicas }: ShardDescriptor,
  replica: ReplicaId,
): boolean {
  if (epoch.version !== 1 || epoch.confVersion !== 1) return false;
  if (!replicas.some(({ replicaId }) => replicaId === replica)) return false;
  return routes
    .keyspaces()
    .some(({ descriptor, sorted }) => descriptor.id === keyspace && sorted.length > manyShards);
}
