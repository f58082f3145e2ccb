import {
  type Codec,
  codecOf,
  encode,
  FieldReader,
  type GroupId,
  type KeyspaceDescriptor,
  type MergedInto,
  metaTags,
  ProtocolError,
  type ShardDescriptor,
  shortArchiveId,
  tryDecode,
  writeSorted,
} from "#proto";
import type { ScrubbedRange } from "#raft/host";
import { invariant } from "#runtime";
import { type Engine, type Family, type Range, scannedRows } from "#storage";
import {
  type ArchiveRow,
  type AuditRow,
  type ClusterRow,
  type Counters,
  type Decision,
  type IdempotencyRow,
  type JobRow,
  type LiveSizeRow,
  type NodeRow,
  type OperationRow,
  type ScrubRow,
  type ScrubRun,
  type ShardRow,
  type StandbyRow,
  stateSchema,
  type TokenRow,
} from "./records.ts";
import { coversVoters, descriptorOf, withUnreadable } from "./scrubs.ts";
import { emptyState, type PlacementState } from "./state.ts";

const mergedInto = codecOf(stateSchema, "MergedInto");

/** The row of a retired shard is an empty array, unless the shard was merged into another. */
const retiredCodec: Codec<MergedInto | undefined> = {
  encode: (into) => (into === undefined ? encode([]) : mergedInto.encode(into)),
  decode: (bytes) => FieldReader.of(bytes, "retired shard").optional(() => mergedInto.decode(bytes)),
};

/**
 * Placement's rows in the `meta` family have the key
 * `[metaTags.placement][table tag][id, 8 bytes big-endian]` and hold one object each. The whole state is thus
 * one key range, and a command writes only what it changes.
 */
const tables = {
  cluster: { tag: 1, ...codecOf(stateSchema, "ClusterRow") },
  counters: { tag: 2, ...codecOf(stateSchema, "Counters") },
  clock: { tag: 3, ...codecOf(stateSchema, "ClockRow") },
  settings: { tag: 4, ...codecOf(stateSchema, "VersionedSettings") },
  own: { tag: 5, ...codecOf(stateSchema, "ShardDescriptor") },
  node: { tag: 6, ...codecOf(stateSchema, "NodeRow") },
  keyspace: { tag: 7, ...codecOf(stateSchema, "KeyspaceDescriptor") },
  shard: { tag: 8, ...codecOf(stateSchema, "ShardRow") },
  retired: { tag: 9, ...retiredCodec },
  operation: { tag: 10, ...codecOf(stateSchema, "OperationRow") },
  job: { tag: 11, ...codecOf(stateSchema, "JobRow") },
  decisions: { tag: 12, ...codecOf(stateSchema, "Decision[]") },
  once: { tag: 13, ...codecOf(stateSchema, "IdempotencyRow") },
  deletedNode: { tag: 14, ...codecOf(stateSchema, "DeletedNodeRow") },
  standby: { tag: 15, ...codecOf(stateSchema, "StandbyRow") },
  audit: { tag: 16, ...codecOf(stateSchema, "AuditRow") },
  tokens: { tag: 17, ...codecOf(stateSchema, "TokensRow") },
  token: { tag: 18, ...codecOf(stateSchema, "TokenRow") },
  archive: { tag: 19, ...codecOf(stateSchema, "ArchiveRow") },
  scrub: { tag: 24, ...codecOf(stateSchema, "ScrubRow") },
  scrubRun: { tag: 25, ...codecOf(stateSchema, "ScrubRun") },
  liveSize: { tag: 26, ...codecOf(stateSchema, "LiveSizeRow") },
};

interface Table<T> extends Codec<T> {
  readonly tag: number;
}

/** The number of decisions that are kept for each shard. */
const decisionsMax = 16;

export const placementRange: Range = {
  family: "meta",
  start: Uint8Array.of(metaTags.placement),
  end: Uint8Array.of(metaTags.placement + 1),
};

/**
 * A scrub reads all rows, but compares only fields that every release has. Each member writes a row in the
 * encoding of its own build, so the bytes differ after a rolling upgrade (R106).
 */
export const scrubbedRanges: readonly ScrubbedRange[] = [
  { range: placementRange },
  compared("nodes", tables.node, ({ name, membership }) => [name, membership]),
  compared("keyspaces", tables.keyspace, ({ name, partition, slots }) => [name, partition, slots]),
  compared("shards", tables.shard, ({ descriptor: { keyspace, start, end, replicas } }) => [
    keyspace,
    start,
    end,
    replicas.map(({ replicaId, nodeId }) => [replicaId, nodeId]),
  ]),
  compared("tokens", tables.token, ({ token }) => [token.name, token.digest]),
];

function compared<T>(kind: string, table: Table<T>, fieldsOf: (row: T) => unknown[]): ScrubbedRange {
  const project = (value: Uint8Array): Uint8Array => {
    const row = tryDecode(table.decode, value);
    return row === undefined ? value : encode(fieldsOf(row));
  };
  return {
    kind,
    range: { family: "meta", start: rowKey(table.tag, 0), end: rowKey(table.tag + 1, 0) },
    project,
  };
}

function rowKey(table: number, id: number): Uint8Array {
  const key = Buffer.allocUnsafe(10);
  key[0] = metaTags.placement;
  key[1] = table;
  writeSorted(key, 2, id);
  return key;
}

export interface RowWriter {
  put(family: Family, key: Uint8Array, value: Uint8Array): void;
  delete(family: Family, key: Uint8Array): void;
}

/** Updates the in-memory state and its rows together, so that they cannot diverge. */
export class Tables {
  /**
   * The leader's wall clock at the entry, without its recent steps forward. Records age by it (R113). Entries
   * below cluster version 9 lack it, and their records age by the timestamp.
   */
  steadyMicros: number | undefined;
  readonly state: PlacementState;
  /** The shards whose rows have been written or deleted. */
  readonly changedShards: GroupId[] = [];
  /** The operations and jobs that have ended. Their rows may have been deleted again. */
  readonly ended: (OperationRow | JobRow)[] = [];
  readonly #tx: RowWriter;
  #writes = 0;
  /** The jobs that have changed within `coalescingJobs`. */
  #changedJobs: Set<number> | undefined;

  constructor(state: PlacementState, tx: RowWriter) {
    this.state = state;
    this.#tx = tx;
  }

  /** The number of rows that have been written or deleted. */
  get writes(): number {
    return this.#writes;
  }

  putCluster(row: ClusterRow): void {
    this.state.cluster = row;
    this.#put(tables.cluster, 0, row);
  }

  putCounters(row: Counters): void {
    this.state.counters = row;
    this.#put(tables.counters, 0, row);
  }

  putClock(micros: number): void {
    this.state.clockMicros = micros;
    this.#put(tables.clock, 0, { micros });
  }

  putSettings(settings: PlacementState["settings"], version: number): void {
    this.state.settings = settings;
    this.state.settingsVersion = version;
    this.#put(tables.settings, 0, { version, values: settings });
  }

  putStandby(row: StandbyRow): void {
    this.state.standby = row;
    this.#put(tables.standby, 0, row);
  }

  putTokensVersion(version: number): void {
    this.state.tokensVersion = version;
    this.#put(tables.tokens, 0, { version });
  }

  putToken(row: TokenRow): void {
    this.state.tokens.set(row.token.name, row);
    this.#put(tables.token, row.token.id, row);
  }

  deleteToken({ token }: TokenRow): void {
    this.state.tokens.delete(token.name);
    this.#delete(tables.token, token.id);
  }

  putArchive(row: ArchiveRow): void {
    this.state.archives.set(shortArchiveId(row.report.archive), row);
    this.#put(tables.archive, row.id, row);
  }

  deleteArchive(row: ArchiveRow): void {
    this.state.archives.delete(shortArchiveId(row.report.archive));
    this.#delete(tables.archive, row.id);
  }

  putScrub(row: ScrubRow): void {
    invariant(row.state !== "mismatch" || row.mismatch !== undefined, "a mismatch has its evidence (R106)");
    invariant(row.state !== "ok" || row.wasChecked, "only a full check makes a group ok (R106)");
    invariant(row.unreadable?.length !== 0, "a list of unreadable replicas is never empty");
    // An unreadable replica changes the shard's health.
    if (row.unreadable !== this.state.scrubs.get(row.id)?.unreadable) this.changedShards.push(row.id);
    this.state.scrubs.set(row.id, row);
    this.#put(tables.scrub, row.id, row);
  }

  putScrubRun(row: ScrubRun): void {
    invariant(row.id >= (this.state.scrubRun?.id ?? 0), "the id of the latest scrub never falls");
    this.state.scrubRun = row;
    this.#put(tables.scrubRun, 0, row);
  }

  /** No scrub has read a voter that `next` adds, and a replica that it removes is no problem (R106). */
  #outdateScrub(next: ShardDescriptor): void {
    const row = this.state.scrubs.get(next.id);
    const unreadable = row?.unreadable?.filter((node) => next.replicas.some((r) => r.nodeId === node)) ?? [];
    if (row?.unreadable !== undefined) this.putScrub(withUnreadable(row, unreadable));
    if (row?.state !== "ok") return;
    const voters = descriptorOf(this.state, next.id)?.replicas.filter(({ role }) => role !== "learner");
    if (!coversVoters(voters ?? [], next)) this.putScrub({ ...row, state: "unchecked" });
  }

  putOwn(descriptor: PlacementState["own"]): void {
    this.#outdateScrub(descriptor);
    this.state.own = descriptor;
    this.#put(tables.own, 0, descriptor);
  }

  putNode(row: NodeRow): void {
    this.state.nodes.set(row.id, row);
    this.#put(tables.node, row.id, row);
  }

  /** Deletes a node but remembers its name. */
  deleteNode({ id, name }: NodeRow): void {
    this.state.deletedNodes.set(id, name);
    this.#put(tables.deletedNode, id, { name });
    this.state.nodes.delete(id);
    this.#delete(tables.node, id);
  }

  putKeyspace(row: KeyspaceDescriptor): void {
    this.state.keyspaces.set(row.id, row);
    this.#put(tables.keyspace, row.id, row);
  }

  deleteKeyspace(id: number): void {
    this.state.keyspaces.delete(id);
    this.#delete(tables.keyspace, id);
    if (this.state.liveSizes.delete(id)) this.#delete(tables.liveSize, id);
  }

  putLiveSize(row: LiveSizeRow): void {
    this.state.liveSizes.set(row.id, row);
    this.#put(tables.liveSize, row.id, row);
  }

  putShard(row: ShardRow): void {
    this.#outdateScrub(row.descriptor);
    this.changedShards.push(row.descriptor.id);
    this.state.shards.set(row.descriptor.id, row);
    this.#put(tables.shard, row.descriptor.id, row);
  }

  retireShard(id: number, into?: MergedInto): void {
    this.changedShards.push(id);
    this.state.shards.delete(id);
    this.state.retired.add(id);
    if (into !== undefined) this.state.merged.set(id, into);
    this.#delete(tables.shard, id);
    this.#put(tables.retired, id, into);
    if (this.state.scrubs.delete(id)) this.#delete(tables.scrub, id);
    if (this.state.decisions.delete(id)) this.#delete(tables.decisions, id);
  }

  /** Reverts `retireShard`. Only a recovery may do that, for a merge that it has lost (R43). */
  reviveShard(id: number): void {
    this.state.retired.delete(id);
    this.state.merged.delete(id);
    this.#delete(tables.retired, id);
  }

  putOperation(row: OperationRow): void {
    this.#noteEnd(this.state.operations.get(row.id), row);
    this.state.operations.set(row.id, row);
    this.#put(tables.operation, row.id, row);
  }

  deleteOperation(id: number): void {
    this.state.operations.delete(id);
    this.#delete(tables.operation, id);
  }

  putJob(row: JobRow): void {
    this.#noteEnd(this.state.jobs.get(row.id), row);
    this.state.jobs.set(row.id, row);
    if (this.#changedJobs === undefined) return this.#put(tables.job, row.id, row);
    this.#writes += 1;
    this.#changedJobs.add(row.id);
  }

  /**
   * Runs `apply`, and then writes each changed job once. A job's row holds thousands of tasks, and one entry
   * can start or finish hundreds of them (R13).
   */
  coalescingJobs<T>(apply: () => T): T {
    const changed = new Set<number>();
    this.#changedJobs = changed;
    const result = apply();
    this.#changedJobs = undefined;
    for (const id of changed) {
      const row = this.state.jobs.get(id);
      if (row !== undefined) this.putJob(row);
    }
    return result;
  }

  deleteJob(id: number): void {
    this.state.jobs.delete(id);
    this.#delete(tables.job, id);
  }

  /** Records the reason for a change to a shard, and drops the oldest beyond the limit. */
  recordDecision(shard: GroupId, decision: Decision): void {
    if (!this.state.shards.has(shard)) return;
    const kept = [...(this.state.decisions.get(shard) ?? []), decision].slice(-decisionsMax);
    this.state.decisions.set(shard, kept);
    this.#put(tables.decisions, shard, kept);
  }

  putIdempotencyRow(row: IdempotencyRow): void {
    this.state.once.set(row.key, row);
    this.#put(tables.once, row.sequence, row);
  }

  deleteIdempotencyRow(row: IdempotencyRow): void {
    this.state.once.delete(row.key);
    this.#delete(tables.once, row.sequence);
  }

  putAuditRow(row: AuditRow): void {
    this.state.audit.put(row);
    this.#put(tables.audit, row.id, row);
  }

  deleteAuditRow(row: AuditRow): void {
    this.state.audit.delete(row);
    this.#delete(tables.audit, row.id);
  }

  #noteEnd<Row extends OperationRow | JobRow>(before: Row | undefined, row: Row): void {
    if (before?.state === "running" && row.state !== "running") this.ended.push(row);
  }

  #put<T>(table: Table<T>, id: number, row: NoInfer<T>): void {
    this.#writes += 1;
    this.#tx.put("meta", rowKey(table.tag, id), table.encode(row));
  }

  #delete(table: { readonly tag: number }, id: number): void {
    this.#writes += 1;
    this.#tx.delete("meta", rowKey(table.tag, id));
  }
}

/**
 * Reads placement's rows.
 * @throws ProtocolError if one is malformed. The replica must then stop (R11).
 */
export function loadState(engine: Engine): PlacementState {
  const state = emptyState();
  for (const { key, value } of scannedRows(engine, placementRange, 1_000, false)) readRow(state, key, value);
  return state;
}

function readRow(state: PlacementState, key: Uint8Array, value: Uint8Array): void {
  switch (key[1]) {
    case tables.cluster.tag:
      state.cluster = tables.cluster.decode(value);
      return;
    case tables.counters.tag:
      state.counters = tables.counters.decode(value);
      return;
    case tables.clock.tag:
      state.clockMicros = tables.clock.decode(value).micros;
      return;
    case tables.settings.tag:
      ({ version: state.settingsVersion, values: state.settings } = tables.settings.decode(value));
      return;
    case tables.standby.tag:
      state.standby = tables.standby.decode(value);
      return;
    case tables.tokens.tag:
      state.tokensVersion = tables.tokens.decode(value).version;
      return;
    case tables.token.tag: {
      const row = tables.token.decode(value);
      state.tokens.set(row.token.name, row);
      return;
    }
    case tables.archive.tag: {
      const row = tables.archive.decode(value);
      state.archives.set(shortArchiveId(row.report.archive), row);
      return;
    }
    case tables.scrub.tag:
      return setById(state.scrubs, tables.scrub.decode(value));
    case tables.scrubRun.tag:
      state.scrubRun = tables.scrubRun.decode(value);
      return;
    case tables.liveSize.tag:
      return setById(state.liveSizes, tables.liveSize.decode(value));
    case tables.own.tag:
      state.own = tables.own.decode(value);
      return;
    case tables.node.tag:
      return setById(state.nodes, tables.node.decode(value));
    case tables.deletedNode.tag:
      state.deletedNodes.set(idOf(key), tables.deletedNode.decode(value).name);
      return;
    case tables.keyspace.tag:
      return setById(state.keyspaces, tables.keyspace.decode(value));
    case tables.shard.tag: {
      const row = tables.shard.decode(value);
      state.shards.set(row.descriptor.id, row);
      return;
    }
    case tables.retired.tag: {
      const into = tables.retired.decode(value);
      state.retired.add(idOf(key));
      if (into !== undefined) state.merged.set(idOf(key), into);
      return;
    }
    case tables.operation.tag:
      return setById(state.operations, tables.operation.decode(value));
    case tables.job.tag:
      return setById(state.jobs, tables.job.decode(value));
    case tables.decisions.tag:
      state.decisions.set(idOf(key), tables.decisions.decode(value));
      return;
    case tables.once.tag: {
      const row = tables.once.decode(value);
      state.once.set(row.key, row);
      return;
    }
    case tables.audit.tag:
      return state.audit.put(tables.audit.decode(value));
    default:
      throw new ProtocolError(`placement row belongs to unknown table ${key[1]}`);
  }
}

function setById<T extends { readonly id: number }>(rows: Map<number, T>, row: T): void {
  rows.set(row.id, row);
}

function idOf(key: Uint8Array): number {
  return Number(Buffer.from(key.buffer, key.byteOffset, key.byteLength).readBigUInt64BE(2));
}
