import type { ApiType, NodeId } from "#proto";
import { type Model, nameOf } from "../../model/model.ts";
import { isAutomatic } from "../../model/priority.ts";
import type { Blocker, Plan } from "../../schedulers/plan-cache.ts";
import { tasksOf } from "../../schedulers/plans.ts";
import { splitTask } from "../../schedulers/rebalance-splits.ts";
import { type AdminContext, type Respond, submit } from "../request/context.ts";
import { AdminError, type Parameters } from "../request/parameters.ts";
import { etaView } from "../views/views.ts";
import { planWarnings, warningsField } from "../views/warnings.ts";
import { distributionOf } from "./distribution.ts";

export const planPending = {
  kind: "pending",
  detail: "the plan is still being computed: repeat the request",
} as const;

/** `{dry_run?, plan?, split?}` */
export function rebalance(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const { model } = context;
  const dryRun = parameters.boolean("dry_run") ?? false;
  const requested = parameters.text("plan");
  const maySplit = parameters.boolean("split");
  parameters.end();
  const planned =
    requested === undefined
      ? context.planRebalance(maySplit === true)
      : { id: requested, plan: takePlan(context, requested, "rebalance") };
  if (planned === undefined) return respond(planPending);
  const { id: planId, plan } = planned;
  if (maySplit !== undefined && maySplit !== (plan.splits !== undefined))
    throw new AdminError("conflict", `plan ${requested} was created ${maySplit ? "without" : "with"} split`);
  if (dryRun) return respondWithPlan(model, planId, plan, respond);
  const body = planView(model, planId, plan);
  const running = [...model.state.jobs.values()].find(
    (job) => job.kind === "rebalance" && job.state === "running" && !isAutomatic(job),
  );
  if (running !== undefined)
    throw new AdminError("conflict", `a rebalance is already running (operation ${running.id})`);
  const { reason, steps, splits = [] } = plan;
  const tasks = [...splits.map(splitTask), ...tasksOf(steps)];
  const total = tasks.length;
  const job = { kind: "rebalance", reason, shards: [], total, tasks, plan: planId } as const;
  submit(context, { command: { name: "job.begin", job }, status: 202, body, isOperation: true }, respond);
}

/** Responds to a dry run. Only this response has the distribution, because the log stores the others. */
export function respondWithPlan(model: Model, id: string, plan: Plan, respond: Respond): void {
  const body = { ...planView(model, id, plan), distribution: distributionOf(model, plan) };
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
  const splits = plan.splits?.map(({ shard, ways, bytes, reason }) => ({ shard, ways, bytes, reason }));
  return {
    plan: id,
    ...(splits === undefined ? {} : { splits }),
    steps: plan.steps.map(({ shard, action, from, to, reason, bytes, etaMs, part }) => ({
      shard,
      ...(part === undefined ? {} : { split_from: part.parent }),
      action,
      from: nameOf(model, from),
      to: nameOf(model, to),
      reason,
      bytes,
      eta_ms: etaMs,
    })),
    blockers: blockersView(model, plan.blockers),
    ...warningsField(planWarnings(model, plan)),
    ...(plan.emptyNodes === undefined ? {} : { empty_nodes: plan.emptyNodes }),
    ...(plan.needsSplits === true ? { needs_splits: true } : {}),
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
