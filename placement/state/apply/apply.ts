import { changeSettings, hasFeature, knownSettings } from "#proto";
import type { Command, CommandOf } from "../commands.ts";
import type { NewEvent } from "../events.ts";
import { isIrrevocable } from "../state.ts";
import type { Tables } from "../tables.ts";
import { changeArchive, recordReport } from "./archives.ts";
import { recordAudit } from "./audit.ts";
import { checked } from "./invariants.ts";
import { beginJob, endJob, extendJob, settleTask } from "./jobs.ts";
import { setKeyspaceHistory, setLiveSize } from "./key-history.ts";
import { decideMerge } from "./merges.ts";
import {
  changeMembership,
  countFailure,
  deleteNode,
  join,
  liveness,
  raiseVersion,
  refresh,
  update,
} from "./nodes.ts";
import { advanceOperation, beginOperation, decideSplit, endOperation, finish } from "./operations.ts";
import { type Applied, done, rejected } from "./result.ts";
import { endRun, recordCheck, recordFailure, startRun, trackScrubs } from "./scrubs.ts";
import {
  createKeyspace,
  deleteKeyspace,
  markShardsCreated,
  mergeShards,
  reportShards,
  retireShards,
  splitShard,
} from "./shards.ts";
import { setKeyspaceFull, setKeyspaceLimit } from "./size-limits.ts";
import { closeCluster, openCluster, setStandby } from "./standby.ts";
import { setKeyspaceTier, setShardsQuiet, setShardsTier } from "./tiers.ts";
import { importTokens, putToken, recordUses, revokeToken } from "./tokens.ts";

/** How long, and how many, idempotency records are kept. */
export const idempotencyRetentionMicros: number = 24 * 3_600_000_000;
export const idempotencyRowsMax = 1_000;

/**
 * Applies one command. The result depends only on the state, the command and the timestamp. A command that
 * the state does not allow is rejected and changes nothing.
 */
export function applyCommand(tables: Tables, command: Command, stampMicros: number): Applied {
  const applied = checked(tables, () => applyOne(tables, command.name, command, stampMicros));
  const addsScrubs = command.name === "keyspace.create" || command.name === "cluster.raise";
  if (addsScrubs && applied.result.ok) trackScrubs(tables, stampMicros);
  const endsJobs = command.name === "job.end" || command.name.startsWith("node.");
  if (!endsJobs || !applied.result.ok) return applied;
  return { ...applied, events: [...applied.events, ...cancelOperationsOfEndedJobs(tables, stampMicros)] };
}

/**
 * Cancels the running operations of ended jobs. The checkers clean up after them as after any failure. An
 * irrevocable one runs to its end, so that its task records what has happened.
 */
function cancelOperationsOfEndedJobs(tables: Tables, stampMicros: number): NewEvent[] {
  const { operations, jobs, cluster } = tables.state;
  return [...operations.values()].flatMap((row) => {
    const orphaned = row.job !== undefined && jobs.get(row.job)?.state !== "running";
    if (row.state !== "running" || !orphaned) return [];
    if (hasFeature(cluster?.version, "cleanCancels") && isIrrevocable(row)) return [];
    return finish(tables, row, "cancelled", `operation ${row.job} has ended`, stampMicros).events;
  });
}

type Commands = { readonly [Name in Command["name"]]: CommandOf<Name> };
type Apply<Name extends keyof Commands> = (
  tables: Tables,
  command: Commands[Name],
  stampMicros: number,
) => Applied;

const appliers: { readonly [Name in keyof Commands]: Apply<Name> } = {
  "node.join": join,
  "node.refresh": refresh,
  "node.liveness": liveness,
  "node.failed": countFailure,
  "node.update": update,
  "node.membership": changeMembership,
  "node.delete": deleteNode,
  "keyspace.create": createKeyspace,
  "keyspace.delete": deleteKeyspace,
  "keyspace.tier": setKeyspaceTier,
  "keyspace.history": setKeyspaceHistory,
  "keyspace.limit": setKeyspaceLimit,
  "keyspace.size": setLiveSize,
  "keyspace.full": setKeyspaceFull,
  "shards.tier": setShardsTier,
  "shards.quiet": setShardsQuiet,
  "shards.report": reportShards,
  "shards.born": markShardsCreated,
  "shards.retire": retireShards,
  "shards.split": splitShard,
  "shards.merge": mergeShards,
  "cluster.raise": raiseVersion,
  "cluster.standby": setStandby,
  "cluster.close": closeCluster,
  "cluster.open": openCluster,
  "cluster.recovered": recordRecovery,
  "token.put": putToken,
  "token.revoke": revokeToken,
  "tokens.import": importTokens,
  "tokens.used": recordUses,
  "archive.report": recordReport,
  "archive.base": changeArchive,
  "archive.forget": changeArchive,
  "scrub.mark": () => done(),
  "scrub.record": recordCheck,
  "scrub.fail": recordFailure,
  "scrub.start": startRun,
  "scrub.end": endRun,
  "logs.compacted": recordCompaction,
  "config.set": setConfig,
  "operation.begin": beginOperation,
  "operation.split": decideSplit,
  "operation.merge": decideMerge,
  "operation.advance": advanceOperation,
  "operation.end": endOperation,
  "job.begin": (tables, { job }, stampMicros) => beginJob(tables, job, stampMicros),
  "job.extend": extendJob,
  "job.task": settleTask,
  "job.end": endJob,
  audit: audited,
  once,
};

/** @param name - that of the command. As a parameter, it lets the compiler match the two. */
function applyOne<Name extends keyof Commands>(
  tables: Tables,
  name: Name,
  command: Commands[Name],
  stampMicros: number,
): Applied {
  return appliers[name](tables, command, stampMicros);
}

function recordCompaction(
  _tables: Tables,
  { count, reason, shard }: CommandOf<"logs.compacted">,
  atMicros: number,
): Applied {
  return done(count, { atMicros, kind: "logs_compacted", reason, ...(shard === undefined ? {} : { shard }) });
}

function recordRecovery(tables: Tables, c: CommandOf<"cluster.recovered">, atMicros: number): Applied {
  const { reason, shard } = c;
  const event = { atMicros, kind: "recovered", reason };
  if (shard === undefined) return done(0, event);
  tables.recordDecision(shard, event);
  return done(0, { ...event, shard });
}

function audited(tables: Tables, { entries, command }: CommandOf<"audit">, stampMicros: number): Applied {
  const applied = command === undefined ? done() : applyCommand(tables, command, stampMicros);
  if (applied.result.ok && applied.result.replayed !== true) recordAudit(tables, entries, stampMicros);
  return applied;
}

/** Applies a command at most once per idempotency key. No rejection is recorded: a retry may succeed. */
function once(tables: Tables, c: CommandOf<"once">, stampMicros: number): Applied {
  const known = tables.state.once.get(c.key);
  const expiredMicros = (tables.steadyMicros ?? stampMicros) - idempotencyRetentionMicros;
  if (known !== undefined && known.atMicros > expiredMicros) {
    return known.fingerprint === c.fingerprint
      ? { result: { ok: true, value: known.value, replayed: true }, events: [] }
      : { result: { ok: false, mismatch: true, detail: mismatchDetail(c.key) }, events: [] };
  }
  const applied = applyCommand(tables, c.command, stampMicros);
  if (!applied.result.ok) return applied;
  if (known !== undefined) tables.deleteIdempotencyRow(known);
  const { key, fingerprint, status, body } = c;
  const rows = [...tables.state.once.values()];
  const sequence = rows.reduce((max, row) => Math.max(max, row.sequence), 0) + 1;
  const { value } = applied.result;
  tables.putIdempotencyRow({ key, sequence, atMicros: stampMicros, fingerprint, status, body, value });
  rows.sort((a, b) => a.sequence - b.sequence);
  for (const [i, row] of rows.entries()) {
    if (row.atMicros <= expiredMicros || i < rows.length + 1 - idempotencyRowsMax)
      tables.deleteIdempotencyRow(row);
  }
  return applied;
}

export function mismatchDetail(key: string): string {
  return `the idempotency key ${JSON.stringify(key)} was used for a different request`;
}

function setConfig(tables: Tables, c: CommandOf<"config.set">, stampMicros: number): Applied {
  const { state } = tables;
  const changes = knownSettings(c.changes);
  const settings = changeSettings(state.settings, changes);
  if (typeof settings === "string") return rejected(settings);
  tables.putSettings(settings, state.settingsVersion + 1);
  // As with TiKV's max-replicas, the setting also applies to existing keyspaces. `checkReplicaCount` adjusts
  // their shards.
  for (const keyspace of [...state.keyspaces.values()]) {
    if (keyspace.ownReplicas === true || keyspace.replicas === settings.replicas) continue;
    tables.putKeyspace({ ...keyspace, replicas: settings.replicas });
  }
  const reason = Object.entries(changes)
    .map(([name, value]) => `${name} set to ${String(value)}`)
    .join(", ");
  return done(state.settingsVersion, { atMicros: stampMicros, kind: "config_changed", reason });
}
