/**
 * Decides which node holds which shard: the replicated state of group 0, the leader's scheduling, the agent
 * on every node, and the admin operations. See README.md.
 * @module
 */

export { clusterView } from "./admin/views/views.ts";
export {
  type JoinOutcome,
  joinAsRouter,
  probeCluster,
  probeClusterIds,
  type ReleaseOutcome,
  type RouterWelcome,
  requestRelease,
  requestToJoin,
} from "./agent/join.ts";
export type { PlacementDependencies } from "./dependencies.ts";
export { Placement } from "./placement.ts";
export { spreadShards } from "./planner/initial-placement.ts";
export { awaitedBuildsText, awaitedQuorumText, barrierText, isBehindBarrier } from "./state/barrier.ts";
export {
  decodeCommand as decodePlacementCommand,
  encodeCommand as encodePlacementCommand,
} from "./state/commands.ts";
export { founderReplica } from "./state/first-replica.ts";
export type { Counters } from "./state/records.ts";
export {
  type PlacementRecovery,
  recoverPlacement,
  type StoredNode,
  type StoredPlacement,
  storedPlacement,
  withoutOutdatedCommands,
} from "./state/recovery.ts";
