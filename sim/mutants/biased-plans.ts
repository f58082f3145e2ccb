/**
 * Transformations of the calm plan. Each adds only the load and the faults that its bugs need, so that a run
 * is short and most seeds expose the bug. None may make a correct cluster fail.
 * @module
 */
import type { Fault } from "../faults/schedule.ts";
import { type NetworkPlan, noCalls, type Plan, timingOf } from "../plan.ts";
import { every } from "./calm-plan.ts";

export type Bias = (plan: Plan) => Plan;

/** Applies the transformations from left to right. */
export function all(...biases: readonly Bias[]): Bias {
  return (plan) => biases.reduce((biased, bias) => bias(biased), plan);
}

export function using(changes: Partial<Plan>): Bias {
  return (plan) => ({ ...plan, ...changes });
}

export function withNetwork(changes: Partial<NetworkPlan>): Bias {
  return (plan) => ({ ...plan, network: { ...plan.network, ...changes } });
}

export function withTiming(changes: Partial<Plan["timing"]>): Bias {
  return (plan) => ({ ...plan, timing: { ...plan.timing, ...changes } });
}

function withLimits(changes: Partial<Plan["limits"]>): Bias {
  return (plan) => ({ ...plan, limits: { ...plan.limits, ...changes } });
}

/** Extends the fault phase to the end of the last fault. */
export function withFaults(faults: readonly Fault[]): Bias {
  const endMs = Math.max(...faults.map(({ atMs, forMs }) => atMs + forMs));
  return (plan) => ({ ...plan, faultMs: Math.max(plan.faultMs, endMs), faults: [...plan.faults, ...faults] });
}

const leader = { leaderOf: 1 };
const quickElections = withTiming(timingOf(0.25));
const neverQuiescing = withTiming({ quiesceAfterMs: 60_000 });

/** Values so large that the journal reuses its files. */
export const withLargeValues: Bias = using({ keys: 24, valueBytesMax: 8000 });

/** All nodes lose power three times. */
export const withPowerLosses: Bias = all(
  quickElections,
  withFaults(
    every(600, 400, 3, () => ({ kind: "powerLoss", forMs: 10, target: leader, all: true, keep: "random" })),
  ),
);

/** One node after another loses power while the others keep its disk busy. */
export const withBusyPowerLosses: Bias = all(
  quickElections,
  using({ clients: 6, thinkMsMax: 20, syncMsMax: 8, callTimeoutMs: 200 }),
  withFaults(
    every(150, 100, 12, (i) => ({
      kind: "powerLoss",
      forMs: 5,
      target: { node: i % 3 },
      all: false,
      keep: "random",
    })),
  ),
);

export const withFailingDisks: Bias = withFaults(
  every(400, 100, 2, (node) => ({
    kind: "failingDisk",
    forMs: 300,
    target: { node },
    fails: node === 0 ? "syncs" : "writes",
  })),
);

/** A node restarts with an empty disk, or with one that has lost a synced record. */
export function withLostDisk(damaged: boolean): Bias {
  return withFaults([{ kind: "wipe", atMs: 800, forMs: 1000, node: 0, damaged }]);
}

/** A node is isolated until the others have compacted their logs, and so receives snapshots. */
export function withSnapshots(atMs: number): Bias {
  return all(
    using({ keys: 24, valueBytesMax: 400, thinkMsMax: 100, callTimeoutMs: 100 }),
    withLimits({ compactLogBytes: 1000, compactCapBytes: 2000 }),
    withFaults([{ kind: "isolate", atMs, forMs: 2000, target: { node: 2 } }]),
  );
}

/**
 * A router writes and exits while the node is isolated, so no later write repairs the node's copy of its
 * session.
 */
export const withSessionOnlyInSnapshot: Bias = all(
  withSnapshots(0),
  using({ statelessRouters: 1, clients: 6 }),
  withFaults([{ kind: "routerCrash", atMs: 800, forMs: 500, router: 0, afterPackets: 1 }]),
);

export const withSmallAppends: Bias = withLimits({ maxEntriesBytesPerMessage: 100 });

/** Isolates one leader after another, while clients keep writing through it. */
export const withDivergentLogs: Bias = all(
  quickElections,
  using({ clients: 8, thinkMsMax: 100, callTimeoutMs: 100, mix: { ...noCalls, put: 1 } }),
  withFaults(every(600, 100, 4, () => ({ kind: "isolate", forMs: 450, target: leader }))),
);

/**
 * The next leader is isolated too, so that a third one finds a conflict before the end of the first one's
 * log.
 */
export const withLeadersIsolatedInTurn: Bias = all(
  quickElections,
  withTiming({ electionMaxMs: 200 }),
  using({ clients: 8, thinkMsMax: 100, callTimeoutMs: 30, mix: { ...noCalls, put: 1 } }),
  withFaults(every(220, 100, 10, () => ({ kind: "isolate", forMs: 215, target: leader }))),
);

/**
 * The leader is killed while entries are in flight. Its successor sends them one by one to a follower that
 * lags.
 */
export const withOldEntriesResent: Bias = all(
  quickElections,
  withNetwork({ delayMsMin: 2, delayMsMax: 4 }),
  withLimits({ maxEntriesBytesPerMessage: 1, maxInflightMessages: 1 }),
  using({ clients: 6, thinkMsMax: 5, callTimeoutMs: 200, mix: { ...noCalls, put: 1 } }),
  withFaults(every(500, 100, 3, (node) => ({ kind: "isolate", forMs: 80, target: { node } }))),
  withFaults(every(500, 180, 3, () => ({ kind: "crash", forMs: 250, target: leader }))),
);

/** Each node in turn restarts, while duplicates of earlier requests are in flight. */
export const withRestarts: Bias = all(
  quickElections,
  using({ statelessRouters: 1 }),
  withNetwork({ duplicate: 0.3, duplicateLateMs: 400 }),
  withFaults(every(400, 300, 3, (node) => ({ kind: "crash", forMs: 5, target: { node } }))),
);

/**
 * Lets routers find the new leader while the old one still considers itself the leader. Routers try another
 * replica after a fixed timeout, which must be short relative to an election.
 */
export const withStaleLeaders: Bias = all(
  using({ clients: 8, keys: 1, thinkMsMax: 100, callTimeoutMs: 100 }),
  withFaults(every(1800, 100, 3, () => ({ kind: "isolate", forMs: 1500, target: leader }))),
);

function withPausesOfLeaders(count: number): Bias {
  const pauses = every(700, 100, count, () => ({ kind: "pause", forMs: 600, target: leader }));
  return all(quickElections, withFaults(pauses));
}

export const withLeadersPaused: Bias = all(withPausesOfLeaders(2), neverQuiescing);

/** Copies of responses reach a leader long after it has been cut off. */
export const withRepeatedResponses: Bias = all(
  withStaleLeaders,
  withNetwork({ duplicate: 0.5, duplicateLateMs: 1500 }),
);

/** Five voters, of which each pair of neighbours in turn is cut off from the others. */
export const withMinoritiesOfFive: Bias = all(
  quickElections,
  using({ nodes: 5, replicas: 5, clients: 8, keys: 1, thinkMsMax: 30, callTimeoutMs: 50 }),
  withFaults(
    every(600, 100, 10, (i) => ({
      kind: "partition",
      forMs: 450,
      side: [i % 5, (i + 1) % 5],
      bothWays: true,
    })),
  ),
);

/** Few writes, so that most pauses find the group quiesced. */
export const withIdleLeadersPaused: Bias = all(
  withPausesOfLeaders(12),
  using({ keys: 1, thinkMsMax: 100, callTimeoutMs: 100, mix: { ...noCalls, put: 1, get: 6 } }),
);

/** Followers time out together, and so campaign in the same term. */
export const withSplitVotes: Bias = all(
  withLeadersPaused,
  withTiming({ electionMaxMs: 175 }),
  withNetwork({ delayMsMin: 5, delayMsMax: 15 }),
  using({ shards: 3, clients: 1, mix: { ...noCalls, get: 1 } }),
);

/**
 * The first and last nodes reach each other only through the middle one: the case that leases must handle.
 * Without writes, the log of a follower that is cut off from its leader stays good enough to win an election.
 */
function withBridge(forMs: number): Bias {
  return all(
    neverQuiescing,
    using({ shards: 3, clients: 1, mix: { ...noCalls, leaderGet: 1 } }),
    withFaults([{ kind: "partition", atMs: 100, forMs, side: [0], bothWays: true, bridge: 1 }]),
  );
}

export const withPartialPartition: Bias = withBridge(2500);

/**
 * The middle node restarts repeatedly. It forgets the leader's lease each time, while the others request its
 * vote.
 */
export const withBriefCrashes: Bias = all(
  withBridge(3000),
  // A start takes two heartbeats (R1), which must be much less than the lease.
  withTiming({ tickMs: 25, heartbeatMs: 25, leaseMs: 500, electionMaxMs: 700 }),
  withFaults(every(190, 600, 12, () => ({ kind: "crash", forMs: 2, target: { node: 1 } }))),
);

/** Each node in turn misses writes, and returns just when the leader is killed. */
export const withLaggingCandidates: Bias = all(
  quickElections,
  using({ shards: 3, callTimeoutMs: 100 }),
  withFaults(every(1000, 50, 3, (node) => ({ kind: "isolate", forMs: 500, target: { node } }))),
  withFaults(every(1000, 550, 3, (i) => ({ kind: "pause", forMs: 400, target: { node: (i + 1) % 3 } }))),
);

/** Each node in turn receives the leader's messages late, while the other two commit writes. */
export const withLaggingFollowers: Bias = all(
  using({ clients: 8, keys: 1, thinkMsMax: 30 }),
  withFaults(
    every(400, 10, 3, (to) => ({
      kind: "slowLink",
      forMs: 400,
      from: leader,
      to,
      delayMsMax: 100,
      bytesPerMs: 10_000,
    })),
  ),
);

/**
 * The leader's process exits. Its followers must elect another long before their election timeout. They trust
 * "no responders" only on connections that are older than that timeout (R21), so the exit waits for as long.
 */
export const withQuickFailover: Bias = all(
  withTiming({ electionMinMs: 3000, electionMaxMs: 3600 }),
  using({ thinkMsMax: 200, callTimeoutMs: 300, faultMs: 4000, servesAfterMs: 4500 }),
  withFaults([{ kind: "crash", atMs: 3100, forMs: 2000, target: leader }]),
);

/**
 * Two nodes commit writes, but their responses are lost. Routers retry a second later, which tests whatever
 * has happened to the shards in the meantime.
 */
export const withLostResponses: Bias = all(
  using({ statelessRouters: 1, clients: 24, thinkMsMax: 300, callTimeoutMs: 5000, faultMs: 1300 }),
  withFaults([{ kind: "partition", atMs: 100, forMs: 180, side: [0, 1], bothWays: false }]),
);

/** TTLs, counters and transactions on a few keys. */
export const withTransactions: Bias = using({
  counters: 2,
  pairs: 2,
  mix: { ...noCalls, put: 2, get: 4, putWithTtl: 3, touch: 1, increment: 3, transaction: 4 },
});

/** Duplicates requests long after their callers have received a response. */
export const withLateDuplicates: Bias = withNetwork({ duplicate: 0.3, duplicateLateMs: 200 });

/** Moves replicas to a fourth node and on, so that there are learners and joint configurations. */
export const withMoves: Bias = all(
  using({ nodes: 4 }),
  withNetwork({ delayMsMax: 3 }),
  withFaults(every(150, 100, 8, (i) => ({ kind: "move", forMs: 1, shard: 0, to: i % 4 }))),
);

/** All links are so slow that a new replica's snapshot takes much longer than a step of its move. */
export const withSlowSnapshots: Bias = all(
  using({ nodes: 4, keys: 24, valueBytesMax: 16_000, thinkMsMax: 200 }),
  withFaults(
    every(0, 1000, 16, (i) => ({
      kind: "slowLink",
      forMs: 1500,
      from: { node: i >> 2 },
      to: i % 4,
      delayMsMax: 1,
      bytesPerMs: 200,
    })),
  ),
  withFaults(every(1, 1000, 4, (to) => ({ kind: "move", forMs: 1, shard: 0, to }))),
);

/** Splits the shard, and then its parts. */
export const withSplits: Bias = all(
  using({ keys: 24 }),
  withFaults(every(250, 300, 3, (shard) => ({ kind: "split", forMs: 1, shard, ways: 2 }))),
);

/** A router's requests are held back while the shard splits. */
export const withStaleRouter: Bias = all(
  withSplits,
  using({ statelessRouters: 1, clients: 12, thinkMsMax: 200 }),
  withFaults([{ kind: "routerDelay", atMs: 100, forMs: 700, router: 0, afterPackets: 1 }]),
);

/** Merges four shards into two. */
export const withMerges: Bias = all(
  using({ shards: 4, keys: 24 }),
  withFaults(every(10, 400, 2, (i) => ({ kind: "merge", forMs: 1, shard: 2 * i }))),
);

/** During each merge, another node is isolated too briefly for failure detection to notice. */
export const withMergesOfLaggingReplicas: Bias = all(
  using({ shards: 6, keys: 24 }),
  withFaults(every(600, 400, 3, (i) => ({ kind: "merge", forMs: 1, shard: 4 - 2 * i }))),
  withFaults(every(600, 395, 3, (node) => ({ kind: "isolate", forMs: 450, target: { node } }))),
);

/** The wall clock of the leader is ahead within the skew while it writes, and then another node leads. */
export const withClockJumps: Bias = all(
  withFaults([{ kind: "clockJump", atMs: 100, forMs: 200, target: leader, micros: 450_000 }]),
  withFaults(every(60, 200, 3, (to) => ({ kind: "transferLeader", forMs: 0, shard: 1, to }))),
);

/** One fault lasts for the whole run and leaves two of three nodes healthy, so every call must succeed. */
function withOnly(fault: Fault, changes: Partial<Plan>): Bias {
  return all(withTiming({ ...timingOf(0.25), slowWriteMs: 1000 }), withFaults([fault]), using(changes));
}

/** The leader has a slow disk. Writes only, because a read through that node waits for its disk. */
export const withOneSlowDisk: Bias = withOnly(
  { kind: "slowDisk", atMs: 10, forMs: 3500, target: leader, syncMsMax: 200 },
  { thinkMsMax: 100, callTimeoutMs: 100, servesAfterMs: 3000, mix: { ...noCalls, put: 1 } },
);

/** The load needs several times the disk's free space. Calls through its node would fail if it exited. */
export const withOneFullDisk: Bias = withOnly(
  { kind: "fullDisk", atMs: 10, forMs: 2000, target: leader, freeBytes: 200_000 },
  { callTimeoutMs: 5000, servesAfterMs: 0, keys: 24, valueBytesMax: 4000 },
);

/** The leader's flushes are stuck. It must hand over, and then not hold up its successor. */
export const withOneStalledStore: Bias = withOnly(
  { kind: "slowTables", atMs: 10, forMs: 3000, target: leader, tables: { bytesPerS: 0, debtBytesMax: 1000 } },
  { servesAfterMs: 1500, keys: 24, valueBytesMax: 4000 },
);

/** Groups never quiesce, because a node that wakes a group in this topology may take over its leadership. */
export const withRelayOnlyPath: Bias = all(
  withOnly(
    { kind: "partition", atMs: 10, forMs: 5500, side: [0], bothWays: true, bridge: 1 },
    { shards: 3, keys: 24, thinkMsMax: 400, callTimeoutMs: 5000, servesAfterMs: 0 },
  ),
  neverQuiescing,
);
