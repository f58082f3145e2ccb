import type { Settings } from "#proto";
import { type Random, seededRandom } from "#runtime";
import { pickOne, weighted } from "../workload/choices.ts";
import type { NodeSpec } from "./model/node.ts";

const mib = 2 ** 20;

/** How often an episode begins with each of the operator's actions. */
const actionWeights = {
  join: 6,
  decommission: 6,
  drain: 2,
  kill: 2,
  createKeyspace: 2,
  deleteKeyspace: 1,
  rebalance: 1,
  move: 1,
  scatter: 1,
  transfer: 1,
  split: 1,
  merge: 3,
  setReplicas: 1,
  none: 1,
};
export type Action =
  | "join"
  | "decommission"
  | "drain"
  | "kill"
  | "createKeyspace"
  | "deleteKeyspace"
  | "rebalance"
  | "move"
  | "scatter"
  | "transfer"
  | "split"
  | "merge"
  | "setReplicas"
  | "none";

export interface Fault {
  readonly kind: "kill" | "isolate" | "fillDisk" | "newTerm" | "cancel";
  /** The step that it hits: one of this kind, or the one after this many different steps of the episode. */
  readonly at: string | number;
  /** The node's part in the operation of that step. */
  readonly victim: "target" | "source" | "leader" | "follower" | "placement";
  readonly delayMs: number;
  /** Infinite if the fault is never healed. */
  readonly forMs: number;
}

/** What happens between two states of rest. */
export interface Episode {
  readonly actions: readonly Action[];
  readonly faults: readonly Fault[];
  /** `grows`: a few shards grow. `ascends`: the last one does, and the data before it expires. */
  readonly data?: "grows" | "ascends" | undefined;
  /** `shifts`: other shards become the busy ones. `alternates`: two sets of shards take turns for a while. */
  readonly load?: "shifts" | "alternates" | undefined;
}

/** Requests that cost enough to saturate nodes. */
export interface Pressure {
  /** The share of the nodes' capacity that the clients want. */
  readonly demand: number;
  readonly isClosedLoop: boolean;
  /** Whether the busiest shard has all its requests on one key. */
  readonly hasHotKey: boolean;
  /** The capacities that a node can have, in cores. */
  readonly capacities: readonly number[];
}

export interface ConvergencePlan {
  readonly seed: number;
  readonly nodes: number;
  readonly shards: number;
  /** 0 means that nodes have no such label. */
  readonly zones: number;
  readonly nodesPerHost: number;
  /** The sizes that a disk can have, as multiples of a node's mean share of the initial data. */
  readonly disks: readonly number[];
  readonly shardBytes: { readonly min: number; readonly max: number };
  readonly requestsPerSecond: number;
  /** Whether all readers use n1, which serves their reads whichever node leads. */
  readonly hasOneAddress: boolean;
  /** Without it, the requests are plain ones, and saturate no node. */
  readonly pressure?: Pressure | undefined;
  readonly settings: Partial<Settings>;
  readonly episodes: readonly Episode[];
}

export function planConvergence(seed: number): ConvergencePlan {
  const plan = planCluster(seed);
  const random = seededRandom(`pressure/${seed}`);
  return random.chance(0.2) ? withPressure(plan, random) : plan;
}

/** A seed whose load saturates nodes. It is skewed, and then shifts or alternates. */
export function planLoad(seed: number): ConvergencePlan {
  return withPressure(planCluster(seed), seededRandom(`load/${seed}`));
}

function withPressure(plan: ConvergencePlan, random: Random): ConvergencePlan {
  const isClosedLoop = random.chance(0.4);
  const pressure = {
    demand: isClosedLoop ? 2 : pickOne(random, [0.25, 0.45, 0.65]),
    isClosedLoop,
    hasHotKey: random.chance(0.2),
    capacities: pickOne(random, [[1], [0.25], [0.25, 0.5, 1]]),
  };
  const load = pickOne(random, ["shifts", "shifts", "alternates"] as const);
  // The change of the load comes alone, or together with an operator's actions and faults.
  const [first = { actions: [], faults: [] }, ...others] = plan.episodes;
  const episodes = random.chance(0.5)
    ? [{ ...first, load }, ...others]
    : [{ actions: [], faults: [], load }, ...plan.episodes];
  return { ...plan, pressure, episodes };
}

function planCluster(seed: number): ConvergencePlan {
  const random = seededRandom(`convergence/${seed}`);
  const size = weighted(random, { small: 186, medium: 13, large: 1 });
  const nodes = { small: 3 + random.below(5), medium: 9 + random.below(12), large: 40 + random.below(61) }[
    size
  ];
  const shardsPerNode = size === "large" ? 25 : pickOne(random, [1, 2, 2, 3, 6]);
  return {
    seed,
    nodes,
    shards: nodes * shardsPerNode + random.below(nodes),
    zones: pickOne(random, [0, 0, 0, 2, 3, 3, 4]),
    nodesPerHost: pickOne(random, nodes < 6 ? [0, 1] : [0, 1, 2]),
    disks: pickOne(random, [[20], [20], [4, 8, 20], [1.5, 3, 6]]),
    shardBytes: pickOne(random, [
      { min: 64 * mib, max: 64 * mib },
      { min: 100 * mib, max: 200 * mib },
      { min: mib, max: 200 * mib },
    ]),
    requestsPerSecond: pickOne(random, [100, 2_400, 2_400, 12_000]),
    hasOneAddress: random.chance(0.3),
    settings: {
      down_after_ms: pickOne(
        random,
        size === "small" ? [10_000, 10_000, 10_000, 60_000, 60_000, 60_000, 300_000] : [10_000, 60_000],
      ),
      max_concurrent_moves: pickOne(random, size === "large" ? [8] : [1, 2, 2, 4]),
      move_bytes_per_s: pickOne(random, [32, 128, 256, 256]) * mib,
      merge_enabled: random.chance(0.2),
    },
    episodes: Array.from({ length: size === "small" && random.chance(0.3) ? 2 : 1 }, () =>
      planEpisode(random),
    ),
  };
}

/** Five equal nodes with six equal shards, and no load. Mutants and tests add what they need. */
export function calmPlan(seed: number): ConvergencePlan {
  return {
    seed,
    nodes: 5,
    shards: 6,
    zones: 0,
    nodesPerHost: 0,
    disks: [20],
    shardBytes: { min: 64 * mib, max: 64 * mib },
    requestsPerSecond: 0,
    hasOneAddress: false,
    settings: {},
    episodes: [],
  };
}

/** The largest supported cluster: a join, a decommission, and a repair under a new placement leader. */
export function planFullSize(seed: number): ConvergencePlan {
  const newTerm: Fault = { kind: "newTerm", at: "caughtUp", victim: "placement", delayMs: 0, forMs: 0 };
  return {
    ...planCluster(seed),
    nodes: 100,
    shards: 50_000,
    disks: [4, 8, 20],
    settings: { down_after_ms: 10_000, max_concurrent_moves: 128, move_bytes_per_s: 1024 * mib },
    episodes: [
      { actions: ["decommission"], faults: [] },
      { actions: ["join"], faults: [] },
      { actions: ["kill"], faults: [newTerm] },
    ],
  };
}

function planEpisode(random: Random): Episode {
  // The bound on moved bytes applies only to an episode with a single cause.
  if (random.chance(0.3)) return { actions: [pickOne(random, ["join", "decommission"])], faults: [] };
  return {
    actions: Array.from({ length: 1 + random.below(2) }, () => weighted<Action>(random, actionWeights)),
    faults: Array.from({ length: 1 + random.below(3) }, () => planFault(random)),
    data: random.chance(0.5) ? undefined : pickOne(random, ["grows", "ascends"] as const),
  };
}

function planFault(random: Random): Fault {
  return {
    kind: weighted(random, { kill: 4, isolate: 2, fillDisk: 2, newTerm: 2, cancel: 1 }),
    at: random.below(pickOne(random, [3, 8, 16])),
    victim: weighted(random, { target: 3, source: 1, leader: 1, follower: 1, placement: 1 }),
    delayMs: random.below(pickOne(random, [1, 60, 600])),
    forMs: pickOne(random, [1_000, 8_000, 45_000, Number.POSITIVE_INFINITY]),
  };
}

/** The labels, disk and CPU of a node, including one that joins later. The first node has index 0. */
export function nodeSpecOf(plan: ConvergencePlan, index: number): NodeSpec {
  const { seed, nodes, shards, zones, nodesPerHost, disks, shardBytes } = plan;
  const host = Math.floor(index / Math.max(1, nodesPerHost));
  const shareBytes = (3 * shards * (shardBytes.min + shardBytes.max)) / 2 / nodes;
  return {
    labels: { ...(zones > 0 && { zone: `z${host % zones}` }), ...(nodesPerHost > 0 && { host: `h${host}` }) },
    diskBytes: Math.round(shareBytes * pickOne(seededRandom(`disk/${seed}/${index}`), disks)),
    capacityCores: pickOne(seededRandom(`cpu/${seed}/${index}`), plan.pressure?.capacities ?? [1]),
  };
}
