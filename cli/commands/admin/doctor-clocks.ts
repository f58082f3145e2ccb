/**
 * The check of `kvorum doctor` for the clocks of shards.
 * @module
 */
import type { ApiType } from "#proto";
import { plural } from "#runtime";
import type { Finding } from "./doctor-placement.ts";

const effects =
  "Until the time catches up, their revisions and commit times lie in the future: a read, undo or restore at a wall-clock time misses their later writes, and their key history is trimmed only by size. Name times by revision. Writes, TTLs and leases work";

export function shardClockFindings({ shard_clocks: clocks }: ApiType<"Cluster">): Finding[] {
  if (clocks === undefined) return [];
  const { checked, ahead, ahead_ms: aheadMs } = clocks;
  const shards = `${plural(checked, "shard")} checked`;
  if (checked === 0)
    return [
      {
        check: "clocks",
        verdict: "warning",
        detail: "not checked: no leader has reported its shard's clock",
      },
    ];
  if (ahead === 0)
    return [{ check: "clocks", verdict: "ok", detail: `${shards}, none ahead of the nodes' time` }];
  const detail = `${shards}, ${ahead} ahead of the nodes' time by up to ${leadText(aheadMs)}. ${effects}`;
  return [{ check: "clocks", verdict: "warning", detail }];
}

function leadText(ms: number): string {
  const minutes = Math.round(ms / 60_000);
  if (minutes < 120) return plural(minutes, "minute");
  const hours = Math.round(minutes / 60);
  return hours < 48 ? plural(hours, "hour") : plural(Math.round(hours / 24), "day");
}
