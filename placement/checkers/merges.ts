/**
 * Chooses the automatic merges (ADRs 96, 111 and 142).
 * @module
 */
import { equalBytes, type GroupId, keepsHistory, type NodeId } from "#proto";
import { invariant } from "#runtime";
import { triggerShare } from "../history/cutoffs.ts";
import { recentOperations } from "../model/cooldowns.ts";
import { loadOf, requestsPerSecond, usableNodes } from "../model/load.ts";
import { bytesOf, type Checker, type GroupModel, isIdle, type Model } from "../model/model.ts";
import {
  boundaryOf,
  gainNothingApart,
  needlessSinceElectionMsMin,
  shareOfSplitLoad,
} from "../model/needless-parts.ts";
import { otherNodes } from "../model/split-gain.ts";
import { automatic, beginMerge, beginSplit, splitAt } from "../operators/create.ts";
import { MoveLimiter } from "../operators/move-limiter.ts";
import { isNearlyFull } from "../planner/disks.ts";
import type { Command, CommandOf } from "../state/commands.ts";
import type { OperationRow } from "../state/records.ts";
import { isMismatched } from "../state/scrubs.ts";
import { tierOfShard } from "../state/tiers.ts";
import { mayBeEmptied, type Preparation, prepareEmptied, wouldLosePast } from "./emptied-ranges.ts";

/** A shard is not merged for this long after a split or merge, because the load that caused it may return. */
const cooldownMs = 600_000;
/** The delay before a merge of empty shards is retried. */
const retryMs = 10_000;
/** A merged shard looks idle until it and its nodes have averaged its load. */
const remeasuredMs = 15_000;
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
  prepare(model: Model, first: GroupModel, second: GroupModel): Preparation;
  /** Whether the load of two shards lets them merge. */
  allowsLoad(model: Model, first: GroupModel, second: GroupModel): boolean;
  /** The number of shards that the keyspace of this shard keeps. */
  shardsMin(model: Model, shard: GroupModel): number;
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
  prepare: (model, ...shards) =>
    readyIf(shards.every((shard) => (loadOf(model, shard)?.writesPerSecond ?? 0) <= emptyWritesPerSecondMax)),
  allowsLoad: areQuiet,
  shardsMin: usableNodes,
};

const emptiedShards: Policy = {
  adjective: "nearly empty apart from key history",
  concurrentMax: emptyShards.concurrentMax,
  accepts: mayBeEmptied,
  cooldownMs: (operation) => (operation.state === "done" ? emptyShards.cooldownMs(operation) : retryMs),
  prepare: prepareEmptied,
  allowsLoad: areQuiet,
  // Each further shard would cost a list of the range one call.
  shardsMin: () => 1,
};

const needlessParts: Policy = {
  adjective: "parts of a split by load that adds no capacity",
  concurrentMax: emptyShards.concurrentMax,
  accepts: (_, { lead, descriptor }) => lead?.descriptor.epoch.version === descriptor.epoch.version,
  // The tracker keeps a new boundary for longer. A failed merge has paused the writes of a shard in use.
  cooldownMs: ({ kind, state }) =>
    kind === "merge" && state !== "done" ? needlessSinceElectionMsMin : remeasuredMs,
  prepare(model, first, second) {
    if (model.needlessParts?.has(second.id) !== true || !fitInOneShard(model, first, second))
      return { kind: "blocked" };
    const sides = [
      { shard: first, other: second },
      { shard: second, other: first },
    ];
    return readyIf(!hasHistory(first) || !sides.some((side) => wouldLosePast(model, side)));
  },
  allowsLoad: (model, first, second) =>
    areQuiet(model, first, second) || gainNothingApart(model, first, second),
  // A load that returns then finds a shard on every node, and nothing has to be copied.
  shardsMin: (model, shard) => (otherNodes(model, shard).length > 0 ? usableNodes(model) : 1),
};

const smallShards: Policy = {
  adjective: "small",
  concurrentMax: 1,
  accepts: ({ settings }, shard) => bytesOf(shard) < settings.merge_bytes,
  cooldownMs: () => cooldownMs,
  prepare: (model, first, second) =>
    readyIf(
      fitInOneShard(model, first, second) && bytesOf(first) + bytesOf(second) < model.settings.merge_bytes,
    ),
  allowsLoad: areQuiet,
  shardsMin: usableNodes,
};

function areQuiet(model: Model, first: GroupModel, second: GroupModel): boolean {
  return shareOfSplitLoad(model, [first, second]) < splitHeadroom;
}

function hasHistory({ keyspace }: GroupModel): boolean {
  return keyspace !== undefined && keepsHistory(keyspace);
}

/** Whether the merged shard would be far from a split, and could keep the versions of its two parts. */
function fitInOneShard({ settings }: Model, first: GroupModel, second: GroupModel): boolean {
  const bytes = bytesOf(first) + bytesOf(second);
  if (hasHistory(first) && bytes > settings.history_keep_bytes) return false;
  return bytes < splitHeadroom * settings.split_bytes;
}

function readyIf(isReady: boolean): Preparation {
  return { kind: isReady ? "ready" : "blocked" };
}

/**
 * Merges adjacent shards of one tier. `merge_empty` merges empty ones and the needless parts of splits by
 * load, and `merge_enabled` small ones. A keyspace keeps its pinned boundaries.
 */
export const checkMerges: Checker = (model) => {
  const { merge_empty, merge_enabled } = model.settings;
  const hasNeedlessPart = (model.needlessParts?.size ?? 0) > 0;
  const policies = [
    ...(merge_empty ? [emptyShards, emptiedShards] : []),
    ...(merge_empty && hasNeedlessPart ? [needlessParts] : []),
    ...(merge_enabled ? [smallShards] : []),
  ];
  for (const policy of policies) {
    const commands = planMerges(model, policy);
    if (commands.length > 0) return commands;
  }
  return [];
};

function planMerges(model: Model, policy: Policy): Command[] {
  const operations = [...model.state.operations.values()];
  const running = operations.filter(({ kind, state }) => kind === "merge" && state === "running").length;
  if (running >= policy.concurrentMax) return [];
  const candidates = [...model.shards.values()].filter((shard) => policy.accepts(model, shard));
  const pairs = adjacentPairs(model, candidates);
  if (pairs.length === 0) return [];
  const counts = shardCounts(model);
  const limiter = new MoveLimiter(model);
  const excluded = shardsInCooldown(model, policy);
  const commands: Command[] = [];
  for (const [first, second] of pairs) {
    const { keyspace } = first.descriptor;
    const count = counts.get(keyspace) ?? 0;
    if (count <= 1 || excluded.has(first.id) || excluded.has(second.id)) continue;
    const command = nextOperation(model, policy, first, second);
    if (command === undefined || count <= policy.shardsMin(model, first)) continue;
    // A merge that waited for the limiter would keep other operations from both shards.
    if (command.move !== undefined && !limiter.has(command.move)) continue;
    if (command.move !== undefined) limiter.take(command.move);
    commands.push(automatic(command, "size"));
    if (running + commands.length === policy.concurrentMax) break;
    excluded.add(first.id).add(second.id);
    counts.set(keyspace, count - 1);
  }
  return commands;
}

/** Returns the merge of two shards, or the split that must precede it. */
function nextOperation(
  model: Model,
  policy: Policy,
  first: GroupModel,
  second: GroupModel,
): CommandOf<"operation.begin"> | undefined {
  const { keyspace, end } = first.descriptor;
  invariant(
    keyspace === second.descriptor.keyspace && equalBytes(end, second.descriptor.start),
    "the shards of a merge meet at one boundary",
  );
  const preparation = policy.prepare(model, first, second);
  if (preparation.kind === "blocked" || !mayMerge(model, policy, first, second)) return undefined;
  if (preparation.kind === "split") {
    const { shard, boundary } = preparation;
    const reason = `shards ${first.id} and ${second.id} share an emptied range, which can merge after this split`;
    return beginSplit(shard, reason, splitAt(shard, [boundary]));
  }
  const [source, target] = bytesOf(first) < bytesOf(second) ? [first, second] : [second, first];
  if (fillsDisk(model, source, target)) return undefined;
  return beginMerge(model, source, target, reasonOf(model, policy, source, target));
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
function fillsDisk(model: Model, source: GroupModel, target: GroupModel): boolean {
  const bytes = bytesOf(source);
  const held = source.descriptor.replicas.map(({ nodeId }) => nodeId);
  const receivers = target.descriptor.replicas.filter(({ nodeId }) => !held.includes(nodeId));
  return (
    bytes > 0 &&
    receivers.some(
      ({ nodeId }) => isNearlyFull(model.nodes.get(nodeId), bytes) || exceedsBudget(model, nodeId, source),
    )
  );
}

/** Whether a node would have to give up history after it has received that of a shard (R121). */
function exceedsBudget({ settings, historyBudgets }: Model, node: NodeId, { lead }: GroupModel): boolean {
  const budget = historyBudgets.get(node);
  if (settings.history_disk_percent === 0 || budget === undefined || !lead?.versionBytes) return false;
  return (
    budget.usedBytes + lead.versionBytes >
    triggerShare * Math.min(budget.shareBytes, budget.freeSpaceLimitBytes)
  );
}

function shardsInCooldown(model: Model, policy: Policy): Set<GroupId> {
  const coolingDown = new Set<GroupId>();
  for (const { row, ageMs } of recentOperations(model, "boundaries")) {
    if (row.state !== "running" && ageMs >= policy.cooldownMs(row)) continue;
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
  const byEnd = new Map(firsts.map((shard) => [boundaryOf(shard, "end"), shard]));
  return seconds.flatMap((second) => {
    const first = byEnd.get(boundaryOf(second, "start"));
    return first === undefined ? [] : [[first, second] as const];
  });
}

/** Counts the shards of each keyspace. It omits one with a running merge, whose deletion needs a pause. */
function shardCounts(model: Model): Map<number, number> {
  const counts = new Map<number, number>();
  const merging = new Set<number>();
  for (const { descriptor, operation } of model.shards.values()) {
    if (operation?.kind === "merge") merging.add(descriptor.keyspace);
    counts.set(descriptor.keyspace, (counts.get(descriptor.keyspace) ?? 0) + 1);
  }
  for (const keyspace of merging) counts.delete(keyspace);
  return counts;
}

function mayMerge(model: Model, policy: Policy, first: GroupModel, second: GroupModel): boolean {
  const { state } = model;
  return (
    isFree(model, first) &&
    isFree(model, second) &&
    tierOfShard(state, first.id) === tierOfShard(state, second.id) &&
    policy.allowsLoad(model, first, second)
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
