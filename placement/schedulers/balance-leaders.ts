import { type NodeId, tiers } from "#proto";
import { whyNoBalancing } from "../model/balancing-hold.ts";
import { selectSample } from "../model/cohorts.ts";
import { failureCooldownMs, hasJustLeft, recentOperations, returnCooldownMs } from "../model/cooldowns.ts";
import { targetsFor } from "../model/eligibility.ts";
import { coresOf } from "../model/load.ts";
import { recentSplitChildren, transferredForLoad } from "../model/load-moves.ts";
import {
  type GroupModel,
  isCaughtUp,
  isJoint,
  isSendingSnapshot,
  type Model,
  nameOf,
  representatives,
  settledAfterMs,
} from "../model/model.ts";
import { isAutomatic } from "../model/priority.ts";
import type { Steps } from "../model/steps.ts";
import { beginTransfer } from "../operators/create.ts";
import { cpuLoadsOf } from "../planner/cpu-loads.ts";
import { spread } from "../planner/layout.ts";
import type { LeaderMove, Leadership } from "../planner/leader-moves.ts";
import { leaderMovesByTier } from "../planner/leaders-by-tier.ts";
import type { Command } from "../state/commands.ts";
import { tierOfNode } from "../state/tiers.ts";

/** The maximum number of concurrent leader transfers. Each one pauses its shard briefly. */
const transfersMax = 8;
/** A large cluster may transfer this share of its leaders at once, so a returning node fills in minutes. */
const transfersShare = 1 / 50;
const transfersOfLargeMax = 128;
/** A shard's leader is not transferred again for this long, or for longer after a failure. */
const cooldownMs = 5_000;
/**
 * A node that has just started runs unoptimised code on cold caches. It gets its share of the leaders evenly
 * over this time, counted from when it has settled.
 */
const warmUpMs = 5_000;
/** For at most this long after its start, a node gets no leader while any of its voters is behind. */
const catchUpMsMax = 60_000;
/** For this long after a split by load, the leaders of its children are spread. */
const spreadingMs = 60_000;

/** Balances leader counts across the settled nodes of each tier. It plans nothing for a balanced cluster. */
export function* balanceLeaders(model: Model): Steps<Command[]> {
  if (whyNoBalancing(model) !== undefined || !model.warm || awaitsRequestedPlan(model)) return [];
  const transfers = recentOperations(model, "leaders", failureCooldownMs);
  // A plan is correct only if no transfer of an earlier plan is still running.
  if (transfers.some(({ row }) => row.state === "running")) return [];
  const coolingDown = new Set(
    transfers
      .filter(({ row, ageMs }) => row.state === "failed" || ageMs < cooldownMs)
      .map(({ row }) => row.group),
  );
  const nodes = [...targetsFor(model, "balancedLeader")];
  const cpu = cpuLoadsOf(model);
  const placedByLoad = transferredForLoad(model, returnCooldownMs);
  const { shards, omitted } = selectSample(model);
  const leaderships = omitted.flatMap(({ shard: { id, leader }, count }): Leadership[] =>
    leader === undefined ? [] : [{ group: id, leader: leader.nodeId, candidates: [], count }],
  );
  for (const shard of quietFirst(model, shards)) {
    if (shard.leader === undefined) continue;
    const leader = shard.leader.nodeId;
    const isPinned =
      shard.operation !== undefined ||
      coolingDown.has(shard.id) ||
      placedByLoad.has(shard.id) ||
      shard.creation !== undefined;
    const candidates = shard.descriptor.replicas
      .filter((r) => r.role === "voter" && r.nodeId !== leader && shard.present.has(r.replicaId))
      .filter((r) => isCaughtUp(shard, r.replicaId) && !hasJustLeft(model, shard.id, r.nodeId))
      .map((r) => r.nodeId)
      .filter((node) => cpu.allowsTransfer(shard.id, node));
    leaderships.push({
      group: shard.id,
      leader,
      candidates: isPinned || isJoint(shard.descriptor) || isSendingSnapshot(shard) ? [] : candidates,
    });
  }
  const share = Math.min(Math.floor(model.shards.size * transfersShare), transfersOfLargeMax);
  const balancing = yield* leaderMovesByTier(
    nodes,
    (node) => tierOfNode(model.state, node),
    leaderships,
    Math.max(transfersMax, share),
  );
  const moves = balancing.length > 0 ? balancing : spreadSplitChildren(model, nodes, leaderships);
  if (moves.length === 0) return [];
  const room = roomOfStartedNodes(model, leaderships, nodes.length);
  return moves.flatMap((move) => {
    const { group, to, gainer } = move;
    const shard = model.shards.get(group);
    const left = room.get(to) ?? Number.POSITIVE_INFINITY;
    // The first transfers of a chain would only shift the surplus if its last one had to wait.
    if (shard === undefined || left <= 0 || (room.get(gainer) ?? 1) <= 0) return [];
    if (to === gainer) room.set(to, left - 1);
    return beginTransfer(shard, to, { reason: leaderBalanceReason(model, move), background: true }) ?? [];
  });
}

/**
 * A split by load gains something only if different nodes lead its children (ADR 142), which even counts
 * do not ensure beside other shards. This transfer goes to a node with one leader fewer, so counts stay even.
 */
function spreadSplitChildren(
  model: Model,
  nodes: readonly NodeId[],
  leaderships: readonly Leadership[],
): LeaderMove[] {
  const ids = recentSplitChildren(model, spreadingMs, "load");
  const children = leaderships.filter(({ group }) => ids.has(group));
  if (children.length === 0) return [];
  const ledBy = leaderCounter(leaderships);
  const childrenLedBy = leaderCounter(children);
  for (const { group, leader: from, candidates } of children) {
    const most = childrenLedBy(from);
    const to = candidates
      .filter(
        (node) => nodes.includes(node) && tierOfNode(model.state, node) === tierOfNode(model.state, from),
      )
      .find((node) => ledBy(node) < ledBy(from) && most - childrenLedBy(node) >= 2);
    if (to !== undefined) return [{ group, from, to, gainer: to, most, fewest: childrenLedBy(to) }];
  }
  return [];
}

function leaderCounter(leaderships: readonly Leadership[]): (node: NodeId) => number {
  const counts = new Map<NodeId, number>();
  for (const { leader, count = 1 } of leaderships) counts.set(leader, (counts.get(leader) ?? 0) + count);
  return (node) => counts.get(node) ?? 0;
}

/**
 * Whether a requested rebalance is running, whose plan has chosen the leaders. It can take hours, so
 * balancing does not wait for it once a node has returned or has been undrained. That node would otherwise
 * lead nothing until then.
 */
function awaitsRequestedPlan({ state, nodes, nowMs, wallMicros }: Model): boolean {
  const jobs = [...state.jobs.values()];
  const job = jobs.find((row) => row.kind === "rebalance" && row.state === "running" && !isAutomatic(row));
  if (job === undefined || jobs.some(({ kind, id }) => kind === "undrain" && id > job.id)) return false;
  const startedMs = nowMs - (wallMicros - job.startedMicros) / 1000;
  return ![...nodes.values()].some(({ reported }) => reported !== undefined && reported.sinceMs > startedMs);
}

/** A plan prefers the first shards. The transfer of a quiet one pauses few requests, and moves no load. */
function quietFirst(model: Model, shards: readonly GroupModel[]): GroupModel[] {
  const measured = shards.map((shard) => ({ shard, load: coresOf(model, shard) }));
  const mean = measured.reduce((sum, { load }) => sum + load, 0) / shards.length;
  const quiet: GroupModel[] = [];
  const busy: GroupModel[] = [];
  for (const { shard, load } of measured) (load > mean ? busy : quiet).push(shard);
  return [...quiet, ...busy];
}

/** How many more leaders each recently started node can serve now. Other nodes have no limit. */
function roomOfStartedNodes(
  model: Model,
  leaderships: readonly Leadership[],
  nodes: number,
): Map<NodeId, number> {
  const room = new Map<NodeId, number>();
  const behind = nodesBehind(model);
  const ledBy = leaderCounter(leaderships);
  const total = leaderships.reduce((sum, { count = 1 }) => sum + count, 0);
  for (const [id, { reported }] of model.nodes) {
    if (reported === undefined) continue;
    const upMs = model.nowMs - reported.sinceMs;
    if (upMs >= catchUpMsMax) continue;
    const warmShare = (upMs - settledAfterMs) / warmUpMs;
    if (behind.has(id)) room.set(id, 0);
    else if (warmShare < 1) room.set(id, Math.ceil((warmShare * total) / nodes) - ledBy(id));
  }
  return room;
}

/** The nodes with a voter that has not caught up, according to its shard's leader. */
function nodesBehind(model: Model): Set<NodeId> {
  const behind = new Set<NodeId>();
  for (const shard of representatives(model)) {
    for (const { role, replicaId, nodeId } of shard.descriptor.replicas)
      if (role === "voter" && shard.lead !== undefined && !isCaughtUp(shard, replicaId)) behind.add(nodeId);
  }
  return behind;
}

/** @param leaders - the number of shards that each node leads */
export function leaderSpread(
  model: Pick<Model, "nodes" | "state">,
  leaders: ReadonlyMap<NodeId, number>,
): number {
  const usable = [...model.nodes.values()].filter((node) => node.usable).map(({ row }) => row.id);
  const spreads = tiers.map((tier) =>
    spread(
      usable.filter((node) => tierOfNode(model.state, node) === tier).map((node) => leaders.get(node) ?? 0),
    ),
  );
  return Math.max(...spreads);
}

export function leaderBalanceReason(model: Model, { from, to, most, fewest }: LeaderMove): string {
  if (tierOfNode(model.state, from) !== tierOfNode(model.state, to))
    return `the leader is on cold node ${nameOf(model, from)}: transfer to warm node ${nameOf(model, to)}`;
  return `leaders are unbalanced (${most} on one node, ${fewest} on another): transfer from ${nameOf(model, from)} to ${nameOf(model, to)}`;
}
