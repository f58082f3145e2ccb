/**
 * The texts of the comparisons of replicas.
 * @module
 */
import type { Cluster, Shard } from "../api/types.ts";
import { count, duration, percent, plural, time } from "./format.ts";

/**
 * How recently all shards were checked, or else which share of them. The summary includes placement and the
 * internal shards, so its counts would contradict the number of shards beside it.
 */
export function scrubText(scrub: Cluster["scrub"]): string {
  if (scrub.mismatch > 0) return `${count(scrub.mismatch)} mismatched`;
  if (scrub.ok === 0) return "not yet";
  // Rounds down, so that 100% is never shown while a shard is unchecked.
  if (scrub.unchecked > 0) return percent(Math.floor((100 * scrub.ok) / (scrub.ok + scrub.unchecked)) / 100);
  return `within ${duration(60_000 * Math.max(1, Math.ceil(scrub.oldest_age_ms / 60_000)))}`;
}

export function shardScrubText({ scrub }: Pick<Shard, "scrub">): string {
  if (scrub?.state === "mismatch") return "replicas differ";
  if (scrub?.checked_at == null) return "not yet";
  return time(scrub.checked_at) + (scrub.state === "ok" ? "" : ", before a replica was added");
}

export function scrubProblems(scrub: Cluster["scrub"]): string[] {
  if (scrub.overdue === 0) return [];
  const shards = plural(scrub.overdue, "shard");
  return [`The scrub of ${shards}, counting internal ones, is overdue. Run kvorum scrub to see why.`];
}
