/** When operations and jobs stop waiting for a node, which is long before its repair starts. @module */
import type { NodeId } from "#proto";
import { Eligibility } from "./eligibility.ts";
import { type GroupModel, halves, isStaying, isVoter, type Model, nameOf } from "./model.ts";

/** How long work waits for a node. A restart takes less, and so ends no operation and changes no plan. */
export const restartGraceMs = 20_000;

/** Says why a node is not worth waiting for, or returns undefined if it is up or may be restarting. */
export function whyAbsent(model: Model, id: NodeId): string | undefined {
  const node = model.nodes.get(id);
  if (node === undefined) return `${nameOf(model, id)} is deleted`;
  const { row, liveness, reported } = node;
  if (liveness === "up") return undefined;
  if (liveness === "down") return `${row.name} is down`;
  const silentMs =
    reported === undefined ? (model.ages.nodes.get(id) ?? 0) : model.nowMs - reported.lastSeenMs;
  return silentMs >= restartGraceMs ? `${row.name} has stopped reporting` : undefined;
}

/** Says why a node can receive neither a replica nor a leader, unless it may only be restarting. */
export function whyNoTarget(model: Model, id: NodeId): string | undefined {
  const node = model.nodes.get(id);
  if (node === undefined || (node.liveness !== "up" && isStaying(node.row.membership)))
    return whyAbsent(model, id);
  const obstacle = new Eligibility(model).obstacleTo("plannedTask", node);
  return obstacle && `${obstacle.name} ${obstacle.state}`;
}

/** Says which absent nodes keep a group from electing a leader, or returns undefined if it can elect one. */
export function whyNoQuorum(model: Model, { leader, descriptor }: GroupModel): string | undefined {
  if (leader !== undefined) return undefined;
  for (const voters of halves(descriptor)) {
    const causes = voters.flatMap(({ nodeId }) => whyAbsent(model, nodeId) ?? []);
    if (2 * causes.length >= voters.length) return `the shard has no quorum: ${causes.join(", ")}`;
  }
  return undefined;
}

/**
 * Whether the group's leader is among the leaving voters, and none of the others can take over. A leader does
 * not remove itself unless it is the only voter (R10), and a draining node accepts no leadership (R35).
 */
export function lacksSuccessor(
  { nodes }: Model,
  { descriptor, leader }: GroupModel,
  isLeaving: (node: NodeId) => boolean,
): boolean {
  const voters = descriptor.replicas.filter(isVoter);
  if (leader === undefined || !isLeaving(leader.nodeId) || voters.length === 1) return false;
  return !voters.some(({ nodeId }) => {
    const node = nodes.get(nodeId);
    return !isLeaving(nodeId) && node?.liveness === "up" && node.row.membership !== "draining";
  });
}
