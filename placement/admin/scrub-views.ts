import { type ApiType, type GroupId, scrubSince } from "#proto";
import type { Model } from "../model/model.ts";
import { scrubAgeMs, scrubRowOf, scrubRowsOf } from "../state/scrubs.ts";
import { isoOf } from "./iso.ts";

type Records = Pick<Model, "state" | "wallMicros">;

export function hasScrubs({ state }: Records): boolean {
  return (state.cluster?.version ?? 1) >= scrubSince;
}

export function scrubSummary({ state, wallMicros }: Records): ApiType<"ScrubSummary"> {
  const overdueMs = 2 * state.settings.scrub_interval_ms;
  const summary = { ok: 0, unchecked: 0, mismatch: 0, overdue: 0, oldest_age_ms: 0 };
  for (const row of scrubRowsOf(state)) {
    const ageMs = scrubAgeMs(row, wallMicros);
    summary[row.state] += 1;
    if (overdueMs > 0 && ageMs > overdueMs) summary.overdue += 1;
    summary.oldest_age_ms = Math.max(summary.oldest_age_ms, ageMs);
  }
  return summary;
}

export function shardScrub({ state }: Records, group: GroupId): ApiType<"ShardScrub"> {
  const row = scrubRowOf(state, group);
  return { state: row.state, checked_at: row.wasChecked ? isoOf(row.sinceMicros) : null };
}
