import type { NodeId } from "#proto";
import { transferableLeaders } from "../../checkers/jobs.ts";
import { type Model, nameOf } from "../../model/model.ts";
import { planDrain } from "../../schedulers/drain-plan.ts";
import type { Blocker, Plan } from "../../schedulers/plan-cache.ts";
import { tasksOf } from "../../schedulers/plans.ts";
import type { Command } from "../../state/commands.ts";
import { type AdminContext, type Respond, submit, takeNode } from "../request/context.ts";
import { AdminError, type Parameters } from "../request/parameters.ts";
import { blockersView, respondWithPlan, takePlan } from "../shards/rebalance.ts";
import { drainWarnings, warningsField } from "../views/warnings.ts";
import { lostQuorums } from "./can-stop.ts";

interface Drain {
  readonly node: NodeId;
  /** For how long repair is suspended. */
  readonly forMs: number | undefined;
  /** The plan of a dry run, if the request names one. */
  readonly planned: { readonly id: string; readonly plan: Plan } | undefined;
}

/**
 * `{name, for?, dry_run?, plan?}`: moves the node's leaders away and keeps its replicas. Repair is suspended
 * for the duration `for`.
 */
export function drainNode(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const { model } = context;
  const { id, name, membership } = takeNode(model, parameters).row;
  const forMs = parameters.durationMs("for");
  const dryRun = parameters.boolean("dry_run") ?? false;
  const requested = parameters.text("plan");
  parameters.end();
  if (membership !== "active" && membership !== "draining") {
    throw new AdminError("conflict", `${name} is ${membership}`);
  }
  const planned =
    requested === undefined ? undefined : { id: requested, plan: takePlan(context, requested, "drain", id) };
  let blockers = drainBlockers(model, id);
  if (dryRun) {
    const plan = planned?.plan ?? planDrain(model, id, blockers);
    return respondWithPlan(model, requested ?? context.plans.remember(plan, model), plan, respond);
  }
  const drain = { node: id, forMs, planned };
  if (blockers.length === 0) return beginDrain(context, drain, respond);
  // An election or a lagging follower blocks a drain only for a moment, so a rejection waits for that to
  // pass.
  let latest = model;
  const obstacle = (now: Model): string | undefined => {
    latest = now;
    blockers = drainBlockers(now, id);
    return blockers[0]?.reason;
  };
  context.waitFor(obstacle, (remaining) => {
    if (remaining === undefined) return beginDrain({ ...context, model: latest }, drain, respond);
    const extra = { blockers: blockersView(latest, blockers) };
    respond({ kind: "error", code: "blocked", detail: `${name} cannot be drained now`, extra });
  });
}

function beginDrain(context: AdminContext, { node, forMs, planned }: Drain, respond: Respond): void {
  const { model } = context;
  const until = forMs === undefined ? "" : ` and suspend repair for ${forMs / 1000} s`;
  const command: Command = {
    name: "node.membership",
    id: node,
    membership: "draining",
    ...(forMs === undefined ? {} : { untilMicros: model.wallMicros + forMs * 1_000 }),
    job: {
      kind: "drain",
      reason: `drain ${nameOf(model, node)}: transfer its leaders${until}`,
      node,
      shards: [],
      total: transferableLeaders(model, node),
      tasks: tasksOf(planned?.plan.steps ?? []),
      ...(planned === undefined ? {} : { plan: planned.id }),
    },
  };
  const body = warningsField(drainWarnings(model, node));
  submit(context, { command, status: 202, body, isOperation: true }, respond);
}

/**
 * A node is drained in order to be stopped, so a drain has the condition of `can-stop` (R72). A group with a
 * single voter gets a warning instead, because its node could otherwise never be drained.
 */
function drainBlockers(model: Model, node: NodeId): Blocker[] {
  const [first, ...others] = lostQuorums(model, node).filter(({ voters }) => voters > 1);
  if (first === undefined) return [];
  const isPlacement = first.group === model.placement;
  const subject = isPlacement ? "placement" : `shard ${first.group.id}`;
  const more = others.length === 0 ? "" : ` (and ${others.length} more)`;
  const remedy = first.hasTooFew
    ? "add replicas"
    : "undrain another node, start the nodes that are down, or wait until they have caught up";
  const reason = `without this node, ${subject}${more} ${first.reason}; ${remedy}`;
  return [{ ...(isPlacement ? {} : { shard: first.group.id }), node, reason }];
}
