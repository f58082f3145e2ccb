/**
 * What the admin API and the metrics report about tiers.
 * @module
 */

import { type ApiType, type NodeId, temperatureOf } from "#proto";
import { plural } from "#runtime";
import { tierProgress, tierReason } from "../../checkers/temperatures.ts";
import { whyNoBalancing } from "../../model/balancing-hold.ts";
import { cohortsOf } from "../../model/cohorts.ts";
import { loadOf, loadsByNode } from "../../model/load.ts";
import { type Cohort, type GroupModel, isVoter, type Load, type Model } from "../../model/model.ts";
import { layoutOfShard } from "../../planner/build-layout.ts";
import { planTierMoves } from "../../planner/tier-moves.ts";
import { misplacedReplicas, tierObstacle } from "../../schedulers/tiers.ts";
import { hasColdLabel, tierOfNode, tierOfShard } from "../../state/tiers.ts";

const ignoredLabelsNote =
  "the label tier=cold was in use before the upgrade, and has no effect until a keyspace's tier is set";

/** A read counts as hot if served from memory, and otherwise for the tier of the node that served it. */
export function tiersView(model: Model): ApiType<"Tiers"> {
  const { state } = model;
  const empty = () => ({ nodes: 0, bytes: 0, reads: 0 });
  const sums = { hot: empty(), warm: empty(), cold: empty() };
  for (const { row, reported, liveness } of model.nodes.values()) {
    sums[tierOfNode(state, row.id)].nodes += 1;
    if (liveness !== "up") continue;
    sums.hot.nodes += 1;
    sums.hot.bytes += reported?.cachedBytes ?? 0;
  }
  let misplaced = 0;
  for (const { shard, count, bytes } of cohortsOf(model)) {
    misplaced += count * misplacedReplicas(model, shard);
    for (const { nodeId } of shard.descriptor.replicas.filter(isVoter))
      sums[tierOfNode(state, nodeId)].bytes += bytes;
  }
  for (const cohort of cohortsOf(model)) {
    for (const [node, { readsPerSecond, missesPerSecond = 0 }] of readsOf(model, cohort)) {
      sums.hot.reads += Math.max(0, readsPerSecond - missesPerSecond);
      sums[tierOfNode(state, node)].reads += missesPerSecond;
    }
  }
  const total = sums.hot.reads + sums.warm.reads + sums.cold.reads;
  const view = ({ nodes, bytes, reads }: ReturnType<typeof empty>): ApiType<"TierUsage"> => ({
    nodes,
    bytes,
    reads_per_s: reads,
    read_share: total === 0 ? null : reads / total,
  });
  const isIgnored = state.cluster?.ignoresTierLabels === true && [...state.nodes.values()].some(hasColdLabel);
  return {
    hot: view(sums.hot),
    warm: view(sums.warm),
    cold: view(sums.cold),
    misplaced_replicas: misplaced,
    ...(isIgnored ? { note: ignoredLabelsNote } : {}),
  };
}

type Reads = Pick<Load, "readsPerSecond" | "missesPerSecond">;

/** The reads of a cohort, each with a node of the tier that has served them. */
function readsOf(model: Model, cohort: Cohort): [NodeId, Reads][] {
  const { descriptor, leader, load } = cohort.shard;
  if (leader === undefined) return [];
  const tiers = new Set(descriptor.replicas.map(({ nodeId }) => tierOfNode(model.state, nodeId)));
  if (load !== undefined && (tiers.size === 1 || cohort.missesPerSecond === 0))
    return [[leader.nodeId, cohort]];
  return cohort.shards.flatMap((shard) => [...loadsByNode(model, shard)]);
}

export function shardTemperature(model: Model, shard: GroupModel): number | null {
  const load = loadOf(model, shard);
  return load === undefined ? null : temperatureOf(load);
}

export function shardTierView(model: Model, shard: GroupModel): ApiType<"ShardTier"> {
  const unit = model.tierUnits.get(shard.id);
  const name = tierOfShard(model.state, shard.id);
  const misplaced = misplacedReplicas(model, shard);
  const count = plural(misplaced, "replica is", "replicas are");
  const rest = misplaced === 0 ? "" : `; ${count} not on ${name} nodes: ${whyMisplaced(model, shard)}`;
  return {
    name,
    keyspace_tier: shard.keyspace?.tier ?? "warm",
    temperature: unit === undefined ? shardTemperature(model, shard) : (unit.temperature ?? null),
    quiet_ms: unit === undefined ? null : Math.floor(unit.quietMs),
    busy_ms: unit === undefined ? null : Math.floor(unit.busyMs),
    misplaced_replicas: misplaced,
    reason: tierReason(model, shard.id) + (unit === undefined ? "" : `; ${tierProgress(model, unit)}`) + rest,
  };
}

function whyMisplaced(model: Model, shard: GroupModel): string {
  if (shard.operation !== undefined) return `operation ${shard.operation.id} is running`;
  if (shard.health !== "healthy") return "the shard moves after all its replicas are back";
  const moves = planTierMoves(layoutOfShard(model, shard.id), { only: ({ id }) => id === shard.id });
  if (moves.length === 0) return tierObstacle(model, shard);
  const stopped = whyNoBalancing(model);
  return stopped === undefined
    ? "its moves are waiting for other moves"
    : `${stopped}, so only a requested rebalance moves it`;
}
