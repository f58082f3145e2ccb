import { type ApiType, formatTimeToMs, type GroupId } from "#proto";
import type { Model } from "../../model/model.ts";
import type { ScrubRow } from "../../state/records.ts";
import { neverScrubbed, scrubAgeMs, scrubRowOf } from "../../state/scrubs.ts";

type Records = Pick<Model, "state" | "wallMicros">;

export function scrubSummary({ state, wallMicros }: Records): ApiType<"ScrubSummary"> {
  const overdueMs = 2 * state.settings.scrub_interval_ms;
  const summary = { ok: 0, unchecked: 0, mismatch: 0, overdue: 0, oldest_age_ms: 0 };
  const add = (row: ScrubRow, groups: number): void => {
    const ageMs = scrubAgeMs(row, wallMicros);
    summary[row.state] += groups;
    if (overdueMs > 0 && ageMs > overdueMs) summary.overdue += groups;
    summary.oldest_age_ms = Math.max(summary.oldest_age_ms, ageMs);
  };
  for (const row of state.scrubs.values()) add(row, 1);
  // Only existing groups have a row, and placement is a group too.
  const withoutRow = 1 + state.shards.size - state.scrubs.size;
  if (withoutRow > 0) add(neverScrubbed(0, state.cluster?.createdMicros ?? 0), withoutRow);
  return summary;
}

export function shardScrub({ state }: Records, group: GroupId): ApiType<"ShardScrub"> {
  const row = scrubRowOf(state, group);
  return { state: row.state, checked_at: row.wasChecked ? formatTimeToMs(row.sinceMicros) : null };
}
