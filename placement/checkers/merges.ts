/**
 * Chooses the automatic merges (ADR 96).
 * @module
 */
import { type GroupId, keepsHistory, latin1Of } from "#proto";
import { loadOf, requestsPerSecond, usableNodes } from "../model/load.ts";
import { ageOf, bytesOf, type Checker, type GroupModel, isIdle, type Model } from "../model/model.ts";
import { automatic, beginMerge } from "../operators/create.ts";
import { MoveLimiter } from "../operators/move-limiter.ts";
import { isNearlyFull } from "../planner/disks.ts";
import type { Command } from "../state/commands.ts";
import type { OperationRow } from "../state/records.ts";
import { isMismatched } from "../state/scrubs.ts";
import { tierOfShard } from "../state/tiers.ts";

/** A shard is not merged for this long after a split or merge, because the load that caused it may return. */
const cooldownMs = 600_000;
/** The delay before a merge of empty shards is retried. */
const retryMs = 10_000;
/** Two shards merge automatically only if together they stay below this fraction of the split thresholds. */
const splitHeadroom = 0.5;
/** A shard with more writes is in use even if it has no key, as that of a queue whose workers keep up. */
const emptyWritesPerSecondMax = 10;

/** Which shards a setting merges, and how fast. */
interface Policy {
  readonly adjective: string;
  readonly concurrentMax: number;
  accepts(model: Model, shard: GroupModel): boolean;
  /** How long the shards of this finished split or merge are left alone. */
  cooldownMs(operation: OperationRow): number;
  fit(model: Model, first: GroupModel, second: GroupModel): boolean;
}

const emptyShards: Policy = {
  adjective: "empty",
  // Twice the limit of splits, so that merges catch up with them.
  concurrentMax: 8,
  // The bytes include key history.
  accepts: (_, shard) => shard.lead?.keys === 0 && bytesOf(shard) === 0,
  cooldownMs({ kind, state, trigger }) {
    if (state !== "done") return kind === "merge" ? retryMs : 0;
    // A split by size cannot recur before `split_bytes` have been written again.
    return trigger === "load" ? cooldownMs : 0;
  },
  fit: (model, ...shards) =>
    shards.every((shard) => (loadOf(model, shard)?.writesPerSecond ?? 0) <= emptyWritesPerSecondMax),
};

const smallShards: Policy = {
  adjective: "small",
  concurrentMax: 1,
  accepts: ({ settings }, shard) => bytesOf(shard) < settings.merge_bytes,
  cooldownMs: () => cooldownMs,
  fit({ settings }, first, second) {
    const bytes = bytesOf(first) + bytesOf(second);
    // The merged shard would have to drop versions that its two parts can keep.
    if (first.keyspace !== undefined && keepsHistory(first.keyspace) && bytes > settings.history_keep_bytes)
      return false;
    return bytes < Math.min(settings.merge_bytes, splitHeadroom * settings.split_bytes);
  },
};

/**
 * Merges adjacent shards of one tier: empty ones under `merge_empty`, and small ones under `merge_enabled`. A
 * keyspace keeps its pinned boundaries, and at least as many shards as there are usable nodes.
 */
export const checkMerges: Checker = (model) => {
  const { merge_empty, merge_enabled } = model.settings;
  const ofEmpty = merge_empty ? planMerges(model, emptyShards) : [];
  return ofEmpty.length === 0 && merge_enabled ? planMerges(model, smallShards) : ofEmpty;
};

function planMerges(model: Model, policy: Policy): Command[] {
  const operations = [...model.state.operations.values()];
  const running = operations.filter(({ kind, state }) => kind === "merge" && state === "running").length;
  if (running >= policy.concurrentMax) return [];
  const candidates = [...model.shards.values()].filter((shard) => policy.accepts(model, shard));
  const pairs = adjacentPairs(model, candidates);
  if (pairs.length === 0) return [];
  const surplus = surplusShards(model);
  const limiter = new MoveLimiter(model);
  const excluded = shardsInCooldown(model, policy);
  const commands: Command[] = [];
  for (const [first, second] of pairs) {
    const { keyspace } = first.descriptor;
    const spare = surplus.get(keyspace) ?? 0;
    if (spare <= 0 || excluded.has(first.id) || excluded.has(second.id)) continue;
    if (!mayMerge(model, first, second) || !policy.fit(model, first, second)) continue;
    const [source, target] = bytesOf(first) < bytesOf(second) ? [first, second] : [second, first];
    if (fillsDisk(model, source, target)) continue;
    const command = beginMerge(model, source, target, reasonOf(model, policy, source, target));
    // A merge that waited for the limiter would keep other operations from both shards.
    if (command.move !== undefined && !limiter.has(command.move)) continue;
    if (command.move !== undefined) limiter.take(command.move);
    commands.push(automatic(model, command, "size"));
    if (running + commands.length === policy.concurrentMax) break;
    excluded.add(first.id).add(second.id);
    surplus.set(keyspace, spare - 1);
  }
  return commands;
}

function isFree({ state, nodes }: Model, shard: GroupModel): boolean {
  return (
    isIdle(shard) &&
    shard.health === "healthy" &&
    shard.lead?.snapshots === undefined &&
    !isMismatched(state, shard.id) &&
    shard.descriptor.replicas.every(({ nodeId }) => nodes.get(nodeId)?.settled === true)
  );
}

/** Whether the merge would copy rows to a disk that should get no more. */
function fillsDisk({ nodes }: Model, source: GroupModel, target: GroupModel): boolean {
  const bytes = bytesOf(source);
  const held = source.descriptor.replicas.map(({ nodeId }) => nodeId);
  const receivers = target.descriptor.replicas.filter(({ nodeId }) => !held.includes(nodeId));
  return bytes > 0 && receivers.some(({ nodeId }) => isNearlyFull(nodes.get(nodeId), bytes));
}

function shardsInCooldown(model: Model, policy: Policy): Set<GroupId> {
  const coolingDown = new Set<GroupId>();
  for (const row of model.state.operations.values()) {
    if (row.kind !== "split" && row.kind !== "merge") continue;
    if (row.state !== "running" && ageOf(model, row) >= policy.cooldownMs(row)) continue;
    coolingDown.add(row.group);
    if (row.target !== undefined) coolingDown.add(row.target);
    for (const step of row.steps)
      if (step.kind === "split") for (const c of step.children) coolingDown.add(c.id);
  }
  return coolingDown;
}

/** Returns the pairs of these shards that meet at a boundary which is not pinned, each in key order. */
function adjacentPairs(
  { state }: Model,
  shards: readonly GroupModel[],
): (readonly [GroupModel, GroupModel])[] {
  const seconds = shards.filter(
    ({ id, descriptor }) => descriptor.start.length > 0 && state.shards.get(id)?.isPinned !== true,
  );
  const keyspaces = new Set(seconds.map(({ descriptor }) => descriptor.keyspace));
  const firsts = shards.filter(({ descriptor }) => keyspaces.has(descriptor.keyspace));
  const keyOf = ({ descriptor }: GroupModel, bound: "start" | "end"): string =>
    `${descriptor.keyspace} ${latin1Of(descriptor[bound])}`;
  const byEnd = new Map(firsts.map((shard) => [keyOf(shard, "end"), shard]));
  return seconds.flatMap((second) => {
    const first = byEnd.get(keyOf(second, "start"));
    return first === undefined ? [] : [[first, second] as const];
  });
}

/**
 * Counts the shards that each keyspace may lose now: those beyond one for each usable node. A keyspace with a
 * running merge has none, because its deletion needs a moment without one.
 */
function surplusShards(model: Model): Map<number, number> {
  const kept = Math.max(1, usableNodes(model));
  const surplus = new Map<number, number>();
  const merging = new Set<number>();
  for (const { descriptor, operation } of model.shards.values()) {
    if (operation?.kind === "merge") merging.add(descriptor.keyspace);
    surplus.set(descriptor.keyspace, (surplus.get(descriptor.keyspace) ?? -kept) + 1);
  }
  for (const keyspace of merging) surplus.delete(keyspace);
  return surplus;
}

function mayMerge(model: Model, first: GroupModel, second: GroupModel): boolean {
  const { state, settings } = model;
  return (
    isFree(model, first) &&
    isFree(model, second) &&
    tierOfShard(state, first.id) === tierOfShard(state, second.id) &&
    rateOf(model, first, second) < splitHeadroom * settings.split_qps
  );
}

function rateOf(model: Model, first: GroupModel, second: GroupModel): number {
  return requestsPerSecond(loadOf(model, first)) + requestsPerSecond(loadOf(model, second));
}

function reasonOf(model: Model, { adjective }: Policy, source: GroupModel, target: GroupModel): string {
  const bytes = bytesOf(source) + bytesOf(target);
  const together = `${bytes} bytes and ${Math.round(rateOf(model, source, target))} requests/s combined`;
  return `shards ${source.id} and ${target.id} of keyspace ${source.keyspace?.name} are ${adjective}: ${together}`;
}
