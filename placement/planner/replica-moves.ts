import type { GroupId, NodeId } from "#proto";
import { complete, type Steps, visitInSteps } from "../model/steps.ts";
import { isSameDisk } from "./disks.ts";
import type { Layout, LayoutShard, ReplicaMove } from "./layout.ts";
import { compareRanks, lowest } from "./rank.ts";

/**
 * A move needs a load difference of at least this fraction of the replica's shares on both nodes together.
 * With much less, the move would only swap the two loads and could be planned back. It is below 1 because
 * sizes are estimates, accurate to a tenth.
 */
const minimumGain = 0.9;
/** Background balancing ignores load differences below this fraction of the mean load. */
export const backgroundTolerance = 0.05;

/**
 * Plans moves from the most loaded nodes to the least loaded ones, and applies them to `layout`. Each move
 * lowers the sum of squared loads, so the algorithm terminates and a second plan is empty. No move adds a
 * failure domain conflict.
 * @param tolerance - differences below this fraction of the mean load are ignored
 * @param limit - the maximum number of moves
 */
export function* balanceInSteps(layout: Layout, tolerance: number, limit: number): Steps<ReplicaMove[]> {
  const moves: ReplicaMove[] = [];
  const arrived = new Map<GroupId, Set<NodeId>>();
  yield* layout.index();
  while (moves.length < limit) {
    const move = yield* nextMove(layout, tolerance, arrived);
    if (move === undefined) break;
    moves.push(layout.move(move));
    const nodes = arrived.get(move.shard) ?? new Set();
    arrived.set(move.shard, nodes.add(move.to));
  }
  return moves;
}

type Move = Pick<ReplicaMove, "shard" | "from" | "to">;
/** The nodes that have received a replica of each shard in this plan. */
type Arrived = ReadonlyMap<GroupId, ReadonlySet<NodeId>>;

function* nextMove(layout: Layout, tolerance: number, arrived: Arrived): Steps<Move | undefined> {
  // A node that accepts no replicas is not a source either. Other checkers drain or empty it.
  const nodes = [...layout.nodes.values()].filter((node) => node.acceptsReplicas).map((node) => node.id);
  const byLoad = nodes.sort((a, b) => layout.load(b) - layout.load(a) || a - b);
  const mean = byLoad.reduce((sum, node) => sum + layout.load(node), 0) / Math.max(1, byLoad.length);
  const differenceMin = tolerance * mean;
  const targets = byLoad.toReversed().map((to) => ({ to, load: layout.load(to) }));
  for (const from of byLoad) {
    yield;
    const fromLoad = layout.load(from);
    if (fromLoad - (targets[0]?.load ?? 0) < differenceMin) break;
    const reach = layout.reachOf(from);
    for (const { to, load } of targets) {
      const difference = fromLoad - load;
      if (difference <= 0 || difference < differenceMin) break;
      if (!reach.has(to) || !canGain(layout, from, to)) continue;
      yield;
      const shard = layout.hasRoom(from, to) ? pick(layout, from, to, mean, arrived) : undefined;
      if (shard === undefined) continue;
      const direct = { shard: shard.id, from, to };
      const isAsGood = (other: LayoutShard, move: Move): boolean =>
        !isReturn(other, move.to) && !overshoots(layout, other, move, direct, mean);
      return (yield* gatheringMove(layout, differenceMin, isAsGood, arrived)) ?? direct;
    }
  }
  return undefined;
}

/** If the smallest replica is too large for the difference of the loads, the others need no visit. */
function canGain(layout: Layout, from: NodeId, to: NodeId): boolean {
  const shard = layout.smallestOn(from);
  if (shard === undefined) return false;
  return (
    layout.load(from) - layout.load(to) >= minimumGain * (layout.share(shard, from) + layout.share(shard, to))
  );
}

function isReturn({ left }: LayoutShard, to: NodeId): boolean {
  return left?.includes(to) === true;
}

/** Whether a move takes a node beyond the mean before its turn. A further move would have to correct that. */
function overshoots(
  layout: Layout,
  shard: LayoutShard,
  { from, to }: Move,
  next: Move,
  mean: number,
): boolean {
  const given = layout.share(shard, from);
  const taken = layout.share(shard, to);
  const canGive = layout.load(from) >= Math.min(mean + given, layout.load(next.from)) - given / 4;
  const canTake = layout.load(to) <= Math.max(mean - taken, layout.load(next.to)) + taken / 4;
  return !canGive || !canTake;
}

/** Whether the move is allowed, lowers the sum of squared loads, and saturates no node. */
export function isUseful(
  layout: Layout,
  shard: LayoutShard,
  from: NodeId,
  to: NodeId,
  arrived?: Arrived,
): boolean {
  const difference = layout.load(from) - layout.load(to);
  const shares = layout.share(shard, from) + layout.share(shard, to);
  if (difference < minimumGain * shares) return false;
  // A return needs twice the load on the source. Only an outside change, such as a new weight, causes that.
  if (isReturn(shard, to) && difference < shares + layout.load(to)) return false;
  if (arrived?.get(shard.id)?.has(from) === true || shard.relieved?.includes(to) === true) return false;
  return layout.allowsMove(shard, from, to) && layout.cpu.allowsMove(shard.id, from, to);
}

/**
 * Finds a useful move of a shard that spans copysets, into a copyset that holds another of its replicas. Load
 * then passes between copysets in whole shards. A shard that is still moving counts too: its next move cannot
 * start yet, but planning it keeps a second shard from leaving its copyset instead.
 */
function* gatheringMove(
  layout: Layout,
  differenceMin: number,
  isAsGood: (shard: LayoutShard, move: Move) => boolean,
  arrived: Arrived,
): Steps<Move | undefined> {
  if (layout.copysets.length < 2) return undefined;
  const moves: Move[] = [];
  for (const placement of layout.placements()) {
    if (placement.shards.size === 0) continue;
    placement.gatherings ??= gatheringsOf(layout, placement.on);
    for (const { from, to } of placement.gatherings) {
      if (layout.load(from) - layout.load(to) < differenceMin || !canGain(layout, from, to)) continue;
      yield;
      const shard = [...placement.shards].find(
        (one) =>
          (one.movable || one.isMoving === true) &&
          isAsGood(one, { shard: one.id, from, to }) &&
          isUseful(layout, one, from, to, arrived),
      );
      if (shard !== undefined) moves.push({ shard: shard.id, from, to });
    }
  }
  return lowest(moves, ({ shard, from, to }) => [
    -layout.replicasNear(shard, to, from),
    layout.load(to) - layout.load(from),
    shard,
  ]);
}

/** The moves from one of these nodes into the copyset of another that add no zone or host conflict. */
function gatheringsOf(layout: Layout, on: readonly NodeId[]): Omit<Move, "shard">[] {
  const copysets = [...new Set(on.map((node) => layout.copysetOf(node)))];
  const conflictsMax = layout.conflicts(on);
  return on
    .filter((from) => layout.nodes.get(from)?.acceptsReplicas)
    .flatMap((from) =>
      copysets.flatMap((copyset) => (copyset.includes(from) ? [] : copyset)).map((to) => ({ from, to })),
    )
    .filter(
      ({ from, to }) => !on.includes(to) && layout.conflicts(on.with(on.indexOf(from), to)) <= conflictsMax,
    );
}

/**
 * Picks the replica to move from `from` to `to`: if possible one that has not just left `to`, then a
 * follower, then the one that brings either node closest to the mean. A further move would have to compensate
 * for a larger one.
 */
function pick(
  layout: Layout,
  from: NodeId,
  to: NodeId,
  mean: number,
  arrived: Arrived,
): LayoutShard | undefined {
  let best: { shard: LayoutShard; rank: readonly number[] } | undefined;
  const fromLoad = layout.load(from);
  const toLoad = layout.load(to);
  for (const id of layout.held(from)) {
    const shard = layout.shards.get(id);
    if (shard?.movable !== true) continue;
    const rest = Math.min(
      fromLoad - layout.share(shard, from) - mean,
      mean - toLoad - layout.share(shard, to),
    );
    const rank = [Number(isReturn(shard, to)), Number(shard.leader === from), Math.abs(rest), id];
    // The rank comes first because it is far cheaper.
    if (best !== undefined && compareRanks(rank, best.rank) >= 0) continue;
    if (isUseful(layout, shard, from, to, arrived)) best = { shard, rank };
  }
  return best?.shard;
}

/** Plans moves that separate replicas which share a zone or host, and applies them to `layout`. */
export function planSeparation(layout: Layout, limit: number): ReplicaMove[] {
  return complete(separateInSteps(layout, limit));
}

export function* separateInSteps(layout: Layout, limit: number): Steps<ReplicaMove[]> {
  const moves: ReplicaMove[] = [];
  yield* visitInSteps(layout.shards.values(), (shard) => {
    while (moves.length < limit && shard.movable) {
      if (layout.conflicts(layout.on(shard.id)) === 0) break;
      const best = bestSeparation(layout, shard);
      if (best === undefined) break;
      moves.push(layout.move(best));
    }
  });
  return moves;
}

function bestSeparation(layout: Layout, shard: LayoutShard): Move | undefined {
  let best: { move: Move; conflicts: number } | undefined;
  const before = layout.conflicts(layout.on(shard.id));
  // Of equally good sources the most loaded one gives its replica, or balancing would have to correct that.
  for (const from of layout.on(shard.id).toSorted((a, b) => layout.load(b) - layout.load(a))) {
    const [leastShared] = layout.targetsFor(shard.id, from);
    if (leastShared === undefined || leastShared.conflicts >= before) continue;
    const to = layout.bestFor(shard, from);
    if (to === undefined || !layout.separates(shard, from, to)) continue;
    const conflicts = layout.conflictsAfter(shard.id, from, to);
    if (best === undefined || conflicts < best.conflicts) {
      best = { move: { shard: shard.id, from, to }, conflicts };
    }
  }
  return best?.move;
}

/** The most replicas of a full node for which one plan seeks a target. */
const reliefCandidatesMax = 32;

/**
 * Plans the move of one replica off a full disk, the largest that has a target, and applies it to `layout`.
 * @param isUrgent - accepts any target. Otherwise the move is one that no other planner would undo.
 */
export function planRelief(layout: Layout, from: NodeId, isUrgent: boolean): ReplicaMove | undefined {
  const shards = [...layout.held(from)].flatMap((id) => layout.shards.get(id) ?? []);
  const bySize = shards.filter(({ movable }) => movable).sort((a, b) => b.bytes - a.bytes);
  // The candidates span all sizes, because only small replicas may fit.
  const stride = Math.ceil(bySize.length / reliefCandidatesMax);
  for (const shard of bySize.filter((_, at) => at % stride === 0)) {
    const to = layout.bestFor(shard, from);
    if (to === undefined || (!isUrgent && !relieves(layout, shard, from, to))) continue;
    return layout.move({ shard: shard.id, from, to });
  }
  return undefined;
}

function relieves(layout: Layout, shard: LayoutShard, from: NodeId, to: NodeId): boolean {
  if (isSameDisk(layout.nodes.get(from)?.disk, layout.nodes.get(to)?.disk)) return false;
  return layout.isInTier(shard, to) && layout.allowsMove(shard, from, to);
}

export interface Evacuation {
  readonly moves: readonly ReplicaMove[];
  /** The replicas for which no target exists. */
  readonly stuck: readonly { readonly shard: LayoutShard; readonly from: NodeId }[];
}

/** Plans moves of every replica off these nodes, and applies them to `layout`. */
export function evacuate(layout: Layout, leaving: ReadonlySet<NodeId>): Evacuation {
  return complete(evacuateInSteps(layout, leaving));
}

export function* evacuateInSteps(layout: Layout, leaving: ReadonlySet<NodeId>): Steps<Evacuation> {
  const moves: ReplicaMove[] = [];
  const stuck: { shard: LayoutShard; from: NodeId }[] = [];
  for (const shard of layout.shards.values()) {
    for (const from of layout.on(shard.id)) {
      if (!leaving.has(from)) continue;
      const to = shard.movable ? layout.bestFor(shard, from) : undefined;
      if (to === undefined) stuck.push({ shard, from });
      else moves.push(layout.move({ shard: shard.id, from, to }));
      yield;
    }
  }
  return { moves, stuck };
}
