import { type NodeId, type Tier, tiers } from "#proto";
import type { Steps } from "../model/steps.ts";
import { type LeaderMove, type Leadership, leaderMovesInSteps } from "./leader-moves.ts";
import { lowest } from "./rank.ts";

/**
 * Plans the transfers that take leaders from cold nodes to warm ones, and then those that balance the leader
 * counts within each tier. A leader's disk delays every write, so a shard is led from a cold node only if it
 * has no warm candidate.
 * @param nodes - the nodes that may receive leaders
 * @param limit - the most transfers of each of these three kinds
 */
export function* leaderMovesByTier(
  nodes: readonly NodeId[],
  tierOf: (node: NodeId) => Tier,
  leaderships: readonly Leadership[],
  limit: number,
): Steps<LeaderMove[]> {
  const nodesIn = (tier: Tier): NodeId[] => nodes.filter((node) => tierOf(node) === tier);
  const counts = new Map(nodesIn("warm").map((node) => [node, 0]));
  const countOf = (node: NodeId): number => counts.get(node) ?? 0;
  for (const { leader, count = 1 } of leaderships)
    if (counts.has(leader)) counts.set(leader, countOf(leader) + count);
  const warming: LeaderMove[] = [];
  const after = leaderships.map((leadership): Leadership => {
    const { group, leader: from, candidates } = leadership;
    const warm = tierOf(from) === "cold" ? candidates.filter((node) => counts.has(node)) : [];
    const to = lowest(warm, (node) => [countOf(node)]);
    if (to === undefined) return leadership;
    if (warming.length < limit) warming.push({ group, from, to, gainer: to, most: 0, fewest: countOf(to) });
    counts.set(to, countOf(to) + 1);
    return { group, leader: to, candidates: [] };
  });
  const moves = [warming];
  for (const tier of tiers) moves.push(yield* leaderMovesInSteps(nodesIn(tier), after, limit));
  return moves.flat();
}
