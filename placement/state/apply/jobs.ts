import { hasMeaning } from "#legacy";
import { type GroupId, hasFeature, type NodeId, type SplitChild } from "#proto";
import { invariant } from "#runtime";
import type { CommandOf, NewJob } from "../commands.ts";
import type { NewEvent } from "../events.ts";
import type { JobRow, OperationRow, OperationState, Task } from "../records.ts";
import { groupsOn, jobOf } from "../state.ts";
import type { Tables } from "../tables.ts";
import { type Applied, done, rejected } from "./result.ts";

/**
 * Applies the commands for jobs, which span many groups.
 * @module
 */

/** The number of finished jobs that are kept for inspection. */
const finishedJobsMax = 200;
/** The number of attempts after which a task fails. */
const taskAttemptsMax = 3;

/** Jobs of these kinds have no work to wait for and finish immediately. */
const immediateKinds: ReadonlySet<JobRow["kind"]> = new Set(["update_node", "undrain", "recommission"]);

export function beginJob(tables: Tables, job: NewJob, stampMicros: number): Applied {
  const { counters } = tables.state;
  const id = counters.operation;
  tables.putCounters({ ...counters, operation: id + 1 });
  const row: JobRow = { ...job, id, state: "running", startedMicros: stampMicros };
  tables.putJob(row);
  const event = jobEvent(job.kind, row, job.reason, stampMicros);
  if (!immediateKinds.has(job.kind)) return done(id, event);
  return done(id, event, ...finishJob(tables, row, "done", "", stampMicros));
}

function jobEvent(kind: string, { node, shards }: NewJob, reason: string, atMicros: number): NewEvent {
  const shard = shards.length === 1 ? shards[0] : undefined;
  return {
    atMicros,
    kind,
    reason,
    ...(node === undefined ? {} : { node }),
    ...(shard === undefined ? {} : { shard }),
  };
}

function finishJob(
  tables: Tables,
  row: JobRow,
  state: Exclude<OperationState, "running">,
  detail: string,
  stampMicros: number,
): NewEvent[] {
  invariant(row.state === "running", "a job ends once");
  tables.putJob({
    ...row,
    state,
    finishedMicros: stampMicros,
    ...(detail === "" ? {} : { detail }),
  });
  const finished = [...tables.state.jobs.values()].filter((job) => job.state !== "running").map((j) => j.id);
  finished.sort((a, b) => a - b);
  for (const id of finished.slice(0, Math.max(0, finished.length - finishedJobsMax))) tables.deleteJob(id);
  const reason = detail === "" ? row.reason : `${row.reason}: ${detail}`;
  return [jobEvent(`${row.kind}_${state}`, row, reason, stampMicros)];
}

/** Cancels the running job of a node, which a newer request supersedes. */
export function cancelJobOf(tables: Tables, node: NodeId, detail: string, stampMicros: number): NewEvent[] {
  const job = jobOf(tables.state, node);
  return job === undefined ? [] : finishJob(tables, job, "cancelled", detail, stampMicros);
}

export function extendJob(tables: Tables, c: CommandOf<"job.extend">): Applied {
  const job = tables.state.jobs.get(c.id);
  if (job?.state !== "running") return rejected(`operation ${c.id} is not running`);
  tables.putJob({ ...job, tasks: [...job.tasks, ...c.tasks] });
  return done(c.id);
}

/**
 * Ends a job. An unfinished drain or decommission makes its node active again, so that no manual repair is
 * needed.
 */
export function endJob(tables: Tables, c: CommandOf<"job.end">, stampMicros: number): Applied {
  const { state } = tables;
  const job = state.jobs.get(c.id);
  if (job?.state !== "running") return rejected(`operation ${c.id} is not running`);
  const node = job.node === undefined ? undefined : state.nodes.get(job.node);
  if (job.kind === "decommission" && c.state === "done" && node !== undefined) {
    if (groupsOn(state, node.id).length > 0) return rejected(`${node.name} still holds replicas`);
    if (node.membership === "decommissioning") tables.putNode({ ...node, membership: "decommissioned" });
  }
  const isLeaving = node?.membership === "decommissioning" || node?.membership === "draining";
  if (c.state !== "done" && node !== undefined && isLeaving) {
    const { drainUntilMicros: _, ...rest } = node;
    tables.putNode({ ...rest, membership: "active" });
  }
  return done(c.id, ...finishJob(tables, job, c.state, c.detail, stampMicros));
}

/** Ends a task without an operation. */
export function settleTask(tables: Tables, c: CommandOf<"job.task">, stampMicros: number): Applied {
  const job = tables.state.jobs.get(c.id);
  const task = job?.tasks[c.task];
  if (job?.state !== "running" || task?.state !== "waiting") return rejected(`task ${c.task} is not waiting`);
  const tasks =
    task.action === "split" ? job.tasks.map((other) => afterSplit(other, task.shard, undefined)) : job.tasks;
  const settled = { ...task, state: c.state, ...(c.detail === "" ? {} : { detail: c.detail }) };
  putTask(tables, { ...job, tasks }, c.task, settled);
  if (c.state === "done") return done(c.id);
  const reason = `shard ${task.shard}: ${c.detail}`;
  return done(c.id, { atMicros: stampMicros, kind: `${job.kind}_step_failed`, reason, shard: task.shard });
}

function putTask(tables: Tables, job: JobRow, at: number, task: Task): void {
  tables.putJob({ ...job, tasks: job.tasks.map((other, i) => (i === at ? task : other)) });
}

/**
 * Marks the task of operation `id` as running.
 * @returns the reason if the task cannot start
 */
export function startTask(tables: Tables, c: CommandOf<"operation.begin">, id: number): string | undefined {
  if (c.job === undefined || c.task === undefined) return undefined;
  const job = tables.state.jobs.get(c.job);
  const task = job?.tasks[c.task];
  if (job?.state !== "running" || task?.state !== "waiting") return `task ${c.task} is not waiting`;
  const to = c.move?.to ?? task.to;
  const isRedirected = to !== task.to && hasMeaning(tables.state.cluster?.version, "redirects");
  const started = isRedirected ? { ...task, to, reason: c.reason } : task;
  putTask(tables, job, c.task, { ...started, state: "running", attempts: task.attempts + 1, operation: id });
  return undefined;
}

/**
 * Records the result of a task's operation. A failed task is retried until it has used all its attempts. A
 * task that the end of its job has interrupted is left like those that never started.
 */
export function finishTask(
  tables: Tables,
  { id, job: jobId, steps }: OperationRow,
  state: Exclude<OperationState, "running">,
  detail: string,
): void {
  const job = jobId === undefined ? undefined : tables.state.jobs.get(jobId);
  const at = job?.tasks.findIndex((task) => task.operation === id && task.state === "running") ?? -1;
  const task = job?.tasks[at];
  if (job === undefined || task === undefined) return;
  const isInterrupted = state === "cancelled" && job.state !== "running";
  if (isInterrupted && hasFeature(tables.state.cluster?.version, "cleanCancels"))
    return putTask(tables, job, at, { ...task, state: "waiting" });
  const again = state === "failed" && task.attempts < taskAttemptsMax;
  const next = state === "done" ? "done" : again ? "waiting" : "failed";
  const hasSplitEnded = task.action === "split" && next !== "waiting";
  const children = steps.flatMap((step) => (step.kind === "split" ? step.children : []));
  const tasks = hasSplitEnded
    ? job.tasks.map((other) => afterSplit(other, task.shard, next === "done" ? children : undefined))
    : job.tasks;
  putTask(tables, { ...job, tasks }, at, { ...task, state: next, ...(detail === "" ? {} : { detail }) });
}

/**
 * Gives a task the id of its part, which is assigned only at the split. A task fails without its part, and so
 * does one of a parent that has stayed whole.
 * @param children - undefined if the split has not happened
 */
function afterSplit(task: Task, parent: GroupId, children: readonly SplitChild[] | undefined): Task {
  const { part, ...rest } = task;
  if (task.action === "split" || (part?.parent ?? task.shard) !== parent) return task;
  if (children === undefined) return { ...task, state: "failed", detail: `shard ${parent} was not split` };
  if (part === undefined) return task;
  const child = children[part.index];
  if (child !== undefined) return { ...rest, shard: child.id };
  const detail = `shard ${parent} could be split into only ${children.length + 1} parts; rebalance again`;
  return { ...task, state: "failed", detail };
}
