import { type ApiType, isVacancy, type NodeId, type ReplicaDescriptor } from "#proto";
import { plural } from "#runtime";
import { isOn, shardsWhere } from "../../model/cohorts.ts";
import { type GroupModel, halves, isCaughtUp, type Model, nameOf } from "../../model/model.ts";
import { type AdminContext, type Respond, takeNode } from "../request/context.ts";
import { AdminError, type Parameters } from "../request/parameters.ts";

/** The most groups that a response names. */
const blockersMax = 16;

/**
 * `{name}`: checks that every group with a replica on the node has a quorum of current voters without it
 * (R72). It reserves nothing, but a draining node does not count, so a check after each drain keeps two
 * operators apart.
 * @throws AdminError blocked
 */
export function canStopNode({ model }: AdminContext, parameters: Parameters, respond: Respond): void {
  const { id, name } = takeNode(model, parameters).row;
  parameters.end();
  const blockers = lostQuorums(model, id).map(({ group, reason, hasTooFew }): ApiType<"Blocker"> => {
    const subject =
      group === model.placement ? { reason: `placement ${reason}` } : { shard: group.id, reason };
    return { ...subject, too_few_replicas: hasTooFew };
  });
  if (blockers.length > 0) {
    const groups = plural(blockers.length, "group needs", "groups need");
    throw new AdminError("blocked", `${name} cannot be stopped safely: ${groups} it for a quorum`, {
      blockers: blockers.slice(0, blockersMax),
    });
  }
  const reason = `every group has a quorum of caught-up replicas without ${name}`;
  respond({ kind: "ok", status: 200, body: { name, reason } satisfies ApiType<"StoppableNode"> });
}

/** A group that would have no quorum without a node. */
export interface LostQuorum {
  readonly group: GroupModel;
  readonly voters: number;
  /** Whether the group needs the node although all its other voters are current. */
  readonly hasTooFew: boolean;
  /** A predicate, whose subject is the group. */
  readonly reason: string;
}

/** The groups that need the node for a quorum of current voters. Placement comes first. */
export function lostQuorums(model: Model, node: NodeId): LostQuorum[] {
  return [model.placement, ...shardsWhere(model, isOn([node]))].flatMap(
    (group) => lostQuorumOf(model, group, node) ?? [],
  );
}

function lostQuorumOf(model: Model, group: GroupModel, node: NodeId): LostQuorum | undefined {
  if (!group.descriptor.replicas.some(({ nodeId }) => nodeId === node)) return undefined;
  for (const half of halves(group.descriptor)) {
    const others = half.filter(({ nodeId }) => nodeId !== node);
    const problems = others.flatMap((replica) => problemOf(model, group, replica) ?? []);
    const left = others.length - problems.length;
    if (left * 2 > half.length) continue;
    const hasTooFew = problems.length === 0;
    const why = hasTooFew ? "it has too few replicas" : [...new Set(problems)].join(", ");
    const reason = `would have ${left} of ${plural(half.length, "voter")}: ${why}`;
    return { group, voters: half.length, hasTooFew, reason };
  }
  return undefined;
}

/** Why a voter cannot be relied on, or undefined if it can. */
function problemOf(
  model: Model,
  group: GroupModel,
  { nodeId, replicaId }: ReplicaDescriptor,
): string | undefined {
  const node = model.nodes.get(nodeId);
  const name = nameOf(model, nodeId);
  if (isVacancy(nodeId)) return "a missing replica is not built yet";
  if (node?.damage !== undefined) return `${name} has a damaged store`;
  if (node === undefined) return `the replica of the removed node ${name} is not rebuilt yet`;
  if (node.liveness !== "up") return `${name} is ${node.liveness}`;
  if (node.row.membership === "draining") return `${name} is draining`;
  if (node.reported?.isStopping === true) return `${name} is stopping`;
  if (group.unsound?.includes(nodeId) === true) return `a scrub could not read the replica on ${name}`;
  if (group.leader === undefined) return "it has no leader";
  return group.working.has(replicaId) && isCaughtUp(group, replicaId)
    ? undefined
    : `${name} has not caught up`;
}
