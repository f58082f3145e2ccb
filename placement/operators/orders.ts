import type { NodeId, Order } from "#proto";
import { planShortenings } from "../history/orders.ts";
import type { Model } from "../model/model.ts";
import { canHaveLeader, missingInitialReplicas, unsteadyShards } from "../model/model.ts";
import { firstIndex, firstTerm, orphanReason } from "../state/machine.ts";
import { orderOf } from "./progress.ts";

/** The shards that are created at a time. Their elections would time out if thousands ran together. */
const creationsMax = 500;

/** The orders that each node must execute now, in sequence. */
export function planOrders(model: Model): Map<NodeId, Order[]> {
  const orders = new Map<NodeId, Order[]>();
  const give = (node: NodeId, order: Order): void => {
    orders.getOrInsert(node, []).push(order);
  };
  let creations = 0;
  for (const shard of unsteadyShards(model)) {
    const { creation, keyspace } = shard;
    if (creation === undefined || keyspace === undefined) continue;
    const missing = missingInitialReplicas(shard);
    // A shard that only waits for a node that is down must not hold up the others.
    const awaitsReplica = missing.some(({ nodeId }) => model.nodes.get(nodeId)?.liveness === "up");
    if (awaitsReplica || (shard.leader === undefined && canHaveLeader(model, shard))) creations += 1;
    if (creations > creationsMax) break;
    for (const { nodeId, replicaId } of missing) {
      give(nodeId, {
        kind: "create",
        shard: creation.descriptor,
        keyspace,
        replicaId,
        index: firstIndex,
        term: firstTerm,
        campaign: replicaId === creation.leader,
      });
    }
  }
  for (const operation of model.state.operations.values()) {
    if (operation.state !== "running") continue;
    const ordered = orderOf(model, operation);
    if (ordered !== undefined) give(ordered.node, ordered.order);
  }
  for (const [node, order] of planDestroys(model)) give(node, order);
  for (const [node, order] of planShortenings(model)) give(node, order);
  return orders;
}

/**
 * Orders the destruction of orphans: replicas of a retired shard, and replicas that a newer membership omits
 * (R34).
 */
function* planDestroys(model: Model): Generator<[NodeId, Order]> {
  for (const { node, report } of model.unlisted) {
    const { group, replicaId, confVersion } = report;
    const reason = orphanReason(model.state, group, replicaId, confVersion);
    if (reason === undefined || !model.nodes.has(node)) continue;
    const into = model.state.merged.get(group);
    yield [node, { kind: "destroy", group, replicaId, reason, ...(into === undefined ? {} : { into }) }];
  }
}
