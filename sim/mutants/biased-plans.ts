import type { Fault } from "../faults/schedule.ts";
import { noCalls, type Plan } from "../plan.ts";

/**
 * Transformations that bias a plan towards runs that expose a given bug. None may make a correct cluster fail.
 * @module
 */
export const slowSyncs: (plan: Plan) => Plan = (plan: Plan): Plan => ({
  ...plan,
  syncMsMax: Math.max(2, plan.syncMsMax),
});

/** Adds four faults, spread over the run. They must be of kinds that a correct cluster survives. */
function withFaults(make: (i: number, atMs: number, plan: Plan) => Fault): (plan: Plan) => Plan {
  return (plan) => {
    const added = Array.from({ length: 4 }, (_, i) => make(i, 500 + i * Math.floor(plan.faultMs / 5), plan));
    return { ...plan, faults: [...plan.faults, ...added] };
  };
}

export const withPowerLosses: (plan: Plan) => Plan = withFaults((i, atMs, plan) => ({
  kind: "powerLoss",
  atMs,
  forMs: 200,
  target: { leaderOf: 1 + (i % plan.shards) },
  all: i % 2 === 0,
  keep: "random",
}));

export const withFailingDisks: (plan: Plan) => Plan = withFaults((i, atMs, plan) => ({
  kind: "failingDisk",
  atMs,
  forMs: 300,
  target: { node: i % plan.nodes },
  fails: i % 2 === 0 ? "syncs" : "writes",
}));

/** A busy machine restarts with a disk that has lost a synced record. */
export const withDamagedDisk: (plan: Plan) => Plan = (plan) => ({
  ...plan,
  nodes: 3,
  replicas: 3,
  early: false,
  thinkMsMax: Math.min(10, plan.thinkMsMax),
  faults: [{ kind: "wipe", atMs: 1500, forMs: 2000, node: plan.seed % 3, damaged: true }],
});

export const withSnapshots: (plan: Plan) => Plan = (plan: Plan): Plan => ({
  ...plan,
  limits: { ...plan.limits, compactLogBytes: 2000, compactCapBytes: 4000 },
});

export const withSmallAppends: (plan: Plan) => Plan = (plan: Plan): Plan => ({
  ...plan,
  limits: { ...plan.limits, maxEntriesBytesPerMessage: 300 },
});

export const manyLeaderReads: (plan: Plan) => Plan = (plan: Plan): Plan => ({
  ...plan,
  keys: Math.min(plan.keys, 3),
  thinkMsMax: Math.min(plan.thinkMsMax, 10),
  mix: { ...plan.mix, put: 4, get: 2, leaderGet: 5 },
});

export const manyReads: (plan: Plan) => Plan = (plan: Plan): Plan => ({
  ...plan,
  keys: Math.min(plan.keys, 3),
  thinkMsMax: Math.min(plan.thinkMsMax, 10),
  mix: { ...plan.mix, put: 4, get: 5 },
});

/** Partitions in which only some nodes reach the leader: the case that leases must handle. */
export const withPartialPartitions: (plan: Plan) => Plan = (plan: Plan): Plan => {
  const faults = Array.from({ length: 6 }, (_, i) => ({
    kind: "partition" as const,
    atMs: 300 + i * Math.floor(plan.faultMs / 7),
    forMs: Math.floor(2.5 * plan.timing.electionMaxMs),
    side: [i % plan.nodes],
    bothWays: i % 2 === 0,
    bridge: (i + 1) % plan.nodes,
  }));
  return { ...plan, faults: [...plan.faults, ...faults] };
};

/** Isolates one leader after another, while clients keep writing and reading through it. */
function isolateLeaders(plan: Plan, scale: number, times: number, callTimeoutMs: number): Plan {
  const everyMs = Math.floor(plan.faultMs / (times + 1));
  const faults = Array.from({ length: times }, (_, i) => ({
    kind: "isolate" as const,
    atMs: 300 + i * everyMs,
    forMs: Math.floor(0.85 * everyMs),
    target: { leaderOf: 1 + (i % plan.shards) },
  }));
  const timing = { ...plan.timing, ...timesOf(scale) };
  return { ...plan, clients: 8, callTimeoutMs, timing, faults: [...plan.faults, ...faults] };
}

/** Makes the replicas' logs diverge often. */
export const withDivergentLogs: (plan: Plan) => Plan = (plan) => isolateLeaders(plan, 0.25, 8, 300);

/**
 * Lets routers find the new leader while the old one still considers itself the leader. Routers try another replica
 * after a fixed timeout, which must be short relative to an election.
 */
export const withStaleLeaders: (plan: Plan) => Plan = (plan) => isolateLeaders(plan, 1, 4, 1000);

function timesOf(scale: number): Partial<Plan["timing"]> {
  return {
    tickMs: 50 * scale,
    heartbeatMs: 100 * scale,
    electionMinMs: 600 * scale,
    electionMaxMs: 1200 * scale,
    leaseMs: 200 * scale,
  };
}

export const withLeadersPaused: (plan: Plan) => Plan = (plan: Plan): Plan => {
  const faults = Array.from({ length: 6 }, (_, i) => ({
    kind: "pause" as const,
    atMs: 300 + i * Math.floor(plan.faultMs / 7),
    forMs: Math.floor(2 * plan.timing.electionMaxMs),
    target: { leaderOf: 1 + (i % plan.shards) },
  }));
  return { ...plan, faults: [...plan.faults, ...faults] };
};

/** Loses responses, so that routers retry. */
export const withRetries: (plan: Plan) => Plan = (plan) => ({
  ...withPowerLosses(plan),
  callTimeoutMs: Math.max(2000, plan.callTimeoutMs),
  network: { ...plan.network, loss: Math.max(0.02, plan.network.loss) },
});

/**
 * Heavy load with message loss as the only fault. Routers retry a second later, which tests whatever has happened to
 * the shards in the meantime.
 */
export const withLostResponses: (plan: Plan) => Plan = (plan) => ({
  ...plan,
  clients: 12,
  thinkMsMax: 5,
  callTimeoutMs: 5000,
  mix: { ...plan.mix, put: 4, get: 4 },
  network: { ...plan.network, loss: 0.03 },
  faults: [],
});

/** TTLs, counters and transactions on a few keys. */
export const withTransactions: (plan: Plan) => Plan = (plan) => ({
  ...plan,
  partition: "hash",
  keys: Math.min(plan.keys, 3),
  counters: 2,
  pairs: 2,
  thinkMsMax: Math.min(plan.thinkMsMax, 20),
  mix: { ...plan.mix, put: 2, get: 4, putWithTtl: 3, touch: 1, increment: 3, transaction: 4 },
});

/** Duplicates requests long after their callers have received a response. */
export const withLateDuplicates: (plan: Plan) => Plan = (plan) => ({
  ...plan,
  keys: Math.min(plan.keys, 3),
  thinkMsMax: Math.min(plan.thinkMsMax, 5),
  network: { ...plan.network, duplicate: 0.3, duplicateLateMs: 200 },
});

/** Moves replicas, so that there are learners and joint configurations. */
export const withMoves: (plan: Plan) => Plan = (plan) => {
  const nodes = Math.max(plan.nodes, 5);
  const faults = Array.from({ length: 20 }, (_, i) => ({
    kind: "move" as const,
    atMs: 200 + i * Math.floor(plan.faultMs / 22),
    forMs: 1,
    shard: i % plan.shards,
    to: (i * 2 + 1) % nodes,
  }));
  const network = { ...plan.network, delayMsMax: Math.max(3, plan.network.delayMsMax) };
  return { ...plan, nodes, replicas: 3, network, faults: [...plan.faults, ...faults] };
};

/** Splits shards repeatedly, starting from few. */
export const withSplits: (plan: Plan) => Plan = (plan) => {
  const faults = Array.from({ length: 12 }, (_, i) => ({
    kind: "split" as const,
    atMs: 200 + i * Math.floor(plan.faultMs / 14),
    forMs: 1,
    shard: i,
    ways: 2,
  }));
  return { ...plan, shards: Math.min(2, plan.shards), keys: 24, faults: [...plan.faults, ...faults] };
};

/** Routers that learn of route changes late, under heavy load. */
export const withStaleRouters: (plan: Plan) => Plan = (plan) => ({
  ...plan,
  statelessRouters: 2,
  clients: 8,
  thinkMsMax: Math.min(5, plan.thinkMsMax),
  network: { ...plan.network, delayMsMax: Math.max(10, plan.network.delayMsMax) },
});

/** Large wall clock jumps, combined with leader changes. */
export const withClockJumps: (plan: Plan) => Plan = (plan) =>
  withPartialPartitions(
    withFaults((i, atMs, { nodes }) => ({
      kind: "clockJump",
      atMs,
      forMs: 400,
      target: { node: i % nodes },
      micros: 1_500_000,
    }))(plan),
  );

/**
 * A bridge node, which reaches both the leader and a node cut off from the leader, restarts repeatedly. It forgets the
 * leader's lease each time, while the cut-off node requests its vote.
 */
export const withBriefCrashes: (plan: Plan) => Plan = (plan) => {
  const times = timesOf(1);
  const spanMs = Math.floor(plan.faultMs / 6);
  const faults = Array.from({ length: 6 }, (_, i): Fault[] => {
    const atMs = 100 + i * spanMs;
    const bridge = (i + 1) % 3;
    const crashes = Array.from({ length: 4 }, (__, j): Fault => {
      const crashMs = atMs + Math.floor(((j + 1) * spanMs) / 6);
      return { kind: "crash", atMs: crashMs, forMs: 2, target: { node: bridge } };
    });
    const cut: Fault = {
      kind: "partition",
      atMs,
      forMs: spanMs - 100,
      side: [i % 3],
      bothWays: true,
      bridge,
    };
    return [cut, ...crashes];
  });
  // A start takes two heartbeats (R1), which must be much less than the lease.
  const timing = { ...plan.timing, ...times, tickMs: 25, heartbeatMs: 25, leaseMs: 500 };
  return { ...plan, nodes: 3, replicas: 3, timing, faults: faults.flat().sort((a, b) => a.atMs - b.atMs) };
};

/** Merges adjacent shards while nodes are isolated too briefly for failure detection to notice. */
export const withMerges: (plan: Plan) => Plan = (plan) => {
  const shards = Math.max(6, plan.shards);
  const merges = Array.from({ length: 8 }, (_, i) => ({
    kind: "merge" as const,
    atMs: 300 + i * Math.floor(plan.faultMs / 9),
    forMs: 1,
    shard: (i * 5) % 6,
  }));
  const cuts = merges.map(({ atMs }, i) => ({
    kind: "isolate" as const,
    atMs: atMs + 10 + 5 * (i % 4),
    forMs: 150,
    target: { node: i % plan.nodes },
  }));
  return { ...plan, shards, early: false, faults: [...plan.faults, ...merges, ...cuts] };
};

/** A single fault lasts for the whole run and leaves two of three nodes healthy, so every call must succeed. */
function withOnly(plan: Plan, fault: Fault, changes: Partial<Plan>): Plan {
  return {
    ...plan,
    nodes: 3,
    replicas: 3,
    shards: Math.min(plan.shards, 6),
    statelessRouters: 0,
    maxPayloadBytes: 1024 * 1024,
    valueBytesMax: 200,
    idShare: 0,
    timing: { ...plan.timing, ...timesOf(0.25), readRetryMs: 75, slowWriteMs: 1000, slowSyncMs: 25 },
    network: { delayMsMin: 0.1, delayMsMax: 0.5, loss: 0, duplicate: 0, duplicateLateMs: 0, reorder: 0 },
    syncMsMax: 0.5,
    driftPpmMax: 0,
    wallOffsetMsMax: 0,
    early: false,
    downAfterMs: undefined,
    faultKinds: [],
    faults: [fault],
    ...changes,
  };
}

/** One shard, led by the node with the slow disk. Writes only, because a read through that node waits for its disk. */
export const withOneSlowDisk: (plan: Plan) => Plan = (plan) =>
  withOnly(
    plan,
    { kind: "slowDisk", atMs: 10, forMs: plan.faultMs, target: { leaderOf: 1 }, syncMsMax: 200 },
    { shards: 1, callTimeoutMs: 100, servesAfterMs: 3000, mix: { ...noCalls, put: 5, increment: 1 } },
  );

/** Retains the whole log and sends it in large messages, so that a run needs several times the disk's free space. */
const largeLogs: Partial<Plan["limits"]> = {
  compactLogBytes: 10_000_000,
  compactCapBytes: 20_000_000,
  maxEntriesBytesPerMessage: 2 * 1024 * 1024,
  maxInflightMessages: 256,
};

/** Calls also go through the node with the full disk, and would fail if that node exited. */
export const withOneFullDisk: (plan: Plan) => Plan = (plan) =>
  withOnly(
    plan,
    { kind: "fullDisk", atMs: 10, forMs: plan.faultMs, target: { leaderOf: 1 }, freeBytes: 200_000 },
    {
      limits: { ...plan.limits, ...largeLogs },
      callTimeoutMs: 5000,
      servesAfterMs: 0,
      clients: 4,
      keys: 24,
      thinkMsMax: 40,
      valueBytesMax: 2000,
      mix: { ...noCalls, put: 5, get: 2 },
    },
  );

/**
 * The first and last nodes reach each other only through the middle one. Groups never quiesce, because a node that
 * wakes a group in this topology may take over its leadership.
 */
export const withRelayOnlyPath: (plan: Plan) => Plan = (plan) => {
  const biased = withOnly(
    plan,
    { kind: "partition", atMs: 10, forMs: plan.faultMs, side: [0], bothWays: true, bridge: 1 },
    { callTimeoutMs: 5000, servesAfterMs: 0, mix: { ...noCalls, put: 5, get: 2 } },
  );
  return { ...biased, timing: { ...biased.timing, quiesceAfterMs: 2 * plan.faultMs } };
};
