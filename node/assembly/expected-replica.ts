import { type GroupId, placementGroup, type ReplicaId } from "#proto";
import type { RouteCache } from "#router/routing";

/** Replica IDs are global. Placement may have allocated this many since the node's last route update. */
const unseenIdsMax = 4096;

/**
 * Whether placement can have assigned this replica to the node (R40). A replica of an unknown group, or with an
 * implausibly high ID, would stay on disk and block the real replica that may come later (R34).
 */
export function isExpectedReplica(
  routes: Pick<RouteCache, "shard" | "keyspaces">,
  group: GroupId,
  replica: ReplicaId,
): boolean {
  const known = routes.shard(group)?.shard;
  if (group !== placementGroup && known === undefined) return false;
  // The common case needs no pass over all shards.
  if (known?.replicas.some(({ replicaId }) => replica <= replicaId) === true) return true;
  let highest = 0;
  for (const { sorted } of routes.keyspaces()) {
    for (const { shard } of sorted)
      for (const { replicaId } of shard.replicas) highest = Math.max(highest, replicaId);
  }
  return replica <= highest + unseenIdsMax;
}
