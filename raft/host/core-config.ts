import type { BootId, GroupId, ReplicaId } from "#proto";
import type { Core, CoreConfig } from "#raft/core";
import type { Random } from "#runtime";
import type { HostLimits, HostTiming } from "./config.ts";
import type { LogStore } from "./log/log-store.ts";

/** Lets tests replace or wrap a group's core. */
export type MakeCore = (config: CoreConfig, group: GroupId) => Core;

/**
 * The core configuration that the host uses: pre-vote, check-quorum, asynchronous storage and leases (R17).
 * @param forgottenMs - until this time the node may have had contacts with a leader that the new core does
 *   not know of
 */
export function coreConfig(
  options: {
    readonly timing: HostTiming;
    readonly limits: HostLimits;
    readonly random: Random;
    readonly boot: BootId;
  },
  replica: ReplicaId,
  log: LogStore,
  forgottenMs: number,
): CoreConfig {
  const { timing, limits, random } = options;
  const electionTicks = Math.max(2, Math.round(timing.electionMinMs / timing.tickMs));
  const spreadTicks = Math.max(1, Math.round((timing.electionMaxMs - timing.electionMinMs) / timing.tickMs));
  return {
    id: replica,
    storage: log,
    applied: log.applied.index,
    electionTicks,
    heartbeatTicks: Math.max(1, Math.round(timing.heartbeatMs / timing.tickMs)),
    drawElectionTicks: () => electionTicks + random.below(spreadTicks),
    preVote: true,
    checkQuorum: true,
    readOnly: "safe",
    maxEntriesBytesPerMessage: limits.maxEntriesBytesPerMessage,
    maxEntriesPerMessage: limits.maxEntriesPerMessage,
    maxInflightMessages: limits.maxInflightMessages,
    maxInflightBytes: limits.maxInflightBytes,
    maxUncommittedBytes: limits.maxUncommittedBytes,
    maxCommittedBytesPerReady: limits.maxCommittedBytesPerReady,
    forwardProposals: false,
    stepDownOnRemoval: true,
    validateConfChanges: true,
    lazyCommit: true,
    asyncStorage: true,
    leaseMs: timing.leaseMs,
    noVoteBeforeMs: forgottenMs + timing.electionMinMs,
  };
}
