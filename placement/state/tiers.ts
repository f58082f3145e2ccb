/**
 * The tier of each node and shard, as the replicated state determines it.
 * @module
 */
import { type GroupId, type NodeId, type Tier, tierLabel } from "#proto";
import type { NodeRow } from "./records.ts";
import type { PlacementState } from "./state.ts";

export function hasColdLabel({ labels }: Pick<NodeRow, "labels">): boolean {
  return labels[tierLabel] === "cold";
}

/**
 * A deleted node counts as warm. So does every node until the label is in force: see
 * `ClusterRow.ignoresTierLabels`.
 */
export function tierOfNode({ cluster, nodes }: PlacementState, id: NodeId): Tier {
  const row = nodes.get(id);
  const isInForce = cluster?.ignoresTierLabels !== true;
  return isInForce && row !== undefined && hasColdLabel(row) ? "cold" : "warm";
}

export function hasColdNodes(state: PlacementState): boolean {
  return [...state.nodes.keys()].some((id) => tierOfNode(state, id) === "cold");
}

/** The tier for a group's replicas. The placement group and the internal keyspace are always warm. */
export function tierOfShard({ shards, keyspaces }: PlacementState, id: GroupId): Tier {
  const row = shards.get(id);
  const tier = row === undefined ? undefined : keyspaces.get(row.descriptor.keyspace)?.tier;
  return tier === "cold" || (tier === "auto" && row?.cold === true) ? "cold" : "warm";
}
