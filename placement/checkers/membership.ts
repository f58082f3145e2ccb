import type { NodeId } from "#proto";
import { plural } from "#runtime";
import { targetsFor } from "../model/eligibility.ts";
import {
  type Checker,
  isExpectedBack,
  isJoint,
  isStaying,
  isVoter,
  type Model,
  nameOf,
  unsteadyShards,
} from "../model/model.ts";
import { goneSteps, leave, stepsToAnyNodes } from "../operators/create.ts";
import {
  conflictsWith,
  type Located,
  needsDistinctHosts,
  sharesHost,
  sharesZone,
} from "../planner/failure-domains.ts";
import { compareRanks, lowest } from "../planner/rank.ts";
import type { Command } from "../state/commands.ts";
import type { Step } from "../state/records.ts";
import { tierOfNode } from "../state/tiers.ts";

/** Takes a group without an operation out of its joint configuration, in which it needs two quorums. */
export const checkJoint: Checker = (model) => {
  const commands: Command[] = [];
  for (const group of [model.placement, ...unsteadyShards(model)]) {
    if (group.operation !== undefined || group.leader === undefined || !isJoint(group.descriptor)) continue;
    commands.push({
      name: "operation.begin",
      kind: "leave_joint",
      group: group.id,
      reason: "an interrupted membership change left the group in a joint configuration",
      steps: [leave],
    });
  }
  return commands;
};

/** Removes learners that no operation is going to promote. A failed or cancelled move leaves them behind. */
export const checkLearners: Checker = (model) => {
  const commands: Command[] = [];
  for (const group of [model.placement, ...unsteadyShards(model)]) {
    if (group.operation !== undefined || group.leader === undefined || isJoint(group.descriptor)) continue;
    const learners = group.descriptor.replicas.filter((r) => r.role === "learner");
    if (learners.length === 0) continue;
    const names = learners.map((r) => nameOf(model, r.nodeId)).join(", ");
    commands.push({
      name: "operation.begin",
      kind: "remove_learner",
      group: group.id,
      reason: `a failed or cancelled move left a learner on ${names}`,
      steps: [
        ...learners.map((r): Step => {
          const changes = [{ kind: "remove" as const, id: r.replicaId }];
          return { kind: "conf", changes, joint: false, added: [] };
        }),
        ...goneSteps(learners),
      ],
    });
  }
  return commands;
};

/**
 * Keeps the placement group at 1, 3 or 5 voters: as many as `placement_replicas` and the available hosts
 * allow. A voter on a node that is down or leaving is removed only when another node can replace it. So is a
 * voter on a cold node, by a healthy node that shares no more zones and hosts with the others, and a voter
 * that shares a zone, by a healthy node that shares fewer.
 */
export const checkPlacementVoters: Checker = (model) => {
  const { placement } = model;
  if (placement.operation !== undefined || placement.leader === undefined || isJoint(placement.descriptor)) {
    return [];
  }
  const voters = placement.descriptor.replicas.filter(isVoter).map((r) => r.nodeId);
  const target = placementVotersFor(model) ?? replaceSomeVoters(model, voters);
  if ([...target].every((node) => voters.includes(node)) && target.size === voters.length) return [];
  const steps = stepsToAnyNodes(model, placement, target);
  const names = [...target].map((node) => nameOf(model, node)).join(", ");
  const reason = `placement has ${plural(voters.length, "voter")} and should have ${target.size}: ${names}`;
  return [{ name: "operation.begin", kind: "placement_voters", group: 0, reason, steps }];
};

/** The voters that placement would choose, or undefined if it cannot keep its size. */
export function placementVotersFor(model: Model, without?: NodeId): Set<NodeId> | undefined {
  const { placement } = model;
  const voters = placement.descriptor.replicas.filter(isVoter).map((r) => r.nodeId);
  const chosen = chooseVoters(model, voters, without);
  const oddSize = chosen.length % 2 === 0 ? chosen.length - 1 : chosen.length;
  // The group shrinks only if the setting is lowered, never because nodes are missing.
  const size = Math.max(oddSize, Math.min(voters.length, model.settings.placement_replicas));
  return chosen.length < size || size < 1 ? undefined : new Set(chosen.slice(0, size).map(({ id }) => id));
}

/** The voters if too few nodes can replace those that must leave. Dead voters are replaced first. */
function replaceSomeVoters(model: Model, voters: readonly NodeId[]): Set<NodeId> {
  const chosen = chooseVoters(model, voters);
  const target = new Set(chosen.map(({ id }) => id));
  const rankOf = (id: NodeId): number[] => {
    const node = model.nodes.get(id);
    return [Number(node !== undefined && sharesHost(node.row, chosen)), Number(node?.liveness !== "up")];
  };
  const leaving = voters.filter((id) => !target.has(id)).sort((a, b) => compareRanks(rankOf(a), rankOf(b)));
  return new Set([...target, ...leaving].slice(0, voters.length));
}

/** Returns up to `placement_replicas` nodes that can remain or become voters, the best first. */
function chooseVoters(model: Model, voters: readonly NodeId[], without?: NodeId): Located[] {
  const wanted = model.settings.placement_replicas;
  const leader = model.placement.leader?.nodeId;
  const stays = (node: NodeId): boolean => {
    if (node === without) return false;
    const held = model.nodes.get(node);
    // A draining node keeps its replicas, even if it is down, for as long as it is expected back.
    if (held?.row.membership === "draining" && isExpectedBack(model, held)) return true;
    return held !== undefined && held.liveness !== "down" && isStaying(held.row.membership);
  };
  const rowsOf = (nodes: readonly NodeId[]): Located[] =>
    nodes.flatMap((id) => model.nodes.get(id)?.row ?? []);
  const kept = rowsOf(
    voters.filter(stays).sort((a, b) => Number(b === leader) - Number(a === leader) || a - b),
  );
  const targets = targetsFor(model, "placementReplica");
  const fresh = [...model.nodes.values()]
    .filter((node) => targets.has(node.row.id) && !voters.includes(node.row.id) && node.row.id !== without)
    .map((node) => node.row);
  const all = [...model.nodes.values()].map((node) => node.row);
  const chosen: Located[] = [];
  while (chosen.length < wanted) {
    // A voter that shares a host may stay until a node on another host can replace it, but none is added
    // (R60).
    const isStrict = needsDistinctHosts(all, (chosen.length + 1) | 1);
    const candidates = [...kept, ...fresh.filter((node) => !(isStrict && sharesHost(node, chosen)))];
    const next = lowest(
      candidates.filter((node) => !chosen.includes(node)),
      (node) => {
        const isKept = kept.includes(node);
        const isCold = tierOfNode(model.state, node.id) === "cold";
        if (isKept && !isCold && !sharesZone(node, chosen)) return [Number(sharesHost(node, chosen)), 0];
        const isAiling = !isKept && model.nodes.get(node.id)?.reported?.ailment !== undefined;
        const conflicts = conflictsWith(node, chosen);
        return [
          Number(sharesHost(node, chosen)),
          1,
          Number(isAiling),
          conflicts,
          Number(isCold),
          Number(!isKept),
        ];
      },
    );
    if (next === undefined) break;
    chosen.push(next);
  }
  return chosen;
}
