/**
 * Plans for the store workload: transactions across shards and keyspaces, snapshots and leases.
 * @module
 */
import { previousClusterVersion } from "#proto";
import { type Random, seededRandom } from "#runtime";
import { type Fault, type FaultKind, planFaults } from "./faults/schedule.ts";
import { type StoreFaultKind, storeFaultKinds } from "./faults/store-faults.ts";
import { planStoreFaults } from "./faults/store-schedule.ts";
import { type Plan, pick, planRun, type TimingPlan, withColdReads, withScrubs } from "./plan.ts";
import { withTiers } from "./tier-plan.ts";
import type { PastPlan } from "./workload/past/plan.ts";
import type { StorePlan } from "./workload/store/plan.ts";

/** Long enough for a lease to expire, and for a leader to resolve a part, while clients still run. */
const storeFaultMs = 3000;

/** Plans a short run in which nearly all load is the store workload. */
export function planStoreRun(seed: number): Plan {
  const plan = withScrubs(withColdReads(planRun(seed, storeFaultMs)));
  const random = seededRandom(`small/${seed}`);
  const nodes = pick(random, [3, 3, 3, 3, 3, 3, 3, 4, 4, 5]);
  const small: Plan = {
    ...plan,
    nodes,
    replicas: nodes === 5 ? plan.replicas : Math.min(plan.replicas, 3),
    shards: pick(random, [1, 1, 2]),
    clients: 1,
    keys: 1,
    counters: 0,
    pairs: 0,
    watchers: 0,
    narrowWatchers: 0,
    valueBytesMax: 16,
    thinkMsMax: 500,
    // Heartbeats and ticks would otherwise be most of the run's cost.
    timing: plan.timing.tickMs < 25 ? slowed(plan.timing, 25 / plan.timing.tickMs) : plan.timing,
    statelessRouters: 1,
  };
  const planned = withStore(small);
  return random.chance(0.04) ? withProgress(planned) : planned;
}

function slowed(timing: TimingPlan, factor: number): TimingPlan {
  const entries = Object.entries(timing).map(([name, ms]) => [name, Math.round(ms * factor)]);
  return { ...timing, ...Object.fromEntries(entries) };
}

/**
 * Gives every fourth seed the store workload, in place of half its clients and half its duration, and some of
 * the others cold nodes or tenants.
 */
export function planMixedRun(seed: number): Plan {
  if (seed % 4 !== 0)
    return { ...withTiers(withScrubs(withColdReads(planRun(seed)))), hasTenants: seed % 4 === 2 };
  const plan = withScrubs(withColdReads(planRun(seed, storeFaultMs)));
  return withStore({ ...plan, clients: Math.ceil(plan.clients / 2) });
}

/**
 * Adds the store workload and its faults. The plan's faults are drawn again, so that they reach the new
 * shards.
 */
function withStore(plan: Plan): Plan {
  const random = seededRandom(`store/${plan.seed}`);
  const kinds = storeFaultKinds.filter((kind) => random.fork(kind).chance(kind === "upgrade" ? 0.1 : 0.35));
  const isUpgraded = kinds.includes("upgrade");
  const isCrowded = random.fork("crowded").chance(0.25);
  const workload = planStore(random.fork("workload"), kinds);
  const store = {
    ...(isCrowded ? crowded(workload) : workload),
    past: planPast(random.fork("past"), isUpgraded),
  };
  // The machines that these faults start run the new build, which would raise the cluster version too early.
  const startsMachine = (kind: FaultKind): boolean =>
    ["wipe", "duplicateProcess", "diskRolledBack"].includes(kind);
  const faultKinds = plan.faultKinds.filter((kind) => !(isUpgraded && startsMachine(kind)));
  const setting = {
    ...plan,
    intensity: 1,
    windowBytes: plan.limits.windowBytes,
    // The shards of the internal keyspace and of splits come after these.
    shards: plan.shards + store.shards.hash + store.shards.range + 3,
  };
  // A dead router's locks are gone within three seconds, as long as the shards are healthy.
  const isHealthy = faultKinds.length === 0 && kinds.every((kind) => kind.startsWith("router"));
  const statelessRouters = Math.max(1, plan.statelessRouters);
  const faults = [
    ...planFaults(random.fork("faults"), faultKinds, setting),
    ...planStoreFaults(random.fork("store faults"), kinds, { ...setting, statelessRouters }),
  ];
  return {
    ...plan,
    store: isHealthy ? { ...store, lockMsMax: 3000 } : store,
    faultKinds,
    statelessRouters,
    early: false,
    // Commit times are easily in order unless the shards' clocks differ by more than a transaction lasts.
    wallOffsetMsMax: Math.max(plan.wallOffsetMsMax, pick(random.fork("skew"), [0, 30, 200])),
    ...(isUpgraded ? { initialVersion: previousClusterVersion } : {}),
    faults: faults.map((fault) => nearBurst(fault, workload, random)).sort((a, b) => a.atMs - b.atMs),
  };
}

/** Many transfers start together at one router, so that they meet reservations. */
function crowded(store: StorePlan): StorePlan {
  return {
    ...store,
    clients: { ...store.clients, bank: 5 },
    statelessShares: { ...store.statelessShares, writers: 0.9 },
    jitterMsMax: 2,
    reserveShare: 0.5,
  };
}

/** Moves most faults to a moment at which transactions are in flight. */
function nearBurst(fault: Fault, { burstEveryMs, jitterMsMax }: StorePlan, random: Random): Fault {
  if (fault.atMs > burstEveryMs && random.chance(0.2)) return fault;
  const burstMs = burstEveryMs * Math.max(1, Math.floor(fault.atMs / burstEveryMs));
  return { ...fault, atMs: burstMs - 2 + random.below(jitterMsMax + 12) };
}

/** Each run has leases, snapshots and two of the other scenarios, so that their few keys are contended. */
function planStore(random: Random, faultKinds: readonly StoreFaultKind[]): StorePlan {
  const first = pick(random, ["randomCalls", "randomCalls", "lists"] as const);
  const second = pick(random, ["lists", "bank", "reservations", "orderedWriter"] as const);
  const clients = { randomCalls: 0, lists: 0, bank: 0, reservations: 0, orderedWriter: 0, leases: 2 };
  clients[first] += 3;
  clients[second] += second === "orderedWriter" ? 1 : 2;
  return {
    shards: { hash: 2 + random.below(2), range: pick(random, [1, 2, 2]) },
    clients,
    readers: first === "randomCalls" ? 1 : 0,
    snapshotReaders: pick(random, [1, 1, 2]),
    snapshotPauseMsMax: pick(random, [20, 100, 400]),
    isWatched: random.chance(0.5),
    hasScratch: faultKinds.includes("deleteKeyspace"),
    idShare: pick(random, [0, 0.2, 0.6]),
    sessionShare: pick(random.fork("client sessions"), [0, 0.5, 1]),
    reserveShare: pick(random.fork("reserve"), [0, 0.3]),
    burstEveryMs: pick(random, [200, 300, 400]),
    startsAtOnce: true,
    jitterMsMax: pick(random, [2, 8, 20]),
    timeoutMs: pick(random, [300, 600, 1500, 3000]),
    statelessShares: { writers: 0.5, readers: 0.4 },
    mustProgress: false,
    hasBusyReaders: random.chance(0.5),
    hasLargeResults: random.chance(0.2),
    faultKinds,
  };
}

/** An upgraded cluster starts without history, so that switching it on overlaps with the upgrade. */
function planPast(random: Random, isUpgraded: boolean): PastPlan {
  const both = ["hash", "range"] as const;
  const keyspaces = pick<PastPlan["keyspaces"]>(random, [
    [],
    ["hash"],
    ["range"],
    both,
    both,
    both,
    both,
    both,
  ]);
  const startsOn = !isUpgraded && random.chance(0.75);
  const switches = (startsOn ? 0 : 1) + (random.chance(0.2) ? 2 : 0);
  const hasHistory = keyspaces.length > 0;
  const hasUndo = hasHistory && random.chance(0.4);
  const isLimited = hasHistory && random.chance(0.15);
  const feeds = Array.from({ length: pick(random, [0, 0, 0, 1, 2]) }, () => ({
    keyspace: pick(random, both),
    base: pick(random, ["initial", "dump", "none"] as const),
  }));
  return {
    keyspaces,
    startsOn,
    switchesAtMs: Array.from({ length: switches }, (_, i) => 600 * i + random.below(600)),
    keepMs: pick(random, [1000, 1500, 3_600_000, 3_600_000]),
    ...(isLimited ? { keepBytes: 64 * 1024 } : {}),
    readers: hasHistory ? 1 : 0,
    listers: hasHistory && random.chance(0.5) ? 1 : 0,
    editors: hasUndo || isLimited ? 2 : pick(random, [0, 1]),
    hasUndo,
    feeds,
  };
}

/** Replaces all faults by splits. Writers of hot keys, snapshots and the splits must all make progress. */
export function withProgress({ initialVersion: _, ...plan }: Plan): Plan {
  const splits = [0, 1, 2].map(
    (i): Fault => ({ kind: "split", atMs: 100 + 50 * i, forMs: 1, shard: plan.shards + i, ways: 2 }),
  );
  const calm = { hasScratch: false, faultKinds: [], timeoutMs: 5000, mustProgress: true, burstEveryMs: 20 };
  return {
    ...plan,
    ...(plan.store === undefined ? {} : { store: { ...plan.store, ...calm } }),
    network: {
      ...plan.network,
      delayMsMax: Math.min(2, plan.network.delayMsMax),
      loss: 0,
      reorder: 0,
      duplicate: 0,
    },
    faultKinds: ["split"],
    faults: splits,
    downAfterMs: undefined,
    faultMs: 1000,
  };
}
