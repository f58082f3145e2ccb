/** The size of key history, the window that can be read, and what limits it. @module */
import { type ApiType, type KeyspaceDescriptor, slotBytes } from "#proto";
import { type Forecast, forecastWindows, type HistoryLimit, isIndivisible } from "../../history/forecast.ts";
import { cohortsOf } from "../../model/cohorts.ts";
import { type GroupModel, type Model, type NodeModel, nameOf } from "../../model/model.ts";

type KeyspaceHistory = Pick<
  ApiType<"Keyspace">,
  "history_bytes" | "history_window_ms" | "history_expected_ms" | "history_problem"
>;

/** The bytes of a key that a message quotes. */
const quotedBytesMax = 200;

/** A forecast visits every shard, and a list of keyspaces needs the same one for each. */
const forecasts = new WeakMap<Model, ReadonlyMap<number, Forecast>>();

function forecastOf(model: Model, keyspace: number): Forecast | undefined {
  const all = forecasts.getOrInsertComputed(model, forecastWindows);
  return all.get(keyspace);
}

export function keyspaceHistoryView(model: Model, keyspace: KeyspaceDescriptor): KeyspaceHistory {
  const cohorts = cohortsOf(model).filter(({ shard }) => shard.descriptor.keyspace === keyspace.id);
  const bytes = { history_bytes: cohorts.reduce((sum, { versionBytes }) => sum + versionBytes, 0) };
  const keepMs = keyspace.history?.keepMs ?? 0;
  if (keepMs === 0) return { ...bytes, history_window_ms: 0 };
  const shards = cohorts.flatMap((cohort) => cohort.shards);
  const forecast = forecastOf(model, keyspace.id);
  // One shard without a report may have any window.
  if (forecast === undefined || shards.some(({ lead }) => lead?.history === undefined))
    return { ...bytes, history_window_ms: null };
  const startMicros = shards.reduce(
    (latest, { lead }) => Math.max(latest, lead?.history?.sinceMicros ?? 0),
    0,
  );
  const windowMs = Math.min(keepMs, Math.max(0, model.wallMicros - startMicros) / 1_000);
  const limited = shards.find(({ lead }) => lead?.history?.limitedBy !== undefined);
  const problem = forecast.limit ? limitText(model, forecast.limit) : limited && shortenedText(limited);
  return {
    ...bytes,
    history_window_ms: Math.floor(windowMs),
    history_expected_ms: Math.floor(forecast.windowMs),
    ...(problem === undefined ? {} : { history_problem: problem }),
  };
}

function limitText(model: Model, limit: HistoryLimit): string {
  const cause = "at the present rate of writes, the whole window";
  if (limit.kind === "shard") {
    const key = largestKeyText(limit.shard);
    const remedy = key === "" ? "shorten the window" : "move that key to another keyspace";
    const reason = isIndivisible(limit.shard) ? "cannot be split" : "is below split_bytes";
    return `${cause} exceeds history_keep_bytes in shard ${limit.shard.id}${key}, which ${reason}: raise history_keep_bytes, or ${remedy}`;
  }
  const node = nameOf(model, limit.node);
  const remedies =
    "shorten the window, move the busy keys to a keyspace with a shorter one, or add disk space";
  if (model.settings.history_disk_percent === 0)
    return `${cause} would fill the disk of ${node}: set history_disk_percent, ${remedies}`;
  return limit.kind === "share"
    ? `${cause} exceeds the budget of ${node}: raise history_disk_percent, ${remedies}`
    : `${cause} exceeds the room on the disk of ${node}: ${remedies}`;
}

function shortenedText(shard: GroupModel): string {
  const isBudget = shard.lead?.history?.limitedBy === "budget";
  const limit = isBudget ? "the budget of a disk" : "history_keep_bytes";
  const key = isBudget ? "" : largestKeyText(shard);
  return `${limit} has shortened the window of shard ${shard.id}${key}; at the present rate of writes, it grows back`;
}

function largestKeyText({ lead, keyspace }: GroupModel): string {
  const key = lead?.shape?.largestKey?.subarray(keyspace?.partition === "hash" ? slotBytes : 0);
  if (key === undefined) return "";
  const text = JSON.stringify(new TextDecoder().decode(key.subarray(0, quotedBytesMax)));
  return ` (the key ${text} has the most history)`;
}

export function nodeHistoryView(
  { historyBudgets, settings }: Model,
  { row }: NodeModel,
): Pick<ApiType<"Node">, "history_bytes" | "history_budget_bytes"> {
  const budget = historyBudgets.get(row.id);
  const hasBudget = budget !== undefined && settings.history_disk_percent > 0;
  return {
    history_bytes: budget?.usedBytes ?? null,
    history_budget_bytes: hasBudget ? Math.min(budget.shareBytes, budget.freeSpaceLimitBytes) : null,
  };
}
