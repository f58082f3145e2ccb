/**
 * Plans the moves that bring every shard into one copyset.
 * @module
 */
import type { NodeId } from "#proto";
import { type Steps, visitInSteps } from "../model/steps.ts";
import type { Layout, LayoutShard, ReplicaMove } from "./layout.ts";
import { lowest } from "./rank.ts";
import { balanceInSteps, isUseful } from "./replica-moves.ts";

/**
 * Without new nodes, regrouping must leave at most this fraction of the pairs of peers. Repeated plans
 * therefore converge.
 */
const pairsFractionMax = 0.8;
/** The moves that even out what regrouping leaves. Each is slow to find; later balancing does the rest. */
const correctionsMax = 32;

/** Estimates the replicas that the empty nodes with room receive in any balanced layout. */
export function replicasForEmptyNodes(layout: Layout): number {
  const nodes = [...layout.nodes.values()].filter((node) => node.acceptsReplicas);
  const replicas = nodes.reduce((sum, { id }) => sum + layout.held(id).size, 0);
  const perWeight = replicas / nodes.reduce((sum, { weight }) => sum + weight, 0);
  const holders = nodes.filter(({ id }) => layout.held(id).size > 0);
  const empty = nodes.filter(
    ({ id }) => layout.held(id).size === 0 && holders.some((holder) => layout.hasRoom(holder.id, id)),
  );
  return empty.reduce((sum, { weight }) => sum + Math.floor(perWeight * weight), 0);
}

/**
 * Plans moves that leave the nodes balanced and the shards in copysets, and applies them to `layout`. No move
 * adds a failure domain conflict, and no replica moves twice. It takes a few passes over the shards, because
 * it runs on the placement leader's only thread.
 * @returns no moves if no node is empty and regrouping would save few pairs of peers
 */
export function* regroupInSteps(layout: Layout): Steps<ReplicaMove[]> {
  yield* layout.index();
  if (layout.copysets.length < 2) return [];
  yield;
  const draft = layout.copy();
  yield;
  const homes = yield* chooseHomes(layout);
  for (const [shard, home] of homes) {
    yield;
    moveInto(draft, shard, home);
  }
  yield* visitInSteps(homes, ([shard, home]) => balanceWithin(draft, shard, home));
  yield* balanceInSteps(draft, 0, correctionsMax);
  const savesPeers = draft.peers().pairs <= pairsFractionMax * layout.peers().pairs;
  if (!savesPeers && replicasForEmptyNodes(layout) === 0) return [];
  const moves: ReplicaMove[] = [];
  yield* visitInSteps(layout.shards.values(), (shard) =>
    moves.push(...moveTo(layout, shard, draft.on(shard.id))),
  );
  return moves;
}

interface Home {
  readonly nodes: readonly NodeId[];
  readonly weight: number;
  cost: number;
}

/**
 * Gives each copyset its share of the shards by weight, and prefers the shards of which it holds the most
 * replicas.
 */
function* chooseHomes(layout: Layout): Steps<Map<LayoutShard, readonly NodeId[]>> {
  const homes = layout.copysets.map((nodes): Home => {
    const weight = nodes.reduce((sum, node) => sum + (layout.nodes.get(node)?.weight ?? 0), 0);
    return { nodes, weight, cost: 0 };
  });
  const costOf = (shard: LayoutShard): number => layout.costOf(shard) * shard.on.length;
  const shards = [...layout.shards.values()].sort((a, b) => costOf(b) - costOf(a));
  yield;
  const meanLoad =
    shards.reduce((sum, shard) => sum + costOf(shard), 0) /
    homes.reduce((sum, { weight }) => sum + weight, 0);
  const chosen = new Map<LayoutShard, readonly NodeId[]>();
  const assign = (shard: LayoutShard, home: Home): void => {
    chosen.set(shard, home.nodes);
    home.cost += costOf(shard);
  };
  const held = (shard: LayoutShard, home: Home): number =>
    layout.on(shard.id).filter((node) => home.nodes.includes(node)).length;
  const homeOf = new Map(homes.flatMap((home) => home.nodes.map((node) => [node, home] as const)));
  const offers: { shard: LayoutShard; home: Home; held: number }[] = [];
  yield* visitInSteps(shards, (shard) => {
    for (const home of new Set(layout.on(shard.id).flatMap((node) => homeOf.get(node) ?? [])))
      offers.push({ shard, home, held: held(shard, home) });
  });
  offers.sort((a, b) => Number(a.shard.movable) - Number(b.shard.movable) || b.held - a.held);
  yield;
  yield* visitInSteps(offers, ({ shard, home }) => {
    // The small addition absorbs rounding errors.
    const hasShare = home.cost + costOf(shard) <= meanLoad * home.weight + 1e-6;
    if (!chosen.has(shard) && (hasShare || !shard.movable)) assign(shard, home);
  });
  for (const shard of shards) {
    if (chosen.has(shard)) continue;
    yield;
    const home = lowest(homes, (each) => [(each.cost + costOf(shard)) / each.weight, -held(shard, each)]);
    if (home !== undefined) assign(shard, home);
  }
  return chosen;
}

function moveInto(layout: Layout, shard: LayoutShard, home: readonly NodeId[]): void {
  while (shard.movable) {
    const on = layout.on(shard.id);
    const moves = on
      // Replicas on nodes that accept none are left to repair and decommissioning.
      .filter((from) => !home.includes(from) && layout.nodes.get(from)?.acceptsReplicas === true)
      .flatMap((from) => home.map((to) => ({ shard: shard.id, from, to })))
      .filter(({ from, to }) => layout.allowsMove(shard, from, to));
    const move = lowest(moves, ({ to }) => [layout.load(to) + layout.share(shard, to)]);
    if (move === undefined) return;
    layout.move(move);
  }
}

/** Moves replicas of the shard from the most loaded nodes of its copyset to the least loaded ones. */
function balanceWithin(layout: Layout, shard: LayoutShard, home: readonly NodeId[]): void {
  if (!shard.movable || home.length <= shard.on.length) return;
  for (const to of home.toSorted((a, b) => layout.load(a) - layout.load(b))) {
    const sources = layout
      .on(shard.id)
      .filter((from) => home.includes(from) && isUseful(layout, shard, from, to));
    const from = lowest(sources, (node) => [-layout.load(node)]);
    if (from !== undefined) layout.move({ shard: shard.id, from, to });
  }
}

/** Moves the shard directly to these nodes. A replica stays in its zone or host where possible (R60). */
function moveTo(layout: Layout, shard: LayoutShard, wanted: readonly NodeId[]): ReplicaMove[] {
  const moves: ReplicaMove[] = [];
  for (;;) {
    const on = layout.on(shard.id);
    const possible = on
      .filter((from) => !wanted.includes(from))
      .flatMap((from) => wanted.map((to) => ({ shard: shard.id, from, to })))
      .filter(({ from, to }) => layout.allowsMove(shard, from, to));
    const move = lowest(possible, ({ from, to }) => [
      -layout.conflicts([from, to]),
      Number(from === shard.leader),
    ]);
    if (move === undefined) return moves;
    moves.push(layout.move(move));
  }
}
