import type { NodeId } from "#proto";
import { plural } from "#runtime";
import { lacksSuccessor, whyNoQuorum, whyNoTarget } from "../model/absence.ts";
import { whyNoBalancing } from "../model/balancing-hold.ts";
import { countShards, isOn, selectOn, shardsWhere } from "../model/cohorts.ts";
import { failureCooldownMs, hasJustLeft, recentOperations } from "../model/cooldowns.ts";
import {
  type Checker,
  type GroupModel,
  isCaughtUp,
  isIdle,
  isVoter,
  type Model,
  nameOf,
} from "../model/model.ts";
import { isAutomatic, isRepairRunning, priorities, priorityOf } from "../model/priority.ts";
import {
  beginMove,
  beginSplit,
  beginTransfer,
  preempted,
  preemptMove,
  wasPreempted,
} from "../operators/create.ts";
import { MoveLimiter } from "../operators/move-limiter.ts";
import { applyWaitingMoves, buildLayout } from "../planner/build-layout.ts";
import { needsDistinctHosts, sharesHost } from "../planner/failure-domains.ts";
import { evacuate } from "../planner/replica-moves.ts";
import type { Command } from "../state/commands.ts";
import type { JobRow, Task } from "../state/records.ts";
import { isMismatched } from "../state/scrubs.ts";
import { groupsOn } from "../state/state.ts";
import { drawbackOf, replan, type StaleTask } from "./replan.ts";

/** The maximum number of concurrent leader transfers or splits of a job. */
export const transfersMax = 8;
/** The most tasks that a pass ends without an operation. Each rewrites the row that holds all tasks. */
const settlementsMax = 64;

/** Advances every running job: starts the tasks that can start, and finishes the jobs that are complete. */
export const checkJobs: Checker = (model) => {
  const commands: Command[] = [];
  const limiter = new MoveLimiter(model);
  for (const job of model.state.jobs.values()) {
    if (job.state === "running") commands.push(...progress(model, job, limiter));
  }
  return commands;
};

function progress(model: Model, job: JobRow, limiter: MoveLimiter): Command[] {
  const { id } = job;
  const complete: Command = { name: "job.end", id, state: "done", detail: "" };
  const isFixed = job.kind === "rebalance" || job.kind === "scatter";
  // A running task is left to finish, because the membership can be final before its last steps are done.
  const hasRunningTask = job.tasks.some((task) => task.state === "running");
  if (!isFixed && !hasRunningTask && remainingWork(model, job) === 0) return [complete];
  const yields = isAutomatic(job) ? whyYield(model, job) : undefined;
  // Its running moves finish first, because the plan of a requested job counts on them.
  if (yields !== undefined)
    return hasRunningTask ? [] : [{ name: "job.end", id, state: "cancelled", detail: yields }];
  if (isAutomatic(job) && isRepairRunning(model)) return [];
  const begun = beginTasks(model, job, limiter);
  if (begun.length > 0 || hasRunningTask) return begun;
  if (job.kind === "decommission") return planRemainingMoves(model, job);
  return isFixed && job.tasks.every(isFinished) ? [endOfPlan(job)] : [];
}

/** The splits that a job has yet to make. Its other tasks wait for all of them. */
export function pendingSplits({ tasks }: JobRow): Task[] {
  return tasks.filter((task) => task.action === "split" && !isFinished(task));
}

/** The tasks that a plan lists as its steps: the moves and transfers or, without any, the splits. */
export function countedTasks({ tasks }: JobRow): readonly Task[] {
  const steps = tasks.filter(({ action }) => action !== "split");
  return steps.length > 0 ? steps : tasks;
}

/** A preempted move is no failure, and neither are the steps of its shard that relied on it (R107). */
function endOfPlan(job: JobRow): Command {
  const { id } = job;
  const split = job.tasks.find(({ action, state }) => action === "split" && state === "failed");
  if (split !== undefined) {
    const why = split.detail === undefined ? "" : `: ${split.detail}`;
    return { name: "job.end", id, state: "failed", detail: `the split of shard ${split.shard} failed${why}` };
  }
  const tasks = countedTasks(job);
  const undone = tasks.filter((task) => task.state === "failed");
  const skipped = new Set(undone.filter(wasPreempted).map(({ shard }) => shard));
  const failures = undone.filter(({ shard }) => !skipped.has(shard));
  const steps = plural(tasks.length, "step");
  const [first] = failures;
  if (first === undefined) {
    const detail = undone.length === 0 ? "" : `${undone.length} of ${steps} skipped for more urgent moves`;
    return { name: "job.end", id, state: "done", detail };
  }
  const subject = first.part === undefined ? `, for example shard ${first.shard}` : "";
  const why = first.detail === undefined ? "" : `${subject}: ${first.detail}`;
  return { name: "job.end", id, state: "failed", detail: `${failures.length} of ${steps} failed${why}` };
}

/** The kinds of jobs that move replicas. Background balancing pauses while one is running. */
const movingJobKinds: ReadonlySet<JobRow["kind"]> = new Set(["rebalance", "scatter", "decommission"]);

function isMovingJobRunning(model: Model): boolean {
  return [...model.state.jobs.values()].some(
    (job) => job.state === "running" && movingJobKinds.has(job.kind),
  );
}

/** Balancing also waits for repairs, which need the bandwidth of the same leaders (R107). */
export function isBalancingPaused(model: Model): boolean {
  if (whyNoBalancing(model) !== undefined || isMovingJobRunning(model) || isRepairRunning(model)) return true;
  // A change of the replica count could add a replica on the node that balancing has just relieved of it.
  return recentOperations(model, "replicas", failureCooldownMs).some(
    ({ row }) => row.kind === "replica_count" && (row.state === "running" || row.state === "failed"),
  );
}

/** Like all background balancing, an automatic rebalance gives way to the operator and to R106. */
function whyYield(model: Model, { tasks }: JobRow): string | undefined {
  const { state } = model;
  const stopped = whyNoBalancing(model);
  if (stopped !== undefined) return stopped;
  const mismatched = tasks.find((task) => task.state === "waiting" && isMismatched(state, task.shard));
  if (mismatched !== undefined) return `the replicas of shard ${mismatched.shard} differ`;
  const requested = requestedJob({ state });
  return requested === undefined ? undefined : `superseded by operation ${requested.id}`;
}

/** A running job that moves replicas at an operator's request. */
export function requestedJob({ state }: Pick<Model, "state">): JobRow | undefined {
  return [...state.jobs.values()].find(
    (job) => job.state === "running" && movingJobKinds.has(job.kind) && !isAutomatic(job),
  );
}

export function isFinished({ state }: Task): boolean {
  return state === "done" || state === "failed";
}

/** Counts a job's remaining work: leaders to transfer, replicas to move or destroy, or tasks. */
export function remainingWork(model: Model, job: JobRow): number {
  const { node } = job;
  switch (job.kind) {
    case "drain":
      return node === undefined ? 0 : transferableLeaders(model, node);
    case "decommission":
      return node === undefined ? 0 : groupsOn(model.state, node).length;
    case "delete_keyspace": {
      const shards = new Set(job.shards);
      // A node that is down may never return. If it does, it is told to destroy the replicas then.
      const awaited = [...model.nodes.values()].filter(({ liveness }) => liveness !== "down");
      const replicas = awaited.flatMap((n) => [...(n.reported?.replicas.keys() ?? [])]);
      return replicas.filter((group) => shards.has(group)).length;
    }
    default:
      return job.tasks.filter((task) => !isFinished(task)).length;
  }
}

/** Counts the groups led by `node` that another voter could lead. */
export function transferableLeaders(model: Model, node: NodeId): number {
  const isTransferable = ({ descriptor, leader }: GroupModel): boolean =>
    leader?.nodeId === node &&
    descriptor.replicas.some((r) => {
      if (r.nodeId === node || !isVoter(r)) return false;
      const there = model.nodes.get(r.nodeId);
      return there?.liveness === "up" && there.row.membership !== "draining";
    });
  return Number(isTransferable(model.placement)) + countShards(model, isTransferable);
}

function beginTasks(model: Model, job: JobRow, limiter: MoveLimiter): Command[] {
  const commands: Command[] = [];
  const settlements: Command[] = [];
  const stale: StaleTask[] = [];
  let transfers = job.tasks.filter((t) => t.state === "running" && t.action !== "move").length;
  for (const [at, task] of nextTasks(job)) {
    const settled = settle(model, job, task);
    if (settled !== undefined) settlements.push({ name: "job.task", id: job.id, task: at, ...settled });
    const shard = model.shards.get(task.shard);
    if (settled !== undefined || shard === undefined) continue;
    commands.push(...preemptFor(model, job, at, task, limiter));
    const isBlocked = taskBlocker(model, task, limiter) !== undefined;
    const why = whyStale(model, shard, task, isBlocked);
    if (why !== undefined) stale.push({ at, task, shard, why });
    if (why !== undefined || isBlocked) continue;
    if (task.action !== "move" && transfers >= transfersMax) continue;
    const command = commandOf(shard, job, at, task);
    if (command === undefined) continue;
    commands.push(command);
    if (task.action === "move") limiter.take(task);
    else transfers += 1;
  }
  // Stale tasks go last, which gives their targets time to recover.
  const replanned = replan(model, job, stale, limiter, commands.length > 0);
  return [...settlements.slice(0, settlementsMax), ...commands, ...replanned];
}

/** The tasks of one shard run in order. Tasks of different shards run concurrently. */
function* nextTasks(job: JobRow): Generator<[number, Task]> {
  const busy = new Set<number>();
  const isSplitting = pendingSplits(job).length > 0;
  for (const [at, task] of job.tasks.entries()) {
    if (isFinished(task) || busy.has(task.shard) || (isSplitting && task.action !== "split")) continue;
    busy.add(task.shard);
    if (task.state === "waiting") yield [at, task];
  }
}

/** The plan may rely on a node that has become unusable, on a move that failed, or on changed labels. */
function whyStale(model: Model, shard: GroupModel, task: Task, isBlocked: boolean): string | undefined {
  if (!isIdle(shard) || task.action === "split") return undefined;
  const obstacle = whyNoTarget(model, task.to);
  if (obstacle !== undefined) return obstacle;
  if (task.action === "transfer_leader") return whyStalled(model, shard, task.to);
  if (isBlocked) return undefined;
  return hostConflict(model, shard, task.from, task.to) ?? drawbackOf(model, shard, task);
}

function whyStalled(model: Model, { descriptor, working }: GroupModel, node: NodeId): string | undefined {
  if (model.nodes.get(node)?.reported?.slowness !== undefined)
    return `${nameOf(model, node)} is slower than its peers`;
  const isWorking = descriptor.replicas.some((r) => r.nodeId === node && working.has(r.replicaId));
  if (isWorking || model.nodes.get(node)?.settled !== true) return undefined;
  return `the replica on ${nameOf(model, node)} makes no progress`;
}

function preemptFor(model: Model, job: JobRow, at: number, task: Task, limiter: MoveLimiter): Command[] {
  const shard = model.shards.get(task.shard);
  if (job.kind !== "decommission" || shard?.operation === undefined) return [];
  // Such a task fails or gets another target once the shard is idle.
  if (whyNoTarget(model, task.to) !== undefined) return [];
  const hasSource = shard.descriptor.replicas.some((r) => isVoter(r) && r.nodeId === task.from);
  if (!hasSource || hostConflict(model, shard, task.from, task.to) !== undefined) return [];
  const parts = { kind: "move_replica", reason: task.reason, job: job.id, task: at } as const;
  return preemptMove(model, shard, task, parts, limiter);
}

function commandOf(shard: GroupModel, { id: job }: JobRow, at: number, task: Task): Command | undefined {
  const parts = { reason: task.reason, job, task: at };
  const { from, to, ways } = task;
  if (ways !== undefined)
    return { ...beginSplit(shard, task.reason, { kind: "suggest", by: "size", ways }), ...parts };
  return task.action === "move"
    ? beginMove(shard, { from, to }, { kind: "move_replica", ...parts })
    : beginTransfer(shard, to, parts);
}

/** Returns the final state of a task that no longer needs an operation or cannot have one. */
function settle(
  model: Model,
  { kind }: JobRow,
  { action, shard: id, from, to }: Task,
): { readonly state: "done" | "failed"; readonly detail: string } | undefined {
  const shard = model.shards.get(id);
  if (shard === undefined) return { state: "done", detail: "the shard no longer exists" };
  const held = shard.descriptor.replicas.map((r) => r.nodeId);
  // A running operation may be one that the plan relied on, or may do the same work, so wait for its outcome.
  const idle = isIdle(shard);
  if (action === "transfer_leader") {
    if (shard.leader?.nodeId === to) return { state: "done", detail: "" };
    if (kind === "drain" && (shard.leader?.nodeId ?? from) !== from)
      return { state: "done", detail: "skipped, because another node leads the shard already" };
    if (shard.leader?.nodeId !== from && hasJustLeft(model, id, to))
      return { state: "done", detail: "skipped, because balancing has moved the leader since the plan" };
    if (idle && !held.includes(to)) return failed(`${nameOf(model, to)} has no replica of the shard`);
  } else if (action === "move" && idle && !held.includes(from)) {
    if (held.includes(to)) return { state: "done", detail: "" };
    const prefix = priorityOf(model, { from }) > priorities.other ? preempted : "";
    return failed(`${prefix}${nameOf(model, from)} no longer has a replica of the shard`);
  }
  const outage = whyNoQuorum(model, shard);
  return outage === undefined ? undefined : failed(outage);
}

/** Explains why R60 forbids this move, or returns undefined if it does not. */
export function hostConflict(model: Model, shard: GroupModel, from: NodeId, to: NodeId): string | undefined {
  const replicas = shard.descriptor.replicas.filter(isVoter);
  const target = model.nodes.get(to)?.row;
  const other = replicas
    .flatMap((r) => (r.nodeId === from ? [] : (model.nodes.get(r.nodeId)?.row ?? [])))
    .find((row) => target !== undefined && sharesHost(target, [row]));
  if (other === undefined) return undefined;
  const all = [...model.nodes.values()].map(({ row }) => row);
  return needsDistinctHosts(all, replicas.length)
    ? `${nameOf(model, to)} is on the same host as ${other.name}, which has a replica of shard ${shard.id}`
    : undefined;
}

function failed(detail: string): { readonly state: "failed"; readonly detail: string } {
  return { state: "failed", detail };
}

/** A decommission would copy the shard again and again, whereas other jobs give up after a few attempts. */
function awaitsSuccessor(model: Model, shard: GroupModel, task: Task): boolean {
  const isDecommission = priorityOf(model, task) === priorities.decommission;
  return isDecommission && lacksSuccessor(model, shard, (node) => node === task.from);
}

/** Describes what a task is waiting for, or returns undefined if it can start. */
export function taskBlocker(model: Model, task: Task, limiter: MoveLimiter): string | undefined {
  const shard = model.shards.get(task.shard);
  if (shard === undefined) return undefined;
  if (shard.leader === undefined) return `shard ${task.shard} has no leader`;
  if (shard.operation !== undefined)
    return `operation ${shard.operation.id} is running on shard ${task.shard}`;
  if (!isIdle(shard)) return `the membership of shard ${task.shard} is changing`;
  if (task.action === "split") return undefined;
  const obstacle = whyNoTarget(model, task.to);
  if (obstacle !== undefined) return obstacle;
  if (model.nodes.get(task.to)?.usable !== true) return `${nameOf(model, task.to)} is suspect`;
  if (task.action === "move") {
    if (awaitsSuccessor(model, shard, task))
      return `no other voter of shard ${task.shard} can lead it: undrain or start one, or wait for its repair`;
    const full = limiter.full(task).map((node) => nameOf(model, node));
    return full.length === 0 ? undefined : `max_concurrent_moves is reached on ${full.join(" and ")}`;
  }
  const replica = shard.descriptor.replicas.find((r) => r.nodeId === task.to);
  const isReady = replica !== undefined && isCaughtUp(shard, replica.replicaId);
  return isReady
    ? undefined
    : `the replica of shard ${task.shard} on ${nameOf(model, task.to)} has not caught up`;
}

/**
 * Plans moves for a decommission's replicas that have no task, because one failed or shards were added. They
 * do not wait for blocked tasks, unless they would give up a zone or host that the awaited node may keep.
 */
function planRemainingMoves(model: Model, job: JobRow): Command[] {
  const { id, node } = job;
  if (node === undefined) return [];
  const waiting = new Set(job.tasks.filter((task) => !isFinished(task)).map(({ shard }) => shard));
  if (shardsWhere(model, isOn([node])).every((shard) => waiting.has(shard.id))) return [];
  const layout = buildLayout(model, {
    background: true,
    work: "decommissionedReplica",
    usesSpareSpace: true,
    select: () => selectOn(model, [node]),
  });
  applyWaitingMoves(layout, job);
  const keepsDomains = (shard: number): boolean =>
    layout.conflicts(layout.on(shard)) <= layout.conflicts(layout.shards.get(shard)?.on ?? []);
  const moves = evacuate(layout, new Set([node])).moves.filter(
    ({ shard }) => waiting.size === 0 || (!waiting.has(shard) && keepsDomains(shard)),
  );
  if (moves.length === 0) return [];
  const reason = `${nameOf(model, node)} is being decommissioned`;
  const tasks = moves.map((move): Task => ({ ...move, ...newTask, reason, action: "move" }));
  return [{ name: "job.extend", id, tasks }];
}

export const newTask: Pick<Task, "state" | "attempts"> = { state: "waiting", attempts: 0 };
