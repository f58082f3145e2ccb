import { type Consistency, isVacancy, type NodeId } from "#proto";
import type { RouteEntry } from "../routes/route-map.ts";
import type { Context } from "./call.ts";

/** Added to the rank of a suspect node, so that it is chosen only as a last resort. */
const suspectPenalty = 1e9;
/** Added to the rank of an unhealthy node, which comes after every other that responds (R125). */
const unhealthyPenalty = 1e6;

/**
 * Chooses the replica that should serve a read. The order of preference depends on the consistency level:
 * - `leader`: the leader, then any voter.
 * - `linearizable`: the local replica, the leader, then the nearest voter.
 * - `stale`: the local replica, then the nearest replica, learners included.
 *
 * An unhealthy replica comes last, unless the read depends on its node anyway: a stale read on the node that
 * routes it, and any other on the leader.
 * @returns undefined if every eligible replica is excluded
 */
export function chooseReplica(
  { cache, peers, self }: Pick<Context, "cache" | "peers" | "self">,
  { shard, leader }: RouteEntry,
  consistency: Consistency,
  isExcluded: (node: NodeId) => boolean,
): NodeId | undefined {
  let best: NodeId | undefined;
  let bestRank = Number.POSITIVE_INFINITY;
  for (const { nodeId, role } of shard.replicas) {
    if ((role === "learner" && consistency !== "stale") || isVacancy(nodeId) || isExcluded(nodeId)) continue;
    let rank = peers.isSuspect(nodeId) ? suspectPenalty : 0;
    const isNeeded = nodeId === (consistency === "stale" ? self : leader);
    if (!isNeeded && cache.node(nodeId)?.isUnhealthy) rank += unhealthyPenalty;
    if (consistency === "leader") rank += nodeId === leader ? 0 : 1;
    else if (nodeId === self) rank -= 1;
    else if (consistency === "stale" || nodeId !== leader) rank += 1 + peers.roundTripMs(nodeId);
    if (rank >= bestRank) continue;
    best = nodeId;
    bestRank = rank;
  }
  return best;
}

/**
 * Chooses between another node's leader and its healthy followers for a linearizable read. A local replica is
 * never passed over, because forwarding a read costs about as much as serving it.
 */
export function spreadRead(
  { cache, peers }: Pick<Context, "cache" | "peers">,
  { shard }: RouteEntry,
  leader: NodeId,
  nowMs: number,
): NodeId {
  if (!peers.spreader.diverts(leader, nowMs)) return leader;
  const followers = shard.replicas
    .filter(({ nodeId, role }) => role === "voter" && nodeId !== leader && !isVacancy(nodeId))
    .map(({ nodeId }) => nodeId)
    .filter((node) => !peers.isSuspect(node) && !cache.node(node)?.isUnhealthy);
  return peers.spreader.choose(leader, followers, nowMs);
}
