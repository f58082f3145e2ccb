/**
 * What the plan of a dry run assumes about the cluster. A change outdates it only if its steps could not
 * run as shown, or would miss their purpose. Sizes, rates and the work on other shards change all the time.
 * @module
 */
import type { GroupId, NodeId } from "#proto";
import { rounded } from "#runtime";
import { isOn, leaderCounts, shardsWhere } from "../model/cohorts.ts";
import { type GroupModel, isStaying, type Model, type NodeModel, nameOf } from "../model/model.ts";
import { nodesAfter } from "../planner/build-layout.ts";
import { finishedOperationsMax } from "../state/apply/operations.ts";
import type { Task } from "../state/records.ts";
import { tierOfNode, tierOfShard } from "../state/tiers.ts";
import { leaderSpread } from "./balance-leaders.ts";

type Step = Pick<Task, "action" | "shard" | "from" | "to" | "part">;

/** The part of a plan that has premises. */
interface Planned {
  readonly kind: "rebalance" | "drain" | "decommission";
  readonly node?: NodeId;
  readonly steps: readonly Step[];
  readonly splits?: readonly { readonly shard: GroupId }[];
  readonly imbalance: { readonly of: string; readonly after: number };
}

interface ShardPremise {
  /** The version of its range. */
  readonly version: number;
  readonly tier: string;
  /** Its nodes after its running operation, which a plan counts as done. */
  readonly on: readonly NodeId[];
}

export interface Premises {
  readonly plan: Planned;
  /** The `factsOf` each node that stays in the cluster. */
  readonly nodes: ReadonlyMap<NodeId, readonly string[]>;
  /** The shards that the plan changes. */
  readonly shards: ReadonlyMap<GroupId, ShardPremise>;
  /** The operations from this id on have begun after the plan. */
  readonly nextOperation: number;
}

export function premisesOf(model: Model, plan: Planned): Premises {
  const nodes = new Map<NodeId, readonly string[]>();
  for (const [id, node] of model.nodes)
    if (isStaying(node.row.membership)) nodes.set(id, factsOf(model, plan, node));
  const ids = [...plan.steps.filter(({ part }) => part === undefined), ...(plan.splits ?? [])];
  const groups = [
    ...ids.flatMap(({ shard }) => model.shards.get(shard) ?? []),
    ...shardsToEmpty(model, plan),
  ];
  const shards = new Map(groups.map((shard) => [shard.id, premiseOf(model, shard)]));
  return { plan, nodes, shards, nextOperation: model.state.counters.operation };
}

/** Says what has outdated the plan with this id, or returns undefined if it can run. */
export function changeSince(premises: Premises, model: Model, id: string): string | undefined {
  const nodesOrShards = () => changeOfNodes(premises, model) ?? changeOfShards(premises, model);
  if (premises.plan.kind !== "rebalance") return nodesOrShards();
  const job = [...model.state.jobs.values()].find(
    ({ plan, state }) => plan === id && (state === "running" || state === "done"),
  );
  if (job !== undefined) return `it has been started as operation ${job.id}`;
  return nodesOrShards() ?? otherMove(premises, model) ?? changeOfLeaders(premises.plan, model);
}

/** What a plan depends on in a node, as predicates of its name. A drain places no replica. */
function factsOf({ state }: Model, { kind }: Planned, { row, liveness }: NodeModel): string[] {
  const labels = Object.entries(row.labels).map(([name, value]) => `${name}=${value}`);
  return [
    `is ${row.membership}`,
    `is ${liveness}`,
    labels.length === 0 ? "has no labels" : `has the labels ${labels.sort().join()}`,
    `is ${tierOfNode(state, row.id)}`,
    ...(kind === "drain" ? [] : [`has the weight ${row.weight}`]),
  ];
}

function premiseOf({ state }: Model, shard: GroupModel): ShardPremise {
  const { id, descriptor, operation } = shard;
  return {
    version: descriptor.epoch.version,
    tier: tierOfShard(state, id),
    on: nodesAfter(shard, operation),
  };
}

/** The shards of a decommission, including those for which its plan has no step. */
function shardsToEmpty(model: Model, { kind, node }: Planned): GroupModel[] {
  return kind === "decommission" && node !== undefined ? shardsWhere(model, isOn([node])) : [];
}

function changeOfNodes({ plan, nodes }: Premises, model: Model): string | undefined {
  for (const [id, before] of nodes) {
    const node = model.nodes.get(id);
    if (node === undefined) return `${nameOf(model, id)} has been removed`;
    const fact = factsOf(model, plan, node).find((now, at) => now !== before[at]);
    if (fact !== undefined) return `${node.row.name} ${fact} now`;
  }
  if (plan.kind === "drain") return undefined;
  const added = [...model.nodes.values()].find(({ row }) => isStaying(row.membership) && !nodes.has(row.id));
  return added && `${added.row.name} has joined, or has returned to service`;
}

function changeOfShards({ plan, shards }: Premises, model: Model): string | undefined {
  const stepsOf = new Map<GroupId, Step[]>();
  for (const step of plan.steps)
    if (step.part === undefined) stepsOf.set(step.shard, [...(stepsOf.get(step.shard) ?? []), step]);
  for (const [id, before] of shards) {
    const shard = model.shards.get(id);
    if (shard === undefined) return `shard ${id} has been merged or deleted`;
    const steps = stepsOf.get(id) ?? [];
    const isSplit = plan.splits?.some((split) => split.shard === id) === true;
    const moves = isSplit ? [] : steps.filter(({ action }) => action === "move");
    const now = premiseOf(model, shard);
    if (now.version !== before.version && (isSplit || moves.length > 0))
      return `shard ${id} has been split or merged`;
    if (isSplit && shard.operation?.kind === "split") return `shard ${id} is being split already`;
    if (now.tier !== before.tier) return `shard ${id} is ${now.tier} now`;
    const keepsTargets = steps.length > 0 && steps.every(({ to }) => now.on.includes(to));
    if (isOnTheWay(before.on, moves, now.on) || (plan.kind === "drain" && keepsTargets)) continue;
    const names = (nodes: readonly NodeId[]): string => nodes.map((node) => nameOf(model, node)).join(", ");
    const verb = shard.operation?.move === undefined ? "has moved" : "is moving";
    return `shard ${id} ${verb} from ${names(before.on)} to ${names(now.on)}`;
  }
  const added = shardsToEmpty(model, plan).find(({ id }) => !shards.has(id));
  return added && `the node has gained a replica of shard ${added.id}`;
}

/** Whether a shard is where the plan has found it, or where balancing has made its first moves already. */
function isOnTheWay(start: readonly NodeId[], moves: readonly Step[], now: readonly NodeId[]): boolean {
  const isAt = (on: readonly NodeId[]): boolean =>
    on.length === now.length && on.every((node) => now.includes(node));
  let on = start;
  for (const { from, to } of moves) {
    if (isAt(on)) return true;
    on = on.map((node) => (node === from ? to : node));
  }
  return isAt(on);
}

/** A move of another shard off a source of the plan, or to one of its targets, would make it overshoot. */
function otherMove({ plan, shards, nextOperation }: Premises, model: Model): string | undefined {
  const moves = plan.steps.filter(({ action }) => action === "move");
  if (moves.length === 0) return undefined;
  const begun = model.state.counters.operation - nextOperation;
  // The state no longer has all of them.
  if (begun > finishedOperationsMax) return `${begun} operations have begun since`;
  const sources = new Set<NodeId | undefined>(moves.map(({ from }) => from));
  const targets = new Set<NodeId | undefined>(moves.map(({ to }) => to));
  for (const { id, group, state, move } of model.state.operations.values()) {
    if (id < nextOperation || move === undefined || state === "failed" || state === "cancelled") continue;
    if (!model.shards.has(group) || shards.has(group)) continue;
    const what = `operation ${id} ${state === "done" ? "has moved" : "is moving"} a replica of shard ${group}`;
    if (move.to !== undefined && targets.has(move.to)) return `${what} to ${nameOf(model, move.to)}`;
    if (move.from !== undefined && sources.has(move.from)) return `${what} off ${nameOf(model, move.from)}`;
  }
  return undefined;
}

/**
 * A transfer is cheap, and reaches its target from any leader. Other transfers therefore outdate only a plan
 * that consists of transfers, and only if it would now leave the leaders less balanced than they are.
 */
function changeOfLeaders({ steps, splits = [], imbalance }: Planned, model: Model): string | undefined {
  if (imbalance.of !== "leaders" || splits.length > 0) return undefined;
  if (steps.some(({ action }) => action === "move")) return undefined;
  const now = leaderCounts(model);
  const after = new Map(now);
  for (const { shard, to } of steps) {
    const leader = model.shards.get(shard)?.leader?.nodeId;
    if (leader !== undefined) after.set(leader, (after.get(leader) ?? 0) - 1);
    after.set(to, (after.get(to) ?? 0) + 1);
  }
  const spreadAfter = leaderSpread(model, after);
  const isWorse = spreadAfter > leaderSpread(model, now) && rounded(spreadAfter) > imbalance.after;
  return isWorse ? "other leaders have moved, so that its transfers would unbalance the nodes" : undefined;
}
