import { type GroupId, placementGroup, type ReplicaId } from "#proto";
import type { RouteCache } from "#router/routing";

/** Placement counts replicas over all groups. So many may have been made since this node last heard of any. */
const unheardOfMax = 4096;

/**
 * Whether placement can have given this node such a replica (R40): one of a group that nobody has heard of, or with an
 * id far beyond all others, would stay on disk, and keep out the real one of that group that may come later (R34).
 */
export function isExpected(
  routes: Pick<RouteCache, "shard" | "keyspaces">,
  group: GroupId,
  replica: ReplicaId,
): boolean {
  if (group !== placementGroup && routes.shard(group) === undefined) return false;
  let highest = 0;
  for (const { sorted } of routes.keyspaces()) {
    for (const { shard } of sorted)
      for (const { replicaId } of shard.replicas) highest = Math.max(highest, replicaId);
  }
  return replica <= highest + unheardOfMax;
}
