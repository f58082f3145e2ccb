import type { BootstrapOptions } from "#node/config";
import type { GroupId, KeyspaceDescriptor, NodeId, Settings, ShardDescriptor } from "#proto";
import type { Core, CoreConfig } from "#raft/core";
import type { GroupHost, StateMachine } from "#raft/host";
import type { RouteCache, Router, Services } from "#router/routing";
import type { Clock, Logger, Random } from "#runtime";
import type { ShardService } from "#shard";
import type { Engine } from "#storage";
import type { Wire } from "#transport";
import type { LimitsPlan, TimingPlan } from "../plan.ts";

/** Lets probes observe a node's components and mutants alter them, without a flag in production code. */
export interface NodeHooks {
  readonly makeCore: (config: CoreConfig, group: GroupId) => Core;
  readonly wrapMachine: (machine: StateMachine, group: GroupId) => StateMachine;
}

export interface ProcessParts {
  readonly name: string;
  readonly cluster: string;
  readonly wire: Wire;
  readonly bulkWire: Wire;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export interface NodeParts extends ProcessParts {
  readonly bootstrap?: BootstrapOptions;
  /** The cluster version of the build. Undefined for the current build. */
  readonly supports: number | undefined;
  readonly host: string;
  readonly isCold: boolean;
  readonly engine: Engine;
  /** The current size of the journal's files. */
  readonly journalBytes: () => number;
  readonly timing: TimingPlan;
  readonly limits: LimitsPlan;
  readonly overrides: NodeHooks;
  /** Called when the node cannot continue (R8). */
  readonly onFatal: (error: Error) => void;
}

/** A process with a router: a node or a stateless router. */
export interface RouterProcess {
  /** The time that the process uses, which differs from a wrong system clock (R112). */
  readonly clock: Clock;
  readonly router: Router;
  readonly services: Services;
  readonly routes: RouteCache;
  ready(): boolean;
  stop(done: () => void): void;
  /** Stops the process immediately. No further callback runs. */
  kill(): void;
}

/** The cluster state as the placement leader sees it. */
export interface PlacementView {
  readonly shards: readonly ShardDescriptor[];
  readonly nodes: readonly { readonly name: string; readonly membership: string }[];
  readonly keyspaces: readonly KeyspaceDescriptor[];
  /** The placement group. */
  readonly own: ShardDescriptor;
  readonly scrubRun?:
    | { readonly state: string; readonly checked: number; readonly total: number }
    | undefined;
  /** The ids of the keyspaces whose tier is `cold` or `auto`. */
  readonly coldKeyspaces: readonly number[];
  /** The reasons of the latest decisions about each shard. */
  readonly decisions: readonly string[];
  /** The number of running operations and jobs. */
  readonly running: number;
  readonly runningSplits: number;
  readonly runningMerges: number;
  /** A shard is being created, and accepts no operation yet. */
  readonly isCreating: boolean;
}

export interface NodeProcess extends RouterProcess {
  readonly nodeId: NodeId;
  readonly settings: Settings;
  readonly host: GroupHost;
  readonly shards: ShardService;
  clusterVersion(): number;
  noteDamage(reason: string): void;
  /** Stops the replicas of a damaged store at once (R104). */
  withdraw(): void;
  isWithdrawn(): boolean;
  /** Returns undefined unless this node is the placement leader. */
  placement(): PlacementView | undefined;
}

export type AssemblyResult<T> =
  { readonly ok: true; readonly process: T } | { readonly ok: false; readonly rejection: string };

/** Builds the processes of a simulated cluster. */
export interface Assembly {
  node(parts: NodeParts, done: (result: AssemblyResult<NodeProcess>) => void): void;
  router(parts: ProcessParts, done: (result: AssemblyResult<RouterProcess>) => void): void;
}
