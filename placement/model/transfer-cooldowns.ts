/** What the schedulers of leaders leave alone after a transfer, so that none undoes or repeats it. @module */
import type { GroupId, NodeId } from "#proto";
import { leaderWaitMs } from "../state/failures.ts";
import { ageOf, type Model, type NodeModel } from "./model.ts";

const failureCooldownMs = 60_000;

/**
 * The targets of recently failed transfers, because another transfer to them would probably fail too (R39),
 * and the nodes that keep failing, because each failure interrupts the shards that they lead (R140).
 */
export function targetsInCooldown(model: Model): Set<NodeId> {
  const coolingDown = new Set<NodeId>();
  for (const [id, node] of model.nodes) if (isBackingOff(model, node)) coolingDown.add(id);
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

/**
 * The wait ends on whichever clock reaches it first. The log's time continues under a new placement leader,
 * and the monotonic one bounds the wait after a clock was set back.
 */
function isBackingOff({ nowMs, wallMicros }: Model, { row: { failures }, reported }: NodeModel): boolean {
  if (failures === undefined || failures.count === 1 || reported === undefined) return false;
  const waitedMs = Math.max(nowMs - reported.sinceMs, (wallMicros - failures.atMicros) / 1000);
  return waitedMs < leaderWaitMs(failures.count);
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
