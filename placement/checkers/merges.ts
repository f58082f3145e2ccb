import { areNeighbours, type GroupId, keepsHistory } from "#proto";
import { loadOf, requestsPerSecond, usableNodes } from "../model/load.ts";
import { ageOf, bytesOf, type Checker, type GroupModel, isIdle, type Model } from "../model/model.ts";
import { beginMerge } from "../operators/create.ts";
import { isMismatched } from "../state/scrubs.ts";
import { tierOfShard } from "../state/tiers.ts";

/** A shard is not merged for this long after a split or merge, because the load that caused it may return. */
const cooldownMs = 600_000;
/** Two shards merge automatically only if together they stay below this fraction of the split thresholds. */
const splitHeadroom = 0.5;

/**
 * Merges small, idle, adjacent shards of one tier if `merge_enabled` is set. One merge runs at a time, and a
 * keyspace keeps at least as many shards as there are usable nodes.
 */
export const checkMerges: Checker = (model) => {
  const { merge_enabled, merge_bytes: bytesMax, split_bytes, split_qps, history_keep_bytes } = model.settings;
  if (!merge_enabled || isMerging(model)) return [];
  const coolingDown = shardsInCooldown(model);
  const isFree = (shard: GroupModel): boolean =>
    isIdle(shard) &&
    shard.lead !== undefined &&
    shard.health === "healthy" &&
    !coolingDown.has(shard.id) &&
    !isMismatched(model.state, shard.id);
  for (const [keyspace, shards] of byKeyspace(model)) {
    if (shards.length <= Math.max(1, usableNodes(model))) continue;
    for (const [i, first] of shards.entries()) {
      const second = shards[i + 1];
      if (
        second === undefined ||
        !isFree(first) ||
        !isFree(second) ||
        tierOfShard(model.state, first.id) !== tierOfShard(model.state, second.id) ||
        !areNeighbours(first.descriptor, second.descriptor)
      )
        continue;
      const bytes = bytesOf(first) + bytesOf(second);
      const rate = requestsPerSecond(loadOf(model, first)) + requestsPerSecond(loadOf(model, second));
      if (bytes >= Math.min(bytesMax, splitHeadroom * split_bytes) || rate >= splitHeadroom * split_qps)
        continue;
      // The merged shard would have to drop versions that its two parts can keep.
      if (first.keyspace !== undefined && keepsHistory(first.keyspace) && bytes > history_keep_bytes)
        continue;
      const [source, target] = bytesOf(first) < bytesOf(second) ? [first, second] : [second, first];
      const together = `${bytes} bytes and ${Math.round(rate)} requests/s combined`;
      const reason = `shards ${source.id} and ${target.id} of keyspace ${keyspace} are small: ${together}`;
      return [beginMerge(model, source, target, reason)];
    }
  }
  return [];
};

function isMerging(model: Model): boolean {
  return [...model.state.operations.values()].some((row) => row.kind === "merge" && row.state === "running");
}

function shardsInCooldown(model: Model): Set<GroupId> {
  const coolingDown = new Set<GroupId>();
  for (const row of model.state.operations.values()) {
    if (row.kind !== "split" && row.kind !== "merge") continue;
    if (row.state !== "running" && ageOf(model, row) >= cooldownMs) continue;
    coolingDown.add(row.group);
    if (row.target !== undefined) coolingDown.add(row.target);
    for (const step of row.steps)
      if (step.kind === "split") for (const c of step.children) coolingDown.add(c.id);
  }
  return coolingDown;
}

/** Groups the shards by keyspace, in key order. */
function byKeyspace(model: Model): Map<string, GroupModel[]> {
  const keyspaces = new Map<string, GroupModel[]>();
  for (const shard of model.shards.values()) {
    if (shard.keyspace === undefined) continue;
    const shards = keyspaces.get(shard.keyspace.name) ?? [];
    keyspaces.set(shard.keyspace.name, shards);
    shards.push(shard);
  }
  for (const shards of keyspaces.values())
    shards.sort((a, b) => Buffer.compare(a.descriptor.start, b.descriptor.start));
  return keyspaces;
}
