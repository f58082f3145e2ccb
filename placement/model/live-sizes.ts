/**
 * Under a history budget, live data decides the boundaries of shards (ADR 111). Without one, versions count
 * like live data: fewer shards would reach `history_keep_bytes`, and lose history, sooner.
 * @module
 */
import { keepsHistory } from "#proto";
import type { GroupModel, Model } from "./model.ts";
import { liveBytes } from "./report-changes.ts";

/** A shard is nearly empty up to this share of `split_bytes`. */
const nearlyEmptyShare = 1 / 8;

export function isSizedByLiveData({ settings }: Model, { keyspace }: GroupModel): boolean {
  return settings.history_disk_percent > 0 && keyspace !== undefined && keepsHistory(keyspace);
}

/** Whether the shard has little live data, whatever history it has. */
export function isNearlyEmpty({ settings }: Model, { lead }: GroupModel): boolean {
  return lead !== undefined && liveBytes(lead) <= nearlyEmptyShare * settings.split_bytes;
}
