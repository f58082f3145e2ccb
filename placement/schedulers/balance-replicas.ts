import { isBalancingPaused } from "../checkers/jobs.ts";
import { selectOn, selectSample } from "../model/cohorts.ts";
import { recentOperations } from "../model/cooldowns.ts";
import { areNodesStarting } from "../model/eligibility.ts";
import {
  type Checker,
  canHaveLeader,
  type GroupModel,
  isStaying,
  type Model,
  type NodeModel,
  nameOf,
  unsteadyShards,
} from "../model/model.ts";
import type { Steps } from "../model/steps.ts";
import { beginMoves } from "../operators/create.ts";
import { buildLayout } from "../planner/build-layout.ts";
import { fullness, fullnessOf, isNearlyFull, spaceOf } from "../planner/disks.ts";
import type { Layout, ReplicaMove } from "../planner/layout.ts";
import {
  backgroundTolerance,
  balanceInSteps,
  planRelief,
  planSeparation,
  separateInSteps,
} from "../planner/replica-moves.ts";
import type { Command } from "../state/commands.ts";
import { hasEmptyNode, regroupForNewNodes } from "./regroup.ts";
import { dueTierMoves } from "./tiers.ts";

/**
 * The maximum number of moves planned in one pass. Moves that exceed the concurrency limit are planned again
 * later.
 */
const movesPerPass = 32;

/** Separates replicas that share a zone or host, if a better node exists. */
export const separateReplicas: Checker = (model) => {
  if (isBalancingPaused(model) || !anyLabels(model)) return [];
  const moves = planSeparation(
    buildLayout(model, { background: true, pinMismatched: true, select: selectSample }),
    movesPerPass,
  );
  return beginMoves(model, moves, "move_replica", (move) => separationReason(model, move));
};

function anyLabels(model: Model): boolean {
  return [...model.nodes.values()].some(({ row }) => Object.keys(row.labels).length > 0);
}

export function separationReason(model: Model, { shard, from, to }: ReplicaMove): string {
  return `replicas of shard ${shard} share a zone or host: move one from ${nameOf(model, from)} to ${nameOf(model, to)}`;
}

/** The delay between two moves off a full disk. The space is freed only after RocksDB compacts its files. */
const evacuationCooldownMs = 30_000;
/** A disk that other data has filled gains nothing from losing replicas below this share of its size. */
const reliefShareMin = 0.01;

/** Moves replicas off full disks, one at a time per node (R39). It does not wait for jobs. */
export const evacuateFullDisks: Checker = (model) => {
  if (!model.settings.rebalance_enabled) return [];
  const nodes = [...model.nodes.values()].filter(
    ({ liveness, row }) => liveness === "up" && isStaying(row.membership),
  );
  const isRoomLeft = nodes.some((node) => node.usable && !isNearlyFull(node));
  const sources = nodes.filter((node) => isLowOnSpace(node) || (isRoomLeft && isFullOfReplicas(node)));
  const full = new Map(sources.map((node) => [node.row.id, node]));
  for (const [id, node] of full) if (wasSource(model, node, evacuationCooldownMs)) full.delete(id);
  if (full.size === 0) return [];
  const layout = buildLayout(model, { background: true, select: (all) => selectOn(all, [...full.keys()]) });
  const moves = [...full].flatMap(([id, node]) => planRelief(layout, id, isLowOnSpace(node)) ?? []);
  return beginMoves(
    model,
    moves,
    "move_replica",
    ({ shard, from, to }) =>
      `${nameOf(model, from)} is low on disk space: move its replica of shard ${shard} to ${nameOf(model, to)}`,
  );
};

/** Whether a move off the node is running, or has ended within this time. */
function wasSource(model: Model, node: NodeModel, withinMs: number): boolean {
  return recentOperations(model, "replicas", withinMs).some(({ row }) => row.move?.from === node.row.id);
}

/** False for a full disk whose replicas have no target, so that it does not hold up balancing. */
function isBeingRelieved(model: Model, node: NodeModel): boolean {
  return (isLowOnSpace(node) || isFullOfReplicas(node)) && wasSource(model, node, 2 * evacuationCooldownMs);
}

function isLowOnSpace({ reported }: NodeModel): boolean {
  return reported?.ailment === "low_space" || reported?.ailment === "no_space";
}

function isFullOfReplicas(node: NodeModel): boolean {
  const { bytes = 0, diskTotalBytes = 0 } = node.reported ?? {};
  return fullnessOf(spaceOf(node)) >= fullness.full && bytes >= reliefShareMin * diskTotalBytes;
}

/** Balances replicas by count, size and node weight, within each tier. A balanced cluster gets no moves. */
export function* balanceReplicas(model: Model): Steps<readonly Command[]> {
  if (isBalancingPaused(model)) return [];
  const staying = [...model.nodes.values()].filter(({ row }) => isStaying(row.membership));
  // A suspect node may return, which would make any balancing without it wasted work.
  if (staying.some((node) => node.liveness === "suspect")) return [];
  if (unsteadyShards(model).some((shard) => isChangingLeader(model, shard))) return [];
  // Balancing could move a replica that is about to leave its tier, and would delay that move.
  if (dueTierMoves(model).length > 0) return [];
  // A shard leaves a full disk first. Another move of it could take the target that this needs.
  const pinOn = new Set(staying.filter((node) => isBeingRelieved(model, node)).map(({ row }) => row.id));
  const layout = buildLayout(model, { background: true, pinMismatched: true, pinOn, select: selectSample });
  yield;
  // A separation has few choices of nodes, and changes their loads. Balancing follows the last one.
  if (anyLabels(model) && (yield* separateInSteps(layout, 1)).length > 0) return [];
  const before = holdingsOf(layout);
  const hasNewNode = layout.eachTier().some(hasEmptyNode);
  const moves = yield* layout.planEachTier((tier) => balanceInSteps(tier, backgroundTolerance, movesPerPass));
  if (hasNewNode && moves.length > 0) {
    if (areNodesStarting(model)) return [];
    const job = yield* regroupForNewNodes(model);
    if (job.length > 0) return job;
  }
  return beginMoves(model, independentMoves(moves), "move_replica", (move) =>
    replicaBalanceReason(model, move, before),
  );
}

/** No leader reports such a shard's size for a moment, so a plan would rest on an assumed size. */
function isChangingLeader(model: Model, shard: GroupModel): boolean {
  return shard.lead === undefined && shard.operation !== undefined && canHaveLeader(model, shard);
}

/**
 * Omits the moves that rely on an earlier one: those from a node that it fills, or to a node that it
 * relieves. The earlier move may have to wait, and the next plan would then undo the later one.
 */
function independentMoves(moves: readonly ReplicaMove[]): ReplicaMove[] {
  return moves.filter(
    (move, at) => !moves.slice(0, at).some(({ from, to }) => to === move.from || from === move.to),
  );
}

/**
 * What each node that accepts replicas holds, by count and size and relative to its weight, as a multiple of
 * the mean of its tier.
 */
export function holdingsOf(layout: Layout): Map<number, number> {
  const holdings = new Map<number, number>();
  for (const tier of layout.eachTier()) {
    const nodes = [...tier.nodes.values()].filter((node) => node.acceptsReplicas);
    const mean = nodes.reduce((sum, { id }) => sum + tier.load(id), 0) / nodes.length;
    for (const { id } of nodes) holdings.set(id, mean === 0 ? 0 : tier.load(id) / mean);
  }
  return holdings;
}

export function replicaBalanceReason(
  model: Model,
  { from, to }: ReplicaMove,
  holdings: ReadonlyMap<number, number>,
): string {
  const percent = (node: number): string => `${Math.round(100 * (holdings.get(node) ?? 0))} %`;
  return `replicas are unbalanced: ${nameOf(model, from)} holds ${percent(from)} of its share, and ${nameOf(model, to)} ${percent(to)}`;
}
