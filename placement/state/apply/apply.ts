import { changeSettings, knownSettings } from "#proto";
import type { Command, CommandOf } from "../commands.ts";
import type { NewEvent } from "../events.ts";
import type { Tables } from "../tables.ts";
import { applyArchiveCommand } from "./archives.ts";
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
import { applyScrubCommand, isScrubCommand, trackScrubs } from "./scrubs.ts";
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
import { applyStandbyCommand } from "./standby.ts";
import { setKeyspaceTier, setShardsQuiet, setShardsTier } from "./tiers.ts";
import { applyTokenCommand } from "./tokens.ts";

/** How long, and how many, idempotency records are kept. */
export const idempotencyRetentionMicros: number = 24 * 3_600_000_000;
export const idempotencyRowsMax = 1_000;

/**
 * Applies one command. The result depends only on the state, the command and the timestamp. A command that
 * the state does not allow is rejected and changes nothing.
 */
export function applyCommand(tables: Tables, command: Command, stampMicros: number): Applied {
  const applied = checked(tables, () => applyOne(tables, command, stampMicros));
  const addsScrubs = command.name === "keyspace.create" || command.name === "cluster.raise";
  if (addsScrubs && applied.result.ok) trackScrubs(tables, stampMicros);
  const endsJobs = command.name === "job.end" || command.name.startsWith("node.");
  if (!endsJobs || !applied.result.ok) return applied;
  return { ...applied, events: [...applied.events, ...cancelOperationsOfEndedJobs(tables, stampMicros)] };
}

/** Cancels the running operations of ended jobs. The checkers clean up after them as after any failure. */
function cancelOperationsOfEndedJobs(tables: Tables, stampMicros: number): NewEvent[] {
  const { operations, jobs } = tables.state;
  return [...operations.values()].flatMap((row) => {
    const orphaned = row.job !== undefined && jobs.get(row.job)?.state !== "running";
    if (row.state !== "running" || !orphaned) return [];
    return finish(tables, row, "cancelled", `operation ${row.job} has ended`, stampMicros).events;
  });
}

function applyOne(tables: Tables, command: Command, stampMicros: number): Applied {
  if (isScrubCommand(command)) return applyScrubCommand(tables, command, stampMicros);
  if (isOfNode(command)) return applyToNode(tables, command, stampMicros);
  if (isOfKeyspace(command)) return applyToKeyspace(tables, command, stampMicros);
  if (isArchiveCommand(command)) return applyArchiveCommand(tables, command, stampMicros);
  switch (command.name) {
    case "shards.tier":
      return setShardsTier(tables, command, stampMicros);
    case "shards.quiet":
      return setShardsQuiet(tables, command);
    case "shards.report":
      return reportShards(tables, command);
    case "shards.born":
      return markShardsCreated(tables, command);
    case "shards.retire":
      return retireShards(tables, command, stampMicros);
    case "shards.split":
      return splitShard(tables, command, stampMicros);
    case "shards.merge":
      return mergeShards(tables, command, stampMicros);
    case "cluster.raise":
      return raiseVersion(tables, command, stampMicros);
    case "cluster.standby":
    case "cluster.close":
    case "cluster.open":
      return applyStandbyCommand(tables, command, stampMicros);
    case "token.put":
    case "token.revoke":
    case "tokens.import":
    case "tokens.used":
      return applyTokenCommand(tables, command, stampMicros);
    case "cluster.recovered":
      return recordRecovery(tables, command, stampMicros);
    case "logs.compacted":
      return recordCompaction(command, stampMicros);
    case "config.set":
      return setConfig(tables, command, stampMicros);
    case "operation.begin":
      return beginOperation(tables, command, stampMicros);
    case "operation.split":
      return decideSplit(tables, command, stampMicros);
    case "operation.merge":
      return decideMerge(tables, command, stampMicros);
    case "operation.advance":
      return advanceOperation(tables, command, stampMicros);
    case "operation.end":
      return endOperation(tables, command, stampMicros);
    case "job.begin":
      return beginJob(tables, command.job, stampMicros);
    case "job.extend":
      return extendJob(tables, command);
    case "job.task":
      return settleTask(tables, command, stampMicros);
    case "job.end":
      return endJob(tables, command, stampMicros);
    case "audit":
      return audited(tables, command, stampMicros);
    case "once":
      return once(tables, command, stampMicros);
  }
}

function isArchiveCommand(command: Command): command is Parameters<typeof applyArchiveCommand>[1] {
  return command.name.startsWith("archive.");
}

type NodeCommand = Extract<Command, { readonly name: `node.${string}` }>;

function isOfNode(command: Command): command is NodeCommand {
  return command.name.startsWith("node.");
}

function applyToNode(tables: Tables, command: NodeCommand, stampMicros: number): Applied {
  switch (command.name) {
    case "node.join":
      return join(tables, command, stampMicros);
    case "node.refresh":
      return refresh(tables, command);
    case "node.liveness":
      return liveness(tables, command, stampMicros);
    case "node.failed":
      return countFailure(tables, command, stampMicros);
    case "node.update":
      return update(tables, command, stampMicros);
    case "node.membership":
      return changeMembership(tables, command, stampMicros);
    case "node.delete":
      return deleteNode(tables, command, stampMicros);
  }
}

type KeyspaceCommand = Extract<Command, { readonly name: `keyspace.${string}` }>;

function isOfKeyspace(command: Command): command is KeyspaceCommand {
  return command.name.startsWith("keyspace.");
}

function applyToKeyspace(tables: Tables, command: KeyspaceCommand, stampMicros: number): Applied {
  switch (command.name) {
    case "keyspace.create":
      return createKeyspace(tables, command, stampMicros);
    case "keyspace.delete":
      return deleteKeyspace(tables, command, stampMicros);
    case "keyspace.tier":
      return setKeyspaceTier(tables, command, stampMicros);
    case "keyspace.history":
      return setKeyspaceHistory(tables, command, stampMicros);
    case "keyspace.limit":
      return setKeyspaceLimit(tables, command, stampMicros);
    case "keyspace.size":
      return setLiveSize(tables, command);
    case "keyspace.full":
      return setKeyspaceFull(tables, command, stampMicros);
  }
}

function recordCompaction({ count, reason, shard }: CommandOf<"logs.compacted">, atMicros: number): Applied {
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
