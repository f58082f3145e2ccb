/**
 * Takes a node with a damaged store out of all its groups, after which it may delete that store (R105).
 * @module
 */
import { firstVacancy, isVacancy, type NodeId, type ReplicaDescriptor, systemKeyspace } from "#proto";
import { plural } from "#runtime";
import { isOn, shardsWhere } from "../model/cohorts.ts";
import {
  type Checker,
  type GroupModel,
  halves,
  isVoter,
  type Model,
  nameOf,
  titleOf,
} from "../model/model.ts";
import { leave } from "../operators/create.ts";
import type { Command } from "../state/commands.ts";
import type { Step } from "../state/records.ts";
import { defaultKeyspace } from "./keyspaces.ts";
import { hasQuorum } from "./replacement.ts";
import { removableVoter, whyCopyIsNeeded, whyStoreIsEvidence } from "./sound-copies.ts";

/** The most operations that run before further voters are vacated. They copy no data. */
const operationsMax = 256;

/**
 * Replaces each voter on a damaged node by a vacancy, which repair then fills. A node holds one replica of a
 * group, so without this step a cluster with no spare node could not rebuild it.
 */
export const checkDamage: Checker = (model) => {
  if (![...model.nodes.values()].some(({ isWithdrawn }) => isWithdrawn)) return [];
  const groups = [model.placement, ...model.shards.values()];
  const running = groups.filter(({ operation }) => operation !== undefined).length;
  const commands: Command[] = [];
  for (const group of groups) {
    if (running + commands.length >= operationsMax) break;
    const voter = removableVoter(model, group);
    if (voter === undefined || whyCopyIsNeeded(model, group) !== undefined) continue;
    commands.push({
      name: "operation.begin",
      kind: "repair",
      group: group.id,
      reason: `${nameOf(model, voter.nodeId)} has a damaged store: remove its replica of ${titleOf(group)}`,
      steps: [vacateStep(group, voter), leave],
    });
  }
  return commands;
};

function vacateStep({ descriptor }: GroupModel, voter: ReplicaDescriptor): Step {
  const taken = new Set(descriptor.replicas.map(({ nodeId }) => nodeId));
  let nodeId = firstVacancy;
  while (taken.has(nodeId)) nodeId += 1;
  const changes = [
    { kind: "voter", id: -nodeId },
    { kind: "remove", id: voter.replicaId },
  ] as const;
  return { kind: "conf", changes, joint: true, added: [{ replicaId: -nodeId, nodeId }] };
}

/**
 * Finds a group that would have no quorum if a damaged node stopped its replicas (R117). A group without
 * other voters does not count, because no repair could end its need.
 * @param withdrawing - the nodes that are about to stop theirs
 */
export function groupThatNeeds(
  model: Model,
  node: NodeId,
  withdrawing: ReadonlySet<NodeId> = new Set(),
): GroupModel | undefined {
  // A node that has just failed is still up in the model, so it must have reported after the damage.
  const sinceMs = model.nodes.get(node)?.reported?.damage?.sinceMs ?? Number.NEGATIVE_INFINITY;
  const stays = (id: NodeId): boolean => {
    const reported = model.nodes.get(id)?.reported;
    if (id === node || withdrawing.has(id) || reported === undefined) return false;
    return reported.lastSeenMs > sinceMs && !reported.isStopping;
  };
  return [model.placement, ...shardsWhere(model, isOn([node]))].find((group) =>
    halves(group.descriptor).some((half) => {
      if (half.length === 1 || !half.some(({ nodeId }) => nodeId === node)) return false;
      const left = half.filter(({ nodeId, replicaId }) => stays(nodeId) && group.working.has(replicaId));
      return left.length * 2 <= half.length;
    }),
  );
}

/**
 * Checks whether a damaged node may delete its store. A group that has committed the removal of its replica
 * has every acknowledged entry on a quorum of other disks. That quorum must still be up, or the damaged store
 * could be the last copy.
 * @returns what the deletion waits for, or undefined if it may proceed
 */
export function whyStoreIsNeeded(model: Model, node: NodeId): string | undefined {
  const groups = [model.placement, ...model.shards.values()];
  const held = groups.filter((group) => involves(group, node));
  const alone = held.filter(({ descriptor }) =>
    descriptor.replicas.filter(isVoter).every(({ nodeId }) => nodeId === node),
  );
  const advice = lastReplicaAdvice(alone);
  if (advice !== undefined) return advice;
  const served = model.nodes.get(node)?.liveness === "up" ? groupThatNeeds(model, node) : undefined;
  if (served !== undefined) return `it keeps running until ${titleOf(served)} has a quorum without it`;
  const vacated = groups.filter(({ descriptor }) => descriptor.replicas.some((r) => isVacancy(r.nodeId)));
  const needy = [...held, ...vacated].find((group) => !hasQuorum(model, group));
  if (needy !== undefined) return `${titleOf(needy)} has no leader or quorum: start the nodes that are down`;
  const copies = held.filter((group) => removableVoter(model, group)?.nodeId === node);
  const why = whyStoreIsEvidence(model, node) ?? whyCopiesAreNeeded(model, copies);
  if (why !== undefined) return why;
  return held.length === 0 ? undefined : `its replica is being removed from ${plural(held.length, "group")}`;
}

/**
 * What to do about groups whose only replica is damaged. A keyspace that cannot be deleted (ADR 29) comes
 * first, because its procedure covers the others too.
 */
function lastReplicaAdvice(groups: readonly GroupModel[]): string | undefined {
  const isPermanent = ({ keyspace }: GroupModel): boolean =>
    keyspace === undefined || keyspace.name === defaultKeyspace || keyspace.name === systemKeyspace;
  const group = groups.find(isPermanent) ?? groups[0];
  if (group === undefined) return undefined;
  const steps = isPermanent(group)
    ? "stop all nodes, save this node's keys with kvorum salvage, run kvorum recover on the other nodes, and import the keys"
    : "save its keyspace with kvorum salvage, and then delete it";
  return `${titleOf(group)} has no other replica: ${steps}`;
}

/** A group that has been read in vain goes first, because it may need an operator. */
function whyCopiesAreNeeded(model: Model, groups: readonly GroupModel[]): string | undefined {
  const needy = groups.filter((group) => whyCopyIsNeeded(model, group) !== undefined);
  const first = needy.find(({ id }) => model.copiesRead?.has(id)) ?? needy[0];
  return first && whyCopyIsNeeded(model, first);
}

/** Whether the group has a replica on the node, or its operation has assigned the id of one. */
function involves({ descriptor, operation }: GroupModel, node: NodeId): boolean {
  const added = operation?.steps.flatMap((step) => (step.kind === "conf" ? step.added : [])) ?? [];
  return [...descriptor.replicas, ...added].some(({ nodeId }) => nodeId === node);
}
