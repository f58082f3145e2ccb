/**
 * The splits of a requested rebalance. Its job begins with the splits alone, and gets its moves after them,
 * because only then are the ids and sizes of the parts known. The tasks show which phase the job is in, so a
 * new placement leader continues it.
 * @module
 */

import { consulKeyspace, type GroupId, slotsOf } from "#proto";
import { awaitsMoves, endOfPlan, isFinished, newTask } from "../checkers/jobs.ts";
import { shardsWhere } from "../model/cohorts.ts";
import { isInternal } from "../model/conditions.ts";
import { isNearlyEmpty, isSizedByLiveData } from "../model/live-sizes.ts";
import { ageOf, bytesOf, type GroupModel, type Load, type Model } from "../model/model.ts";
import { liveBytes } from "../model/report-changes.ts";
import type { Steps } from "../model/steps.ts";
import { layoutInSteps } from "../planner/build-layout.ts";
import type { Layout } from "../planner/layout.ts";
import { planSplits } from "../planner/splits.ts";
import type { Command } from "../state/commands.ts";
import type { Task } from "../state/records.ts";
import type { PlannedSplit } from "./plan-cache.ts";
import { rebalanceInSteps, tasksOf } from "./plans.ts";

/** The maximum number of shards that one split produces. */
export const waysMax = 64;
/** A nearly empty shard is split only if its live data is this share of its bytes. */
const liveShareMin = 1 / 16;
/** The longest wait for the reports of a split's parts. The moves leave out a part without a quorum. */
const partsWaitMs = 15_000;

/** The most parts into which a rebalance can split the shard now. */
export function waysMaxOf(model: Model, shard: GroupModel | undefined): number {
  if (shard?.lead === undefined || shard.keyspace === undefined || shard.creation !== undefined) return 1;
  const { keyspace, descriptor, lead } = shard;
  if (isInternal(shard) || keyspace.name === consulKeyspace) return 1;
  if (keyspace.partition === "hash") {
    const { first, end } = slotsOf(descriptor, keyspace.slots);
    return Math.min(waysMax, end - first);
  }
  // The parts would be pinned, and so divide a queue or a deleted range permanently.
  const isMostlyHistory = isNearlyEmpty(model, shard) && liveBytes(lead) < liveShareMin * lead.bytes;
  if (isMostlyHistory && isSizedByLiveData(model, shard)) return 1;
  return lead.isOneKey === true ? 1 : Math.min(waysMax, Math.max(1, Math.floor(lead.keys)));
}

/** @param layout - the layout after the moves that are possible without a split */
export function* neededSplits(model: Model, layout: Layout): Steps<PlannedSplit[]> {
  const { shards } = model;
  const internal = new Set(shardsWhere({ shards }, isInternal).map(({ id }) => id));
  const divisibility = {
    waysMax: (id: GroupId) => waysMaxOf(model, shards.get(id)),
    isInternal: (id: GroupId) => internal.has(id),
  };
  // A shard with replicas in both tiers is split once.
  const splits = new Map<GroupId, number>();
  for (const tier of layout.eachTier()) {
    for (const [id, ways] of yield* planSplits(tier, divisibility)) splits.set(id, ways);
  }
  return [...splits].flatMap(([id, ways]) => {
    const shard = shards.get(id);
    if (shard?.leader === undefined) return [];
    const reason = `the shards are too few or too unequal to balance the nodes: split shard ${id} into ${ways}`;
    return { shard: id, ways, leader: shard.leader.nodeId, bytes: bytesOf(shard), reason };
  });
}

/** Predicts the model after the splits: equal parts with the next ids, on the nodes of their parent. */
export function modelAfterSplits(model: Model, splits: readonly PlannedSplit[]): Model {
  if (splits.length === 0) return model;
  const shards = new Map(model.shards);
  const rows = new Map(model.state.shards);
  let nextId = model.state.counters.shard;
  for (const { shard, ways } of splits) {
    const parent = shards.get(shard);
    if (parent?.lead === undefined) continue;
    const row = rows.get(shard);
    const lead = {
      ...parent.lead,
      bytes: Math.round(parent.lead.bytes / ways),
      keys: parent.lead.keys / ways,
    };
    const children = Array.from({ length: ways - 1 }, () => nextId++);
    for (const id of [shard, ...children]) {
      shards.set(id, { ...parent, id, lead, load: parent.load && partOf(parent.load, ways) });
      if (row !== undefined) rows.set(id, row);
    }
  }
  return { ...model, shards, state: { ...model.state, shards: rows } };
}

function partOf(load: Load, ways: number): Load {
  const { leaderCores = 0, applyCores = 0, readCores = 0 } = load.cpu ?? {};
  const cpu = { leaderCores: leaderCores / ways, applyCores: applyCores / ways, readCores: readCores / ways };
  return { ...load, cpu };
}

export function splitTask({ shard, ways, leader, reason }: PlannedSplit): Task {
  return { ...newTask, action: "split", shard, from: leader, to: leader, reason, bytes: 0, ways };
}

/** Plans the moves of a rebalance whose splits have ended. */
export function* planMovesAfterSplits(model: Model): Steps<Command[]> {
  const job = [...model.state.jobs.values()].find(
    (one) => awaitsMoves(one) && one.tasks.every((task) => areResultsKnown(model, task)),
  );
  if (job === undefined) return [];
  const { steps } = yield* rebalanceInSteps(model, yield* layoutInSteps(model, { background: false }));
  return [steps.length === 0 ? endOfPlan(job) : { name: "job.extend", id: job.id, tasks: tasksOf(steps) }];
}

function areResultsKnown(model: Model, task: Task): boolean {
  if (!isFinished(task)) return false;
  const split = model.state.operations.get(task.operation ?? 0);
  if (split?.state !== "done" || ageOf(model, split) >= partsWaitMs) return true;
  const children = split.steps.flatMap((step) => (step.kind === "split" ? step.children : []));
  return children.every(({ id }) => model.shards.get(id)?.lead !== undefined);
}
