import { clusterView } from "#placement";
import type { MetricValues } from "#router/http";
import type { AssembledNode } from "./node.ts";

/**
 * The metrics that alerts need. Only placement's leader knows the cluster's health; other nodes export no
 * sample of it.
 * @param isReady - the result of `/readyz`
 */
export function healthValues(node: AssembledNode, isReady: boolean): MetricValues {
  const model = node.placement.recentModel;
  const own = {
    kvorum_node_ready: isReady ? 1 : 0,
    kvorum_storage_damaged: node.isDamaged ? 1 : 0,
    kvorum_storage_resets_total: node.resets,
  };
  if (model === undefined)
    return {
      ...own,
      kvorum_cluster_nodes: {},
      kvorum_cluster_shards: {},
      kvorum_cluster_can_lose_nodes: {},
      kvorum_cluster_survives_loss: {},
    };
  const { nodes, shards, can_lose: canLose, survival } = clusterView(model);
  const judged = Object.entries(survival ?? {}).filter(([, { survives }]) => survives !== null);
  const { total: _, ...byHealth } = shards;
  return {
    ...own,
    kvorum_cluster_nodes: {
      up: nodes.up,
      suspect: nodes.suspect,
      down: nodes.down,
      draining: nodes.draining,
    },
    kvorum_cluster_shards: byHealth,
    kvorum_cluster_can_lose_nodes: canLose.nodes,
    kvorum_cluster_survives_loss: Object.fromEntries(
      judged.map(([domain, { survives }]) => [domain, Number(survives)]),
    ),
  };
}
