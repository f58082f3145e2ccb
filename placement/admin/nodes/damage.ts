import { type DamageNotice, damageReasonLengthMax, type JoinReply } from "#proto";
import { whyStoreIsNeeded } from "../../checkers/damage.ts";
import type { Model } from "../../model/model.ts";

/**
 * Responds to a node that requests to delete its damaged store (R105).
 * @param model - reflects every earlier decision
 * @param markDamaged - makes later models show the node as damaged
 */
export function respondToDamage(
  model: Model,
  { clusterId, nodeId, name, round, reason }: DamageNotice,
  markDamaged: (reason: string) => void,
): JoinReply {
  const node = model.nodes.get(nodeId);
  if (node?.row.name !== name)
    return { kind: "refused", clusterId, detail: `node ${nodeId} is not a member of this cluster` };
  // The notice may be a delayed one, or come from a copy of the directory.
  if (node.liveness === "up")
    return { kind: "waiting", clusterId, detail: "placement still counts the node as up" };
  if (!node.isWithdrawn) markDamaged(reason.slice(0, damageReasonLengthMax));
  const detail = whyStoreIsNeeded(model, nodeId);
  if (detail !== undefined) return { kind: "waiting", clusterId, detail };
  const { counters, cluster } = model.state;
  const clusterVersion = cluster?.version ?? 1;
  return { kind: "released", clusterId, round, replicaIdMin: counters.replica, clusterVersion };
}
