/**
 * Decides whether a group can do without its copy in a damaged store. Damage affects single blocks, so that
 * copy is probably sound, and may be the only sound one (R117).
 * @module
 */
import { isVacancy, type NodeId, type ReplicaDescriptor } from "#proto";
import { targetsFor } from "../model/eligibility.ts";
import { type GroupModel, isJoint, isVoter, type Model, titleOf } from "../model/model.ts";
import { needsDistinctHosts, sharesHost } from "../planner/failure-domains.ts";
import type { ScrubRow } from "../state/records.ts";
import { evidenceNodesOf, isMismatched } from "../state/scrubs.ts";
import { hasQuorum } from "./replacement.ts";

/** How long the result of a check counts, from its end. */
const readAgeMsMax = 60_000;

/** The voter on a damaged node that the group could remove now, as far as Raft is concerned. */
export function removableVoter(model: Model, group: GroupModel): ReplicaDescriptor | undefined {
  if (group.operation !== undefined || isJoint(group.descriptor)) return undefined;
  const voter = group.descriptor.replicas.find((r) => isVoter(r) && model.nodes.get(r.nodeId)?.isWithdrawn);
  return voter !== undefined && hasQuorum(model, group) ? voter : undefined;
}

/** Whether the removal of such a voter waits for a check. */
export function needsReading(model: Model, group: GroupModel): boolean {
  if (removableVoter(model, group) === undefined || isMismatched(model.state, group.id)) return false;
  return whyCopyIsNeeded(model, group) !== undefined;
}

/**
 * A majority of the voters must have just been read whole. If the others are all damaged, and no node can
 * take a further replica, waiting cannot produce that majority. One copy in an undamaged store then suffices.
 * @returns what the removal of the group's damaged voter waits for, or undefined if it may proceed
 */
export function whyCopyIsNeeded(model: Model, group: GroupModel): string | undefined {
  if (isMismatched(model.state, group.id)) return mismatchText(group);
  const read = model.copiesRead?.get(group.id);
  if (read === undefined) return `the other copies of ${titleOf(group)} are being read`;
  const isCurrent =
    model.nowMs - read.atMs <= readAgeMsMax && read.version === group.descriptor.epoch.version;
  const voters = group.descriptor.replicas.filter(isVoter);
  const whole = voters.filter(
    (r) => isCurrent && read.whole.has(r.replicaId) && group.working.has(r.replicaId),
  );
  if (whole.length * 2 > voters.length) return undefined;
  if (read.problems.length === 0) return `the other copies of ${titleOf(group)} are being read`;
  const isDamaged = ({ nodeId }: ReplicaDescriptor): boolean =>
    isVacancy(nodeId) || model.nodes.get(nodeId)?.damage !== undefined;
  const areOthersDamaged = voters.every((voter) => whole.includes(voter) || isDamaged(voter));
  if (!areOthersDamaged || whole.every(isDamaged))
    return `${titleOf(group)} has too few other copies that can be read: ${read.problems.join("; ")}`;
  return hasSpareNode(model, voters) ? `${titleOf(group)} is being copied to another node` : undefined;
}

/**
 * Checks whether a node's store is evidence of an unresolved mismatch. The nodes of the recorded comparison
 * count, and not the group's members, because a repair may have moved the replica since.
 * @returns the advice for that mismatch, if there is one
 */
export function whyStoreIsEvidence(model: Model, node: NodeId): string | undefined {
  for (const row of model.state.scrubs.values())
    if (evidenceNodesOf(row).includes(node)) return mismatchText(model.shards.get(row.id) ?? model.placement);
  return undefined;
}

/**
 * Whether a damaged store is evidence of the row's mismatch, and is not among the `compared` replicas. The
 * result of such a check would replace the evidence, and so release that store (R117).
 */
export function omitsDamagedEvidence(
  model: Model,
  row: ScrubRow,
  compared: readonly { readonly nodeId: NodeId }[],
): boolean {
  const omitted = evidenceNodesOf(row).filter((node) => !compared.some(({ nodeId }) => nodeId === node));
  return omitted.some((node) => model.nodes.get(node)?.damage !== undefined);
}

function mismatchText(group: GroupModel): string {
  const advice = "save its keys with kvorum salvage, and then replace the node";
  return `the replicas of ${titleOf(group)} differ, and this store may have the right copy: ${advice}`;
}

function hasSpareNode(model: Model, voters: readonly ReplicaDescriptor[]): boolean {
  const all = [...model.nodes.values()];
  const targets = targetsFor(model, "replica");
  const holders = all.filter(({ row }) => voters.some(({ nodeId }) => nodeId === row.id));
  const staying = holders.filter(({ isWithdrawn }) => !isWithdrawn).map(({ row }) => row);
  const rows = all.map(({ row }) => row);
  const isStrict = needsDistinctHosts(rows, voters.length);
  return all
    .filter((node) => targets.has(node.row.id) && !holders.includes(node))
    .some(({ row }) => !(isStrict && sharesHost(row, staying)));
}
