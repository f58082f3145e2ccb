import {
  equalBytes,
  type GroupId,
  isSameEpoch,
  type LeadReport,
  type NodeId,
  type ShardDescriptor,
} from "#proto";
import { selectPlanned } from "../model/cohorts.ts";
import { type RecentOperation, recentOperations } from "../model/cooldowns.ts";
import { areNodesStarting, targetsFor } from "../model/eligibility.ts";
import { isSizedByLiveData } from "../model/live-sizes.ts";
import { coresOf, loadOf, samplingReplica } from "../model/load.ts";
import { recentSplitChildren } from "../model/load-moves.ts";
import { type Checker, type GroupModel, isIdle, type Model, unsteadyShards } from "../model/model.ts";
import { isQuiet } from "../model/needless-parts.ts";
import { liveBytes } from "../model/report-changes.ts";
import { otherNodes } from "../model/split-gain.ts";
import { isUnsplittable } from "../model/unsplittable.ts";
import { automatic, beginSplit, splitAt } from "../operators/create.ts";
import { buildLayout } from "../planner/build-layout.ts";
import type { Layout } from "../planner/layout.ts";
import type { Command, CommandOf } from "../state/commands.ts";
import type { OperationRow, Step } from "../state/records.ts";

/** The maximum number of concurrent splits. Each one opens a new group on every node of the shard. */
const splitsMax = 4;
/** The delay before a failed split is retried. */
const retryMs = 300_000;
/** The delay before a shard whose load could not be divided is examined again. */
const loadCooldownMs = 60_000;
/**
 * Rates are averages over this time. A split resets them, so they understate the load until it has passed.
 */
const averagedMs = 10_000;
/** A shard is split by load only if it has more than this multiple of one node's share of all load. */
const nodeSharesMin = 4 / 3;
/** A node has room for a part if it is at most this fraction as busy as the shard's own nodes. */
const roomyFactor = 3 / 4;
/** The sample of a shard's requests is too small to place more boundaries. */
const loadWaysMax = 4;
/** For this long, the parts of a split by load are divided further, wherever they have moved meanwhile. */
const finishingMs = 60_000;
/** A `split_qps` above this is meant to prevent splits by load, so an overloaded node causes none either. */
const splitRateMax = 30_000;

export interface LoadSplit {
  readonly shard: GroupModel;
  /** How many nodes its load could occupy. */
  readonly nodeShares: number;
  readonly reason: string;
}

/** Records a split after the shard's leader reports the range that results from it. */
export const recordSplits: Checker = (model) => {
  const commands: Command[] = [];
  for (const { id, descriptor, lead } of unsteadyShards(model)) {
    if (lead === undefined || lead.descriptor.epoch.version <= descriptor.epoch.version) continue;
    // A failed or cancelled operation counts too, because its split may already have been in the shard's log.
    const candidates = [...model.state.operations.values()].filter(
      (row) => row.group === id && isDoneBy(splitStep(row), descriptor, lead.descriptor),
    );
    // Attempts at the same boundary leave the same parent, so only the children show which one applied (R32).
    const operation = candidates.find((row) => candidates.length === 1 || hasReportedChild(model, row));
    if (operation !== undefined) commands.push({ name: "shards.split", id: operation.id });
  }
  return commands;
};

/**
 * Compares the ranges, because merges also raise the version. After a split, the parent ends at the first
 * boundary.
 */
function isDoneBy(
  step: ReturnType<typeof splitStep>,
  before: ShardDescriptor,
  after: ShardDescriptor,
): boolean {
  const [end] = step?.boundaries ?? [];
  return (
    step !== undefined &&
    isSameEpoch(step.expected, before.epoch) &&
    end !== undefined &&
    equalBytes(after.end, end) &&
    equalBytes(after.start, before.start)
  );
}

function hasReportedChild({ nodes }: Model, operation: OperationRow): boolean {
  const children = splitStep(operation)?.children ?? [];
  return [...nodes.values()].some(({ reported }) => children.some(({ id }) => reported?.replicas.has(id)));
}

function splitStep({ steps }: OperationRow): Extract<Step, { kind: "split" }> | undefined {
  return steps.find((step) => step.kind === "split");
}

/** Splits shards that have grown beyond `split_bytes`, and busy shards whose load other nodes could take. */
export const checkSplits: Checker = (model) => {
  const { split_qps: rateMax } = model.settings;
  const splits = recentSplits(model);
  const failed = splits.filter(({ row }) => row.state === "failed");
  const parts = unfinishedParts(model);
  const commands: Command[] = [];
  const busy: GroupModel[] = [];
  for (const shard of model.shards.values()) {
    if (shard.lead === undefined) continue;
    const bySize = splitBySize(model, shard, shard.lead);
    const isLarge = bySize !== undefined;
    if (!isLarge && sustainedRate(model, shard) <= rateMax && !parts.has(shard.id)) continue;
    if (!isIdle(shard)) continue;
    if (isUnsplittable(shard) || failed.some((split) => postpones(split, shard, isLarge))) continue;
    if (isLarge) commands.push(automatic(bySize, "size"));
    else if (samplingReplica(model, shard)?.indivisible === undefined) busy.push(shard);
  }
  if (busy.length > 0 && !areRatesReset(model, splits))
    commands.push(...loadSplits(model, splitsForOtherNodes(model, busy, parts)));
  return commands.slice(0, startableSplits(model));
};

/** The number of splits that may begin now. */
function startableSplits({ state }: Model): number {
  const running = [...state.operations.values()].filter(
    (row) => row.kind === "split" && row.state === "running",
  );
  return Math.max(0, splitsMax - running.length);
}

/** Under a history budget, versions split a shard only where and when its leader proposes it (ADR 111). */
function splitBySize(
  model: Model,
  shard: GroupModel,
  lead: LeadReport,
): CommandOf<"operation.begin"> | undefined {
  const { split_bytes: bytesMax, history_keep_bytes: keepBytes } = model.settings;
  if (lead.bytes <= bytesMax || lead.isOneKey === true) return undefined;
  const isLive = isSizedByLiveData(model, shard);
  const bytes = isLive ? liveBytes(lead) : lead.bytes;
  if (!isLive || (bytes > bytesMax && lead.keys > 1)) {
    const reason = `shard ${shard.id} has ${bytes} bytes, more than split_bytes (${bytesMax})`;
    return beginSplit(shard, reason, { kind: "suggest", by: "size", ways: 2 });
  }
  const boundary = lead.shape?.boundary;
  if (boundary === undefined || !isSameEpoch(lead.descriptor.epoch, shard.descriptor.epoch)) return undefined;
  const reason = `the key history of shard ${shard.id} nears history_keep_bytes (${keepBytes})`;
  return beginSplit(shard, reason, splitAt(shard, [boundary]));
}

/** The busy parts of recent splits by load. One split makes too few for more than `loadWaysMax` nodes. */
function unfinishedParts(model: Model): Set<GroupId> {
  const parts = allowsOverloadSplits(model) ? recentSplitChildren(model, finishingMs, "load") : [];
  const shards = [...parts].flatMap((id) => model.shards.get(id) ?? []);
  return new Set(shards.filter((shard) => !isQuiet(model, shard)).map(({ id }) => id));
}

/**
 * Divides the shards that other nodes could share into parts of about one node's share of all load. Smaller
 * parts would use no further node, and fewer writes would share each log entry (R145).
 */
function splitsForOtherNodes(
  model: Model,
  busy: readonly GroupModel[],
  parts: ReadonlySet<GroupId>,
): LoadSplit[] {
  const total = [...model.shards.values()].reduce((sum, shard) => sum + coresOf(model, shard), 0);
  const targets = targetsFor(model, "busyPart");
  let layout: Layout | undefined;
  return busy.flatMap((shard) => {
    const others = otherNodes(model, shard).filter((node) => targets.has(node));
    const nodes = shard.descriptor.replicas.length + others.length;
    const nodeShares = total === 0 ? 0 : (coresOf(model, shard) / total) * nodes;
    if (others.length === 0 || nodeShares <= nodeSharesMin) return [];
    if (parts.has(shard.id)) {
      const reason = `shard ${shard.id} still has ${nodeShares.toFixed(1)} times a node's share of the load after a split`;
      return { shard, nodeShares, reason };
    }
    const planned = busy.map(({ id }) => ({ shard: id }));
    layout ??= buildLayout(model, { background: true, select: (all) => selectPlanned(all, planned) });
    if (!couldSpread(layout, shard, others)) return [];
    const rate = Math.round(sustainedRate(model, shard));
    const reason = `shard ${shard.id} serves ${rate} requests/s, more than split_qps (${model.settings.split_qps})`;
    return { shard, nodeShares, reason };
  });
}

/**
 * Whether each replica could give a part to a node with room. A node that had to keep all parts would still
 * apply every write.
 */
function couldSpread(layout: Layout, { id }: GroupModel, others: readonly NodeId[]): boolean {
  const { cpu } = layout;
  const shard = layout.shards.get(id);
  if (shard === undefined) return false;
  const meanBusy = shard.on.reduce((sum, node) => sum + cpu.busy(node), 0) / shard.on.length;
  const roomy = others.filter((node) => cpu.busy(node) <= roomyFactor * meanBusy);
  return shard.on.every((from) => roomy.some((to) => layout.allowsMove(shard, from, to)));
}

function beginLoadSplit({ shard, nodeShares, reason }: LoadSplit): Command {
  // Load for six nodes becomes three parts, whose halves fit them, and not four.
  const laterWays = Math.ceil(Math.round(nodeShares) / loadWaysMax);
  const ways = Math.max(2, Math.round(nodeShares / Math.max(1, laterWays)));
  const step = { kind: "suggest", by: "load", ways: Math.min(ways, loadWaysMax) } as const;
  return automatic(beginSplit(shard, reason, step), "load");
}

/** Whether a shard of an overloaded node may be split now. Its sample must be of its present range. */
export function canSplitForLoad(model: Model, shard: GroupModel): boolean {
  if (isUnsplittable(shard) || recentSplitChildren(model, averagedMs).has(shard.id)) return false;
  if (!allowsOverloadSplits(model) || samplingReplica(model, shard)?.indivisible !== undefined) return false;
  return !recentSplits(model).some((split) => postpones(split, shard, false));
}

export function allowsOverloadSplits({ settings }: Model): boolean {
  return settings.split_qps <= splitRateMax;
}

/** Begins as many of the splits as may run now. */
export function loadSplits(model: Model, splits: readonly LoadSplit[]): Command[] {
  // The number of parts depends on the number of nodes.
  if (areNodesStarting(model)) return [];
  return splits.slice(0, startableSplits(model)).map((split) => beginLoadSplit(split));
}

function sustainedRate(model: Model, shard: GroupModel): number {
  return loadOf(model, shard)?.sustainedPerSecond ?? 0;
}

function recentSplits(model: Model): RecentOperation[] {
  return recentOperations(model, "boundaries", retryMs).filter(({ row }) => row.kind === "split");
}

/**
 * Whether a split, or the transfers that spread its children, have restarted some shards' averages. The other
 * shards would then seem to have most of the load. Other transfers do not count, because they may never end.
 */
function areRatesReset(model: Model, splits: readonly RecentOperation[]): boolean {
  const effective = splits.filter(({ row }) => row.state === "running" || row.state === "done");
  if (effective.some(({ ageMs }) => ageMs < averagedMs)) return true;
  return effective.length > 0 && recentOperations(model, "leaders", averagedMs).length > 0;
}

/**
 * Whether an earlier split postpones the next. Load that cannot be divided must not let a shard keep growing.
 */
function postpones({ row: split, ageMs }: RecentOperation, shard: GroupModel, isLarge: boolean): boolean {
  if (split.group !== shard.id || split.state !== "failed") return false;
  const hadNoBoundary = split.steps.some((step) => step.kind === "suggest" && step.by === "load");
  if (hadNoBoundary) return !isLarge && ageMs < loadCooldownMs;
  return ageMs < retryMs;
}
