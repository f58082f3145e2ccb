/**
 * The splits of a requested rebalance. Its steps are planned for equal parts with the next ids. Its job holds
 * the splits and those steps from the start, and each step gets the actual id when its part is created.
 * @module
 */

import { consulKeyspace, type GroupId, slotsOf } from "#proto";
import { newTask } from "../checkers/jobs.ts";
import { shardsWhere } from "../model/cohorts.ts";
import { isInternal } from "../model/conditions.ts";
import { isNearlyEmpty, isSizedByLiveData } from "../model/live-sizes.ts";
import { bytesOf, type GroupModel, type Load, type Model } from "../model/model.ts";
import { liveBytes } from "../model/report-changes.ts";
import type { Steps } from "../model/steps.ts";
import type { Layout } from "../planner/layout.ts";
import { planSplits } from "../planner/splits.ts";
import type { Task } from "../state/records.ts";
import type { PlannedSplit, PlannedStep } from "./plan-cache.ts";

/** The maximum number of shards that one split produces. */
export const waysMax = 64;
/** A nearly empty shard is split only if its live data is this share of its bytes. */
const liveShareMin = 1 / 16;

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
  let nextId = model.state.counters.shard;
  return [...splits].flatMap(([id, ways]) => {
    const shard = shards.get(id);
    if (shard?.leader === undefined) return [];
    const reason = `the shards are too few or too unequal to balance the nodes: split shard ${id} into ${ways}`;
    const children = Array.from({ length: ways - 1 }, () => nextId++);
    return { shard: id, ways, children, leader: shard.leader.nodeId, bytes: bytesOf(shard), reason };
  });
}

/** Predicts the model after the splits: equal parts on the nodes of their parent. */
export function modelAfterSplits(model: Model, splits: readonly PlannedSplit[]): Model {
  if (splits.length === 0) return model;
  const shards = new Map(model.shards);
  const rows = new Map(model.state.shards);
  for (const { shard, ways, children } of splits) {
    const parent = shards.get(shard);
    if (parent?.lead === undefined) continue;
    const row = rows.get(shard);
    const lead = {
      ...parent.lead,
      bytes: Math.round(parent.lead.bytes / ways),
      keys: parent.lead.keys / ways,
    };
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

/** The origin of each shard that the splits will create, by its expected id. */
function partsOf(splits: readonly PlannedSplit[]): Map<GroupId, NonNullable<Task["part"]>> {
  return new Map(
    splits.flatMap(({ shard, children }) =>
      children.map((id, index) => [id, { parent: shard, index }] as const),
    ),
  );
}

/** Marks the steps of future shards. Their reasons name the part, because its id may turn out to differ. */
export function withParts(steps: readonly PlannedStep[], splits: readonly PlannedSplit[]): PlannedStep[] {
  const parts = partsOf(splits);
  return steps.map((step) => {
    const part = parts.get(step.shard);
    if (part === undefined) return step;
    // The parent keeps the first part.
    const name = `part ${part.index + 2} of shard ${part.parent}`;
    return { ...step, part, reason: step.reason.replace(`shard ${step.shard}`, name) };
  });
}

export function splitTask({ shard, ways, leader, reason }: PlannedSplit): Task {
  return { ...newTask, action: "split", shard, from: leader, to: leader, reason, bytes: 0, ways };
}
