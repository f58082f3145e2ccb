import {
  type ClusterId,
  type GroupId,
  type KeyspaceDescriptor,
  type NodeId,
  type ShardDescriptor,
  supportedClusterVersion,
} from "#proto";
import type { Batch, Engine } from "#storage";
import { type Command, encodeCommand } from "./commands.ts";
import { encodeEntry } from "./machine.ts";
import type { Counters } from "./records.ts";
import { loadState, Tables } from "./tables.ts";

/**
 * Placement's state on the disk of a node that does not run: what it says, and how it goes on after too many nodes
 * were lost.
 * @module
 */

export interface StoredNode {
  readonly id: NodeId;
  readonly name: string;
  /** Where it served, "host:port". */
  readonly http: string;
}

export interface StoredPlacement {
  readonly nodes: readonly StoredNode[];
  readonly keyspaces: readonly KeyspaceDescriptor[];
  readonly own: ShardDescriptor;
  readonly shards: readonly ShardDescriptor[];
  readonly retired: readonly GroupId[];
  readonly counters: Counters;
  /** The last stamp of its log that is applied, µs. */
  readonly clockMicros: number;
  /** What the cluster's ids are made from. */
  readonly secret: string;
  /** The setting `max_clock_skew_ms`. Absent in surveys written by builds of cluster version 4. */
  readonly clockSkewMs?: number;
}

/** @throws ProtocolError where it cannot be read */
export function storedPlacement(engine: Engine): StoredPlacement {
  const { nodes, keyspaces, own, shards, retired, counters, clockMicros, cluster, settings } =
    loadState(engine);
  return {
    nodes: [...nodes.values()].map(({ id, name, http }) => ({ id, name, http })),
    keyspaces: [...keyspaces.values()],
    own,
    shards: [...shards.values()].map(({ descriptor }) => descriptor),
    retired: [...retired],
    counters,
    clockMicros,
    secret: cluster?.secret ?? "",
    clockSkewMs: settings.max_clock_skew_ms,
  };
}

export interface PlacementRecovery {
  readonly clusterId: ClusterId;
  readonly secret: string;
  /** With one voter, on this node. */
  readonly own: ShardDescriptor;
  /** All there are from now on: the others are retired. */
  readonly shards: readonly ShardDescriptor[];
  readonly counters: Counters;
  readonly left: readonly { readonly id: NodeId; readonly name: string; readonly nonce: string }[];
  readonly lost: readonly NodeId[];
  /** Above every revision that the lost replicas may have issued, µs. */
  readonly recoveredMicros: number;
  /** What is told to those who ask later: of one shard, or of all. */
  readonly manifest: readonly { readonly shard?: GroupId; readonly reason: string }[];
}

/** Commands of one entry: it must be small enough for every follower. */
const commandsMax = 100;

/**
 * Puts the cluster as it is from now on into `batch`.
 * @returns entries for placement's log: the lost nodes are deleted by them, and events tell what was done
 */
export function recoverPlacement(
  engine: Engine,
  batch: Batch,
  recovery: PlacementRecovery,
  wallMicros: number,
): readonly Uint8Array[] {
  const tables = new Tables(loadState(engine), batch);
  const { state } = tables;
  const { cluster } = state;
  if (cluster === undefined) throw new Error("this node has no placement state");
  const { clusterId: id, secret, recoveredMicros } = recovery;
  tables.putCluster({ ...cluster, id, secret, version: supportedClusterVersion });
  tables.putCounters(recovery.counters);
  tables.putOwn(recovery.own);
  for (const keyspace of [...state.keyspaces.values()]) tables.putKeyspace({ ...keyspace, recoveredMicros });
  const shards = new Set(recovery.shards.map(({ id }) => id));
  for (const id of [...state.shards.keys()]) if (!shards.has(id)) tables.retireShard(id);
  // Without what was left of its birth: replicas that were never made will not be.
  for (const descriptor of recovery.shards) tables.putShard({ descriptor });
  for (const node of recovery.left) if (!state.nodes.has(node.id)) putNode(tables, node, wallMicros);
  const commands = [...recovery.lost.flatMap(deletionOf), ...recovery.manifest.map(manifestCommand)].map(
    encodeCommand,
  );
  const entries: Uint8Array[] = [];
  for (let at = 0; at < commands.length; at += commandsMax)
    entries.push(encodeEntry(wallMicros, commands.slice(at, at + commandsMax)));
  return entries;
}

/** One that joined so late that placement's replica here had not heard of it; the rest it says itself when it starts. */
function putNode(tables: Tables, node: PlacementRecovery["left"][number], wallMicros: number): void {
  const labels = {};
  const unknown = { http: "", labels, startLabels: labels, weight: 1, version: "", joinedMicros: wallMicros };
  tables.putNode({ ...node, ...unknown, membership: "active", supports: supportedClusterVersion });
}

function deletionOf(id: NodeId): readonly Command[] {
  const reason = "permanently lost: the cluster was recovered without it";
  return [
    { name: "node.liveness", id, down: true },
    { name: "node.delete", id, force: true, reason },
  ];
}

function manifestCommand(note: PlacementRecovery["manifest"][number]): Command {
  return { name: "cluster.recovered", ...note };
}
