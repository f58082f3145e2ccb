/**
 * Plans that expose bugs in commit times, key history, the ordered feed and undo. The leaders' clocks differ
 * by much more than a transaction lasts.
 * @module
 */
import type { PastPlan } from "../workload/past/plan.ts";
import type { Bias } from "./biased-plans.ts";
import { type Focus, focused, reshapes, stalls } from "./store-plans.ts";

const noClients: PastPlan = {
  keyspaces: ["hash", "range"],
  startsOn: true,
  switchesAtMs: [],
  keepMs: 3_600_000,
  readers: 0,
  listers: 0,
  editors: 0,
  hasUndo: false,
  feeds: [],
};

function withPast(past: Partial<PastPlan>, { store, plan, ...rest }: Focus): Bias {
  return focused({
    ...rest,
    store: { burstEveryMs: 30, ...store, past: { ...noClients, ...past } },
    plan: { faultMs: 500, wallOffsetMsMax: 200, ...plan },
  });
}

export const withSkewedTransactions: Bias = withPast(
  { keyspaces: [] },
  { clients: { randomCalls: 3, reservations: 2 } },
);

/** The router dies while its transactions are at different steps, some of them after the decide. */
export const withSettledParts: Bias = withPast(
  { readers: 1 },
  {
    clients: { bank: 1, lists: 1, randomCalls: 1, reservations: 1, leases: 1 },
    store: { statelessShares: { writers: 1, readers: 0 }, burstEveryMs: 100, timeoutMs: 300 },
    plan: { faultMs: 200 },
    faults: (seed) => [
      { kind: "routerCrash", atMs: 110 + (seed % 4), forMs: 50, router: 0, afterPackets: 1 },
    ],
  },
);

const stalledBank: Focus = {
  clients: { bank: 3 },
  store: { statelessShares: { writers: 1, readers: 0 } },
  plan: { faultMs: 800 },
  faults: (seed) => stalls(seed, 60, 7),
};

export const withPastReadsBesideLocks: Bias = withPast({ readers: 2 }, stalledBank);

export const withPastReadsOfEdits: Bias = withPast({ readers: 2, editors: 3 }, { clients: {} });

export const withListedEdits: Bias = withPast(
  { listers: 1, editors: 3 },
  { clients: {}, plan: { faultMs: 700 } },
);

export const withTrimmedEdits: Bias = withPast(
  { keyspaces: ["range"], readers: 1, editors: 3, keepBytes: 64 * 1024 },
  { clients: {} },
);

export const withSplitsUnderPastReads: Bias = withPast(
  { listers: 1, editors: 1 },
  { clients: {}, plan: { faultMs: 800 }, faults: () => reshapes("split", 10, 100, [1, 2, 3, 4]) },
);

export const withMergesUnderPastReads: Bias = withPast(
  { listers: 1, editors: 1 },
  { clients: {}, plan: { faultMs: 1200 }, faults: () => reshapes("merge", 10, 100, [1, 4]) },
);

const feeds = [{ keyspace: "hash", base: "none" }] as const;

export const withFeedBesideLocks: Bias = withPast(
  { keyspaces: [], feeds },
  { ...stalledBank, clients: { bank: 2, lists: 3 } },
);

export const withFeedOfEdits: Bias = withPast({ keyspaces: [], feeds, editors: 3 }, { clients: {} });

/** The router of the undo stalls between two packets, while the editors use other routers. */
export const withUndoBesideEditors: Bias = withPast(
  { keyspaces: ["range"], editors: 2, hasUndo: true },
  {
    clients: {},
    store: { statelessShares: { writers: 0, readers: 1 }, burstEveryMs: 20 },
    plan: { faultMs: 1500 },
    faults: (seed) => stalls(seed, 40, 18),
  },
);
