import {
  archivesSince,
  auditSince,
  commitTimesSince,
  failedChecksSince,
  isVacancy,
  leaseOwnersSince,
  rebuildSince,
  type Settings,
  scrubSince,
  sharingSince,
  sizeLimitsSince,
  snapshotsSince,
  standbySince,
  storedTokensSince,
  tiersSince,
} from "#proto";
import type { Command } from "./commands.ts";

/** The cluster version from which a new shard can have vacancies (R31). */
export const initialVacanciesSince = 8;
/** The cluster version of `merge_empty`, of pinned shards, and of an operation's `trigger`. */
export const emptyMergesSince = 8;

/**
 * The cluster version from which each command may be proposed. Below it, some member could not apply the
 * command and would have to stop (R11). A new command, or a new meaning of an existing one, needs the
 * `supportedClusterVersion` of the build that introduces it.
 */
const since: Readonly<Record<Command["name"], number>> = {
  "node.join": 1,
  "node.refresh": 1,
  "node.liveness": 1,
  "node.update": 1,
  "node.membership": 1,
  "node.delete": 1,
  "cluster.raise": 1,
  "keyspace.create": 1,
  "keyspace.delete": 1,
  "keyspace.tier": tiersSince,
  "keyspace.history": commitTimesSince,
  "keyspace.limit": sizeLimitsSince,
  "keyspace.full": sizeLimitsSince,
  "shards.tier": tiersSince,
  "shards.quiet": tiersSince,
  "shards.report": 1,
  "shards.born": 1,
  "shards.retire": 1,
  "shards.split": 1,
  "shards.merge": 1,
  "cluster.standby": standbySince,
  "cluster.close": rebuildSince,
  "cluster.open": rebuildSince,
  "tokens.import": rebuildSince,
  "token.put": storedTokensSince,
  "token.revoke": storedTokensSince,
  "tokens.used": storedTokensSince,
  "archive.report": archivesSince,
  "archive.base": archivesSince,
  "archive.forget": archivesSince,
  "scrub.mark": scrubSince,
  "scrub.record": scrubSince,
  "scrub.fail": failedChecksSince,
  "scrub.start": scrubSince,
  "scrub.end": scrubSince,
  "cluster.recovered": 4,
  "logs.compacted": 1,
  "config.set": 1,
  "operation.begin": 1,
  "operation.split": 1,
  "operation.merge": 1,
  "operation.advance": 1,
  "operation.end": 1,
  "job.begin": 1,
  "job.extend": 1,
  "job.task": 1,
  "job.end": 1,
  audit: auditSince,
  once: 1,
};

/** Settings that can change only from a version on, because older builds drop them from the command. */
const settingsSince: ReadonlyMap<string, number> = new Map<keyof Settings, number>([
  ["max_open_snapshots", snapshotsSince],
  ["snapshot_keep_bytes", snapshotsSince],
  ["snapshot_pause_ms", snapshotsSince],
  ["history_keep_bytes", commitTimesSince],
  ["cold_after_ms", tiersSince],
  ["warm_after_ms", tiersSince],
  ["cold_qps", tiersSince],
  ["warm_qps", tiersSince],
  ["audit_keep_ms", auditSince],
  ["audit_keep_records", auditSince],
  ["audit_keep_bytes", auditSince],
  ["sharing_enabled", sharingSince],
  ["max_leases_per_token", leaseOwnersSince],
  ["max_leases_per_file_token", leaseOwnersSince],
  ["scrub_interval_ms", scrubSince],
  ["merge_empty", emptyMergesSince],
]);

/** Names what a command uses, each with the version that it needs. */
function needsOf(command: Command): (readonly [string, number])[] {
  const own = [command.name, since[command.name]] as const;
  if (command.name === "config.set")
    return [
      own,
      ...Object.keys(command.changes).map((name) => [name, settingsSince.get(name) ?? 1] as const),
    ];
  if (command.name === "keyspace.create" && command.placements.flat().some(isVacancy))
    return [["a missing replica", initialVacanciesSince]];
  if (command.name === "keyspace.create" && command.maxBytes !== undefined)
    return [["max_bytes", sizeLimitsSince]];
  if (command.name === "keyspace.create" && command.historyMs !== undefined)
    return [["history_ms", commitTimesSince]];
  if (command.name === "keyspace.create" && command.tier !== undefined) return [["tier", tiersSince]];
  return [own];
}

/** Returns the reason why a command may not be proposed yet, or undefined if it may. */
export function checkClusterVersion(command: Command, clusterVersion: number): string | undefined {
  if (command.name === "once") return checkClusterVersion(command.command, clusterVersion);
  if (command.name === "audit" && command.command !== undefined && clusterVersion >= auditSince)
    return checkClusterVersion(command.command, clusterVersion);
  const [what, needed] = needsOf(command).find(([, version]) => version > clusterVersion) ?? [];
  if (what === undefined) return undefined;
  return `${what} needs cluster version ${needed}, but the cluster is at version ${clusterVersion}: upgrade every node first`;
}
