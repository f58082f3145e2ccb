/** Adapts a job to what has changed since it was planned. @module */
import type { NodeId } from "#proto";
import { restartGraceMs, whyNoTarget } from "../model/absence.ts";
import { selectPlanned } from "../model/cohorts.ts";
import { recentOperations } from "../model/cooldowns.ts";
import { bytesOf, type GroupModel, type Model, nameOf } from "../model/model.ts";
import { beginMove } from "../operators/create.ts";
import type { MoveLimiter } from "../operators/move-limiter.ts";
import { applyWaitingMoves, buildLayout } from "../planner/build-layout.ts";
import { isNearlyFull } from "../planner/disks.ts";
import { conflictsWith } from "../planner/failure-domains.ts";
import type { Layout, LayoutShard } from "../planner/layout.ts";
import { isUseful } from "../planner/replica-moves.ts";
import type { Command } from "../state/commands.ts";
import { subjects } from "../state/recent-moves.ts";
import type { JobRow, Task } from "../state/records.ts";
import { tierOfNode, tierOfShard } from "../state/tiers.ts";

/** The most tasks of a job that one pass plans again. Each ranks all nodes, or rewrites the job's row. */
const replansMax = 64;

/** A waiting task of an idle shard, and the reason why it may need another target. */
export interface StaleTask {
  readonly at: number;
  readonly task: Task;
  readonly shard: GroupModel;
  readonly why: string;
}

/** Says why another node may be better than a move's usable target. It is far cheaper than a layout. */
export function drawbackOf(model: Model, shard: GroupModel, { from, to }: Task): string | undefined {
  const name = nameOf(model, to);
  const held = shard.descriptor.replicas.map(({ nodeId }) => nodeId);
  if (held.includes(to)) return `${name} already has a replica of the shard`;
  if (isNearlyFull(model.nodes.get(to), bytesOf(shard))) return `the disk of ${name} is nearly full`;
  const located = (id: NodeId) => model.nodes.get(id)?.row ?? { id, labels: {} };
  const others = held.filter((node) => node !== from).map(located);
  if (conflictsWith(located(to), others) > conflictsWith(located(from), others))
    return `${name} shares a zone or host with another replica`;
  const tier = tierOfShard(model.state, shard.id);
  const leavesTier = tierOfNode(model.state, from) === tier && tierOfNode(model.state, to) !== tier;
  return leavesTier ? `${name} is not in the shard's tier` : undefined;
}

/**
 * Starts stale moves with the target that is best now, and fails the tasks that have none. A target is chosen
 * only when its move can start, so a node that recovers still receives the rest of its share.
 * @param hasBegun - whether this pass has started other tasks of the job
 */
export function replan(
  model: Model,
  job: JobRow,
  stale: readonly StaleTask[],
  limiter: MoveLimiter,
  hasBegun: boolean,
): Command[] {
  const isSourceFree = ({ task: { from, bytes } }: StaleTask): boolean => limiter.has({ from, bytes });
  const due = stale.filter(isSourceFree).slice(0, replansMax);
  if (due.length === 0) return [];
  const layout = buildLayout(model, { background: false, select: () => selectPlanned(model, job.tasks) });
  applyWaitingMoves(layout, job, new Set(due.map(({ shard }) => shard.id)));
  const canWait = hasBegun || isActive(model, job);
  const commands: Command[] = [];
  for (const each of due) {
    const { at, task, shard, why } = each;
    const planned = layout.shards.get(shard.id);
    if (planned === undefined || !isSourceFree(each)) continue;
    const to = task.action === "move" ? targetFor(layout, job, planned, task) : undefined;
    if (to === undefined) {
      const isTemporary = task.action === "transfer_leader" || whyNoTarget(model, task.to) !== undefined;
      if (!(isTemporary && canWait))
        commands.push({ name: "job.task", id: job.id, task: at, state: "failed", detail: why });
      continue;
    }
    if (awaitsSaferTarget(model, layout, task, to)) continue;
    const move = layout.move({ ...task, to });
    if (!limiter.has(move)) continue;
    limiter.take(move);
    const reason = to === task.to ? task.reason : redirectReason(model, each, to);
    const parts = { kind: "move_replica", reason, job: job.id, task: at } as const;
    commands.push(beginMove(shard, { from: task.from, to }, parts));
  }
  return commands;
}

function redirectReason(model: Model, { task, why }: StaleTask, to: NodeId): string {
  return `${why}: move shard ${task.shard} from ${nameOf(model, task.from)} to ${nameOf(model, to)} instead`;
}

/** Whether the job runs an operation, or did so recently. Until then, its waiting tasks delay nothing. */
function isActive(model: Model, { id }: JobRow): boolean {
  return subjects.some((subject) =>
    recentOperations(model, subject, restartGraceMs).some(({ row }) => row.job === id),
  );
}

/** A decommission takes any target. Other jobs take one only if the move still improves the layout. */
function targetFor(layout: Layout, job: JobRow, shard: LayoutShard, { from, to }: Task): NodeId | undefined {
  // As the receiver, the planned target wins over nodes that only have less load.
  const best = layout.bestFor({ ...shard, receiver: to }, from);
  if (job.kind === "decommission" || best === undefined) return best;
  if (layout.separates(shard, from, best)) return best;
  const tierGain = Number(layout.isInTier(shard, best)) - Number(layout.isInTier(shard, from));
  if (tierGain < 0 || !layout.allowsMove(shard, from, best)) return undefined;
  return best === to || tierGain > 0 || isUseful(layout, shard, from, best) ? best : undefined;
}

/** A shard gives up no zone or host for a target that is silent, because that is soon either up or down. */
function awaitsSaferTarget(model: Model, layout: Layout, { shard, from, to }: Task, other: NodeId): boolean {
  if (model.nodes.get(to)?.liveness !== "suspect") return false;
  return layout.conflictsAfter(shard, from, other) > layout.conflictsAfter(shard, from, to);
}
