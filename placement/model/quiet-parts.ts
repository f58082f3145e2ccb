/** Which shards of splits by load have lost their load, and for how long (ADR 66). @module */
import { type GroupId, latin1Of } from "#proto";
import { coresOf, loadOf, requestsPerSecond } from "./load.ts";
import type { GroupModel, Model } from "./model.ts";
import { cpuOf, splitShareMin } from "./overloads.ts";

/** Two quiet shards together have at most half of the load that causes a split. */
const quietShare = 1 / 4;
/** A load that pauses for less than this keeps the boundaries that were made for it. */
const quietMsMin = 600_000;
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

/** Identifies a boundary. A shard's id does not, since a merge can give the shard an earlier start. */
export function boundaryOf({ descriptor }: GroupModel, bound: "start" | "end"): string {
  return `${descriptor.keyspace} ${latin1Of(descriptor[bound])}`;
}

/** Times the quiet shards that start at the boundary of a split by load, during one placement term. */
export class QuietPartTracker {
  /** When each quiet boundary may be removed. Undefined before the first update. */
  #dueMs: Map<string, number> | undefined;

  /** @returns those that have been quiet for long enough. A change of leader does not interrupt that time. */
  update(model: Model): ReadonlySet<GroupId> {
    const before = this.#dueMs;
    const waitMs = before === undefined ? quietSinceElectionMsMin : quietMsMin;
    this.#dueMs = new Map();
    const due = new Set<GroupId>();
    for (const [id, row] of model.state.shards) {
      const shard = row.isForLoad === true ? model.shards.get(id) : undefined;
      if (shard === undefined || shareOfSplitLoad(model, [shard]) >= quietShare) continue;
      const boundary = boundaryOf(shard, "start");
      const dueMs = before?.get(boundary) ?? model.nowMs + waitMs;
      this.#dueMs.set(boundary, dueMs);
      if (model.nowMs >= dueMs) due.add(id);
    }
    return due;
  }
}
