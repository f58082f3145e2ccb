import type { NodeId, ReadRejection } from "#proto";

/**
 * The rejection of a read or write that redirects its router.
 * @param leader - undefined if it is unknown
 */
export function notLeader(leader: NodeId | undefined): Extract<ReadRejection, { kind: "not_leader" }> {
  return { kind: "not_leader", leader };
}
