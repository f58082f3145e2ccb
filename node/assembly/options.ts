import { type FoundingTerms, type GroupId, type NodeId, supportedClusterVersion } from "#proto";
import type { HostLimits, HostTiming, MakeCore, StateMachine } from "#raft/host";
import type { Clock, Logger, Random } from "#runtime";
import type { Engine } from "#storage";
import type { TransportLimits, Wire } from "#transport";
import type { CpuSource } from "../load/cpu-source.ts";
import type { DiskOptions } from "./disk-keeper.ts";

/** The default keyspace and the first state of a new cluster. */
export type BootstrapSpec = Omit<FoundingTerms, "expect" | "version" | "supports">;

/** A node's identity and its injected dependencies. */
export interface AssembleOptions {
  readonly name: string;
  readonly cluster: string;
  /** The advertised HTTP address, as host:port. */
  readonly http: string;
  readonly labels: Readonly<Record<string, string>>;
  /** The ID that the node must have. Default: the next free one. */
  readonly nodeId?: NodeId;
  readonly bootstrap?: BootstrapSpec;
  /** Founds the cluster with `expect` nodes in all, unless it exists (R64). Excludes `bootstrap`. */
  readonly founding?: BootstrapSpec & { readonly expect: number };
  /** Called whenever the reason changes why a node with an empty data directory has not started yet. */
  readonly onWaiting?: (why: string, missingFounders?: number) => void;
  /** Ends a drain that is in force when the node starts. */
  readonly undrain?: boolean;
  readonly engine: Engine;
  /** Default: the disk is reported as empty, and only the Raft logs shrink when the node is quiet. */
  readonly disk?: DiskOptions;
  /** Default: a modelled core without a quota. */
  readonly cpu?: CpuSource | undefined;
  readonly wire: Wire;
  /** A separate connection for snapshots. Default: `wire`. */
  readonly bulkWire?: Wire;
  /** Describes the subjects that NATS denies at present, if any (R129). */
  readonly natsDenial?: () => string | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly timing?: Partial<HostTiming>;
  readonly limits?: Partial<HostLimits>;
  readonly transportLimits?: Partial<TransportLimits>;
  readonly pid: number;
  readonly version: string;
  /** Overrides the cluster version that this build supports, so a test can simulate another one (R11). */
  readonly supports?: number;
  /** Called once after a fatal error (R8, R11, R30), when the node has stopped; or as `withdraw` says. */
  readonly onFatal: (error: Error) => void;
  /** For tests: replaces the Raft core or wraps the state machines. */
  readonly overrides?: {
    readonly makeCore?: MakeCore;
    readonly wrapMachine?: (machine: StateMachine, group: GroupId) => StateMachine;
  };
}

export function supportedVersionOf({ supports }: AssembleOptions): number {
  return supports ?? supportedClusterVersion;
}
