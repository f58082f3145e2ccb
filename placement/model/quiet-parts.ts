/** Which shards of splits by load have lost their load, and for how long (ADR 118). @module */
import { type GroupId, latin1Of } from "#proto";
import { coresOf, loadOf, requestsPerSecond } from "./load.ts";
import type { GroupModel, Model } from "./model.ts";
import { cpuOf, splitShareMin } from "./overloads.ts";

/** Two quiet shards together have at most half of the load that causes a split. */
const quietShare = 1 / 4;
/** A load that pauses for less than this keeps the boundaries that were made for it. */
export const quietMsMin = 600_000;
/**
 * The same for a part that has been quiet since the term began. The new leader does not know its past, and
 * frequent elections would otherwise prevent every merge.
 */
export const quietSinceElectionMsMin = 120_000;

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

/** Times the quiet shards that start at the boundary of a split by load, during one placement term. */
export class QuietPartTracker {
  /** By boundary, since a merge can give a shard an earlier start. Undefined before the first update. */
  #sinceMs: Map<string, number> | undefined;

  /** @returns how long each has been quiet, in ms. A change of its leader does not interrupt that time. */
  update(model: Model): ReadonlyMap<GroupId, number> {
    const before = this.#sinceMs;
    const assumedMs = before === undefined ? quietMsMin - quietSinceElectionMsMin : 0;
    this.#sinceMs = new Map();
    const quietMs = new Map<GroupId, number>();
    for (const [id, row] of model.state.shards) {
      const shard = row.isForLoad === true ? model.shards.get(id) : undefined;
      if (shard === undefined || shareOfSplitLoad(model, [shard]) >= quietShare) continue;
      const boundary = `${shard.descriptor.keyspace} ${latin1Of(shard.descriptor.start)}`;
      const sinceMs = before?.get(boundary) ?? model.nowMs - assumedMs;
      this.#sinceMs.set(boundary, sinceMs);
      quietMs.set(id, model.nowMs - sinceMs);
    }
    return quietMs;
  }
}
