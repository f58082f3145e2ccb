import { plural } from "#runtime";
import { isBalancingPaused } from "../checkers/jobs.ts";
import { tierReason } from "../checkers/temperatures.ts";
import { selectSample } from "../model/cohorts.ts";
import { type Checker, type GroupModel, isStaying, isVoter, type Model, nameOf } from "../model/model.ts";
import { beginMoves } from "../operators/create.ts";
import { buildLayout } from "../planner/build-layout.ts";
import type { LayoutShard, ReplicaMove } from "../planner/layout.ts";
import { planTierMoves } from "../planner/tier-moves.ts";
import { hasColdNodes, tierOfNode, tierOfShard } from "../state/tiers.ts";

/** The most moves planned in one pass. Those that exceed the concurrency limit are planned again later. */
const movesPerPass = 32;

/** Moves replicas to their shard's tier. It plans nothing for a cluster without cold nodes. */
export const moveToTiers: Checker = (model) => {
  if (isBalancingPaused(model)) return [];
  return beginMoves(model, dueTierMoves(model), "move_replica", (move) => tierMoveReason(model, move));
};

/** The next move of each misplaced shard. A shard that lacks a replica awaits its return or repair (R65). */
export function dueTierMoves(model: Model): ReplicaMove[] {
  if (!hasColdNodes(model.state)) return [];
  const only = ({ id }: LayoutShard): boolean => model.shards.get(id)?.health === "healthy";
  const layout = buildLayout(model, { background: true, pinMismatched: true, select: selectSample });
  return planTierMoves(layout, { perShard: 1, limit: movesPerPass, only });
}

export function tierMoveReason(model: Model, { shard, from, to }: ReplicaMove): string {
  const move = `move a replica of shard ${shard} from ${nameOf(model, from)} to ${tierOfNode(model.state, to)} node ${nameOf(model, to)}`;
  return `${tierReason(model, shard)}: ${move}`;
}

/** Counts the shard's voters on nodes of the other tier. */
export function misplacedReplicas({ state }: Model, { id, descriptor }: GroupModel): number {
  const tier = tierOfShard(state, id);
  return descriptor.replicas.filter((r) => isVoter(r) && tierOfNode(state, r.nodeId) !== tier).length;
}

/** Explains why no node of a shard's tier can take a further replica of it. */
export function tierObstacle({ state }: Model, { id: shard, descriptor }: GroupModel): string {
  const tier = tierOfShard(state, shard);
  const nodes = [...state.nodes.values()].filter(
    ({ id, membership }) => isStaying(membership) && tierOfNode(state, id) === tier,
  );
  return nodes.length < descriptor.replicas.length
    ? `the cluster has ${plural(nodes.length, `${tier} node`)} for ${plural(descriptor.replicas.length, "replica")}`
    : `no other ${tier} node is healthy, has enough free space and keeps the replicas in different zones and hosts`;
}
