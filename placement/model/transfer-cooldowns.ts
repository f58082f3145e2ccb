/** What the schedulers of leaders leave alone after a transfer, so that none undoes or repeats it. @module */
import type { GroupId, NodeId } from "#proto";
import { ageOf, type Model } from "./model.ts";

const failureCooldownMs = 60_000;

/** The targets of recently failed transfers. Another transfer to them would probably fail too (R39). */
export function targetsInCooldown(model: Model): Set<NodeId> {
  const coolingDown = new Set<NodeId>();
  for (const row of model.state.operations.values()) {
    if (row.state !== "failed" || ageOf(model, row) >= failureCooldownMs) continue;
    for (const step of row.steps) {
      if (step.kind !== "transfer") continue;
      const { replicas = [] } = model.shards.get(row.group)?.descriptor ?? {};
      for (const { replicaId, nodeId } of replicas) if (replicaId === step.to) coolingDown.add(nodeId);
    }
  }
  return coolingDown;
}

/** The groups with a transfer that ended within `cooldownMs`, or failed recently. */
export function groupsInCooldown(model: Model, cooldownMs: number): Set<GroupId> {
  const coolingDown = new Set<GroupId>();
  for (const row of model.state.operations.values()) {
    if (row.kind !== "transfer_leader" || row.state === "running") continue;
    if (ageOf(model, row) < (row.state === "failed" ? failureCooldownMs : cooldownMs))
      coolingDown.add(row.group);
  }
  return coolingDown;
}

/** Whether balancing has just taken the shard's leadership from the node, and the node has run since. */
export function hasJustLeft({ departures, nodes }: Model, shard: GroupId, node: NodeId): boolean {
  const leftMs = departures?.get(shard)?.get(node);
  return leftMs !== undefined && leftMs > (nodes.get(node)?.reported?.sinceMs ?? 0);
}
