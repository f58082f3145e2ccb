import type { NodeId } from "#proto";
import { plural } from "#runtime";
import { newTask } from "../checkers/jobs.ts";
import { recentRebalances } from "../model/cooldowns.ts";
import { type Model, nameOf } from "../model/model.ts";
import type { Steps } from "../model/steps.ts";
import { layoutInSteps } from "../planner/build-layout.ts";
import type { Layout, ReplicaMove } from "../planner/layout.ts";
import { regroupInSteps, replicasForEmptyNodes } from "../planner/regroup.ts";
import type { Command } from "../state/commands.ts";
import type { Task } from "../state/records.ts";

/** Regrouping starts by itself only if it needs at most this multiple of the moves that balancing needs. */
const movesFactorMax = 4;
/** It copies at most this share more than the new nodes receive. Later balancing may add a little. */
const extraShareMax = 0.15;
/** This much is always worth copying, so that a cluster without data forms copysets in any order of joins. */
const negligibleBytes = 1024 * 1024;
/** A job's row holds all its tasks, and is written again for each. */
const tasksMax = 4_000;
/** No repair is planned while a regrouping is, which would take seconds with more shards than this. */
const shardsMax = 10_000;
/** A failed or cancelled rebalance is not followed by another for this long. */
const cooldownMs = 600_000;

/**
 * Whether the cluster is large enough for several copysets, and has a node that could take replicas but holds
 * none.
 */
export function hasEmptyNode(layout: Layout): boolean {
  return replicasForEmptyNodes(layout) > 0 && layout.copysets.length > 1;
}

/**
 * Fills new nodes with one rebalance job that keeps the shards in copysets. Single moves would take replicas
 * from all nodes, and make the new node a peer of each. A cluster without a new node is regrouped only on
 * request, and so is one in which that would copy much more (ADR 26).
 */
export function* regroupForNewNodes(model: Model): Steps<readonly Command[]> {
  if (model.shards.size > shardsMax || hasAbandonedRebalance(model)) return [];
  const layout = yield* layoutInSteps(model, { background: false, pinMismatched: true });
  yield* layout.index();
  const needed = layout.eachTier().reduce((sum, tier) => sum + replicasForEmptyNodes(tier), 0);
  const empty = new Set([...layout.nodes.keys()].filter((node) => layout.held(node).size === 0));
  const movesMax = Math.min(tasksMax, movesFactorMax * needed);
  const moves = yield* layout.planEachTier(function* (tier) {
    return hasEmptyNode(tier) ? yield* regroupInSteps(tier) : [];
  });
  if (moves.length === 0 || moves.length > movesMax || !isCheap(empty, moves)) return [];
  const tasks = moves.map(
    (move): Task => ({ ...move, ...newTask, action: "move", reason: regroupReason(model, layout, move) }),
  );
  const reason = `nodes have joined: move ${plural(tasks.length, "replica")} to balance them in ${plural(layout.copysets.length, "copyset")}`;
  return [{ name: "job.begin", job: { kind: "rebalance", reason, shards: [], total: tasks.length, tasks } }];
}

/** Whether the moves between the old nodes are few beside those that fill the new ones. */
function isCheap(empty: ReadonlySet<NodeId>, moves: readonly ReplicaMove[]): boolean {
  let neededBytes = 0;
  let extraBytes = 0;
  for (const { to, bytes } of moves) {
    if (empty.has(to)) neededBytes += bytes;
    else extraBytes += bytes;
  }
  return extraBytes <= Math.max(negligibleBytes, extraShareMax * neededBytes);
}

function hasAbandonedRebalance(model: Model): boolean {
  return recentRebalances(model, cooldownMs).some((job) => job.trigger === undefined && job.state !== "done");
}

export function regroupReason(model: Model, layout: Layout, { shard, from, to }: ReplicaMove): string {
  const names = layout.copysetOf(to).map((node) => nameOf(model, node));
  return `shard ${shard} joins the copyset ${names.join(", ")}: move a replica from ${nameOf(model, from)} to ${nameOf(model, to)}`;
}
