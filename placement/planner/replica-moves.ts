import type { GroupId, NodeId } from "#proto";
import type { Layout, LayoutShard, ReplicaMove } from "./layout.ts";

/**
 * A move needs a load difference of at least this fraction of the replica's shares on both nodes together. With
 * much less, the move would only swap the two loads and could be planned back. It is below 1 because sizes are
 * estimates, accurate to a tenth.
 */
const minimumGain = 0.9;
/** Background balancing ignores load differences below this fraction of the mean load. */
export const backgroundTolerance = 0.05;

/**
 * Plans moves from the most loaded nodes to the least loaded ones, and applies them to `layout`. Each move lowers
 * the sum of squared loads, so the algorithm terminates and a second plan is empty. No move adds a failure domain
 * conflict.
 * @param tolerance - differences below this fraction of the mean load are ignored
 * @param limit - the maximum number of moves
 */
export function planReplicaBalance(layout: Layout, tolerance: number, limit: number): ReplicaMove[] {
  const moves: ReplicaMove[] = [];
  const arrived = new Map<GroupId, Set<NodeId>>();
  while (moves.length < limit) {
    const move = nextMove(layout, tolerance, arrived);
    if (move === undefined) break;
    moves.push(layout.move(move));
    const nodes = arrived.get(move.shard) ?? new Set();
    arrived.set(move.shard, nodes.add(move.to));
  }
  return moves;
}

type Move = Pick<ReplicaMove, "shard" | "from" | "to">;

function nextMove(
  layout: Layout,
  tolerance: number,
  arrived: ReadonlyMap<GroupId, ReadonlySet<NodeId>>,
): Move | undefined {
  // A node that accepts no replicas is not a source either. Other checkers drain or empty it.
  const nodes = [...layout.nodes.values()].filter((node) => node.acceptsReplicas).map((node) => node.id);
  const byLoad = nodes.sort((a, b) => layout.load(b) - layout.load(a) || a - b);
  const mean = byLoad.reduce((sum, node) => sum + layout.load(node), 0) / Math.max(1, byLoad.length);
  for (const from of byLoad) {
    for (const to of [...byLoad].reverse()) {
      const difference = layout.load(from) - layout.load(to);
      if (difference <= 0 || difference < tolerance * mean) break;
      const shard = pick(layout, from, to, difference, arrived);
      if (shard !== undefined) return { shard: shard.id, from, to };
    }
  }
  return undefined;
}

/**
 * Picks the replica to move from `from` to `to`: a follower if possible, then the one that best balances the two
 * nodes.
 */
function pick(
  layout: Layout,
  from: NodeId,
  to: NodeId,
  difference: number,
  arrived: ReadonlyMap<GroupId, ReadonlySet<NodeId>>,
): LayoutShard | undefined {
  let best: { shard: LayoutShard; rest: number; leads: boolean } | undefined;
  for (const id of layout.held(from)) {
    const shard = layout.shards.get(id);
    if (shard?.movable !== true || !layout.fits(shard, to) || arrived.get(id)?.has(from)) continue;
    const rest = difference - layout.share(shard, from) - layout.share(shard, to);
    if (difference < minimumGain * (layout.share(shard, from) + layout.share(shard, to))) continue;
    if (layout.conflictsAfter(id, from, to) > layout.conflicts(layout.on(id))) continue;
    const leads = shard.leader === from;
    const better =
      best === undefined ||
      Number(leads) < Number(best.leads) ||
      (leads === best.leads && Math.abs(rest) < Math.abs(best.rest)) ||
      (leads === best.leads && Math.abs(rest) === Math.abs(best.rest) && id < best.shard.id);
    if (better) best = { shard, rest, leads };
  }
  return best?.shard;
}

/** Plans moves that separate replicas which share a zone or host, and applies them to `layout`. */
export function planSeparation(layout: Layout, limit: number): ReplicaMove[] {
  const moves: ReplicaMove[] = [];
  for (const shard of layout.shards.values()) {
    while (moves.length < limit && shard.movable) {
      const before = layout.conflicts(layout.on(shard.id));
      if (before === 0) break;
      const best = bestSeparation(layout, shard, before);
      if (best === undefined) break;
      moves.push(layout.move(best));
    }
  }
  return moves;
}

function bestSeparation(layout: Layout, shard: LayoutShard, before: number): Move | undefined {
  let best: { move: Move; conflicts: number } | undefined;
  for (const from of layout.on(shard.id)) {
    const to = layout.bestFor(shard, from);
    if (to === undefined) continue;
    const conflicts = layout.conflictsAfter(shard.id, from, to);
    if (conflicts < before && (best === undefined || conflicts < best.conflicts)) {
      best = { move: { shard: shard.id, from, to }, conflicts };
    }
  }
  return best?.move;
}

export interface Evacuation {
  readonly moves: readonly ReplicaMove[];
  /** The replicas for which no target exists. */
  readonly stuck: readonly { readonly shard: LayoutShard; readonly from: NodeId }[];
}

/** Plans moves of every replica off these nodes, and applies them to `layout`. */
export function evacuate(
  layout: Layout,
  leaving: ReadonlySet<NodeId>,
  limit: number = Number.POSITIVE_INFINITY,
): Evacuation {
  const moves: ReplicaMove[] = [];
  const stuck: { shard: LayoutShard; from: NodeId }[] = [];
  for (const shard of layout.shards.values()) {
    for (const from of layout.on(shard.id)) {
      if (!leaving.has(from) || moves.length >= limit) continue;
      const to = shard.movable ? layout.bestFor(shard, from) : undefined;
      if (to === undefined) stuck.push({ shard, from });
      else moves.push(layout.move({ shard: shard.id, from, to }));
    }
  }
  return { moves, stuck };
}
