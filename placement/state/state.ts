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
import type {
  ClusterRow,
  Counters,
  Decision,
  IdempotencyRow,
  JobRow,
  NodeRow,
  OperationRow,
  ShardRow,
} from "./records.ts";

/** All that placement's log decides, in memory; the rows of `rows.ts` are the same on disk. */
export interface PlacementState {
  /** Undefined on a member that has not had its first snapshot yet. */
  cluster: ClusterRow | undefined;
  counters: Counters;
  /** Stamp of the last entry; stamps only grow. */
  clockMicros: number;
  settings: Settings;
  /** Counts changes of settings. */
  settingsVersion: number;
  /** Group 0's own replicas. */
  own: ShardDescriptor;
  readonly nodes: Map<NodeId, NodeRow>;
  /** Names of deleted nodes, for those who look at what was. */
  readonly deletedNodes: Map<NodeId, string>;
  readonly keyspaces: Map<number, KeyspaceDescriptor>;
  readonly shards: Map<GroupId, ShardRow>;
  /** Shards that are no more: a replica of one is an orphan (R34). */
  readonly retired: Set<GroupId>;
  /** Those of them that another took over. */
  readonly merged: Map<GroupId, MergedInto>;
  readonly operations: Map<number, OperationRow>;
  readonly jobs: Map<number, JobRow>;
  /** The last decisions about each shard, oldest first. */
  readonly decisions: Map<GroupId, readonly Decision[]>;
  readonly once: Map<string, IdempotencyRow>;
}

const nothing = new Uint8Array(0);

/** The descriptor of group 0 with these replicas. */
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
  };
}

export function findNode(state: PlacementState, name: string): NodeRow | undefined {
  for (const node of state.nodes.values()) if (node.name === name) return node;
  return undefined;
}

export function findKeyspace(state: PlacementState, name: string): KeyspaceDescriptor | undefined {
  for (const keyspace of state.keyspaces.values()) if (keyspace.name === name) return keyspace;
  return undefined;
}

/** The running operation of a group; there is at most one. */
export function operationOf(state: PlacementState, group: GroupId): OperationRow | undefined {
  for (const operation of state.operations.values()) {
    const works = operation.group === group || operation.target === group;
    if (works && operation.state === "running") return operation;
  }
  return undefined;
}

/** The running job about a node; there is at most one. */
export function jobOf(state: PlacementState, node: NodeId): JobRow | undefined {
  for (const job of state.jobs.values()) if (job.node === node && job.state === "running") return job;
  return undefined;
}

/** Groups with a replica on the node, placement's own included. */
export function groupsOn(state: PlacementState, node: NodeId): GroupId[] {
  const held = (descriptor: ShardDescriptor): boolean => descriptor.replicas.some((r) => r.nodeId === node);
  const shards = [...state.shards.values()].filter((row) => held(row.descriptor));
  return [...(held(state.own) ? [0] : []), ...shards.map((row) => row.descriptor.id)];
}
