/** The plan of a requested rebalance, with an account of what it leaves unbalanced. @module */
import { plural } from "#runtime";
import type { Model } from "../model/model.ts";
import type { Steps } from "../model/steps.ts";
import { layoutInSteps } from "../planner/build-layout.ts";
import { safeShare } from "../planner/cpu-loads.ts";
import type { Layout } from "../planner/layout.ts";
import { imbalanceMax } from "../planner/splits.ts";
import { emptyNodesAfter, keepsApart } from "./empty-nodes.ts";
import type { Plan } from "./plan-cache.ts";
import { type RebalancePlan, rebalanceInSteps } from "./plans.ts";
import { imbalanceOf } from "./rebalance-reason.ts";
import { modelAfterSplits, neededSplits, withParts } from "./rebalance-splits.ts";
import { busyText } from "./relief.ts";
import { saturationsOf } from "./saturation.ts";

export function* planRequestedRebalance(model: Model, maySplit: boolean): Steps<Plan> {
  const { plan, splits } = yield* explainedPlan(model);
  if (!maySplit) return plan;
  if (splits.length === 0) return { ...plan, splits };
  const { plan: forecast } = yield* explainedPlan(modelAfterSplits(model, splits));
  const parts = splits.reduce((sum, { ways }) => sum + ways, 0);
  const first = `split ${plural(splits.length, "shard")} into ${parts}`;
  return {
    ...forecast,
    splits,
    steps: withParts(forecast.steps, splits),
    imbalance: imbalanceOf(forecast.imbalance.of, plan.spreads.before, forecast.spreads.after),
    reason: forecast.steps.length === 0 ? first : `${first}, then ${forecast.reason}`,
  };
}

/** Returns the plan without splits, and the splits that would improve it. */
function* explainedPlan(model: Model): Steps<{ plan: RebalancePlan; splits: NonNullable<Plan["splits"]> }> {
  const layout = yield* layoutInSteps(model, { background: false });
  const moves = yield* rebalanceInSteps(model, layout);
  yield;
  const plan = { ...moves, emptyNodes: emptyNodesAfter(model, layout) };
  const splits = yield* neededSplits(model, layout);
  const rest = remainderText(plan, layout, splits.length > 0);
  const nodes = [...layout.nodes.values()].filter((node) => node.acceptsReplicas).length;
  const balanced = `replicas and leaders are balanced across ${plural(nodes, "node")}`;
  let { reason } = plan;
  if (plan.steps.length === 0) reason += `: ${emptyPlanText(model, rest, balanced)}`;
  else if (rest !== undefined) reason += `; ${rest}`;
  return { plan: { ...plan, reason, needsSplits: splits.length > 0 }, splits };
}

/** A plan counts the running moves as done, so an empty one does not mean that the nodes are balanced. */
function emptyPlanText(model: Model, remainder: string | undefined, balanced: string): string {
  const [saturated] = saturationsOf(model);
  const load = saturated && `${busyText(model, saturated[0])}, and ${saturated[1].detail}`;
  const running = [...model.state.operations.values()].filter(
    ({ state, kind, move }) => state === "running" && (move !== undefined || kind === "transfer_leader"),
  );
  const work =
    running.length === 0
      ? undefined
      : `placement is already at work, with ${plural(running.length, "move or transfer", "moves or transfers")} running`;
  const parts = [work, remainder, load].filter((part) => part !== undefined);
  return parts.length === 0 ? balanced : parts.join("; ");
}

/** What stays unbalanced after the plan, and why. Undefined if nothing does. */
function remainderText(plan: RebalancePlan, layout: Layout, needsSplits: boolean): string | undefined {
  const empty = plan.emptyNodes?.flatMap(({ nodes }) => nodes).length ?? 0;
  const emptyText = empty === 0 ? undefined : `${plural(empty, "node stays", "nodes stay")} empty`;
  if (needsSplits) {
    const cause = "the shards are too few or too unequal to spread further";
    return `${cause}${emptyText === undefined ? "" : `, and ${emptyText}`}; kvorum rebalance --split divides them`;
  }
  const { replicas, leaders, load, isBusy } = plan.spreads.after;
  if (Math.max(replicas, leaders) <= imbalanceMax) return emptyText;
  if (isBusy && load <= imbalanceMax) {
    const even = "the nodes are about equally busy, which counts for more than their replicas and leaders";
    return emptyText === undefined ? even : `${even}; ${emptyText}`;
  }
  const uneven = `the nodes stay uneven, because ${obstacleOf(plan, layout)}`;
  return emptyText === undefined ? uneven : `${uneven}; ${emptyText}`;
}

/** Why neither moves nor splits lower a large imbalance. */
function obstacleOf({ blockers }: Plan, layout: Layout): string {
  const tier = layout.eachTier().find((each) => each.imbalance() > imbalanceMax);
  const nodes = [...(tier?.nodes.values() ?? [])].filter((node) => node.acceptsReplicas).map(({ id }) => id);
  const byLoad = nodes.sort((a, b) => (tier?.load(b) ?? 0) - (tier?.load(a) ?? 0));
  const [from] = byLoad;
  const to = byLoad.at(-1);
  if (tier !== undefined && from !== undefined && to !== undefined) {
    const shards = [...tier.held(from)].flatMap((id) => tier.shards.get(id) ?? []);
    const absent = shards.filter(({ id }) => !tier.on(id).includes(to));
    if (absent.length === 0) return "a node holds at most one replica of a shard, whatever its weight";
    const apart = absent.filter(({ id }) => keepsApart(tier, id, from, to));
    if (apart.length === 0) return "the replicas of a shard are kept in different zones and hosts";
    if (!apart.some((shard) => tier.allowsMove(shard, from, to)))
      return "the emptiest node has too little disk space";
    if (!apart.some(({ id }) => tier.cpu.allowsMove(id, from, to)))
      return "the node with the fewest replicas has too little CPU time for more";
  }
  if (blockers.length > 0) return "some nodes or shards are blocked";
  if ([...layout.nodes.keys()].some((node) => layout.cpu.busy(node) > safeShare))
    return "the CPU time of a busy node counts for more than the number of its replicas and leaders";
  // Only a leader reports whether its shard can be split.
  const electing = [...layout.shards.values()].find(({ leader }) => leader === undefined);
  if (electing !== undefined)
    return `shard ${electing.id} is changing its leader; rebalance again after that`;
  return "the shards are few or unequal, and no possible split would help";
}
