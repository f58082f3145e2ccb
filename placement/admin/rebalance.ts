import type { ApiType, NodeId } from "#proto";
import { type Model, nameOf } from "../model/model.ts";
import { isAutomatic } from "../model/priority.ts";
import type { Blocker, Plan } from "../schedulers/plan-cache.ts";
import { planRebalance, tasksOf } from "../schedulers/plans.ts";
import { type AdminContext, type Respond, submit } from "./context.ts";
import { distributionOf } from "./distribution.ts";
import { AdminError, type Parameters } from "./parameters.ts";
import { etaView } from "./views.ts";

/** `{dry_run?, plan?}` */
export function rebalance(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const { model, plans } = context;
  const dryRun = parameters.boolean("dry_run") ?? false;
  const requested = parameters.text("plan");
  parameters.end();
  const plan = requested === undefined ? planRebalance(model) : takePlan(context, requested, "rebalance");
  const planId = requested ?? plans.remember(plan, model);
  if (dryRun) return respondWithPlan(model, planId, plan, respond);
  const body = planView(model, planId, plan);
  const running = [...model.state.jobs.values()].find(
    (job) => job.kind === "rebalance" && job.state === "running" && !isAutomatic(job),
  );
  if (running !== undefined)
    throw new AdminError("conflict", `a rebalance is already running (operation ${running.id})`);
  const tasks = tasksOf(plan.steps);
  const { reason } = plan;
  const job = { kind: "rebalance", reason, shards: [], total: tasks.length, tasks, plan: planId } as const;
  submit(context, { command: { name: "job.begin", job }, status: 202, body, isOperation: true }, respond);
}

/** Responds to a dry run. Only this response has the distribution, because the log stores the others. */
export function respondWithPlan(model: Model, id: string, plan: Plan, respond: Respond): void {
  const body = { ...planView(model, id, plan), distribution: distributionOf(model, plan.steps) };
  respond({ kind: "ok", status: 200, body });
}

/**
 * Returns a cached plan that is still valid for the cluster.
 * @throws AdminError conflict or not_found
 */
export function takePlan(context: AdminContext, id: string, kind: Plan["kind"], node?: NodeId): Plan {
  const found = context.plans.find(id, context.model);
  if (found.kind === "changed") throw new AdminError("conflict", found.detail);
  if (found.kind === "unknown" || found.plan.kind !== kind || found.plan.node !== node) {
    throw new AdminError("not_found", `plan ${id} not found`);
  }
  return found.plan;
}

export function planView(model: Model, id: string, plan: Plan): ApiType<"Plan"> {
  return {
    plan: id,
    steps: plan.steps.map(({ shard, action, from, to, reason, bytes, etaMs }) => ({
      shard,
      action,
      from: nameOf(model, from),
      to: nameOf(model, to),
      reason,
      bytes,
      eta_ms: etaMs,
    })),
    blockers: blockersView(model, plan.blockers),
    imbalance: plan.imbalance,
    ...etaView(plan),
    reason: plan.reason,
  };
}

export function blockersView(model: Model, blockers: readonly Blocker[]): ApiType<"Blocker">[] {
  return blockers.map(({ shard, node, reason }) => ({
    ...(shard === undefined ? {} : { shard }),
    ...(node === undefined ? {} : { node: nameOf(model, node) }),
    reason,
  }));
}
