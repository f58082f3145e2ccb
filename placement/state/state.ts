import {
  defaultSettings,
  type GroupId,
  type KeyspaceDescriptor,
  type MergedInto,
  type NodeId,
  type ReplicaDescriptor,
  type Settings,
  type ShardDescriptor,
} from "#proto";
import { AuditRows } from "./audit-rows.ts";
import type {
  ArchiveRow,
  ClusterRow,
  Counters,
  Decision,
  IdempotencyRow,
  JobRow,
  LiveSizeRow,
  NodeRow,
  OperationRow,
  ScrubRow,
  ScrubRun,
  ShardRow,
  StandbyRow,
  Step,
  TokenRow,
} from "./records.ts";

/** Placement's replicated state in memory. `Tables` keeps it identical to the rows on disk. */
export interface PlacementState {
  /** Undefined on a member that has not received its first snapshot. */
  cluster: ClusterRow | undefined;
  counters: Counters;
  /** The timestamp of the last entry. Timestamps strictly increase. */
  clockMicros: number;
  settings: Settings;
  /** Increases with every change of the settings. */
  settingsVersion: number;
  standby: StandbyRow;
  /** The stored tokens by name. */
  readonly tokens: Map<string, TokenRow>;
  /** Increases with every change of a token, and not with its use. */
  tokensVersion: number;
  /** The records of archives, by short id. */
  readonly archives: Map<string, ArchiveRow>;
  readonly scrubs: Map<GroupId, ScrubRow>;
  scrubRun: ScrubRun | undefined;
  /** By keyspace. */
  readonly liveSizes: Map<number, LiveSizeRow>;
  /** The descriptor of group 0. */
  own: ShardDescriptor;
  readonly nodes: Map<NodeId, NodeRow>;
  /** The names of deleted nodes, for events and finished operations. */
  readonly deletedNodes: Map<NodeId, string>;
  readonly keyspaces: Map<number, KeyspaceDescriptor>;
  readonly shards: Map<GroupId, ShardRow>;
  /** Shards that no longer exist. A replica of one is an orphan (R34). */
  readonly retired: Set<GroupId>;
  /** The retired shards that were merged, with their targets. */
  readonly merged: Map<GroupId, MergedInto>;
  readonly operations: Map<number, OperationRow>;
  readonly jobs: Map<number, JobRow>;
  /** The latest decisions about each shard, oldest first. */
  readonly decisions: Map<GroupId, readonly Decision[]>;
  readonly once: Map<string, IdempotencyRow>;
  readonly audit: AuditRows;
}

const nothing = new Uint8Array(0);

/** Builds the descriptor of group 0. */
export function ownDescriptor(confVersion: number, replicas: readonly ReplicaDescriptor[]): ShardDescriptor {
  return {
    id: 0,
    keyspace: 0,
    start: nothing,
    end: nothing,
    epoch: { version: 1, confVersion },
    replicas,
  };
}

export function emptyState(): PlacementState {
  return {
    cluster: undefined,
    counters: { node: 1, keyspace: 1, shard: 1, replica: 1, operation: 1 },
    clockMicros: 0,
    settings: defaultSettings,
    settingsVersion: 0,
    standby: { on: false, serial: 0 },
    tokens: new Map(),
    tokensVersion: 0,
    archives: new Map(),
    scrubs: new Map(),
    scrubRun: undefined,
    liveSizes: new Map(),
    own: ownDescriptor(0, []),
    nodes: new Map(),
    deletedNodes: new Map(),
    keyspaces: new Map(),
    shards: new Map(),
    retired: new Set(),
    merged: new Map(),
    operations: new Map(),
    jobs: new Map(),
    decisions: new Map(),
    once: new Map(),
    audit: new AuditRows(),
  };
}

export function findNode(state: PlacementState, name: string): NodeRow | undefined {
  for (const node of state.nodes.values()) if (node.name === name) return node;
  return undefined;
}

/** The id of the next node that joins. Founders may have ids above the counter, which skips them (R1). */
export function nextNodeId({ counters, nodes, deletedNodes }: PlacementState): NodeId {
  let id = counters.node;
  while (nodes.has(id) || deletedNodes.has(id)) id += 1;
  return id;
}

export function findKeyspace(state: PlacementState, name: string): KeyspaceDescriptor | undefined {
  for (const keyspace of state.keyspaces.values()) if (keyspace.name === name) return keyspace;
  return undefined;
}

/** Returns the running operation of a group. There is at most one. */
export function operationOf(state: PlacementState, group: GroupId): OperationRow | undefined {
  for (const operation of state.operations.values()) {
    const works = operation.group === group || operation.target === group;
    if (works && operation.state === "running") return operation;
  }
  return undefined;
}

/** Returns the running job of a node. There is at most one. */
export function jobOf(state: PlacementState, node: NodeId): JobRow | undefined {
  for (const job of state.jobs.values()) if (job.node === node && job.state === "running") return job;
  return undefined;
}

/** Returns the groups that have a replica on the node, including the placement group. */
export function groupsOn(state: PlacementState, node: NodeId): GroupId[] {
  const held = (descriptor: ShardDescriptor): boolean => descriptor.replicas.some((r) => r.nodeId === node);
  const shards = [...state.shards.values()].filter((row) => held(row.descriptor));
  return [...(held(state.own) ? [0] : []), ...shards.map((row) => row.descriptor.id)];
}

/**
 * Whether the order that makes the operation's change may be in its group's log. The change then takes effect
 * even if the operation ends.
 */
export function isIrrevocable({ kind, steps, at }: OperationRow): boolean {
  const isDecisive = (step: Step): boolean => step.kind === "split" || (step.kind === "conf" && step.joint);
  return kind === "transfer_leader" || steps.slice(0, at + 1).some(isDecisive);
}
