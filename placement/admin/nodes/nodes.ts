import { plural } from "#runtime";
import { tasksOf } from "../../schedulers/plans.ts";
import type { Command } from "../../state/commands.ts";
import { groupsOn, jobOf } from "../../state/state.ts";
import { type AdminContext, type Respond, submit, takeNode } from "../request/context.ts";
import { AdminError, type Parameters } from "../request/parameters.ts";
import { planPending, planView, respondWithPlan, takePlan } from "../shards/rebalance.ts";

const labelsMax = 32;
const labelTextMax = 128;
const weightMax = 1_000;

/** `{name, labels?, weight?}`. The given labels replace all existing labels. */
export function patchNode(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const { row } = takeNode(context.model, parameters);
  const labels = readLabels(parameters.take("labels"));
  const weight = readWeight(parameters.take("weight"));
  parameters.end();
  if (labels === undefined && weight === undefined) {
    throw new AdminError("bad_request", "specify labels or weight");
  }
  const command = {
    name: "node.update",
    id: row.id,
    ...(labels === undefined ? {} : { labels }),
    ...(weight === undefined ? {} : { weight }),
  } as const;
  submit(context, { command, status: 202, body: {}, isOperation: true }, respond);
}

function readLabels(value: unknown): Record<string, string> | undefined {
  if (value === undefined) return undefined;
  const wrong = (why: string): never => {
    throw new AdminError("bad_parameter", `labels: ${why}`);
  };
  if (typeof value !== "object" || value === null || Array.isArray(value)) return wrong("must be an object");
  const entries = Object.entries(value);
  if (entries.length > labelsMax) return wrong(`at most ${labelsMax} are allowed`);
  const labels: Record<string, string> = {};
  for (const [name, text] of entries) {
    if (!/^[A-Za-z0-9][A-Za-z0-9._/-]{0,62}$/.test(name))
      return wrong(`invalid label name ${JSON.stringify(name)}`);
    if (typeof text !== "string" || text.length > labelTextMax)
      return wrong(`${name} must be a string of at most ${labelTextMax} characters`);
    labels[name] = text;
  }
  return labels;
}

function readWeight(value: unknown): number | undefined {
  if (value === undefined) return undefined;
  if (typeof value === "number" && value > 0 && value <= weightMax) return value;
  throw new AdminError("bad_parameter", `weight: must be a number greater than 0 and at most ${weightMax}`);
}

/** `{name}` */
export function undrainNode(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const { row } = takeNode(context.model, parameters);
  parameters.end();
  if (row.membership !== "active" && row.membership !== "draining") {
    throw new AdminError("conflict", `${row.name} is ${row.membership}`);
  }
  activate(context, row.id, "undrain", `undrain ${row.name}: it can be a leader again`, respond);
}

/** `{name}`: lets the node hold replicas again. The balancer moves replicas back to it. */
export function recommissionNode(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const { row } = takeNode(context.model, parameters);
  parameters.end();
  if (row.membership !== "decommissioning" && row.membership !== "decommissioned") {
    throw new AdminError("conflict", `${row.name} is ${row.membership}`);
  }
  activate(context, row.id, "recommission", `recommission ${row.name}: it can hold replicas again`, respond);
}

function activate(
  context: AdminContext,
  id: number,
  kind: "undrain" | "recommission",
  reason: string,
  respond: Respond,
): void {
  const job = { kind, reason, node: id, shards: [], total: 0, tasks: [] } as const;
  const command = { name: "node.membership", id, membership: "active", job } as const;
  submit(context, { command, status: 202, body: {}, isOperation: true }, respond);
}

/**
 * `{name, dry_run?, plan?}`: moves every replica off the node. Nothing starts if the plan has blockers. For a
 * node that is decommissioned already, the operation has no steps.
 */
export function decommissionNode(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const { model } = context;
  const { row } = takeNode(model, parameters);
  const dryRun = parameters.boolean("dry_run") ?? false;
  const requested = parameters.text("plan");
  parameters.end();
  if (row.membership === "decommissioning") {
    const running = jobOf(model.state, row.id);
    const where = running === undefined ? "" : `: follow operation ${running.id}`;
    throw new AdminError("conflict", `${row.name} is decommissioning${where}`);
  }
  const isRepeated = row.membership === "decommissioned";
  // The plan of the first request has been executed, so a repetition does not look it up.
  const planned =
    requested === undefined || isRepeated
      ? context.planDecommission(row.id)
      : { id: requested, plan: takePlan(context, requested, "decommission", row.id) };
  if (planned === undefined) return respond(planPending);
  const { id: planId, plan } = planned;
  if (dryRun) return respondWithPlan(model, planId, plan, respond);
  const body = planView(model, planId, plan);
  if (plan.blockers.length > 0) throw new AdminError("blocked", plan.reason, body);
  const tasks = tasksOf(plan.steps);
  const total = groupsOn(model.state, row.id).length;
  const work = total === 0 ? "it holds no replica" : `move its ${plural(total, "replica")}`;
  const reason = `decommission ${row.name}: ${work}`;
  const job = { kind: "decommission", reason, node: row.id, shards: [], total, tasks, plan: planId } as const;
  const command: Command = isRepeated
    ? { name: "job.begin", job }
    : { name: "node.membership", id: row.id, membership: "decommissioning", job };
  submit(context, { command, status: 202, body, isOperation: true }, respond);
}

/** `{name, force?}`: removes the node from the cluster. Its name can be reused, but its id cannot. */
export function deleteNode(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const { model } = context;
  const { row, liveness } = takeNode(model, parameters);
  const force = parameters.boolean("force") ?? false;
  parameters.end();
  const replicas = groupsOn(model.state, row.id).length;
  const isEmpty = row.membership === "decommissioned" && replicas === 0;
  const isLost = force && liveness === "down" && row.downSinceMicros !== undefined;
  if (!isEmpty && !isLost) {
    // The leader sees that a node is down before the log records it.
    const howForced =
      liveness === "down"
        ? "its failure is not recorded yet, so try again shortly"
        : "force only deletes a node that is down";
    const how = force ? howForced : "decommission it first";
    throw new AdminError(
      "conflict",
      `${row.name} is ${row.membership} and ${liveness}, and holds ${plural(replicas, "replica")}: ${how}`,
    );
  }
  const reason = isEmpty
    ? `${row.name} was deleted after being decommissioned`
    : replicas === 0
      ? `${row.name} was deleted while down: its replicas had already been rebuilt on other nodes`
      : `${row.name} was deleted while down: its ${plural(replicas, "replica")} will be rebuilt on other nodes`;
  const command = { name: "node.delete", id: row.id, force, reason } as const;
  const body = { name: row.name, id: row.id, deleted: true };
  submit(context, { command, status: 200, body, isOperation: false }, respond);
}
