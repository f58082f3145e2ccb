/** Which boundaries of splits by load add no capacity, and for how long (R145). @module */
import { type GroupId, latin1Of } from "#proto";
import { coresOf, loadOf, requestsPerSecond, sumOfLoads } from "./load.ts";
import type { GroupModel, Model } from "./model.ts";
import { cpuOf, splitShareMin } from "./overloads.ts";
import { leaderReadShare, otherNodes } from "./split-gain.ts";

/** Two quiet shards together have at most half of the load that causes a split. */
const quietShare = 1 / 4;
/** A lower share of reads justifies no boundary. The gap to `splitReadShareMin` prevents flapping. */
const mergeReadShareMax = 1 / 2;
/** A merge for a leader that has room leaves it at most this busy, which is far from `headroomLimitShare`. */
const mergedBusyShareMax = 0.6;
/** A load that pauses for less than this keeps the boundaries that were made for it. */
const needlessMsMin = 600_000;
/**
 * The same for a boundary that has been needless since the term began. The new leader does not know its past,
 * and frequent elections would otherwise prevent every merge.
 */
export const needlessSinceElectionMsMin = 120_000;

/** The load of these shards together, as a share of the lowest rate or CPU time that can cause a split. */
export function shareOfSplitLoad(model: Model, shards: readonly GroupModel[]): number {
  let rate = 0;
  let cores = 0;
  let capacityCores = Number.POSITIVE_INFINITY;
  for (const shard of shards) {
    rate += requestsPerSecond(loadOf(model, shard));
    cores += coresOf(model, shard);
    for (const { nodeId } of shard.descriptor.replicas)
      capacityCores = Math.min(capacityCores, cpuOf(model.nodes.get(nodeId))?.capacityCores ?? 1);
  }
  return Math.max(rate / model.settings.split_qps, cores / (splitShareMin * capacityCores));
}

export function isQuiet(model: Model, shard: GroupModel): boolean {
  return shareOfSplitLoad(model, [shard]) < quietShare;
}

/**
 * Whether two neighbours would serve their present load as well in one shard: no other node could hold
 * either, and their leaders have room, or are busy with work that every replica repeats.
 */
export function gainNothingApart(model: Model, first: GroupModel, second: GroupModel): boolean {
  if (otherNodes(model, first).length > 0 || otherNodes(model, second).length > 0) return false;
  const loads = [first, second].flatMap((shard) => loadOf(model, shard) ?? []);
  if (leaderReadShare(sumOfLoads(loads)) < mergeReadShareMax) return true;
  return canLeadBoth(model, first, second) && canLeadBoth(model, second, first);
}

/** Whether the leader of `shard` has room for the leadership of `other`. */
function canLeadBoth(model: Model, shard: GroupModel, other: GroupModel): boolean {
  const node = shard.leader?.nodeId;
  const cpu = node === undefined ? undefined : cpuOf(model.nodes.get(node));
  // A leader change does not interrupt the time for which a boundary has been needless.
  if (cpu === undefined) return true;
  const addedCores = other.leader?.nodeId === node ? 0 : (loadOf(model, other)?.cpu?.leaderCores ?? 0);
  return cpu.cores + addedCores <= mergedBusyShareMax * cpu.capacityCores;
}

/** Identifies a boundary. A shard's id does not, since a merge can give the shard an earlier start. */
export function boundaryOf({ descriptor }: GroupModel, bound: "start" | "end"): string {
  return `${descriptor.keyspace} ${latin1Of(descriptor[bound])}`;
}

/** The shards that start at a boundary of a split by load which adds no capacity now. */
function* needlessParts(model: Model): Generator<GroupModel> {
  let byEnd: ReadonlyMap<string, GroupModel> | undefined;
  for (const [id, row] of model.state.shards) {
    const second = row.isForLoad === true ? model.shards.get(id) : undefined;
    if (second === undefined) continue;
    // A boundary divides no load if one of its sides is quiet.
    if (isQuiet(model, second)) yield second;
    else if (otherNodes(model, second).length === 0) {
      // The index visits every shard, so a large cluster must not reach it (R13).
      byEnd ??= new Map(model.shards.values().map((shard) => [boundaryOf(shard, "end"), shard]));
      const first = byEnd.get(boundaryOf(second, "start"));
      if (first !== undefined && gainNothingApart(model, first, second)) yield second;
    }
  }
}

/** Times the needless boundaries of splits by load, during one placement term. */
export class NeedlessPartTracker {
  /** When each needless boundary may be removed. Undefined before the first update. */
  #dueMs: Map<string, number> | undefined;

  /** @returns the shards that start at a boundary which has been needless for long enough */
  update(model: Model): ReadonlySet<GroupId> {
    const before = this.#dueMs;
    const waitMs = before === undefined ? needlessSinceElectionMsMin : needlessMsMin;
    this.#dueMs = new Map();
    const due = new Set<GroupId>();
    for (const shard of needlessParts(model)) {
      const boundary = boundaryOf(shard, "start");
      const dueMs = before?.get(boundary) ?? model.nowMs + waitMs;
      this.#dueMs.set(boundary, dueMs);
      if (model.nowMs >= dueMs) due.add(shard.id);
    }
    return due;
  }
}
