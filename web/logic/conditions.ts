/**
 * One way to count shards for all pages. The internal keyspace is in no count but its own.
 * @module
 */
import type { ClusterNode, ShardConditions } from "../api/types.ts";

export function unhealthyOf({ degraded, unavailable }: ShardConditions["user"]): number {
  return degraded + unavailable;
}

export function withoutInternal(node: ClusterNode): ClusterNode {
  const { replicas = 0, leaders = 0 } = node.internal ?? {};
  return { ...node, replicas: node.replicas - replicas, leaders: node.leaders - leaders };
}
