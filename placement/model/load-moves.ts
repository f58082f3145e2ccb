/** What has lately moved for load, and whose measurements are therefore outdated (R124). @module */
import type { GroupId, NodeId } from "#proto";
import { subjects } from "../state/recent-moves.ts";
import type { JobRow, Task } from "../state/records.ts";
import { type RecentOperation, recentOperations, recentRebalances } from "./cooldowns.ts";
import { coresOf } from "./load.ts";
import type { Model } from "./model.ts";
import { cpuOf } from "./overloads.ts";

/** A node's average covers ten seconds, and clients need a few more to follow a shard. */
const movedMs = 13_000;
/** A split changes no node's load, and its parts report their own after this long. */
const splitMs = 4_000;
/** An operation on a shard with less load than this share of a node's capacity outdates nothing. */
const outdatingShareMin = 0.03;

/** The jobs for load that are running, or have ended within this time. */
export function loadJobs(model: Model, withinMs: number): JobRow[] {
  return recentRebalances(model, withinMs).filter(({ trigger }) => trigger === "load");
}

function loadTasks(model: Model, action: Task["action"], withinMs: number): Task[] {
  return loadJobs(model, withinMs).flatMap(({ tasks }) => tasks.filter((task) => task.action === action));
}

/** The shards whose leaders jobs have transferred for load, within this time. */
export function transferredForLoad(model: Model, withinMs: number): Set<GroupId> {
  return new Set(loadTasks(model, "transfer_leader", withinMs).map(({ shard }) => shard));
}

/** The nodes from which jobs have moved a replica of each shard for load, within this time. */
export function relievedNodes(model: Model, withinMs: number): Map<GroupId, NodeId[]> {
  const relieved = new Map<GroupId, NodeId[]>();
  for (const { shard, from } of loadTasks(model, "move", withinMs))
    relieved.set(shard, [...(relieved.get(shard) ?? []), from]);
  return relieved;
}

/** The nodes whose reported load does not yet show the effect of an operation, or is about to change. */
export function changingNodes(model: Model): Set<NodeId> {
  const waiting = loadJobs(model, 0).filter(({ state }) => state === "running");
  const nodes = new Set(waiting.flatMap(({ tasks }) => tasks.flatMap(({ from, to }) => [from, to])));
  for (const operation of subjects.flatMap((subject) => recentOperations(model, subject, movedMs))) {
    if (!changesLoad(model, operation)) continue;
    const { row } = operation;
    for (const { nodeId } of model.shards.get(row.group)?.descriptor.replicas ?? []) nodes.add(nodeId);
    for (const node of [row.move?.from, row.move?.to]) if (node !== undefined) nodes.add(node);
  }
  return nodes;
}

/** The moves of replicas whose effect the reported load of their targets may not show yet. */
export function unreportedMoves(model: Model): { readonly shard: GroupId; readonly to: NodeId }[] {
  return recentOperations(model, "replicas", movedMs).flatMap(({ row: { group, move, state } }) =>
    move?.to === undefined || state === "failed" ? [] : { shard: group, to: move.to },
  );
}

function changesLoad(model: Model, { row, ageMs }: RecentOperation): boolean {
  if (row.state === "failed") return false;
  if (row.kind === "split") return row.trigger === "load" && ageMs < splitMs;
  if (row.kind !== "transfer_leader" && row.move === undefined) return false;
  if (model.state.jobs.get(row.job ?? 0)?.trigger === "load") return true;
  const shard = model.shards.get(row.group);
  if (shard === undefined) return false;
  // Only a leader reports a shard's load.
  if (shard.leader === undefined) return true;
  const capacityCores = cpuOf(model.nodes.get(shard.leader.nodeId))?.capacityCores ?? 1;
  return coresOf(model, shard) >= outdatingShareMin * capacityCores;
}

/**
 * The shards that have resulted from the splits within `withinMs`, each parent included. By default, those
 * whose load is unknown.
 */
export function recentSplitChildren(
  model: Model,
  withinMs: number = splitMs,
  trigger?: "load",
): Set<GroupId> {
  const parts = new Set<GroupId>();
  for (const { row } of recentOperations(model, "boundaries", withinMs)) {
    if (row.kind !== "split" || row.state !== "done") continue;
    if (trigger !== undefined && row.trigger !== trigger) continue;
    parts.add(row.group);
    for (const step of row.steps)
      if (step.kind === "split") for (const { id } of step.children) parts.add(id);
  }
  return parts;
}

/** The parts of splits for load that still look idle. Balancing by count would move them into saturation. */
export function unmeasuredParts(model: Model): Set<GroupId> {
  return recentSplitChildren(model, splitMs, "load");
}
