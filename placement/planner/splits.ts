/** Chooses the splits without which moves cannot balance the nodes. @module */
import type { GroupId, NodeId } from "#proto";
import type { Steps } from "../model/steps.ts";
import { Layout, type LayoutShard, spread } from "./layout.ts";
import { type Leadership, leaderMoves } from "./leader-moves.ts";
import { lowest } from "./rank.ts";
import { regroupInSteps } from "./regroup.ts";
import { balanceInSteps, separateInSteps } from "./replica-moves.ts";

/** With this many equal shards for each node, the leader counts differ by at most `imbalanceMax`. */
const partsPerNodeMax = 4;
/** Nodes count as balanced up to this imbalance. */
export const imbalanceMax: number = 1 / partsPerNodeMax;
/** More splits are chosen only if they lower the imbalance by this much. */
const gainMin = 0.1;
/** Each candidate is a whole plan. A tier with more shards has enough of them for any number of nodes. */
const shardsMax = 2_000;
/** A tier with more nodes tries only the finest candidate, because each one stalls the leader (R13). */
const searchNodesMax = 24;

/** The number of parts of each shard to split. */
export type Splits = ReadonlyMap<GroupId, number>;

export interface Divisibility {
  /** The most parts that a shard can have. It is 1 if the shard cannot be split. */
  readonly waysMax: (shard: GroupId) => number;
  /** An internal shard counts in the balance, but gives its nodes no share of the users' requests. */
  readonly isInternal: (shard: GroupId) => boolean;
}

/**
 * Returns the splits after which moves balance the tier, or none if splits gain little. Each candidate
 * raises the number of shards to a multiple of the number of nodes, which can then lead equally many.
 * @param tier - the layout of one tier, after the moves that are possible without a split
 */
export function* planSplits(tier: Layout, { waysMax, isInternal }: Divisibility): Steps<Splits> {
  const nodes = [...tier.nodes.values()].filter((node) => node.acceptsReplicas).length;
  let best: Splits = new Map();
  if (nodes < 2 || tier.shards.size === 0 || tier.shards.size > shardsMax) return best;
  const internal = [...tier.shards.keys()].filter(isInternal).length;
  const scoreOf = (layout: Layout): number => {
    const idleNodes = Math.max(0, nodes - (layout.shards.size - internal));
    return Math.max(layout.imbalance(), bestLeaderSpread(layout)) + idleNodes;
  };
  let bestScore = scoreOf(tier);
  const firstRound = nodes > searchNodesMax ? partsPerNodeMax : 1;
  for (let round = firstRound; round <= partsPerNodeMax && bestScore > imbalanceMax; round++) {
    const added = round * nodes - (tier.shards.size % nodes);
    const splits = apportion(tier, added, nodes * partsPerNodeMax, waysMax);
    if (splits.size === 0) break;
    const layout = yield* balancedAfter(tier, splits);
    const score = scoreOf(layout);
    if (score <= bestScore - gainMin) {
      best = splits;
      bestScore = score;
    }
    const isExhausted = layout.shards.size < tier.shards.size + added;
    if (isExhausted) break;
  }
  return best;
}

/**
 * Adds each further part to the shard with the largest parts. A part of at most 1 / `partsMax` of the tier is
 * not divided, so repeated rebalances stop splitting.
 */
function apportion(tier: Layout, added: number, partsMax: number, waysMax: Divisibility["waysMax"]): Splits {
  const splits = new Map<GroupId, number>();
  const waysOf = ({ id }: LayoutShard): number => splits.get(id) ?? 1;
  // The additional byte lets the empty shards of a hash keyspace take turns.
  const partBytes = (shard: LayoutShard): number => (shard.bytes + 1) / waysOf(shard);
  let divisible = [...tier.shards.values()];
  const partBytesMin = divisible.reduce((sum, shard) => sum + partBytes(shard), 0) / partsMax;
  for (let part = 0; part < added; part++) {
    divisible = divisible.filter((one) => partBytes(one) > partBytesMin && waysOf(one) < waysMax(one.id));
    const largest = lowest(divisible, (shard) => [-partBytes(shard), shard.id]);
    if (largest === undefined) break;
    splits.set(largest.id, waysOf(largest) + 1);
  }
  return splits;
}

function* balancedAfter(tier: Layout, splits: Splits): Steps<Layout> {
  const parts = [...tier.shards.values()].flatMap((shard) => {
    const ways = splits.get(shard.id) ?? 1;
    return Array.from({ length: ways }, () => ({ ...shard, bytes: shard.bytes / ways }));
  });
  const numbered = parts.map((part, at) => ({ ...part, id: at + 1 }));
  const layout = new Layout([...tier.nodes.values()], numbered);
  yield* separateInSteps(layout, Number.POSITIVE_INFINITY);
  yield* regroupInSteps(layout);
  yield* balanceInSteps(layout, 0, Number.POSITIVE_INFINITY);
  return layout;
}

/** The spread of the leader counts after they are balanced. Copysets with unequal shards keep some. */
function bestLeaderSpread(layout: Layout): number {
  const nodes = [...layout.nodes.values()].filter((node) => node.acceptsReplicas).map((node) => node.id);
  const counts = new Map(nodes.map((node) => [node, 0]));
  const add = (node: NodeId, leaders: number): void =>
    void counts.set(node, (counts.get(node) ?? 0) + leaders);
  const leaderships: Leadership[] = [];
  for (const group of layout.shards.keys()) {
    const voters = layout.on(group).filter((node) => counts.has(node));
    const leader = lowest(voters, (node) => [counts.get(node) ?? 0]);
    if (leader === undefined) continue;
    add(leader, 1);
    leaderships.push({ group, leader, candidates: voters.filter((node) => node !== leader) });
  }
  for (const { from, to } of leaderMoves(nodes, leaderships, Number.POSITIVE_INFINITY)) {
    add(from, -1);
    add(to, 1);
  }
  return spread([...counts.values()]);
}
