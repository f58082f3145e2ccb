import {
  type ClusterId,
  type GroupId,
  isSameEpoch,
  type KeyspaceDescriptor,
  type NodeId,
  type ShardDescriptor,
  supportedClusterVersion,
} from "#proto";
import type { Batch, Engine } from "#storage";
import { originOf } from "./apply/boundaries.ts";
import { upgradeState } from "./apply/nodes.ts";
import { finish } from "./apply/operations.ts";
import { tierFieldsOf } from "./apply/tiers.ts";
import { type Command, encodeCommand } from "./commands.ts";
import { decodeEntry, encodeEntry } from "./machine.ts";
import type { Counters } from "./records.ts";
import { loadState, Tables } from "./tables.ts";

/**
 * Reads and rewrites placement's state on the disk of a stopped node, to recover from the loss of a quorum
 * (R43).
 * @module
 */

export interface StoredNode {
  readonly id: NodeId;
  readonly name: string;
  /** The host:port of its HTTP listener. */
  readonly http: string;
}

export interface StoredPlacement {
  readonly nodes: readonly StoredNode[];
  readonly keyspaces: readonly KeyspaceDescriptor[];
  readonly own: ShardDescriptor;
  readonly shards: readonly ShardDescriptor[];
  /** Without the sources of merges, because the surviving replicas may not have applied those. */
  readonly retired: readonly GroupId[];
  readonly counters: Counters;
  /** The timestamp of the last applied entry. */
  readonly clockMicros: number;
  /** The secret from which cluster ids are derived. */
  readonly secret: string;
  /** The setting `max_clock_skew_ms`. Absent in surveys written by builds of cluster version 4. */
  readonly clockSkewMs?: number;
}

/** @throws ProtocolError if a row is malformed */
export function storedPlacement(engine: Engine): StoredPlacement {
  const { nodes, keyspaces, own, shards, retired, merged, counters, clockMicros, cluster, settings } =
    loadState(engine);
  return {
    nodes: [...nodes.values()].map(({ id, name, http }) => ({ id, name, http })),
    keyspaces: [...keyspaces.values()],
    own,
    shards: [...shards.values()].map(({ descriptor }) => descriptor),
    retired: [...retired].filter((id) => !merged.has(id)),
    counters,
    clockMicros,
    secret: cluster?.secret ?? "",
    clockSkewMs: settings.max_clock_skew_ms,
  };
}

export interface PlacementRecovery {
  readonly clusterId: ClusterId;
  readonly secret: string;
  /** The new descriptor of group 0, with this node as its only voter. */
  readonly own: ShardDescriptor;
  /** All shards of the recovered cluster. Any other shard is retired. */
  readonly shards: readonly ShardDescriptor[];
  readonly counters: Counters;
  readonly left: readonly { readonly id: NodeId; readonly name: string; readonly nonce: string }[];
  readonly lost: readonly NodeId[];
  /** Above every revision that the lost replicas may have issued, µs. */
  readonly recoveredMicros: number;
  /** Notes on what the recovery did to one shard or to the cluster. They become events and decisions. */
  readonly manifest: readonly { readonly shard?: GroupId; readonly reason: string }[];
}

/** The maximum number of commands per entry, which keeps entries small enough for every follower. */
const commandsMax = 100;

/**
 * Writes the state of the recovered cluster into `batch`.
 * @returns entries to append to placement's log, which delete the lost nodes and record the manifest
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
  upgradeState(tables, { ...cluster, id, secret }, supportedClusterVersion, wallMicros);
  tables.putCounters(recovery.counters);
  tables.putOwn(recovery.own);
  for (const keyspace of [...state.keyspaces.values()]) tables.putKeyspace({ ...keyspace, recoveredMicros });
  const shards = new Set(recovery.shards.map(({ id }) => id));
  for (const id of [...state.shards.keys()]) if (!shards.has(id)) tables.retireShard(id);
  for (const id of shards) if (state.retired.has(id)) tables.reviveShard(id);
  // No operation may continue: the plan has settled each merge, and a move would admit its learner again,
  // with the history of the lost cluster (R43).
  for (const row of [...state.operations.values()])
    if (row.state === "running")
      finish(tables, row, "cancelled", "the cluster was recovered", state.clockMicros);
  for (const descriptor of recovery.shards) {
    const row = state.shards.get(descriptor.id) ?? { descriptor };
    // An unchanged shard keeps `creation`, because a survivor may still lack its initial replica.
    const isUnchanged = isSameEpoch(row.descriptor.epoch, descriptor.epoch);
    tables.putShard({ ...(isUnchanged ? row : tierFieldsOf(row)), ...originOf(row), descriptor });
  }
  for (const node of recovery.left) if (!state.nodes.has(node.id)) putNode(tables, node, wallMicros);
  const commands = [...recovery.lost.flatMap(deletionOf), ...recovery.manifest.map(manifestCommand)].map(
    encodeCommand,
  );
  const entries: Uint8Array[] = [];
  for (let at = 0; at < commands.length; at += commandsMax)
    entries.push(encodeEntry(wallMicros, commands.slice(at, at + commandsMax)));
  return entries;
}

const outdatedCommands: ReadonlySet<Command["name"]> = new Set([
  // These would replace the plan's descriptors with epochs that no replica has.
  "shards.report",
  "shards.split",
  "shards.merge",
  // These would assign other ids than in the lost cluster, and may name its nodes.
  "operation.begin",
  "operation.split",
  "keyspace.create",
  "node.join",
]);

function isOutdated(command: Command): boolean {
  if (command.name !== "once" && command.name !== "audit") return outdatedCommands.has(command.name);
  return command.command !== undefined && isOutdated(command.command);
}

/**
 * Rewrites an unapplied entry of placement's log, which is applied after the recovered state is written,
 * without the commands that hold only in the lost cluster (R43).
 * @throws ProtocolError if the entry is malformed
 */
export function withoutOutdatedCommands(data: Uint8Array): Uint8Array {
  const { leaderMicros, commands } = decodeEntry(data);
  const kept = commands.filter((command) => !isOutdated(command));
  return kept.length === commands.length ? data : encodeEntry(leaderMicros, kept.map(encodeCommand));
}

/** Adds a survivor that joined too late for this replica to know it. It reports its details at its start. */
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
