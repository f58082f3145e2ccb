import { isVacancy, type NodeId } from "#proto";
import { isOn, selectSample } from "../model/cohorts.ts";
import { deadNodes, type Model, nameOf } from "../model/model.ts";
import type { Steps } from "../model/steps.ts";
import { beginMoves } from "../operators/create.ts";
import { MoveLimiter } from "../operators/move-limiter.ts";
import { layoutInSteps } from "../planner/build-layout.ts";
import type { Layout, ReplicaMove } from "../planner/layout.ts";
import { lowest } from "../planner/rank.ts";
import { evacuateInSteps } from "../planner/replica-moves.ts";
import type { Command } from "../state/commands.ts";

/** A node takes over copies from a busy one up to this multiple of the mean load of the possible targets. */
const overflowLoadMax = 1.25;

/** Rebuilds the replicas of dead nodes on other nodes. It runs even if `rebalance_enabled` is off. */
export function* checkRepair(model: Model): Steps<Command[]> {
  const dead = deadNodes(model);
  if (dead.size === 0) return [];
  const selection = selectSample(model, isOn([...dead]));
  const options = { background: true, leaving: dead, select: () => selection };
  for (const work of ["repairedReplica", "lastResortReplica"] as const) {
    const layout = yield* layoutInSteps(model, { ...options, work });
    yield;
    const { moves, stuck } = yield* evacuateInSteps(layout, dead);
    if (moves.length > 0 || stuck.length === 0)
      return beginRepairs(model, yield* overflow(model, layout, moves));
  }
  return [];
}

/**
 * Gives idle nodes the moves that would wait for more than one round of copies at their targets. An empty
 * node is the best target for every replica, and would otherwise limit the whole repair to its own speed.
 * Balancing later copies the surplus again, when no shard lacks a replica (R107).
 * @param layout - the layout after `moves`
 * @returns all moves in their order, some with another target
 */
function* overflow(model: Model, layout: Layout, moves: readonly ReplicaMove[]): Steps<ReplicaMove[]> {
  const limiter = new MoveLimiter(model);
  const queued = new Map<NodeId, number>();
  const late: ReplicaMove[] = [];
  for (const move of moves) {
    const ahead = queued.get(move.to) ?? 0;
    if (ahead >= model.settings.max_concurrent_moves) late.push(move);
    else if (limiter.has(move)) limiter.take(move);
    else queued.set(move.to, ahead + 1);
  }
  const [first] = late;
  if (first === undefined) return [...moves];
  const idle = new Set([...layout.nodes.keys()].filter((to) => limiter.has({ ...first, to })));
  const redirected = new Map<ReplicaMove, ReplicaMove>();
  for (const move of late) {
    yield;
    const to = substituteFor(layout, move, idle);
    if (to === undefined) continue;
    layout.move({ shard: move.shard, from: move.to, to });
    const substitute = { ...move, to };
    redirected.set(move, substitute);
    limiter.take(substitute);
    if (!limiter.has(substitute)) idle.delete(to);
  }
  return moves.map((move) => redirected.get(move) ?? move);
}

/** Chooses an idle node that is as good as the planned target in everything but its load. */
function substituteFor(layout: Layout, move: ReplicaMove, idle: ReadonlySet<NodeId>): NodeId | undefined {
  const shard = layout.shards.get(move.shard);
  if (shard === undefined || shard.receiver !== undefined) return undefined;
  const conflictsMax = layout.conflicts(layout.on(shard.id));
  const equals = layout
    .targetsFor(shard.id, move.to)
    .filter(
      ({ node, conflicts }) => conflicts <= conflictsMax && layout.tierOf(node) === layout.tierOf(move.to),
    )
    .map(({ node }) => node);
  if (!equals.some((node) => idle.has(node))) return undefined;
  const loadMax = overflowLoadOf(layout, equals);
  // The shard's other planned moves start later, so R60 must also hold without them.
  const others = shard.on.filter((node) => node !== move.from);
  const candidates = equals
    .filter((node) => idle.has(node) && shard.left?.includes(node) !== true)
    .filter((node) => layout.load(node) + layout.share(shard, node) <= loadMax)
    .filter((node) => layout.allowsMove(shard, move.to, node) && layout.allowsHost(node, others));
  return lowest(candidates, (node) => [layout.load(node)]);
}

/** The load up to which one of these equally good targets takes over the copies of a busy one. */
export function overflowLoadOf(layout: Layout, targets: readonly NodeId[]): number {
  return (overflowLoadMax * targets.reduce((sum, node) => sum + layout.load(node), 0)) / targets.length;
}

function beginRepairs(model: Model, moves: readonly ReplicaMove[]): Command[] {
  return beginMoves(model, moves, "repair", ({ shard, from, to }) => {
    const fate = model.nodes.has(from) ? "is down" : "was deleted";
    const why = isVacancy(from) ? "a voter is vacant" : `${nameOf(model, from)} ${fate}`;
    return `${why}: rebuild its replica of shard ${shard} on ${nameOf(model, to)}`;
  });
}
