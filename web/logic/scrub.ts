/**
 * The texts of the comparisons of replicas.
 * @module
 */
import type { Cluster, Shard } from "../api/types.ts";
import { count, duration, plural, time } from "./format.ts";

/** How recently all shards were checked. */
export function scrubText(scrub: NonNullable<Cluster["scrub"]>): string {
  if (scrub.mismatch > 0) return `${count(scrub.mismatch)} mismatched`;
  if (scrub.unchecked > 0) return `${count(scrub.unchecked)} pending`;
  return `within ${duration(60_000 * Math.max(1, Math.ceil(scrub.oldest_age_ms / 60_000)))}`;
}

export function shardScrubText({ scrub }: Pick<Shard, "scrub">): string {
  if (scrub?.state === "mismatch") return "replicas differ";
  if (scrub?.checked_at == null) return "not yet";
  return time(scrub.checked_at) + (scrub.state === "ok" ? "" : ", before a replica was added");
}

export function scrubProblems(scrub: Cluster["scrub"]): string[] {
  if (scrub === undefined || scrub.overdue === 0) return [];
  return [`The scrub of ${plural(scrub.overdue, "shard")} is overdue. Run kvorum scrub to see why.`];
}
