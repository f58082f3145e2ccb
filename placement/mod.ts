/**
 * Decides which node holds which shard: the replicated state of group 0, the leader's scheduling, the agent on
 * every node, and the admin operations. See README.md.
 * @module
 */

export {
  type AskParts,
  askAsRouter,
  askForClusters,
  askToJoin,
  type JoinOutcome,
  probeCluster,
  type RouterWelcome,
} from "./agent/join.ts";
export type {
  Capacity,
  PlacementEvents,
  PlacementParts,
  RouteSink,
  ShardOrders,
  ShardReporter,
  ShardStats,
  SplitAnswer,
  SplitQuestion,
} from "./dependencies.ts";
export { Placement } from "./placement.ts";
export type { PlacementEvent } from "./state/events.ts";
export { type BootstrapNode, bootstrapReplica } from "./state/machine.ts";
export type { Counters, KeyspaceSpec } from "./state/records.ts";
export {
  type PlacementRecovery,
  recoverPlacement,
  type StoredNode,
  type StoredPlacement,
  storedPlacement,
} from "./state/recovery.ts";
