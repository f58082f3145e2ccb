import { equalBytes, isSameEpoch, type LeadReport, type ShardDescriptor } from "#proto";
import { type RecentOperation, recentOperations } from "../model/cooldowns.ts";
import { isSizedByLiveData } from "../model/live-sizes.ts";
import { coresOf, loadOf, samplingReplica, usableNodes } from "../model/load.ts";
import { recentSplitChildren } from "../model/load-moves.ts";
import { type Checker, type GroupModel, isIdle, type Model, unsteadyShards } from "../model/model.ts";
import { liveBytes } from "../model/report-changes.ts";
import { isUnsplittable } from "../model/unsplittable.ts";
import { automatic, beginSplit, splitAt } from "../operators/create.ts";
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
/** The sample of a shard's requests is too small to place more boundaries. */
const loadWaysMax = 4;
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
  const commands: Command[] = [];
  const busy: GroupModel[] = [];
  for (const shard of model.shards.values()) {
    if (shard.lead === undefined) continue;
    const bySize = splitBySize(model, shard, shard.lead);
    const isLarge = bySize !== undefined;
    if (!isLarge && sustainedRate(model, shard) <= rateMax) continue;
    if (!isIdle(shard)) continue;
    if (isUnsplittable(shard) || failed.some((split) => postpones(split, shard, isLarge))) continue;
    if (isLarge) commands.push(automatic(bySize, "size"));
    else if (samplingReplica(model, shard)?.indivisible === undefined) busy.push(shard);
  }
  if (busy.length > 0 && !areRatesReset(model, splits)) commands.push(...splitsByLoad(model, busy));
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

/**
 * Divides each shard into parts of about one node's share of all load. Smaller parts would use no further
 * node, and fewer writes would share each log entry (ADR 66).
 */
function splitsByLoad(model: Model, busy: readonly GroupModel[]): Command[] {
  const total = [...model.shards.values()].reduce((sum, shard) => sum + coresOf(model, shard), 0);
  return busy.flatMap((shard) => {
    const nodeShares = total === 0 ? 0 : (coresOf(model, shard) / total) * usableNodes(model);
    if (nodeShares <= nodeSharesMin) return [];
    const rate = Math.round(sustainedRate(model, shard));
    const reason = `shard ${shard.id} serves ${rate} requests/s, more than split_qps (${model.settings.split_qps})`;
    return beginLoadSplit({ shard, nodeShares, reason });
  });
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
