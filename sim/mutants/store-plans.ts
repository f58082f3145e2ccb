/**
 * Plans that expose bugs in transactions, snapshots and leases. Each has a healthy cluster of three nodes,
 * and only the load and the faults that its bugs need. None may make a correct cluster fail.
 * @module
 */
import type { Fault } from "../faults/schedule.ts";
import type { Plan } from "../plan.ts";
import type { StorePlan } from "../workload/store/plan.ts";
import type { Bias } from "./biased-plans.ts";
import { every, type Untimed } from "./calm-plan.ts";

export interface Focus {
  readonly clients: Partial<StorePlan["clients"]>;
  readonly store?: Partial<StorePlan>;
  readonly plan?: Partial<Plan>;
  readonly faults?: (seed: number) => readonly Fault[];
}

const noClients = { randomCalls: 0, lists: 0, bank: 0, reservations: 0, orderedWriter: 0, leases: 0 };
/** A variable delay lets the steps of concurrent transactions overtake each other. */
const network = { delayMsMin: 0.1, delayMsMax: 3, loss: 0, duplicate: 0, duplicateLateMs: 0, reorder: 0 };

export function focused({ clients, store, plan, faults }: Focus): Bias {
  return (calm) => ({
    ...calm,
    statelessRouters: 1,
    clients: 0,
    keys: 1,
    network,
    leaseCleanup: "skipped",
    ...plan,
    faults: faults?.(calm.seed) ?? [],
    store: {
      shards: { hash: 3, range: 2 },
      clients: { ...noClients, ...clients },
      faultKinds: [],
      readers: 0,
      snapshotReaders: 0,
      snapshotPauseMsMax: 100,
      isWatched: false,
      hasScratch: false,
      idShare: 0,
      statelessShares: { writers: 0.6, readers: 0.6 },
      burstEveryMs: 10,
      jitterMsMax: 5,
      timeoutMs: 5000,
      mustProgress: false,
      ...store,
    },
  });
}

/** The stateless router stalls between two steps, so that locks last and finishes arrive apart. */
function stall(seed: number, forMs: number): Untimed {
  return { kind: "routerDelay", forMs, router: 0, afterPackets: 1 + (seed % 8) };
}

export function stalls(seed: number, forMs: number, count: number): Fault[] {
  return every(forMs + 40, 40, count, (i) => stall(seed + 3 * i, forMs));
}

const stalledWriters = { statelessShares: { writers: 1, readers: 0 } };
const fastNetwork = { network: { ...network, delayMsMax: 0.5 }, syncMsMax: 0.5 };

const shortStalls = (seed: number): Fault[] => stalls(seed, 60, 12);

export function reshapes(
  kind: "split" | "merge",
  everyMs: number,
  fromMs: number,
  shards: readonly number[],
): Fault[] {
  return every(everyMs, fromMs, shards.length, (i) => ({ kind, forMs: 1, shard: shards[i] ?? 0, ways: 2 }));
}

export const withConflicts: Bias = focused({ clients: { randomCalls: 8 }, faults: shortStalls });

export const withReadersBesideWriters: Bias = focused({
  clients: {},
  store: { hasBusyReaders: true },
  plan: { faultMs: 100 },
});

export const withLargeResults: Bias = focused({
  clients: {},
  store: { hasLargeResults: true },
  plan: { faultMs: 100 },
});

export const withRepeatedRequests: Bias = focused({ clients: { lists: 3 }, store: { idShare: 1 } });

export const withDuplicateSteps: Bias = focused({
  clients: { lists: 6 },
  plan: { network: { ...network, duplicate: 0.3, duplicateLateMs: 30 } },
});

export const withWatchers: Bias = focused({
  clients: { lists: 3, randomCalls: 3 },
  store: { isWatched: true, burstEveryMs: 30 },
  faults: shortStalls,
  plan: { faultMs: 1200 },
});

/** Decides arrive after their parts are resolved. `meanwhile` runs between the resolve and the decide. */
function lateDecides(meanwhile: readonly Fault[], shards = 1): Bias {
  return focused({
    clients: { lists: 4, bank: 4 },
    plan: { faultMs: 3200, shards },
    store: { burstEveryMs: 40 },
    faults: (seed) => [...stalls(seed, 3000, 1), ...meanwhile],
  });
}

export const withLateDecides: Bias = lateDecides([]);
export const withSplitsBeforeDecides: Bias = lateDecides(reshapes("split", 10, 1900, [0, 1, 2, 3]));
export const withMergesBeforeDecides: Bias = lateDecides(reshapes("merge", 10, 1700, [0, 2]), 2);

/** All nodes restart while a dead router's parts are locked. */
export const withRestartsUnderLocks: Bias = focused({
  clients: { lists: 6, bank: 6 },
  plan: { faultMs: 2500 },
  store: { burstEveryMs: 100, timeoutMs: 600 },
  faults: (seed) => [
    { kind: "routerCrash", atMs: 100, forMs: 2000, router: 0, afterPackets: 3 + (seed % 6) },
    { kind: "powerLoss", atMs: 200, forMs: 10, target: { node: 0 }, all: true, keep: "random" },
  ],
});

/** Routers plan their ranges by routes that a split has just outdated. */
export const withSplitsUnderCounts: Bias = focused({
  clients: { bank: 6 },
  store: { ...stalledWriters, shards: { hash: 2, range: 1 }, burstEveryMs: 100, jitterMsMax: 80 },
  plan: { ...fastNetwork, faultMs: 2000 },
  faults: () => [
    { kind: "routerDelay", atMs: 395, forMs: 1500, router: 0, afterPackets: 1 },
    ...reshapes("split", 10, 400, [1, 2, 3]),
  ],
});

/**
 * The stalls outlast the half second for which a leader waits for its parts before it proposes a split or a
 * freeze.
 */
function reshapesUnderLocks(reshaping: readonly Fault[]): Bias {
  const stalled = every(800, 99, 3, () => ({ kind: "routerDelay", forMs: 770, router: 0, afterPackets: 3 }));
  return focused({
    clients: { lists: 5, bank: 5 },
    store: { ...stalledWriters, shards: { hash: 4, range: 1 }, burstEveryMs: 100, jitterMsMax: 1 },
    plan: { faultMs: 2500 },
    faults: () => [...stalled, ...reshaping],
  });
}

export const withSplitsUnderLocks: Bias = reshapesUnderLocks(
  reshapes("split", 200, 110, [1, 2, 3, 4, 5, 1, 2, 3, 4, 5]),
);
export const withMergesUnderLocks: Bias = reshapesUnderLocks(reshapes("merge", 400, 110, [1, 3, 2, 1, 2]));

/** Every disk fills up while a dead router holds locks, which must still be released (R56). */
export const withFullDisks: Bias = focused({
  clients: { lists: 4, bank: 4 },
  plan: { faultMs: 4500 },
  store: { burstEveryMs: 100, timeoutMs: 1000, lockMsMax: 3000 },
  faults: (seed) => [
    { kind: "routerCrash", atMs: 100, forMs: 4000, router: 0, afterPackets: 3 + (seed % 6) },
    ...every(0, 130, 3, (node) => ({ kind: "fullDisk", forMs: 4300, target: { node }, freeBytes: 200_000 })),
  ],
});

/** The router that opens the snapshots stalls between two shards, while the writers use other routers. */
export const withStalledBarriers: Bias = focused({
  clients: { orderedWriter: 1, bank: 1 },
  store: {
    statelessShares: { writers: 0, readers: 1 },
    snapshotReaders: 1,
    snapshotPauseMsMax: 5,
    jitterMsMax: 1,
  },
  plan: { ...fastNetwork, faultMs: 2500 },
  faults: (seed) => every(41, 0, 70, (i) => stall(seed + 3 * i, 40)),
});

export const withStalledCommitsUnderSnapshots: Bias = focused({
  clients: { bank: 3 },
  store: { ...stalledWriters, snapshotReaders: 2, snapshotPauseMsMax: 5, jitterMsMax: 1 },
  plan: { ...fastNetwork, faultMs: 3500 },
  faults: (seed) => every(255, 10, 15, (i) => stall(seed + 3 * i, 240)),
});

export const withExpiryAfterSnapshots: Bias = focused({
  clients: { randomCalls: 4 },
  store: { snapshotReaders: 2, snapshotPauseMsMax: 400, burstEveryMs: 400, jitterMsMax: 60 },
  plan: { faultMs: 4000 },
});

/**
 * One node's clock jumps ahead, which ends the cuts of the shards that it leads. Those shards can then be
 * merged.
 */
export const withMergesUnderSnapshots: Bias = focused({
  clients: { lists: 3 },
  store: { snapshotReaders: 1, snapshotPauseMsMax: 1800, burstEveryMs: 50, shards: { hash: 2, range: 2 } },
  plan: { faultMs: 2000, clockSkewMsMax: 5_000 },
  faults: (seed) => [
    {
      kind: "clockJump",
      atMs: 200,
      forMs: 1500,
      target: { leaderOf: 3 + 2 * (seed % 2) },
      micros: 2_000_000,
    },
    ...reshapes("merge", 10, 400, [1, 3]),
  ],
});

export const withBusyLeases: Bias = focused({
  clients: { leases: 4 },
  store: { burstEveryMs: 40 },
  plan: { faultMs: 1500 },
});

/** Long enough for many leases to end soon after one of their keys was overwritten. */
export const withManyLeases: Bias = focused({
  clients: { leases: 4 },
  store: { burstEveryMs: 40 },
  plan: { faultMs: 4000 },
});

export const withBlockedLeases: Bias = focused({
  clients: {},
  plan: { faultMs: 100, leaseCleanup: "blocked" },
});

/** Writes give up on the locks of a stalled router, and their duplicates arrive after the release. */
export const withDuplicateConflicts: Bias = focused({
  clients: { randomCalls: 8 },
  store: { statelessShares: { writers: 0.5, readers: 0 }, burstEveryMs: 50, timeoutMs: 100 },
  plan: { faultMs: 900, network: { ...network, delayMsMax: 1, duplicate: 0.9, duplicateLateMs: 100 } },
  faults: (seed) => stalls(seed, 110, 6),
});
