/**
 * Zones and hosts: which nodes should not, and which must not, hold replicas of the same group.
 * @module
 */
import { coreLabel, type NodeId } from "#proto";

/** A node and its topology labels. */
export interface Located {
  readonly id: NodeId;
  readonly labels: Readonly<Record<string, string>>;
}

/** A pair in one zone outweighs any number of pairs on one host. */
const sameZoneScore = 1_000;

function isSameZone({ labels: { zone } }: Located, other: Located): boolean {
  return zone !== undefined && zone === other.labels["zone"];
}

function isSameHost({ labels: { host } }: Located, other: Located): boolean {
  return host !== undefined && host === other.labels["host"];
}

/** Scores how much `node` shares failure domains with `others`. 0 means not at all. */
export function conflictsWith(node: Located, others: readonly Located[]): number {
  let sum = 0;
  for (const other of others) {
    if (isSameZone(node, other)) sum += sameZoneScore;
    if (isSameHost(node, other)) sum += 1;
  }
  return sum;
}

/** Scores how much these nodes share failure domains with each other. */
export function conflictsAmong(nodes: readonly Located[]): number {
  return nodes.reduce((sum, node, at) => sum + conflictsWith(node, nodes.slice(0, at)), 0);
}

export function sharesHost(node: Located, others: readonly Located[]): boolean {
  return others.some((other) => isSameHost(node, other));
}

export function sharesZone(node: Located, others: readonly Located[]): boolean {
  return others.some((other) => isSameZone(node, other));
}

/** Counts the hosts. A node without a `host` label counts as a host of its own. */
export function countHosts(nodes: readonly Located[]): number {
  return new Set(nodes.map(({ id, labels }) => labels["host"] ?? id)).size;
}

/**
 * Whether a group of this size must have each replica on a different host (R60). The only exception is a
 * cluster of individually started nodes on fewer hosts than replicas, such as a test cluster on one machine.
 * @param nodes - all nodes of the cluster, including those that are down: a failure must not lift the rule
 */
export function needsDistinctHosts(nodes: readonly Located[], replicas: number): boolean {
  return nodes.some(({ labels }) => labels[coreLabel] !== undefined) || countHosts(nodes) >= replicas;
}
