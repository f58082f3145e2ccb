/**
 * Multi-Raft: runs all groups of a node in one loop. Each iteration, called a turn, writes one batch for all
 * groups and batches their messages by destination.
 * @module
 */
export { LogRetention } from "./catch-up/log-retention.ts";
export { SnapshotDelays } from "./catch-up/snapshot-delays.ts";
export { defaultLimits, defaultTiming, type HostLimits, type HostTiming } from "./config.ts";
export type { MakeCore } from "./core-config.ts";
export { Host } from "./host.ts";
export {
  type GroupMessage,
  readMessages as readRaftMessages,
  writeMessage as writeRaftMessage,
} from "./io/wire.ts";
export { appliedRow, appliedValue, hardStateRow, hardStateValue } from "./log/rows.ts";
export {
  deleteLeftovers,
  forceLearner,
  forceSoleVoter,
  type StoredReplica,
  soleVoterConf,
  storedReplicaIds,
  storedReplicas,
  unappliedData,
  writeInitialReplica,
} from "./replicas/stored.ts";
export type { ScrubbedRange, ScrubMark } from "./scrub-mark.ts";
export { installedRanges } from "./snapshots/rows.ts";
export { type BulkMessage, bulkCodec, encodeMarker } from "./snapshots/wire.ts";
export type {
  ChildInit,
  Creator,
  GroupHost,
  GroupSpaceStatus,
  GroupView,
  ProposeOutcome,
  ReadOutcome,
  ReplicaInit,
  StateMachine,
  StateMachineFactory,
  TakeOver,
} from "./types.ts";
