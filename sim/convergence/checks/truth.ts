/**
 * What is possible in a modelled cluster. It shares no code with the planner, and reads nothing of
 * placement's state but the settings and memberships that the operator has chosen.
 * @module
 */
import { type NodeId, placementGroup } from "#proto";
import type { ModelledCluster } from "../model/cluster.ts";
import type { ModelledGroup } from "../model/group.ts";
import type { ModelledNode } from "../model/node.ts";

/** A disk certainly has room for a replica that leaves it at most this full. */
const usedShareMax = 0.8;

export function membershipOf(cluster: ModelledCluster, node: NodeId): string | undefined {
  return cluster.log.state.nodes.get(node)?.membership;
}

export function isHealthy(cluster: ModelledCluster, node: ModelledNode): boolean {
  return node.isReachable && node.condition === undefined && membershipOf(cluster, node.id) === "active";
}

export function canLead(cluster: ModelledCluster, node: NodeId): boolean {
  return cluster.nodes.get(node)?.isReachable === true && membershipOf(cluster, node) !== "draining";
}

/** Counts the group's replicas, other than that on `from`, which share a label's value with `node`. */
export function sharing(
  cluster: ModelledCluster,
  group: { readonly on: readonly NodeId[] },
  label: "zone" | "host",
  node: NodeId,
  from: NodeId | undefined,
): number {
  const value = cluster.nodes.get(node)?.labels[label];
  if (value === undefined) return 0;
  return group.on.filter((other) => other !== from && cluster.nodes.get(other)?.labels[label] === value)
    .length;
}

/** Whether `to` can take a replica of the group, in place of that on `from` if given. */
export function canTake(
  cluster: ModelledCluster,
  group: ModelledGroup,
  to: ModelledNode,
  from?: NodeId,
): boolean {
  const hasRoom = to.freeBytes - group.bytes >= (1 - usedShareMax) * to.diskBytes;
  if (!hasRoom || group.leader === undefined || !isHealthy(cluster, to)) return false;
  return !group.on.includes(to.id) && sharing(cluster, group, "host", to.id, from) === 0;
}

export function targetsOf(cluster: ModelledCluster, group: ModelledGroup, from?: NodeId): ModelledNode[] {
  return [...cluster.nodes.values()].filter((to) => canTake(cluster, group, to, from));
}

/** By how many pairs a move would raise the replicas that share a zone. */
export function zoneCost(
  cluster: ModelledCluster,
  group: { readonly on: readonly NodeId[] },
  from: NodeId,
  to: NodeId,
): number {
  return sharing(cluster, group, "zone", to, from) - sharing(cluster, group, "zone", from, from);
}

export function countHosts(nodes: readonly ModelledNode[]): number {
  return new Set(nodes.map(({ id, labels }) => labels["host"] ?? id)).size;
}

/** Whether the cluster has hosts for all replicas of a new shard, and healthy ones for a quorum. */
export function canHoldNewShard(cluster: ModelledCluster): boolean {
  const { replicas } = cluster.log.state.settings;
  const staying = [...cluster.nodes.values()].filter(
    ({ id }) => !membershipOf(cluster, id)?.startsWith("decommission"),
  );
  const healthy = staying.filter((node) => isHealthy(cluster, node));
  return countHosts(staying) >= replicas && 2 * countHosts(healthy) > replicas;
}

export function shardsOn(cluster: ModelledCluster, node: ModelledNode): ModelledGroup[] {
  const groups = [...node.replicas.keys()].flatMap((id) => cluster.groups.get(id) ?? []);
  return groups.filter(({ id, on }) => id !== placementGroup && on.includes(node.id));
}
