import type { NodeId, ReplicaDescriptor, ShardDescriptor } from "#proto";
import { isOn, shardsWhere } from "../model/cohorts.ts";
import type { GroupModel, Model } from "../model/model.ts";

/**
 * Explains why the shard must keep its voters for now, or returns undefined. Until a split's child has
 * committed an entry, a replica of the parent may be one of the quorum that holds the child's rows, and its
 * destruction would delete them (R93). A leader is reported only after it has committed an entry.
 *
 * Placement does not store ancestry, so any younger shard with the same voters counts as a child. The wait
 * therefore ends by itself: the nodes that give this shard a quorum give the other one a quorum too. The
 * exception is a lost child. It does not delay the replacement of a deleted node, which can never return with
 * the rows.
 * @param leaving - the replicas that would be destroyed
 */
export function whyVotersMustStay(
  model: Model,
  shard: GroupModel,
  leaving: readonly ReplicaDescriptor[],
): string | undefined {
  const { descriptor, lead } = shard;
  if (shard.keyspace === undefined) return undefined;
  if (lead !== undefined && lead.descriptor.epoch.version > descriptor.epoch.version)
    return `a split or merge of shard ${shard.id} is not recorded yet`;
  const areDeleted = leaving.length > 0 && leaving.every(({ nodeId }) => !model.nodes.has(nodeId));
  const sharesNode = isOn(voterNodes(descriptor));
  for (const other of shardsWhere(model, (one) => one.lead === undefined && sharesNode(one))) {
    if (!mayBeChild(other.descriptor, descriptor)) continue;
    if (areDeleted && isLost(model, other)) continue;
    return `shard ${other.id} has no leader, and its data may depend on the replicas of shard ${shard.id}`;
  }
  return undefined;
}

/**
 * Whether no live replica has the shard's data, and no absent node can return with it. After one replacement
 * the parent has other voters, so nothing would protect its replica on such a node any more.
 */
function isLost({ nodes }: Model, { descriptor, working }: GroupModel): boolean {
  if (working.size > 0) return false;
  return voterNodes(descriptor).every((id) => {
    const node = nodes.get(id);
    return node === undefined || node.liveness === "up";
  });
}

function mayBeChild(child: ShardDescriptor, parent: ShardDescriptor): boolean {
  if (child.keyspace !== parent.keyspace || child.id <= parent.id) return false;
  if (child.epoch.version === 1 || parent.epoch.version === 1) return false;
  const nodes = voterNodes(parent);
  const childNodes = voterNodes(child);
  return nodes.length === childNodes.length && nodes.every((node) => childNodes.includes(node));
}

function voterNodes({ replicas }: ShardDescriptor): NodeId[] {
  return replicas.filter(({ role }) => role !== "learner").map(({ nodeId }) => nodeId);
}
