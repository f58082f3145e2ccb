import type { ReplicaId } from "#proto";
import type { Group } from "../group/group.ts";
import type { Liveness } from "./liveness.ts";

/**
 * Returns this replica's position in the order in which the live voters campaign after losing their leader.
 * The order differs between groups, so that a failed node's leaderships spread over the other nodes (R20).
 * @param behind - voters that are skipped, because their logs are too short to win this replica's vote
 * @returns 0 for the first to campaign; undefined if this replica is not a voter
 */
export function campaignRank(
  group: Group,
  lost: ReplicaId,
  liveness: Pick<Liveness, "isLive">,
  behind: readonly ReplicaId[] = [],
): number | undefined {
  const candidates = group.conf.voters.filter((replica) => {
    if (replica === lost || behind.includes(replica)) return false;
    return replica === group.replica || liveness.isLive(group.members.nodeOf(replica));
  });
  const order = candidates.sort((a, b) => hashOf(group.group, a) - hashOf(group.group, b) || a - b);
  const rank = order.indexOf(group.replica);
  return rank < 0 ? undefined : rank;
}

/** Any deterministic hash will do, provided that it orders replicas differently in different groups. */
function hashOf(group: number, replica: number): number {
  let hash = Math.imul(group, 0x9e3779b1) ^ Math.imul(replica, 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 15), 0xc2b2ae35);
  return (hash ^ (hash >>> 13)) >>> 0;
}
