/** Why a node holds no data, and when that changes. Plans and the cluster's status show it. @module */
import type { ApiType, GroupId, NodeId, Tier } from "#proto";
import { plural } from "#runtime";
import { isBalancingPaused, isFinished } from "../checkers/jobs.ts";
import { whyNoBalancing } from "../model/balancing-hold.ts";
import { selectAll, selectSample } from "../model/cohorts.ts";
import { isInternal, isJoining } from "../model/conditions.ts";
import { Eligibility, obstacleText } from "../model/eligibility.ts";
import {
  type GroupModel,
  isStaying,
  isVoter,
  type Model,
  type NodeModel,
  representatives,
} from "../model/model.ts";
import { isRepairRunning } from "../model/priority.ts";
import { buildLayout } from "../planner/build-layout.ts";
import type { Layout } from "../planner/layout.ts";
import { isUseful } from "../planner/replica-moves.ts";
import { tierOfNode, tierOfShard } from "../state/tiers.ts";
import { waysMaxOf } from "./rebalance-splits.ts";

type Explanation = Omit<ApiType<"EmptyNodes">, "nodes">;

/** Moves to a node are tried for at most this many shards, because dashboards poll the status. */
const triedShardsMax = 256;

/** The distribution of the replicas, now or after a plan. */
interface Distribution {
  readonly layout: Layout;
  /** The shards whose moves to an empty node are tried. */
  readonly shards: readonly GroupModel[];
  /** The operation that is moving a replica to a node. */
  readonly arrivals: ReadonlyMap<NodeId, number>;
}

/** Explains each node that is a voter of no user shard, unless it is leaving the cluster. */
export function emptyNodes(model: Model): ApiType<"EmptyNodes">[] {
  const empty = nodesWithoutVoters(model, representatives(model), ({ descriptor }) =>
    descriptor.replicas.filter(isVoter).map(({ nodeId }) => nodeId),
  );
  if (empty.length === 0) return [];
  const { shards } = selectSample(model);
  const layout = buildLayout(model, { background: false, pinMismatched: true, select: selectSample });
  return explain(model, empty, { layout, shards, arrivals: arrivalsOf(model) });
}

/** Like `emptyNodes`, for the layout that a plan would leave. */
export function emptyNodesAfter(model: Model, layout: Layout): ApiType<"EmptyNodes">[] {
  const empty = nodesWithoutVoters(model, model.shards.values(), ({ id }) => layout.on(id));
  if (empty.length === 0) return [];
  return explain(model, empty, { layout, shards: selectAll(model).shards, arrivals: new Map() });
}

function nodesWithoutVoters(
  model: Model,
  shards: Iterable<GroupModel>,
  votersOf: (shard: GroupModel) => readonly NodeId[],
): NodeModel[] {
  const empty = new Map([...model.nodes].filter(([, { row }]) => isStaying(row.membership)));
  for (const shard of shards) {
    if (isInternal(shard)) continue;
    for (const node of votersOf(shard)) empty.delete(node);
    if (empty.size === 0) break;
  }
  return [...empty.values()];
}

/** Nodes with the same explanation share an entry. */
function explain(
  model: Model,
  empty: readonly NodeModel[],
  { layout, shards, arrivals }: Distribution,
): ApiType<"EmptyNodes">[] {
  const byTier: Record<Tier, GroupModel[]> = { warm: [], cold: [] };
  for (const shard of shards) if (!isInternal(shard)) byTier[tierOfShard(model.state, shard.id)].push(shard);
  const byReason = new Map<string, ApiType<"EmptyNodes">>();
  for (const node of empty) {
    const { id, name } = node.row;
    const explanation =
      byCondition(model, node) ??
      byArrival(arrivals.get(id)) ??
      byLayout(model, layout, node, byTier[tierOfNode(model.state, id)]) ??
      byScheduling(model, node);
    const earlier = byReason.get(explanation.reason)?.nodes ?? [];
    byReason.set(explanation.reason, { nodes: [...earlier, name], ...explanation });
  }
  return [...byReason.values()];
}

function byCondition(model: Model, node: NodeModel): Explanation | undefined {
  if (isJoining(model, node))
    return { cause: "pending", reason: "placement awaits the first report after the join" };
  if (node.damage !== undefined)
    return { cause: "unusable", reason: "replicas arrive after the damaged store is replaced" };
  const obstacle = new Eligibility(model).obstacleTo("any", node);
  if (obstacle !== undefined) return { cause: "unusable", reason: obstacleText([obstacle]) };
  const ailment = node.reported?.ailment;
  if (ailment === undefined) return undefined;
  return { cause: "disk", reason: `replicas arrive after the disk has recovered from ${ailment}` };
}

/** Maps each node to an operation or job that moves a user shard to it. */
function arrivalsOf({ state, shards }: Model): Map<NodeId, number> {
  const arrivals = new Map<NodeId, number>();
  const add = (group: GroupId, to: NodeId | undefined, operation: number): void => {
    const shard = shards.get(group);
    if (to !== undefined && shard !== undefined && !isInternal(shard)) arrivals.set(to, operation);
  };
  for (const row of state.operations.values()) {
    if (row.state === "running") add(row.group, row.move?.to, row.id);
  }
  for (const job of state.jobs.values()) {
    if (job.state !== "running") continue;
    for (const task of job.tasks) if (!isFinished(task)) add(task.shard, task.to, job.id);
  }
  return arrivals;
}

function byArrival(operation: number | undefined): Explanation | undefined {
  if (operation === undefined) return undefined;
  return { cause: "pending", reason: `operation ${operation} is moving replicas there` };
}

/** Whether a move keeps the shard's replicas in as many zones and hosts. */
export function keepsApart(layout: Layout, shard: GroupId, from: NodeId, to: NodeId): boolean {
  const on = layout.on(shard);
  const others = on.filter((node) => node !== from);
  return layout.allowsHost(to, others) && layout.conflictsAfter(shard, from, to) <= layout.conflicts(on);
}

/** The conditions of a balancing move, in the order in which they are tested. */
const stages = ["source", "domains", "space", "gain", "movable"] as const;

/** Returns the condition on which the most promising move to the node fails, or undefined if none does. */
function failingStage(
  layout: Layout,
  to: NodeId,
  candidates: readonly GroupModel[],
): (typeof stages)[number] | undefined {
  let furthest = 0;
  const stride = Math.ceil(candidates.length / triedShardsMax);
  for (const { id } of candidates.filter((_, at) => at % stride === 0)) {
    const shard = layout.shards.get(id);
    if (shard === undefined) continue;
    for (const from of layout.on(id)) {
      const isNeeded = (): boolean => !layout.isInTier(shard, from) || layout.separates(shard, from, to);
      const holds = {
        source: () => layout.nodes.get(from)?.acceptsReplicas === true,
        domains: () => keepsApart(layout, id, from, to),
        space: () => layout.allowsMove(shard, from, to),
        gain: () => isUseful(layout, shard, from, to) || isNeeded(),
        movable: () => shard.movable,
      };
      const failed = stages.findIndex((stage) => !holds[stage]());
      if (failed === -1) return undefined;
      furthest = Math.max(furthest, failed);
    }
  }
  return stages[furthest];
}

function byLayout(
  model: Model,
  layout: Layout,
  node: NodeModel,
  candidates: readonly GroupModel[],
): Explanation | undefined {
  const { id } = node.row;
  if (candidates.length === 0) {
    const tier = tierOfNode(model.state, id);
    const reason = `no shard belongs in the ${tier} tier: replicas arrive once a shard is ${tier}`;
    return { cause: "no_shards", reason };
  }
  switch (failingStage(layout, id, candidates)) {
    case "source":
    case "movable": {
      const reason =
        "replicas arrive once the shards are on healthy nodes, with a quorum and without a scrub mismatch";
      return { cause: "unhealthy_shards", reason };
    }
    case "domains": {
      const reason =
        "a replica there would share its zone or host with another: correct the labels, or restore the other nodes of that zone";
      return { cause: "failure_domains", reason };
    }
    case "space":
      return {
        cause: "disk",
        reason: "a replica would leave the disk nearly full: free some space",
      };
    case "gain":
      if (layout.nodes.get(id)?.weight !== node.row.weight)
        return {
          cause: "disk",
          reason: "the disk's share of the data is less than one replica: enlarge the disk",
        };
      return byGain(model, node, candidates);
    case undefined:
      return undefined;
  }
}

/** One replica would load the node more than it relieves any other. */
function byGain(model: Model, { row }: NodeModel, candidates: readonly GroupModel[]): Explanation {
  const { weight } = row;
  const tier = tierOfNode(model.state, row.id);
  const peers = [...model.nodes.values()].filter(
    (n) => n.usable && tierOfNode(model.state, n.row.id) === tier,
  );
  if (candidates.length >= peers.length && peers.some((peer) => peer.row.weight > weight)) {
    const reason = `the weight ${weight} gives a share of less than one replica: raise it with kvorum nodes set`;
    return { cause: "weight", reason };
  }
  const { split_bytes: bytes, split_qps: rate } = model.settings;
  const cause = `${plural(candidates.length, "shard is", "shards are")} too few for ${plural(peers.length, "node")}`;
  const when = `replicas arrive after a shard splits at split_bytes (${bytes}) or split_qps (${rate})`;
  const sooner = candidates.some((shard) => waysMaxOf(model, shard) > 1)
    ? ", or now with kvorum rebalance --split"
    : "; no shard has enough keys or slots to be split now";
  return { cause: "too_few_shards", reason: `${cause}: ${when}${sooner}` };
}

/** A move to the node would be useful, but has not begun. */
function byScheduling(model: Model, { row: { id } }: NodeModel): Explanation {
  const after = (event: string): Explanation => ({
    cause: "pending",
    reason: `replicas arrive after ${event}`,
  });
  const stopped = whyNoBalancing(model);
  if (stopped !== undefined) {
    const when = model.settings.rebalance_enabled ? "then" : "after it is turned on";
    const reason = `${stopped}: replicas arrive ${when}, or with kvorum rebalance`;
    return { cause: "balancing_off", reason };
  }
  if (isRepairRunning(model)) return after("the running repairs");
  if (isBalancingPaused(model)) return after("the running rebalance, scatter or decommission");
  const suspect = [...model.nodes.values()].find(
    ({ liveness, row }) => liveness === "suspect" && isStaying(row.membership),
  );
  if (suspect !== undefined) return after(`${suspect.row.name}, which is suspect, is up or counts as down`);
  const latest = [...model.state.operations.values()].findLast(({ move }) => move?.to === id);
  if (latest?.state === "failed") {
    const reason = `the latest move there failed, and is retried after a pause: ${latest.detail}`;
    return { cause: "move_failed", reason };
  }
  return after("any more urgent moves, or now with kvorum rebalance");
}
