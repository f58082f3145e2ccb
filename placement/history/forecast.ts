/**
 * Predicts the window of key history that each keyspace can keep at its present rate of writes. It only
 * informs the operator: nothing is deleted because of a forecast.
 * @module
 */
import { type HistoryReport, type NodeId, rateDecayMicros, rateWeightOf, sweepShare } from "#proto";
import type { GroupModel, HistoryBudget, Model } from "../model/model.ts";
import { keptBytes, liveBytes } from "../model/report-changes.ts";
import { isUnsplittable } from "../model/unsplittable.ts";
import { fairShare, targetShare, triggerShare } from "./cutoffs.ts";

/** What keeps a window shorter than its keyspace asks for. */
export type HistoryLimit =
  | { readonly kind: "share" | "free_space"; readonly node: NodeId }
  | { readonly kind: "shard"; readonly shard: GroupModel };

export interface Forecast {
  /** The window that fits, up to the keyspace's own. */
  readonly windowMs: number;
  readonly limit?: HistoryLimit;
}

/** The history of one keyspace on one node. */
interface Holding {
  bytesPerMs: number;
  /** Its size with the whole window, just before a sweep. */
  neededBytes: number;
}

/** @returns by keyspace; one without history, or whose shards have not reported it, has no entry */
export function forecastWindows(model: Model): Map<number, Forecast> {
  const forecasts = new Map<number, Forecast>();
  const lower = (keyspace: number, windowMs: number, limit: HistoryLimit): void => {
    if (windowMs < (forecasts.get(keyspace)?.windowMs ?? 0)) forecasts.set(keyspace, { windowMs, limit });
  };
  const holdings = new Map<NodeId, Map<number, Holding>>();
  for (const shard of model.shards.values()) {
    const { keyspace, replicas } = shard.descriptor;
    const keepMs = shard.keyspace?.history?.keepMs ?? 0;
    const history = shard.lead?.history;
    if (keepMs === 0 || history === undefined) continue;
    if (!forecasts.has(keyspace)) forecasts.set(keyspace, { windowMs: keepMs });
    const bytesPerMs = rateOf(history, keepMs, model.wallMicros);
    const neededBytes = Math.max(keptBytes(history), bytesPerMs * keepMs * (1 + sweepShare));
    const { history_keep_bytes: keepBytes } = model.settings;
    const isCapped = isIndivisible(shard) || staysBelowSplitSize(model, shard);
    if (neededBytes > keepBytes && isCapped)
      lower(keyspace, (keepBytes * (1 - sweepShare)) / bytesPerMs, { kind: "shard", shard });
    for (const { nodeId } of replicas) {
      const held = holdings.getOrInsertComputed(nodeId, () => new Map());
      const holding = held.getOrInsert(keyspace, { bytesPerMs: 0, neededBytes: 0 });
      holding.bytesPerMs += bytesPerMs;
      holding.neededBytes += isCapped ? Math.min(neededBytes, keepBytes) : neededBytes;
    }
  }
  for (const [node, budget] of model.historyBudgets) {
    const held = holdings.get(node) ?? new Map<number, Holding>();
    const bytesMax = keyspaceBytesMax([...held.values()], budget);
    const kind = budget.shareBytes <= budget.freeSpaceLimitBytes ? "share" : "free_space";
    for (const [keyspace, { bytesPerMs, neededBytes }] of held)
      if (neededBytes > bytesMax) lower(keyspace, bytesMax / bytesPerMs, { kind, node });
  }
  return forecasts;
}

/** The size to which a node would shorten its largest keyspaces (R119); infinite if all fit. */
function keyspaceBytesMax(
  holdings: readonly Holding[],
  { shareBytes, freeSpaceLimitBytes }: HistoryBudget,
): number {
  const sizes = holdings.map(({ neededBytes }) => neededBytes);
  const budgetBytes = Math.min(shareBytes, freeSpaceLimitBytes);
  const fits = sizes.reduce((sum, bytes) => sum + bytes, 0) <= triggerShare * budgetBytes;
  return fits ? Number.POSITIVE_INFINITY : fairShare(sizes, targetShare * budgetBytes);
}

/** A shard that can be split gets a second byte limit before it reaches the first (ADR 111). */
export function isIndivisible(shard: GroupModel): boolean {
  const { shape, isOneKey } = shard.lead ?? {};
  const hasNoBoundary = shape?.isHalfFull === true && shape.boundary === undefined;
  return hasNoBoundary || isOneKey === true || isUnsplittable(shard);
}

/** Whether the shard reaches `history_keep_bytes` before `split_bytes`. With the defaults, none does. */
function staysBelowSplitSize({ settings }: Model, { lead }: GroupModel): boolean {
  return lead !== undefined && liveBytes(lead) + settings.history_keep_bytes <= settings.split_bytes;
}

/** The bytes per ms of the latest versions. A shard whose clock is ahead is measured at its newest one. */
function rateOf({ recent }: HistoryReport, keepMs: number, nowMicros: number): number {
  const ageMicros = Math.max(0, nowMicros - recent.untilMicros);
  return (1_000 * recent.bytes * rateWeightOf(ageMicros, keepMs)) / rateDecayMicros(keepMs);
}
