import { gates, hasFeature, isVacancy, type Settings, type StoredToken } from "#proto";
import type { Command } from "./commands.ts";

/**
 * The cluster version from which each command may be proposed. Below it, some member could not apply the
 * command and would have to stop (R11). A new command, or a new meaning of an existing one, needs the
 * `supportedClusterVersion` of the build that introduces it.
 */
const since: Readonly<Record<Command["name"], number>> = {
  "node.join": 1,
  "node.refresh": 1,
  "node.liveness": 1,
  "node.failed": gates.nodeFailures,
  "node.update": 1,
  "node.membership": 1,
  "node.delete": 1,
  "cluster.raise": 1,
  "keyspace.create": 1,
  "keyspace.delete": 1,
  "keyspace.tier": gates.tiers,
  "keyspace.history": gates.commitTimes,
  "keyspace.limit": gates.sizeLimits,
  "keyspace.full": gates.sizeLimits,
  "keyspace.size": gates.historyBudget,
  "shards.tier": gates.tiers,
  "shards.quiet": gates.tiers,
  "shards.report": 1,
  "shards.born": 1,
  "shards.retire": 1,
  "shards.split": 1,
  "shards.merge": 1,
  "cluster.standby": gates.standby,
  "cluster.close": gates.rebuild,
  "cluster.open": gates.rebuild,
  "tokens.import": gates.rebuild,
  "token.put": gates.storedTokens,
  "token.revoke": gates.storedTokens,
  "tokens.used": gates.storedTokens,
  "archive.report": gates.archives,
  "archive.base": gates.archives,
  "archive.forget": gates.archives,
  "scrub.mark": gates.scrub,
  "scrub.record": gates.scrub,
  "scrub.fail": gates.failedChecks,
  "scrub.start": gates.scrub,
  "scrub.end": gates.scrub,
  "cluster.recovered": gates.recovery,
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
  audit: gates.audit,
  once: 1,
};

/** Settings that can change only from a version on, because older builds drop them from the command. */
const settingsSince: ReadonlyMap<string, number> = new Map<keyof Settings, number>([
  ["max_open_snapshots", gates.snapshots],
  ["snapshot_keep_bytes", gates.snapshots],
  ["snapshot_pause_ms", gates.snapshots],
  ["history_keep_bytes", gates.commitTimes],
  ["cold_after_ms", gates.tiers],
  ["warm_after_ms", gates.tiers],
  ["cold_qps", gates.tiers],
  ["warm_qps", gates.tiers],
  ["audit_keep_ms", gates.audit],
  ["audit_keep_records", gates.audit],
  ["audit_keep_bytes", gates.audit],
  ["sharing_enabled", gates.sharing],
  ["max_leases_per_token", gates.leaseOwners],
  ["max_leases_per_file_token", gates.leaseOwners],
  ["scrub_interval_ms", gates.scrub],
  ["merge_empty", gates.emptyMerges],
  ["history_disk_percent", gates.historyBudget],
  ["max_idempotency_keys_per_shard", gates.lastingKeys],
]);

function hasBackupRole({ grants }: StoredToken): boolean {
  return grants.some(({ role }) => role === "backup");
}

/** Names what a command uses, each with the version that it needs. */
function needsOf(command: Command): (readonly [string, number])[] {
  const own = [command.name, since[command.name]] as const;
  if (command.name === "config.set")
    return [
      own,
      ...Object.keys(command.changes).map((name) => [name, settingsSince.get(name) ?? 1] as const),
    ];
  if (command.name === "token.put" && hasBackupRole(command.token))
    return [["the role backup", gates.backupRole]];
  if (command.name === "tokens.import" && command.tokens.some(hasBackupRole))
    return [["the role backup", gates.backupRole]];
  if (command.name === "job.begin" && command.job.tasks.some(({ action }) => action === "split"))
    return [["a job with splits", gates.plannedParts]];
  if (command.name === "job.begin" && command.job.trigger !== undefined)
    return [["a job for load", gates.cpuLoad]];
  if (command.name === "keyspace.create" && command.placements.flat().some(isVacancy))
    return [["a missing replica", gates.initialVacancies]];
  if (command.name === "keyspace.create" && command.maxBytes !== undefined)
    return [["max_bytes", gates.sizeLimits]];
  if (command.name === "keyspace.create" && command.historyMs !== undefined)
    return [["history_ms", gates.commitTimes]];
  if (command.name === "keyspace.create" && command.tier !== undefined) return [["tier", gates.tiers]];
  return [own];
}

/** Returns the reason why a command may not be proposed yet, or undefined if it may. */
export function checkClusterVersion(command: Command, clusterVersion: number): string | undefined {
  if (command.name === "once") return checkClusterVersion(command.command, clusterVersion);
  if (command.name === "audit" && command.command !== undefined && hasFeature(clusterVersion, "audit"))
    return checkClusterVersion(command.command, clusterVersion);
  const [what, needed] = needsOf(command).find(([, version]) => version > clusterVersion) ?? [];
  if (what === undefined) return undefined;
  return `${what} needs cluster version ${needed}, but the cluster is at version ${clusterVersion}: upgrade every node first`;
}
