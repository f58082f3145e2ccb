import type { CoreConfig, LogReader } from "./types.ts";

/** The settings that have no default. */
export interface RequiredConfig {
  readonly id: number;
  readonly storage: LogReader;
  /** Returns a random integer in [0, bound). Replicas with equal timeouts would split their votes forever. */
  readonly below: (bound: number) => number;
}

/**
 * Returns a safe configuration for synchronous storage: pre-vote and check-quorum on, reads confirmed by a
 * quorum, an election timeout of 10 to 19 ticks, and a heartbeat on every tick. The limits are 1 MiB per
 * message, 256 messages in flight and 64 MiB uncommitted. Leases (R17) are off; to enable them, set `leaseMs`
 * below the election timeout and set `noVoteBeforeMs`.
 */
export function defaultConfig({ id, storage, below }: RequiredConfig): CoreConfig {
  const electionTicks = 10;
  return {
    id,
    storage,
    applied: storage.firstIndex() - 1,
    electionTicks,
    heartbeatTicks: 1,
    drawElectionTicks: () => electionTicks + below(electionTicks),
    preVote: true,
    checkQuorum: true,
    readOnly: "safe",
    maxEntriesBytesPerMessage: 1 << 20,
    maxInflightMessages: 256,
    maxInflightBytes: 0,
    maxUncommittedBytes: 64 << 20,
    maxCommittedBytesPerReady: 1 << 20,
    forwardProposals: true,
    stepDownOnRemoval: true,
    validateConfChanges: true,
    asyncStorage: false,
    leaseMs: 0,
    noVoteBeforeMs: 0,
  };
}
