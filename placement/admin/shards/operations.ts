import type { ApiType } from "#proto";
import { operatorCancel, startsHold } from "../../model/balancing-hold.ts";
import type { Model } from "../../model/model.ts";
import type { JobRow, OperationRow } from "../../state/records.ts";
import { isIrrevocable } from "../../state/state.ts";
import { type AdminContext, type Respond, submit } from "../request/context.ts";
import { AdminError, type Parameters } from "../request/parameters.ts";
import { holdView, jobView, operationView } from "../views/views.ts";

/** After its freeze has started, a merge can only be cancelled by a rollback. */
function needsRollback({ kind, steps, at }: OperationRow): boolean {
  const under = steps[at]?.kind;
  return kind === "merge" && (under === "freeze" || under === "merge");
}

/**
 * `{id}`: stops an operation or job at its current step. The checkers then clean up: they remove a leftover
 * learner and complete a joint change. A node that was being drained or decommissioned becomes active again.
 */
export function cancelOperation(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const { state } = context.model;
  const id = parameters.integer("id", 1) ?? 0;
  parameters.end();
  const row = state.operations.get(id) ?? state.jobs.get(id);
  if (row === undefined) throw new AdminError("not_found", `operation ${id} not found`);
  if (row.state !== "running") throw new AdminError("conflict", `operation ${id} is ${row.state}`);
  if ("rollback" in row) throw new AdminError("conflict", `operation ${id} is being rolled back`);
  // The record would deny a change that takes effect (ADR 141). The moves of a merge only prepare its change.
  if ("steps" in row && row.kind !== "merge" && isIrrevocable(row))
    throw new AdminError("conflict", `operation ${id} can no longer be stopped: wait for its end`);
  const detail = operatorCancel;
  const end = { state: "cancelled", finishedMicros: context.model.wallMicros, detail } as const;
  const isJob = "tasks" in row;
  const body = isJob
    ? cancelledView(context.model, { ...row, ...end })
    : operationView(context.model, needsRollback(row) ? row : { ...row, ...end });
  const command = { name: isJob ? "job.end" : "operation.end", id, state: "cancelled", detail } as const;
  submit(context, { command, status: 200, body, isOperation: false }, respond);
}

/** The response is built before the cancel is applied, when the model has no hold yet. */
function cancelledView(model: Model, job: JobRow): ApiType<"Operation"> {
  return { ...jobView(model, job), ...(startsHold(model, job) && holdView(job)) };
}
