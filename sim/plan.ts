import type { FirstHistory } from "#node/config";
import type { KeyspaceTier, Partition } from "#proto";
import { type Random, seededRandom } from "#runtime";
import type { ColdReads } from "#storage/testing";
import { type Fault, type FaultKind, faultKinds, planFaults } from "./faults/schedule.ts";
import type { StorePlan } from "./workload/store/plan.ts";

/** The relative weight of each kind of call. */
export interface Mix {
  readonly put: number;
  readonly conditionalPut: number;
  readonly delete: number;
  readonly conditionalDelete: number;
  readonly get: number;
  readonly leaderGet: number;
  readonly staleGet: number;
  readonly putWithTtl: number;
  readonly touch: number;
  readonly increment: number;
  readonly transaction: number;
  readonly scan: number;
  readonly deleteRange: number;
  /** Several writes to one key in one request, as a batch sends them. */
  readonly series: number;
}

/** The base for plans that enable only specific calls. */
export const noCalls: Mix = {
  put: 0,
  conditionalPut: 0,
  delete: 0,
  conditionalDelete: 0,
  get: 0,
  leaderGet: 0,
  staleGet: 0,
  putWithTtl: 0,
  touch: 0,
  increment: 0,
  transaction: 0,
  scan: 0,
  deleteRange: 0,
  series: 0,
};

export interface NetworkPlan {
  readonly delayMsMin: number;
  readonly delayMsMax: number;
  /** Probabilities per message, throughout the fault phase. */
  readonly loss: number;
  readonly duplicate: number;
  readonly reorder: number;
  /** The maximum delay of a duplicate. */
  readonly duplicateLateMs: number;
}

/** The Raft host's timing settings, in ms. */
export interface TimingPlan {
  readonly tickMs: number;
  readonly heartbeatMs: number;
  readonly electionMinMs: number;
  readonly electionMaxMs: number;
  readonly leaseMs: number;
  readonly quiesceAfterMs: number;
  readonly readRetryMs: number;
  readonly slowWriteMs: number;
  readonly slowSyncMs: number;
}

/** Limits small enough that a short run compacts logs, sends snapshots and splits messages. */
export interface LimitsPlan {
  readonly compactLogBytes: number;
  readonly compactCapBytes: number;
  /** Default: that of production, at which no follower of a short run counts as lagging (R9, R103). */
  readonly pacedLagBytes?: number;
  readonly snapshotChunkBytes: number;
  readonly maxEntriesBytesPerMessage: number;
  readonly maxInflightMessages: number;
  readonly sliceRows: number;
  /** The maximum number of bytes in flight to one destination (R28). */
  readonly windowBytes: number;
}

/** Cold nodes, and the tiers that the default keyspace is given. */
export interface TiersPlan {
  readonly coldNodes: readonly string[];
  /** Added to each of their syncs. */
  readonly coldSyncMs: number;
  readonly coldQps: number;
  readonly warmQps: number;
  /** Times count from the start of the fault phase. */
  readonly changes: readonly { readonly atMs: number; readonly tier: KeyspaceTier }[];
}

/** The machines and their network. */
export interface MachinesPlan {
  readonly nodes: number;
  /** The host of each node, in their order. Default: each has its own. */
  readonly hosts?: readonly string[];
  readonly replicas: number;
  readonly shards: number;
  /** The cluster is founded closed to clients (R95). */
  readonly isClosed?: true;
  readonly partition: Partition;
  /** No option has named the layout (ADR 71). */
  readonly prefersRange?: true;
  /** The key history with which the cluster is founded. Default: none. */
  readonly history?: FirstHistory;
  readonly statelessRouters: number;
  readonly timing: TimingPlan;
  readonly limits: LimitsPlan;
  readonly maxPayloadBytes: number;
  /** The size of each disk. Default: 1 TiB. */
  readonly diskBytes?: number;
  /** The maximum duration of a sync on a healthy disk. */
  readonly syncMsMax: number;
  /** Rows must be fetched from the disk (R101). Default: all are in memory. */
  readonly coldReads?: ColdReads;
  readonly driftPpmMax: number;
  /** When the clocks begin to drift. Hours of drift would exceed the skew that a cluster tolerates (R25). */
  readonly driftsFromMs?: number;
  readonly wallOffsetMsMax: number;
  readonly pollMicrosMax: number;
  /** The fraction of process starts whose event loop reports no idle time. */
  readonly busyShare: number;
  /** The same for stateless routers. Default: 0. */
  readonly busyRouterShare?: number;
  /** The clients have several principals, one of them with a rate. Default: they have one. */
  readonly hasTenants?: boolean;
  /** The cluster version that the nodes support until they are upgraded. Default: that of this build. */
  readonly initialVersion?: number;
  readonly tiers?: TiersPlan;
}

/** All parameters of a run. A plan is a function of the seed alone. */
export interface Plan extends MachinesPlan {
  readonly seed: number;
  readonly clients: number;
  readonly keys: number;
  readonly counters: number;
  /** The number of key pairs that transactions use. */
  readonly pairs: number;
  /** The number of clients that watch all keys. */
  readonly watchers: number;
  /** The number of clients that watch a few keys and prefixes each. */
  readonly narrowWatchers: number;
  /** The fraction of writes that are sent several times with one idempotency key. */
  readonly idShare: number;
  /** The fraction of those that have a sequence number of a client session instead. */
  readonly sessionShare: number;
  readonly valueBytesMax: number;
  /** The maximum think time of a client between two calls. */
  readonly thinkMsMax: number;
  readonly callTimeoutMs: number;
  readonly mix: Mix;
  readonly network: NetworkPlan;
  /** The duration of the phase with load and faults. */
  readonly faultMs: number;
  /** If true, load and faults start together with the nodes, before the cluster is ready. */
  readonly early: boolean;
  /** The ready cluster is idle for `ms`. The first faults then find it resting, ahead of the load (R143). */
  readonly idle?: { readonly ms: number; readonly loadAfterMs: number };
  /**
   * Placement replaces a node that has been silent for this long. If undefined, that does not happen within a
   * run.
   */
  readonly downAfterMs: number | undefined;
  /** Sets `max_clock_skew_ms`, so that a larger step of one clock reaches the logs (R112). */
  readonly clockSkewMsMax?: number;
  /**
   * Every call must succeed from this long after the start of the fault phase. If unset, faults may fail any
   * call.
   */
  readonly servesAfterMs?: number;
  /** Lowers the bound of every wait, for plans from which a correct cluster recovers quickly. */
  readonly waitMsMax?: number;
  readonly faultKinds: readonly FaultKind[];
  readonly faults: readonly Fault[];
  /** Transactions across shards, snapshots and leases, in keyspaces of their own. */
  readonly store?: StorePlan;
  /** The replicas are compared every second (R106). */
  readonly isScrubbed?: boolean;
  /** Skips the check of ended leases, or runs it with a dead shard. If unset, the seed decides. */
  readonly leaseCleanup?: "skipped" | "blocked";
}

/** Whether shards may have been merged. A merge may happen even if its request timed out or was rejected. */
export function mayMerge({ faults }: Plan): boolean {
  return faults.some(({ kind }) => kind === "merge");
}

/** Bounds the error of the nodes' wall clocks: initial offset, jumps and drift. */
export function clockErrorMsOf({ wallOffsetMsMax, faults }: Plan): number {
  const jumps = faults.map((fault) => (fault.kind === "clockJump" ? Math.abs(fault.micros) / 1000 : 0));
  const driftMsMax = 20;
  return jumps.reduce((sum, ms) => sum + ms, wallOffsetMsMax + driftMsMax);
}

/**
 * Generates a plan by swarm testing (Groce et al., 2012): each run has its own subset of faults and its own
 * extreme settings, because enabling everything at once hides bugs that need an otherwise quiet cluster.
 */
export function planRun(seed: number, faultMs = 7000): Plan {
  const random = seededRandom(`plan/${seed}`);
  const nodes = pick(random, [3, 3, 3, 3, 4, 5, 5, 6, 7]);
  const replicas = nodes >= 5 ? pick(random, [3, 3, 5]) : pick(random, [3, 3, 3, 1]);
  const shards = pick(random, [1, 1, 2, 3, 4, 6, 8, 12, 16, 32]);
  const timing = planTiming(random);
  const limits = planLimits(random.fork("limits"));
  const early = random.fork("early").chance(0.1);
  const kinds = planKinds(random.fork("kinds"));
  return {
    seed,
    nodes,
    replicas,
    shards,
    partition: pickPartition(random),
    statelessRouters: random.below(3),
    clients: 2 + random.below(5),
    keys: pick(random, [1, 2, 3, 6, 12, 24]),
    ...planJoined(random.fork("joined")),
    watchers: pick(random.fork("watchers"), [0, 0, 1, 2]),
    narrowWatchers: pick(random.fork("narrow watchers"), [0, 0, 3, 8]),
    idShare: pick(random.fork("ids"), [0, 0, 0.1, 0.3]),
    sessionShare: pick(random.fork("sessions"), [0, 0.5, 1]),
    valueBytesMax: pick(random, [16, 16, 200, 2000, 20_000]),
    thinkMsMax: pick(random, [5, 20, 50, 100]),
    callTimeoutMs: pick(random, [300, 1000, 2000, 5000]),
    mix: { ...planMix(random.fork("mix")), ...planSeveral(random.fork("several")) },
    timing,
    limits,
    maxPayloadBytes: pick(random, [1024 * 1024, 1024 * 1024, 16 * 1024]),
    network: planNetwork(random.fork("network"), kinds),
    syncMsMax: pick(random, [0, 0.5, 2, 8]),
    driftPpmMax: kinds.includes("drift") ? pick(random, [20, 100]) : 0,
    wallOffsetMsMax: kinds.includes("clockJump") ? 200 : pick(random, [0, 5]),
    pollMicrosMax: pick(random, [0, 20, 200]),
    busyShare: 0.3,
    faultMs,
    early,
    downAfterMs: kinds.includes("repair") ? pick(random, [1000, 1500, 2500]) : undefined,
    faultKinds: kinds,
    // If the first node lost its disk before the cluster formed, there would be no cluster to join.
    faults: planFaults(random.fork("faults"), early ? kinds.filter((kind) => kind !== "wipe") : kinds, {
      nodes,
      replicas,
      shards,
      faultMs,
      intensity: random.fork("intensity").chance(0.2) ? 3 : 1,
      timing,
      windowBytes: limits.windowBytes,
    }),
  };
}

/** Gives half of the seeds a disk whose reads miss. The longest delays span elections and splits. */
export function withColdReads(plan: Plan): Plan {
  const random = seededRandom(`cold reads/${plan.seed}`);
  if (random.chance(0.5)) return plan;
  return {
    ...plan,
    coldReads: { missShare: pick(random, [0.1, 0.5, 1]), delayMsMax: pick(random, [1, 5, 20, 80]) },
  };
}

/**
 * Scrubs two seeds of three. In the others, idle groups stay quiesced, and the nodes rest before the faults.
 */
export function withScrubs(plan: Plan): Plan {
  const isScrubbed = plan.seed % 3 !== 0;
  return isScrubbed ? { ...plan, isScrubbed } : withIdle(plan, 80 * plan.timing.tickMs);
}

/** It has no effect on a plan whose faults begin with the nodes. */
export function withIdle(plan: Plan, ms: number): Plan {
  return { ...plan, idle: { ms, loadAfterMs: seededRandom(`idle/${plan.seed}`).below(plan.faultMs / 3) } };
}

export function pick<T>(random: Random, from: readonly [T, ...T[]]): T {
  return from[random.below(from.length)] ?? from[0];
}

/** Clusters of both kinds are in use, so every kind of run has each equally often. */
export function pickPartition(random: Random): Partition {
  return random.chance(0.5) ? "hash" : "range";
}

/** The production timings, multiplied by `scale`. */
export function timingOf(scale: number): TimingPlan {
  return {
    tickMs: 50 * scale,
    heartbeatMs: 100 * scale,
    electionMinMs: 600 * scale,
    electionMaxMs: 1200 * scale,
    leaseMs: 200 * scale,
    quiesceAfterMs: 500 * scale,
    readRetryMs: 300 * scale,
    slowWriteMs: 1000 * scale,
    slowSyncMs: 100 * scale,
  };
}

function planTiming(random: Random): TimingPlan {
  // Short timeouts fit many elections into a run of ten virtual seconds.
  const scale = pick(random, [0.15, 0.25, 0.25, 0.5, 1]);
  return { ...timingOf(scale), quiesceAfterMs: 500 * pick(random, [0.2, 0.5, 1, 4]) * scale };
}

function planLimits(random: Random): LimitsPlan {
  const compactLogBytes = pick(random, [2000, 8000, 30_000, 1_000_000]);
  return {
    compactLogBytes,
    compactCapBytes: compactLogBytes * pick(random, [2, 4, 16]),
    ...(random.fork("lag").chance(0.3) ? { pacedLagBytes: 2 * compactLogBytes } : {}),
    snapshotChunkBytes: pick(random, [200, 1000, 256 * 1024]),
    maxEntriesBytesPerMessage: pick(random, [500, 20_000, 2 * 1024 * 1024]),
    maxInflightMessages: pick(random, [2, 8, 256]),
    sliceRows: pick(random, [3, 20, 1000]),
    windowBytes: pick(random, [64 * 1024, 1024 * 1024, 8 * 1024 * 1024]),
  };
}

function planSeveral(random: Random): Pick<Mix, "deleteRange" | "series"> {
  return { deleteRange: pick(random, [0, 0, 0, 1]), series: pick(random, [0, 1, 2]) };
}

function planMix(random: Random): Omit<Mix, "deleteRange" | "series"> {
  const share = (): number => (random.chance(0.25) ? 0 : 1 + random.below(4));
  return {
    put: 1 + random.below(4),
    conditionalPut: share(),
    delete: random.chance(0.4) ? 0 : 1,
    conditionalDelete: random.chance(0.6) ? 0 : 1,
    get: 1 + random.below(5),
    leaderGet: share(),
    staleGet: share(),
    putWithTtl: share(),
    touch: random.chance(0.5) ? 0 : 1,
    increment: share(),
    transaction: share(),
    scan: random.chance(0.5) ? 0 : 1,
  };
}

function planJoined(random: Random): Pick<Plan, "counters" | "pairs"> {
  return { counters: pick(random, [0, 1, 1, 2]), pairs: pick(random, [0, 1, 1, 3]) };
}

/**
 * Enables each kind with a probability of 15 to 50 %. One run in sixteen has no faults, to cover normal
 * operation.
 */
function planKinds(random: Random): FaultKind[] {
  if (random.chance(1 / 16)) return [];
  const chance = pick(random, [0.15, 0.3, 0.5]);
  return faultKinds.filter((kind) => random.fork(kind).chance(chance));
}

function planNetwork(random: Random, kinds: readonly FaultKind[]): NetworkPlan {
  const on = (kind: FaultKind, choices: readonly [number, ...number[]]): number =>
    kinds.includes(kind) ? pick(random.fork(kind), choices) : 0;
  const slow = on("delay", [2, 5, 20]);
  return {
    delayMsMin: 0.1,
    delayMsMax: Math.max(0.5, slow),
    loss: on("loss", [0.002, 0.01, 0.05]),
    duplicate: on("duplicate", [0.01, 0.1]),
    duplicateLateMs: kinds.includes("duplicate") ? pick(random.fork("late"), [0, 0, 30, 300]) : 0,
    reorder: on("reorder", [0.01, 0.1, 0.3]),
  };
}
