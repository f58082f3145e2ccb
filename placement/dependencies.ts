import type {
  Address,
  BootId,
  ClusterId,
  Frozen,
  GroupId,
  HistoryReport,
  HistoryShape,
  KeyspaceDescriptor,
  MergeStep,
  NodeCondition,
  NodeId,
  NodeInfo,
  NodeStatus,
  Partition,
  Route,
  RouteDelta,
  RouteVersion,
  Settings,
  ShardDescriptor,
  ShardRates,
  SplitCommand,
} from "#proto";
import type { GroupHost, ReplicaInit } from "#raft/host";
import type { Clock, Logger } from "#runtime";
import type { Engine } from "#storage";
import type { JoinExchange, Rpc, Transport } from "#transport";

export interface ShardStats {
  readonly descriptor: ShardDescriptor;
  /** The size and the number of keys are estimates. */
  readonly bytes: number;
  readonly keys: number;
  /** The part of `bytes` that is key history. */
  readonly versionBytes?: number;
  readonly isOneKey?: true;
  readonly shape?: HistoryShape;
  /** A measurement is in flight, so the next report should request the size again. */
  readonly isProvisional?: true;
}

/** Provides the state of this node's shards from memory, without waking a quiesced group (R33). */
export interface ShardReporter {
  /** Undefined while the replica is uninitialised. */
  descriptorOf(group: GroupId): ShardDescriptor | undefined;
  /** @param isLimited - the keyspace has a size limit, so the result must reflect every write */
  statsOf(group: GroupId, isLimited: boolean): ShardStats | undefined;
  hasSizeLimit(keyspace: number): boolean;
  /** Undefined while the local replica has no load. Cheap to call. */
  ratesOf(group: GroupId): ShardRates | undefined;
  /** Defined while the shard is frozen for a merge. */
  frozenOf(group: GroupId): Frozen | undefined;
  /** The shard's cuts of open snapshots, oldest first. */
  cutsOf(group: GroupId): readonly { readonly name: string }[] | undefined;
  /** The serial of the history setting that the local replica has applied. */
  historySerialOf(group: GroupId): number | undefined;
  /** @param storedBytes - the `versionBytes` of the shard's stats */
  historyOf(group: GroupId, storedBytes: number): HistoryReport | undefined;
  /** Finds split keys in the local replica. It reads the shard's data, so call it only for an order. */
  suggestSplit(group: GroupId, request: SplitKeyRequest, done: (result: SplitKeyResult) => void): void;
}

export interface SplitKeyRequest {
  readonly by: "size" | "load";
  /** The number of resulting shards, at least 2. */
  readonly ways: number;
  readonly partition: Partition;
  readonly slots: number;
  /** A split by size divides the live data, whatever the key history. */
  readonly isLive?: true;
}

export type SplitKeyResult =
  | { readonly kind: "at"; readonly boundaries: readonly Uint8Array[] }
  | { readonly kind: "blocked"; readonly reason: string };

/** The parts of order execution that the shard module implements. */
export interface ShardOrders {
  /** A replica with a lower id may have voted from a store that the node has replaced (R105). */
  readonly replicaIdMin?: number | undefined;
  /** Returns the initial rows of a new shard. */
  initialRows(shard: ShardDescriptor, keyspace: KeyspaceDescriptor): ReplicaInit["rows"];
  /** Proposes a split to a shard led here. A repeat is a no-op, because the epoch has changed (R6). */
  split(group: GroupId, split: SplitCommand, done: (outcome: unknown) => void): void;
  /** Proposes one step of a merge to a shard led here. A repeat is a no-op. */
  merge(group: GroupId, step: MergeStep, done: (outcome: unknown) => void): void;
  /** Proposes a later start of the window of key history to a shard led here. A repeat is a no-op (R119). */
  shortenHistory(group: GroupId, sinceMicros: number, done: () => void): void;
  /** Proposes the mark of a check to a shard led here (R106). */
  markScrub(group: GroupId, check: string, done: () => void): void;
}

/** This node's route cache. */
export interface RouteSink {
  version(): RouteVersion;
  /** The placement leader according to the cached routes. It may be out of date. */
  placementLeader(): NodeId | undefined;
  /** Receives every change. Called only on the placement leader. */
  take(delta: RouteDelta): void;
  /** The routes of `version`. Those from a fetch may be newer. */
  published(): readonly Route[];
}

/** Notifications from placement to its node. */
export interface PlacementEvents {
  /** A report is due, whether or not the leader is known. The node samples its CPU for `condition`. */
  onReportDue(): void;
  onSettings(settings: Settings): void;
  onNodeStatus(standing: NodeStatus): void;
  /** The cluster version has increased. The node must persist it, so that an older build refuses to start. */
  onClusterVersion(version: number): void;
  /** The node must stop, because it is not a member or its build is too old. */
  onRemoved(detail: string): void;
  /** The node has announced damage, and may now stop its replicas (R117). */
  onMayWithdraw(): void;
}

/** The part of the Raft host that placement uses. */
type PlacementHost = Pick<
  GroupHost,
  | "campaign"
  | "compact"
  | "create"
  | "destroy"
  | "groups"
  | "propose"
  | "proposeConfChange"
  | "read"
  | "roundTripMs"
  | "snapshotBytes"
  | "suspected"
  | "takeRecentlyActive"
  | "transferLeader"
  | "view"
>;

/** The dependencies that a node injects into placement. */
export interface PlacementDependencies {
  readonly clusterId: ClusterId;
  readonly nodeId: NodeId;
  readonly boot: BootId;
  /** Called only after `start`, because the host and placement's state machine depend on each other. */
  readonly host: () => PlacementHost;
  readonly engine: Engine;
  readonly transport: Pick<Transport, "send">;
  readonly rpc: Pick<Rpc, "call" | "serve">;
  readonly joins: Pick<JoinExchange, "serve">;
  readonly clock: Clock;
  /** The system clock, which placement judges (R25). */
  readonly systemMicros: () => number;
  /** How far `clock` has stepped forward within the last `withinMs` (R113). */
  readonly steppedMs: (withinMs: number) => number;
  readonly logger: Logger;
  readonly info: NodeInfo;
  /** The cluster version that this node last persisted. */
  readonly clusterVersion: number;
  readonly condition: () => NodeCondition;
  readonly shards: ShardReporter;
  readonly orders: ShardOrders;
  readonly routes: RouteSink;
  /**
   * Nodes through which to find the placement leader: the members at join time and those in the last routes.
   */
  readonly seeds: () => readonly Address[];
  readonly events: PlacementEvents;
}
