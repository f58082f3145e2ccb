import type { NodeId } from "#proto";
import { plural } from "#runtime";
import { countShards, selectSample } from "../model/cohorts.ts";
import { type GroupModel, isIdle, isStaying, isVoter, type Model, nameOf } from "../model/model.ts";
import type { Steps } from "../model/steps.ts";
import { beginMove, stepsTo } from "../operators/create.ts";
import { MoveLimiter } from "../operators/move-limiter.ts";
import { layoutInSteps } from "../planner/build-layout.ts";
import { countHosts, needsDistinctHosts } from "../planner/failure-domains.ts";
import type { Layout, LayoutShard } from "../planner/layout.ts";
import { compareRanks, lowest } from "../planner/rank.ts";
import type { Command } from "../state/commands.ts";
import { tierOfShard } from "../state/tiers.ts";
import { overflowLoadOf } from "./repair.ts";

/** A pass ends after this many shards have met `max_concurrent_moves`, because each ranks all nodes. */
const limitedShardsMax = 32;

/** A shard must wait for running moves, or lacks the nodes. */
type Obstacle = "limited" | "impossible";
type Change = Command | Obstacle;

/**
 * Brings each shard to its keyspace's replica count. One joint change adds or removes two voters, so the
 * count stays odd (R10). It runs even if `rebalance_enabled` is off: too few replicas risk data, and too many
 * cost writes.
 */
export function* checkReplicaCount(model: Model): Steps<Command[]> {
  if (countShards(model, needsChange) === 0) return [];
  const selection = selectSample(model, needsChange);
  const layout = yield* layoutInSteps(model, { background: true, select: () => selection });
  const limiter = new MoveLimiter(model);
  const commands: Command[] = [];
  let limitedShards = 0;
  for (const shard of selection.shards.filter(needsChange)) {
    if (limitedShards === limitedShardsMax) break;
    if (layout.shards.get(shard.id)?.movable !== true) continue;
    yield;
    const wanted = shard.keyspace?.replicas ?? 0;
    const held = layout.on(shard.id);
    if ((wanted - held.length) % 2 !== 0) continue;
    const change =
      held.length < wanted ? grow(model, layout, shard, limiter) : shrink(model, layout, shard, limiter);
    if (change === "limited") limitedShards += 1;
    else if (change !== "impossible") commands.push(change);
  }
  return commands;
}

function needsChange(shard: GroupModel): boolean {
  const { keyspace, descriptor } = shard;
  return keyspace !== undefined && descriptor.replicas.length !== keyspace.replicas && isIdle(shard);
}

function grow(model: Model, layout: Layout, shard: GroupModel, limiter: MoveLimiter): Change {
  const held = layout.on(shard.id);
  const layoutShard = layout.shards.get(shard.id);
  if (layoutShard === undefined) return "impossible";
  const first = chooseTarget(layout, layoutShard, held, limiter);
  if (typeof first === "string") return first;
  const second = chooseTarget(layout, layoutShard, [...held, first], limiter);
  if (typeof second === "string") return second;
  for (const to of [first, second]) {
    limiter.take({ to, bytes: layoutShard.bytes });
    layout.reserve(layoutShard, to);
  }
  const names = `${nameOf(model, first)} and ${nameOf(model, second)}`;
  const reason = `shard ${shard.id} has ${held.length} of ${plural(shard.keyspace?.replicas ?? 0, "replica")}: add replicas on ${names}`;
  const begun = beginMove(shard, { to: first }, { kind: "replica_count", reason });
  return { ...begun, steps: stepsTo(shard, new Set([...held, first, second])) };
}

/** Of the nodes with the best rank, chooses the least loaded one that can start a copy now. */
function chooseTarget(
  layout: Layout,
  shard: LayoutShard,
  others: readonly NodeId[],
  limiter: MoveLimiter,
): NodeId | Obstacle {
  const ranked = [...layout.nodes.keys()]
    .filter((node) => layout.fits(shard, node) && !others.includes(node) && layout.allowsHost(node, others))
    .map((node) => ({ node, rank: layout.rankOf(shard, node, layout.conflicts([...others, node])) }));
  const best = lowest(ranked, ({ rank }) => rank);
  if (best === undefined) return "impossible";
  const equals = ranked.filter(({ rank }) => compareRanks(rank, best.rank) === 0).map(({ node }) => node);
  const loadMax = overflowLoadOf(layout, equals);
  const idle = equals.filter((to) => layout.load(to) <= loadMax && limiter.has({ to, bytes: shard.bytes }));
  return lowest(idle, (node) => [layout.load(node)]) ?? "limited";
}

function shrink(model: Model, layout: Layout, shard: GroupModel, limiter: MoveLimiter): Change {
  const held = layout.on(shard.id);
  const removed = leastNeeded(model, layout, shard);
  const kept = held.filter((node) => !removed.includes(node));
  // The remaining voters must be available, or the leader would reject the change (R10).
  if (kept.some((node) => !isAvailable(model, shard, node))) return "impossible";
  const [first] = removed;
  if (first === undefined || removed.length < 2) return "impossible";
  if (!limiter.has({ from: first, bytes: 0 })) return "limited";
  limiter.take({ from: first, bytes: 0 });
  const names = removed.map((node) => nameOf(model, node)).join(" and ");
  const reason = `shard ${shard.id} has ${plural(held.length, "replica")} and needs ${shard.keyspace?.replicas}: remove the replicas on ${names}`;
  const begun = beginMove(shard, { from: first }, { kind: "replica_count", reason });
  return { ...begun, steps: stepsTo(shard, new Set(kept)) };
}

/**
 * Chooses two replicas to remove: first unavailable or leaving ones, then those that share a zone or host,
 * then those on the wrong tier, then by load.
 */
function leastNeeded(model: Model, layout: Layout, shard: GroupModel): NodeId[] {
  const removed: NodeId[] = [];
  const rank = (node: NodeId): readonly number[] => {
    const rest = layout.on(shard.id).filter((other) => other !== node && !removed.includes(other));
    const there = isAvailable(model, shard, node);
    const stays = isStaying(model.nodes.get(node)?.row.membership ?? "decommissioned");
    const leads = shard.leader?.nodeId === node;
    const isInTier = layout.tierOf(node) === tierOfShard(model.state, shard.id);
    return [
      Number(there),
      Number(stays),
      layout.conflicts(rest),
      Number(isInTier),
      Number(leads),
      -layout.load(node),
      node,
    ];
  };
  while (removed.length < 2) {
    const left = layout.on(shard.id).filter((node) => !removed.includes(node));
    const least = lowest(left, rank);
    if (least === undefined) break;
    removed.push(least);
  }
  return removed;
}

function isAvailable(model: Model, shard: GroupModel, node: NodeId): boolean {
  const replica = shard.descriptor.replicas.find((r) => r.nodeId === node && isVoter(r));
  const isUp = model.nodes.get(node)?.liveness === "up";
  return replica !== undefined && isUp && shard.present.has(replica.replicaId);
}

/** Describes each keyspace that needs more replicas than there are nodes or hosts to hold them. */
export function tooFewNodes(model: Model): string[] {
  const all = [...model.nodes.values()].map(({ row }) => row);
  const staying = all.filter((row) => isStaying(row.membership));
  return [...model.state.keyspaces.values()].flatMap(({ name, replicas }) => {
    const isByHost = staying.length >= replicas && needsDistinctHosts(all, replicas);
    const count = isByHost ? countHosts(staying) : staying.length;
    const what = isByHost ? "host" : "node";
    return count >= replicas
      ? []
      : `keyspace ${name} needs ${plural(replicas, "replica")}, but only ${plural(count, what)} can hold them: start ${replicas - count} more or lower the replicas setting`;
  });
}
