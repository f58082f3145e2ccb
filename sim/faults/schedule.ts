import type { Random } from "#runtime";
import type { SlowTables } from "#storage/testing";
import type { RouterFault, Upgrade } from "./store-faults.ts";

/** The kinds of fault. Some last for a whole run (`wholeRunKinds`); the others are scheduled events. */
export const faultKinds = [
  "loss",
  "delay",
  "duplicate",
  "reorder",
  "drift",
  "partition",
  "isolate",
  "slowLink",
  "pause",
  "clockJump",
  "crash",
  "powerLoss",
  "slowDisk",
  "failingDisk",
  "fullDisk",
  "wipe",
  "disconnect",
  "natsRestart",
  "transferLeader",
  "split",
  "move",
  "drain",
  "decommission",
  "rebalance",
  "repair",
  "merge",
  "duplicateProcess",
  "diskRolledBack",
] as const;
export type FaultKind = (typeof faultKinds)[number];

/** A node by index, or the leader of a shard at injection time, where a fault does the most harm. */
export type Target = { readonly node: number } | { readonly leaderOf: number };

/** A fault that starts `atMs` into the fault phase and is healed `forMs` later. */
export type Fault = { readonly atMs: number; readonly forMs: number } & (
  | {
      readonly kind: "partition";
      readonly side: readonly number[];
      readonly bothWays: boolean;
      readonly bridge?: number;
    }
  | { readonly kind: "isolate"; readonly target: Target }
  | {
      readonly kind: "slowLink";
      readonly from: Target;
      readonly to: number;
      readonly delayMsMax: number;
      readonly bytesPerMs: number;
    }
  | { readonly kind: "pause"; readonly target: Target }
  | { readonly kind: "clockJump"; readonly target: Target; readonly micros: number }
  /** The process is killed, but the machine keeps its unsynced writes. */
  | { readonly kind: "crash"; readonly target: Target }
  /** The machine loses power and unsynced writes. With `all`, every node does so at once. */
  | {
      readonly kind: "powerLoss";
      readonly target: Target;
      readonly all: boolean;
      readonly keep: "random" | "none";
    }
  | { readonly kind: "slowDisk"; readonly target: Target; readonly syncMsMax: number }
  /** Syncs are fast, but flushes and compactions are slow or stuck. Half of the slow disks are planned so. */
  | { readonly kind: "slowTables"; readonly target: Target; readonly tables: SlowTables }
  | { readonly kind: "failingDisk"; readonly target: Target; readonly fails: "writes" | "syncs" }
  | { readonly kind: "fullDisk"; readonly target: Target; readonly freeBytes: number }
  /**
   * The disk is lost, and the cluster must reject the node's name. With `damaged`, the disk is corrupt
   * instead, and the node must refuse to start (R7). A new node then joins.
   */
  | { readonly kind: "wipe"; readonly node: number; readonly damaged: boolean }
  /** A bit flips in a table file, and is found within `forMs` (R104). Half of the wipes are planned so. */
  | { readonly kind: "corruptTable"; readonly target: Target }
  | { readonly kind: "disconnect"; readonly target: Target }
  | { readonly kind: "natsRestart" }
  | { readonly kind: "transferLeader"; readonly shard: number; readonly to: number }
  | AdminAction
  | Copy
  | RouterFault
  | Upgrade
);

/**
 * A node's directory is copied, and a process later starts on the copy, either beside the original or in its
 * place for `forMs`. The copy must exit without ever counting towards a quorum (R1).
 */
interface Copy {
  readonly kind: "duplicateProcess" | "diskRolledBack";
  readonly target: Target;
  /** The node restarts right after the copy is taken, as if it had been stopped for it. */
  readonly restarts: boolean;
  /** The copy is isolated from all other hosts for this long after it starts. */
  readonly isolatedMs: number;
}

export type CopyFault = Extract<Fault, Copy>;

/**
 * An operator's request to placement. It is not a fault, but faults are most dangerous while it runs. Its
 * inverse, if it has one, ends it.
 */
export type AdminAction =
  | { readonly kind: "split"; readonly shard: number; readonly ways: number }
  | { readonly kind: "move"; readonly shard: number; readonly to: number }
  | { readonly kind: "drain"; readonly node: number }
  | { readonly kind: "decommission"; readonly node: number }
  | { readonly kind: "rebalance" }
  /** Deletes the store workload's scratch keyspace. It is created again when the action ends. */
  | { readonly kind: "deleteKeyspace" }
  /** Merges the shard with its right neighbour or, if it has none, with its left. */
  | { readonly kind: "merge"; readonly shard: number };

export interface FaultSetting {
  readonly nodes: number;
  readonly replicas: number;
  readonly shards: number;
  readonly faultMs: number;
  /** Multiplies the number of faults of each kind. */
  readonly intensity: number;
  readonly windowBytes: number;
  readonly timing: {
    readonly electionMinMs: number;
    readonly electionMaxMs: number;
    readonly heartbeatMs: number;
  };
}

const wholeRunKinds: ReadonlySet<FaultKind> = new Set([
  "loss",
  "delay",
  "duplicate",
  "reorder",
  "drift",
  "repair",
]);

const copyKinds: ReadonlySet<FaultKind> = new Set(["duplicateProcess", "diskRolledBack"]);

/**
 * Generates a run's fault schedule. The more kinds are enabled, the fewer faults of each, so that the cluster
 * makes progress.
 */
export function planFaults(random: Random, kinds: readonly FaultKind[], setting: FaultSetting): Fault[] {
  // A machine that replaces a wiped one has never seen the original, so it could admit a copy.
  const isExcluded = (kind: FaultKind): boolean => copyKinds.has(kind) && kinds.includes("wipe");
  const events = kinds.filter((kind) => !wholeRunKinds.has(kind) && !isExcluded(kind));
  const faults: Fault[] = [];
  for (const kind of events) {
    const own = random.fork(kind);
    const count =
      kind === "wipe" ? 1 : setting.intensity * (1 + own.below(Math.max(2, Math.ceil(10 / events.length))));
    for (let i = 0; i < count; i++) {
      const fault = planFault(own, kind, setting);
      if (fault !== undefined) faults.push(fault);
    }
  }
  return faults.sort((a, b) => a.atMs - b.atMs);
}

function planFault(random: Random, kind: FaultKind, setting: FaultSetting): Fault | undefined {
  const { nodes, faultMs, timing } = setting;
  const atMs = random.below(Math.floor(faultMs * 0.9));
  const target = planTarget(random, setting);
  const span = (min: number, max: number): number => min + random.below(Math.max(1, Math.floor(max - min)));
  const forMs = span(timing.heartbeatMs, 3 * timing.electionMaxMs);
  const base = { atMs, forMs };
  switch (kind) {
    case "partition":
      return planPartition(random, base, nodes);
    case "slowLink": {
      // In-flight bytes must drain soon after the fault ends.
      const bytesPerMs = Math.ceil(setting.windowBytes / (100 + random.below(1000)));
      return {
        ...base,
        kind,
        from: target,
        to: random.below(nodes),
        delayMsMax: span(5, timing.electionMaxMs),
        bytesPerMs,
      };
    }
    case "clockJump":
      return { ...base, kind, target, micros: span(-2_000_000, 2_000_000) };
    case "powerLoss":
      return { ...base, kind, target, all: random.chance(0.2), keep: random.chance(0.5) ? "none" : "random" };
    case "slowDisk":
      if (random.chance(0.5)) return { ...base, kind: "slowTables", target, tables: planSlowTables(random) };
      return { ...base, kind, target, syncMsMax: span(5, 2 * timing.electionMaxMs) };
    case "failingDisk":
      return { ...base, kind, target, fails: random.chance(0.5) ? "writes" : "syncs" };
    case "fullDisk":
      return { ...base, kind, target, freeBytes: random.chance(0.5) ? 0 : 4000 };
    case "wipe":
      // Lost replicas are not replaced automatically, so the others must remain a quorum of every group.
      if (setting.replicas < 3) return undefined;
      if (random.fork("corrupt table").chance(0.5)) return { ...base, kind: "corruptTable", target };
      return { ...base, kind, node: random.below(nodes), damaged: random.chance(0.5) };
    case "duplicateProcess":
    case "diskRolledBack": {
      // A lone voter needs no other node, so no other node can stop its copy.
      if (setting.replicas < 3) return undefined;
      const isolatedMs = random.chance(0.5) ? 0 : span(timing.heartbeatMs, 2 * timing.electionMaxMs);
      return { atMs: Math.floor(atMs * 0.7), forMs, kind, target, restarts: random.chance(0.5), isolatedMs };
    }
    case "natsRestart":
      return { atMs, forMs: span(20, timing.electionMaxMs), kind };
    case "transferLeader":
      return { ...base, kind, shard: random.below(setting.shards), to: random.below(nodes) };
    case "split":
      return { ...base, kind, shard: random.below(setting.shards), ways: 2 + random.below(2) };
    case "move":
      return { ...base, kind, shard: random.below(setting.shards), to: random.below(nodes) };
    case "drain":
    case "decommission":
      return { ...base, kind, node: random.below(nodes) };
    case "rebalance":
      return { ...base, kind };
    case "merge":
      return { ...base, kind, shard: random.below(setting.shards) };
    case "isolate":
    case "pause":
    case "crash":
    case "disconnect":
      return { ...base, kind, target };
    default:
      return undefined;
  }
}

function planSlowTables(random: Random): SlowTables {
  return { bytesPerS: random.chance(0.5) ? 0 : random.below(20_000), debtBytesMax: 64 << random.below(10) };
}

function planTarget(random: Random, { nodes, shards }: FaultSetting): Target {
  return random.chance(0.5) ? { node: random.below(nodes) } : { leaderOf: random.below(shards + 1) };
}

/**
 * Splits the nodes in two. A bridge node reaches both sides. A one-way partition drops only the messages sent
 * from `side`.
 */
function planPartition(random: Random, base: { atMs: number; forMs: number }, nodes: number): Fault {
  const side: number[] = [];
  for (let i = 0; i < nodes; i++) if (random.chance(0.5)) side.push(i);
  const bridge = random.chance(0.3) ? random.below(nodes) : undefined;
  const bothWays = random.chance(0.7);
  return { ...base, kind: "partition", side, bothWays, ...(bridge === undefined ? {} : { bridge }) };
}
