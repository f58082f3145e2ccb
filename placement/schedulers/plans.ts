import type { NodeId } from "#proto";
import { plural, rounded } from "#runtime";
import { hostConflict, newTask } from "../checkers/jobs.ts";
import { placementVotersFor } from "../checkers/membership.ts";
import { tooFewNodes } from "../checkers/replica-count.ts";
import { leaderCounts, selectOn, shardsWhere } from "../model/cohorts.ts";
import { Eligibility, obstacleText, targetsFor } from "../model/eligibility.ts";
import {
  canHaveLeader,
  type GroupModel,
  isStaying,
  isVoter,
  type Model,
  type NodeModel,
  nameOf,
} from "../model/model.ts";
import { excessesOf } from "../model/overloads.ts";
import { complete, type Steps, visitInSteps } from "../model/steps.ts";
import { applyWaitingMoves, buildLayout, layoutInSteps, layoutOfShard } from "../planner/build-layout.ts";
import { safeShare } from "../planner/cpu-loads.ts";
import { type Layout, type LayoutShard, spread } from "../planner/layout.ts";
import type { Leadership } from "../planner/leader-moves.ts";
import { leaderMovesByTier } from "../planner/leaders-by-tier.ts";
import { regroupInSteps } from "../planner/regroup.ts";
import {
  balanceInSteps,
  type Evacuation,
  evacuateInSteps,
  separateInSteps,
} from "../planner/replica-moves.ts";
import { planTierMoves } from "../planner/tier-moves.ts";
import type { Task } from "../state/records.ts";
import { leaderBalanceReason, leaderSpread } from "./balance-leaders.ts";
import { holdingsOf, replicaBalanceReason, separationReason } from "./balance-replicas.ts";
import { estimatePlan } from "./estimates.ts";
import { type Blocker, moveStep, type Plan, type PlannedStep, transferStep } from "./plan-cache.ts";
import { imbalanceOf, measureOf, rebalanceReason, type Spreads } from "./rebalance-reason.ts";
import { regroupReason } from "./regroup.ts";
import { Relief } from "./relief.ts";
import { tierMoveReason, tierObstacle } from "./tiers.ts";

export interface RebalancePlan extends Plan {
  /** Each measure of imbalance before the steps, and after them. */
  readonly spreads: { readonly before: Spreads; readonly after: Spreads };
}

/**
 * Plans all the work of the background schedulers at once: separate replicas, move them to their tiers,
 * regroup and balance them, relieve overloaded nodes, and balance leaders.
 * @param layout - receives the moves
 */
export function* rebalanceInSteps(model: Model, layout: Layout): Steps<RebalancePlan> {
  yield* layout.index();
  const before = spreadsOf(model, layout, leaderCounts(model));
  const holdings = holdingsOf(layout);
  const unlimited = Number.POSITIVE_INFINITY;
  const separations = (yield* separateInSteps(layout, unlimited)).map((move) =>
    moveStep(model, move, separationReason(model, move)),
  );
  const tiering = planTierMoves(layout).map((move) => moveStep(model, move, tierMoveReason(model, move)));
  const regrouping = (yield* layout.planEachTier(regroupInSteps)).map((move) =>
    moveStep(model, move, regroupReason(model, layout, move)),
  );
  const balancing = (yield* layout.planEachTier((tier) => balanceInSteps(tier, 0, unlimited))).map((move) =>
    moveStep(model, move, replicaBalanceReason(model, move, holdings)),
  );
  const relief = new Relief(model, [...excessesOf(model).keys()]).steps({ mayMove: true, layout });
  const leaderships = yield* respectingLoad(layout, yield* leadershipsAfter(model, layout), relief);
  const transfers = yield* transferSteps(model, layout, leaderships);
  const steps = [...separations, ...tiering, ...regrouping, ...balancing, ...relief, ...transfers];
  const leaders = new Map<NodeId, number>();
  const transferred = new Map(transfers.map(({ shard, to }) => [shard, to]));
  yield* visitInSteps(leaderships, ({ group, leader }) => {
    const node = transferred.get(group) ?? leader;
    leaders.set(node, (leaders.get(node) ?? 0) + 1);
  });
  for (const [shard, to] of transferred) layout.cpu.transfer(shard, to);
  const after = spreadsOf(model, layout, leaders);
  yield;
  const parts = { separations, tiering, regrouping, balancing, relief, transfers };
  return {
    kind: "rebalance",
    steps,
    blockers: [
      ...rebalanceBlockers(model),
      ...diskBlockers(model, layout),
      ...(yield* tierBlockers(model, layout)),
    ],
    imbalance: imbalanceOf(measureOf(parts, before, after), before, after),
    spreads: { before, after },
    ...estimatePlan(model, steps),
    reason: rebalanceReason(parts, before, after),
  };
}

function spreadsOf(model: Model, layout: Layout, leaders: ReadonlyMap<NodeId, number>): Spreads {
  const busy = [...layout.nodes.values()]
    .filter((node) => node.acceptsReplicas)
    .map(({ id }) => layout.cpu.busy(id));
  return {
    replicas: layout.imbalance(),
    leaders: leaderSpread(model, leaders),
    load: spread(busy),
    // Below this share, any node could take all the load of another.
    isBusy: busy.some((share) => share > safeShare / 2),
  };
}

/** Keeps the leaders that `relief` has chosen, and lets no other transfer saturate a node (R124). */
function* respectingLoad(
  { cpu }: Layout,
  leaderships: readonly Leadership[],
  relief: readonly PlannedStep[],
): Steps<Leadership[]> {
  const relocated = new Set(relief.map(({ shard }) => shard));
  yield* visitInSteps(leaderships, ({ group, leader }) => {
    if (!relocated.has(group)) cpu.transfer(group, leader);
  });
  const limited: Leadership[] = [];
  yield* visitInSteps(leaderships, ({ group, leader, candidates }) => {
    if (relocated.has(group))
      limited.push({ group, leader: cpu.shard(group)?.leader ?? leader, candidates: [] });
    else
      limited.push({ group, leader, candidates: candidates.filter((to) => cpu.allowsTransfer(group, to)) });
  });
  return limited;
}

/**
 * Predicts the leaders after the moves. A leader whose replica moves is succeeded by the warm voter with the
 * fewest leaders.
 */
export function* leadershipsAfter(
  model: Model,
  layout: Pick<Layout, "on" | "tierOf">,
  shards: Iterable<GroupModel> = model.shards.values(),
): Steps<Leadership[]> {
  const counts = leaderCounts(model);
  const leaderships: Leadership[] = [];
  yield* visitInSteps(shards, (shard) => {
    const { leader } = shard;
    if (leader === undefined) return;
    const on = layout.on(shard.id);
    const successors = (): NodeId[] =>
      on.toSorted((a, b) => coldLast(layout, a, b) || (counts.get(a) ?? 0) - (counts.get(b) ?? 0) || a - b);
    const next = on.includes(leader.nodeId) ? leader.nodeId : (successors()[0] ?? leader.nodeId);
    if (next !== leader.nodeId) {
      counts.set(next, (counts.get(next) ?? 0) + 1);
      counts.set(leader.nodeId, (counts.get(leader.nodeId) ?? 0) - 1);
    }
    leaderships.push({ group: shard.id, leader: next, candidates: on.filter((node) => node !== next) });
  });
  return leaderships;
}

function coldLast(layout: Pick<Layout, "tierOf">, a: NodeId, b: NodeId): number {
  return Number(layout.tierOf(a) === "cold") - Number(layout.tierOf(b) === "cold");
}

function* transferSteps(
  model: Model,
  layout: Layout,
  leaderships: readonly Leadership[],
): Steps<PlannedStep[]> {
  const nodes = [...targetsFor(model, "leader")].filter((node) => layout.nodes.get(node)?.acceptsReplicas);
  const moves = yield* leaderMovesByTier(
    nodes,
    (node) => layout.tierOf(node),
    leaderships,
    Number.POSITIVE_INFINITY,
  );
  return moves.map((move) =>
    transferStep(
      model,
      { shard: move.group, from: move.from, to: move.to },
      leaderBalanceReason(model, move),
    ),
  );
}

function rebalanceBlockers(model: Model): Blocker[] {
  const blockers: Blocker[] = [];
  const eligibility = new Eligibility(model);
  for (const node of model.nodes.values()) {
    const obstacle = eligibility.obstacleTo("leader", node);
    if (obstacle === undefined || !isStaying(node.row.membership)) continue;
    const work = eligibility.obstacleTo("replica", node) === undefined ? "leaders" : "replicas or leaders";
    blockers.push({
      node: node.row.id,
      reason: `${obstacle.name} ${obstacle.state} and cannot accept ${work}`,
    });
  }
  blockers.push(...tooFewNodes(model).map((reason) => ({ reason })));
  return [
    ...blockers,
    ...leaderless(
      model,
      shardsWhere(model, ({ leader }) => leader === undefined),
    ),
  ];
}

function diskBlockers(model: Model, layout: Layout): Blocker[] {
  const nodes = [...layout.nodes.values()].filter((node) => node.acceptsReplicas).map((node) => node.id);
  return nodes
    .filter((to) => nodes.some((from) => !layout.hasRoom(from, to)))
    .map((node) => ({ node, reason: `the disk of ${nameOf(model, node)} is too full for further replicas` }));
}

/** Reports the shards that a plan leaves outside their tier, with one blocker for each cause. */
function* tierBlockers(model: Model, layout: Layout): Steps<Blocker[]> {
  const counts = new Map<string, number>();
  yield* visitInSteps(layout.shards.values(), (shard) => {
    const group = model.shards.get(shard.id);
    if (group === undefined || !shard.movable || layout.misplaced(shard).length === 0) return;
    const obstacle = tierObstacle(model, group);
    counts.set(obstacle, (counts.get(obstacle) ?? 0) + 1);
  });
  return [...counts].map(([why, count]) => ({
    reason: `${plural(count, "shard keeps replicas outside its", "shards keep replicas outside their")} tier: ${why}`,
  }));
}

/** Reports shards without a quorum. A shard in an election will have a leader when its step is due. */
function leaderless(model: Model, shards: readonly GroupModel[]): Blocker[] {
  return shards
    .filter((shard) => !canHaveLeader(model, shard))
    .map(({ id }) => ({
      shard: id,
      reason: `shard ${id} has no leader: it can move after a majority of its voters are up`,
    }));
}

/** Plans a move for every replica of a node, each to its best target. */
export function planDecommission(model: Model, node: NodeId): Plan {
  return complete(decommissionInSteps(model, node));
}

export function* decommissionInSteps(model: Model, node: NodeId): Steps<Plan> {
  const leaving = new Set([node]);
  const concurrent = [...model.state.jobs.values()].filter(
    (job) => job.kind === "decommission" && job.state === "running" && job.node !== node,
  );
  const selection = selectOn(model, [node, ...concurrent.flatMap((job) => job.node ?? [])]);
  const options = { background: false, leaving, select: () => selection };
  yield;
  const full = buildLayout(model, { ...options, select: () => selectOn(model, []) });
  const layout = yield* layoutInSteps(whileDecommissioning(model, node), options);
  // Concurrent decommissions would otherwise choose the same targets.
  for (const job of concurrent) applyWaitingMoves(layout, job);
  const evacuation = yield* evacuateInSteps(layout, leaving);
  const name = nameOf(model, node);
  const steps = evacuation.moves.map((move) =>
    moveStep(model, move, `decommission ${name}: move shard ${move.shard} to ${nameOf(model, move.to)}`),
  );
  yield;
  const blockers = decommissionBlockers(model, node, evacuation);
  return {
    kind: "decommission",
    node,
    steps,
    blockers,
    imbalance: { of: "replicas", before: rounded(full.imbalance()), after: rounded(layout.imbalance()) },
    ...estimatePlan(model, steps),
    reason:
      blockers.length > 0
        ? `${name} cannot be decommissioned now`
        : steps.length === 0
          ? `${name} holds no shard replicas`
          : `move ${plural(steps.length, "replica")} off ${name}`,
  };
}

/** The model after the decommission has begun, in which the node is no target and counts for no balance. */
function whileDecommissioning(model: Model, id: NodeId): Model {
  const node = model.nodes.get(id);
  if (node === undefined) return model;
  const row = { ...node.row, membership: "decommissioning" } as const;
  return { ...model, nodes: new Map(model.nodes).set(id, { ...node, row, usable: false, settled: false }) };
}

function decommissionBlockers(model: Model, node: NodeId, { stuck }: Evacuation): Blocker[] {
  const blockers: Blocker[] = [];
  const name = nameOf(model, node);
  const usable = [...model.nodes.values()].filter((n) => n.usable && n.row.id !== node).map((n) => n.row.id);
  const others = usable.length;
  // A node that is only suspect, for example, is the cause if the plan would work with it.
  const unusable = [...model.nodes.values()].filter(
    ({ usable, row }) => !usable && isStaying(row.membership) && row.id !== node,
  );
  const because = (nodes: readonly NodeModel[]): string =>
    `, because ${obstacleText(new Eligibility(model).obstaclesTo("any", nodes))}`;
  const isShort = ({ movable, on }: LayoutShard): boolean => movable && on.length > others;
  const short = stuck.filter(({ shard }) => isShort(shard));
  if (short.length > 0) {
    const size = Math.max(...short.map(({ shard }) => shard.on.length));
    const lack = `${plural(short.length, `shard on ${name} has`, `shards on ${name} have`)} ${plural(size, "replica")}, but only ${plural(others, "other node")} can hold them`;
    const rest = others + unusable.length >= size ? because(unusable) : ": start another node";
    blockers.push({ node, reason: lack + rest });
  }
  for (const { shard } of stuck) {
    const group = model.shards.get(shard.id);
    if (group === undefined || isShort(shard)) continue;
    const isTarget = (to: NodeId): boolean =>
      !shard.on.includes(to) && hostConflict(model, group, node, to) === undefined;
    const awaited = unusable.filter(({ row }) => isTarget(row.id));
    if (!canHaveLeader(model, group)) blockers.push(...leaderless(model, [group]));
    else if (awaited.length > 0) {
      const reason = `no node can take shard ${shard.id} now${because(awaited)}`;
      blockers.push({ shard: shard.id, reason });
    } else if (!usable.some(isTarget)) {
      const reason = `every other host has a replica of shard ${shard.id}: start a node on another host`;
      blockers.push({ shard: shard.id, reason });
    } else {
      const reason = `shard ${shard.id} has ${shard.bytes} bytes, and no eligible node has enough free space: free disk space or start another node`;
      blockers.push({ shard: shard.id, reason });
    }
  }
  const isPlacementVoter = model.placement.descriptor.replicas.some((r) => isVoter(r) && r.nodeId === node);
  if (isPlacementVoter && placementVotersFor(model, node) === undefined) {
    const voters = model.placement.descriptor.replicas.filter(isVoter).map(({ nodeId }) => nodeId);
    const awaited = unusable.filter(({ row, liveness }) => liveness === "down" || !voters.includes(row.id));
    const role =
      voters.length === 1
        ? "the only placement voter"
        : `one of the ${plural(voters.length, "placement voter")}`;
    const rest = awaited.length > 0 ? because(awaited) : ": start another node or lower placement_replicas";
    blockers.push({
      node,
      reason: `${name} is ${role} and no other node can replace it${rest}`,
    });
  }
  return blockers;
}

export function tasksOf(steps: readonly PlannedStep[]): Task[] {
  return steps.map(({ action, shard, from, to, reason, bytes, part }) => ({
    ...newTask,
    action,
    shard,
    from,
    to,
    reason,
    bytes,
    ...(part === undefined ? {} : { part }),
  }));
}

/**
 * Plans moves of one shard's replicas to the least loaded nodes, and of its leader to the node with the
 * fewest leaders.
 */
export function planScatter(model: Model, shard: GroupModel): PlannedStep[] {
  const layout = layoutOfShard(model, shard.id);
  const layoutShard = layout.shards.get(shard.id);
  if (layoutShard === undefined) return [];
  const steps: PlannedStep[] = [];
  for (const from of [...layout.on(shard.id)].sort((a, b) => layout.load(b) - layout.load(a) || a - b)) {
    const to = layout.bestFor(layoutShard, from);
    if (to === undefined) continue;
    if (!layout.allowsMove(layoutShard, from, to) && !layout.separates(layoutShard, from, to)) continue;
    const lighter = layout.load(to) + layout.share(layoutShard, to) < layout.load(from);
    const safer = layout.conflictsAfter(shard.id, from, to) - layout.conflicts(layout.on(shard.id));
    const astray = Number(layout.isInTier(layoutShard, from)) - Number(layout.isInTier(layoutShard, to));
    if ((safer || astray || (lighter ? -1 : 1)) > 0) continue;
    const reason = `scatter shard ${shard.id}: move a replica from ${nameOf(model, from)} to ${nameOf(model, to)}`;
    steps.push(moveStep(model, layout.move({ shard: shard.id, from, to }), reason));
  }
  const leaders = leaderCounts(model);
  const counts = (node: NodeId): number => leaders.get(node) ?? 0;
  const from = shard.leader?.nodeId;
  const targets = targetsFor(model, "leader");
  const [to] = layout
    .on(shard.id)
    .filter((node) => targets.has(node))
    .sort((a, b) => coldLast(layout, a, b) || counts(a) - counts(b) || a - b);
  if (to !== undefined && from !== undefined && to !== from && counts(to) < counts(from)) {
    const reason = `scatter shard ${shard.id}: transfer its leader to ${nameOf(model, to)}, which has the fewest leaders`;
    steps.push(transferStep(model, { shard: shard.id, from, to }, reason));
  }
  return steps;
}
