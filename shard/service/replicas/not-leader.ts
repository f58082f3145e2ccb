import type { NodeId, ReadRejection } from "#proto";
import type { ShardStateMachine } from "../../apply/state-machine.ts";

/**
 * The rejection of a read or write that redirects its router.
 * @param leader - undefined if it is unknown
 */
export function notLeader(leader: NodeId | undefined): Extract<ReadRejection, { kind: "not_leader" }> {
  return { kind: "not_leader", leader };
}

/** Names the shard's leader, unless that is this replica, which has just failed the request. */
export function redirectFrom({ leadership }: ShardStateMachine): ReturnType<typeof notLeader> {
  return notLeader(leadership.isLeader ? undefined : leadership.leaderNode);
}
