import { hasMeaning } from "#legacy";
import {
  compareBytes,
  type GroupId,
  hasFeature,
  isName,
  isSameRange,
  isVacancy,
  type KeyspaceDescriptor,
  type Membership,
  mergedDescriptor,
  noBytes,
  type ShardDescriptor,
  splitDescriptors,
  systemKeyspace,
} from "#proto";
import type { CommandOf } from "../commands.ts";
import type { NewEvent } from "../events.ts";
import { findKeyspace } from "../state.ts";
import type { Tables } from "../tables.ts";
import { newPin, originOf, originOfSplit } from "./boundaries.ts";
import { beginJob } from "./jobs.ts";
import { withHistory } from "./key-history.ts";
import { finish } from "./operations.ts";
import { type Applied, done, nameRule, rejected } from "./result.ts";
import { mergeScrubs, splitScrub } from "./scrubs.ts";
import { mergedRow, obeyTierLabels, tierFieldsOf, withTier } from "./tiers.ts";

/**
 * Applies the commands for keyspaces and shards.
 * @module
 */

export function createKeyspace(
  tables: Tables,
  c: CommandOf<"keyspace.create">,
  stampMicros: number,
): Applied {
  const { state } = tables;
  if (!isName(c.keyspace) && c.keyspace !== systemKeyspace)
    return rejected(`invalid keyspace name ${JSON.stringify(c.keyspace)}: must be ${nameRule}`);
  if (findKeyspace(state, c.keyspace) !== undefined) return rejected(`keyspace ${c.keyspace} already exists`);
  const error = validatePlacements(tables, c);
  if (error !== undefined) return rejected(error);
  const id = state.counters.keyspace;
  tables.putCounters({ ...state.counters, keyspace: id + 1 });
  const keyspace: KeyspaceDescriptor = {
    id,
    name: c.keyspace,
    partition: c.partition,
    slots: c.slots,
    replicas: c.replicas,
    ...(c.ownReplicas === true ? { ownReplicas: true } : {}),
    ...(c.maxBytes === undefined ? {} : { sizeLimit: { maxBytes: c.maxBytes } }),
    ...(hasFeature(state.cluster?.version, "claims") && { claimsSinceMicros: 0 }),
  };
  const created = withHistory(withTier(keyspace, c.tier ?? "warm"), c.historyMs ?? 0, stampMicros);
  tables.putKeyspace(
    created.history !== undefined && hasMeaning(state.cluster?.version, "wholeHistory")
      ? { ...created, history: { ...created.history, createdMicros: stampMicros } }
      : created,
  );
  if (c.tier !== undefined) obeyTierLabels(tables);
  const events: NewEvent[] = [{ atMicros: stampMicros, kind: "keyspace_created", reason: c.reason }];
  for (const [i, nodes] of c.placements.entries()) {
    const { shard, replica } = state.counters;
    tables.putCounters({ ...state.counters, shard: shard + 1, replica: replica + nodes.length });
    const replicas = nodes.map((nodeId, n) => ({ replicaId: replica + n, nodeId, role: "voter" as const }));
    const descriptor: ShardDescriptor = {
      id: shard,
      keyspace: id,
      start: c.bounds[i] ?? noBytes,
      end: c.bounds[i + 1] ?? noBytes,
      epoch: { version: 1, confVersion: 1 },
      replicas,
    };
    tables.putShard({ descriptor, creation: { descriptor, leader: replica }, ...newPin(state) });
    const names = nodes.flatMap((node) => state.nodes.get(node)?.name ?? []).join(", ");
    const reason = `shard ${shard} was created on ${names}, the nodes with the fewest replicas`;
    tables.recordDecision(shard, { atMicros: stampMicros, kind: "shard_created", reason });
    events.push({ atMicros: stampMicros, kind: "shard_created", reason, shard });
  }
  return done(id, ...events);
}

function validatePlacements(tables: Tables, c: CommandOf<"keyspace.create">): string | undefined {
  const { nodes } = tables.state;
  if (c.placements.length === 0 || c.bounds.length !== c.placements.length + 1) {
    return "boundaries and placements do not match";
  }
  for (let i = 1; i + 1 < c.bounds.length; i++) {
    if (compareBytes(c.bounds[i - 1] ?? noBytes, c.bounds[i] ?? noBytes) >= 0)
      return "boundaries are not in ascending order";
  }
  // Leases and transactions must not have to wait for a drain or a decommission to end.
  const mayHold = (membership: Membership = "decommissioned"): boolean =>
    c.keyspace === systemKeyspace ? membership !== "decommissioned" : membership === "active";
  for (const on of c.placements) {
    if (on.length !== c.replicas || new Set(on).size !== on.length) {
      return `each shard needs ${c.replicas} different nodes`;
    }
    const holders = on.filter((node) => !isVacancy(node));
    if (holders.length * 2 <= c.replicas) return "each shard needs a quorum of its replicas";
    const gone = holders.find((node) => !mayHold(nodes.get(node)?.membership));
    if (gone !== undefined) return `node ${gone} is no longer active`;
  }
  return undefined;
}

export function deleteKeyspace(
  tables: Tables,
  c: CommandOf<"keyspace.delete">,
  stampMicros: number,
): Applied {
  const { state } = tables;
  const keyspace = state.keyspaces.get(c.id);
  if (keyspace === undefined) return rejected(`keyspace ${c.id} not found`);
  const merge = [...state.operations.values()].find(
    (row) => row.kind === "merge" && row.state === "running" && isOf(tables, row.group, c.id),
  );
  // The target's replicas need the source's replicas until they have applied the merge.
  if (merge !== undefined) return rejected(`operation ${merge.id} is merging shards of this keyspace`);
  const shards = [...state.shards.values()]
    .map((row) => row.descriptor)
    .filter((shard) => shard.keyspace === c.id)
    .map((shard) => shard.id);
  const retiresChildren = hasMeaning(state.cluster?.version, "retiredChildren");
  const ids = [...shards, ...(retiresChildren ? unrecordedChildren(tables, c.id) : [])];
  for (const id of ids) tables.retireShard(id);
  tables.deleteKeyspace(c.id);
  const job = { kind: "delete_keyspace", reason: c.reason, shards: ids, total: c.total, tasks: [] } as const;
  const begun = beginJob(tables, job, stampMicros);
  const retired = shards.map(
    (shard): NewEvent => ({ atMicros: stampMicros, kind: "shard_retired", reason: c.reason, shard }),
  );
  return { result: begun.result, events: [...begun.events, ...retired] };
}

/**
 * The children of the keyspace's splits that are not recorded. A node may have created their replicas, even
 * if the operation has failed, and would keep them permanently unless their ids are retired (R34).
 */
function unrecordedChildren(tables: Tables, keyspace: number): GroupId[] {
  const { operations, shards, retired } = tables.state;
  return [...operations.values()]
    .filter(({ group }) => isOf(tables, group, keyspace))
    .flatMap(({ steps }) => steps.flatMap((step) => (step.kind === "split" ? step.children : [])))
    .map(({ id }) => id)
    .filter((id) => !shards.has(id) && !retired.has(id));
}

function isOf({ state }: Tables, group: GroupId, keyspace: number): boolean {
  return state.shards.get(group)?.descriptor.keyspace === keyspace;
}

export function reportShards(tables: Tables, c: CommandOf<"shards.report">): Applied {
  let taken = 0;
  for (const reported of c.descriptors) {
    const row = tables.state.shards.get(reported.id);
    if (row === undefined || !isNewerDescriptor(reported, row.descriptor)) continue;
    const { epoch, replicas } = reported;
    tables.putShard({ ...row, descriptor: { ...row.descriptor, epoch, replicas } });
    taken += 1;
  }
  return done(taken);
}

/**
 * Whether a report has a newer epoch of the same range, after a membership change (R32) or a step of an
 * incomplete merge. Only the split and merge commands change ranges.
 */
export function isNewerDescriptor(reported: ShardDescriptor, known: ShardDescriptor): boolean {
  const { version, confVersion } = known.epoch;
  if (reported.epoch.version === version) return reported.epoch.confVersion > confVersion;
  return (
    isSameRange(reported, known) &&
    reported.epoch.version > version &&
    reported.epoch.confVersion >= confVersion
  );
}

export function markShardsCreated(tables: Tables, c: CommandOf<"shards.born">): Applied {
  for (const id of c.ids) {
    const row = tables.state.shards.get(id);
    if (row?.creation !== undefined)
      tables.putShard({ descriptor: row.descriptor, ...tierFieldsOf(row), ...originOf(row) });
  }
  return done();
}

export function retireShards(tables: Tables, c: CommandOf<"shards.retire">, stampMicros: number): Applied {
  const events: NewEvent[] = [];
  for (const shard of c.ids) {
    if (!tables.state.shards.has(shard)) continue;
    tables.retireShard(shard);
    events.push({ atMicros: stampMicros, kind: "shard_retired", reason: c.reason, shard });
  }
  return done(events.length, ...events);
}

/**
 * Records a split. The parent keeps the keys before the first boundary, and a child starts at each boundary.
 * One command updates all of them, so the shards always tile their keyspace.
 */
export function splitShard(tables: Tables, c: CommandOf<"shards.split">, stampMicros: number): Applied {
  const { state } = tables;
  const operation = state.operations.get(c.id);
  const step = operation?.steps.find((s) => s.kind === "split");
  const row = operation === undefined ? undefined : state.shards.get(operation.group);
  if (operation === undefined || step === undefined || row === undefined) {
    return rejected(`split ${c.id} not found`);
  }
  const { descriptor: parent } = row;
  if (parent.epoch.version !== step.expected.version) return rejected(`split ${c.id} is already recorded`);
  const split = splitDescriptors(step, parent);
  tables.putShard({ ...row, descriptor: split.parent });
  const events: NewEvent[] = [];
  const origin = originOfSplit(state, operation);
  for (const descriptor of split.children) {
    tables.putShard({ descriptor, ...tierFieldsOf(row), ...origin });
    splitScrub(tables, parent.id, descriptor.id);
    const reason = `split from shard ${parent.id}: ${operation.reason}`;
    tables.recordDecision(descriptor.id, { atMicros: stampMicros, kind: "shard_created", reason });
    events.push({ atMicros: stampMicros, kind: "shard_created", reason, shard: descriptor.id });
  }
  return done(step.children.length, ...events);
}

/**
 * Records a merge. One command retires the source and extends the target, so the shards always tile their
 * keyspace.
 */
export function mergeShards(tables: Tables, c: CommandOf<"shards.merge">, stampMicros: number): Applied {
  const { state } = tables;
  const row = state.operations.get(c.id);
  const step = row?.steps.find((s) => s.kind === "merge");
  const target = row?.target === undefined ? undefined : state.shards.get(row.target);
  const source = row === undefined ? undefined : state.shards.get(row.group);
  if (row?.state !== "running" || step === undefined || target === undefined || source === undefined)
    return rejected(`merge ${c.id} not found`);
  // Use the versions that the step expected, because later reports may have raised the recorded ones.
  const descriptor = mergedDescriptor(
    { ...source.descriptor, epoch: step.source.epoch },
    { ...target.descriptor, epoch: { ...target.descriptor.epoch, version: step.expected.version } },
  );
  const { isPinned: _, isForLoad: __, ...merged } = mergedRow(target, source);
  const first = compareBytes(source.descriptor.start, target.descriptor.start) < 0 ? source : target;
  tables.putShard({ ...merged, ...originOf(first), descriptor });
  mergeScrubs(tables, row.group, descriptor.id);
  tables.retireShard(row.group, { group: descriptor.id, version: descriptor.epoch.version });
  const reason = `shard ${row.group} was merged into shard ${descriptor.id}: ${row.reason}`;
  tables.recordDecision(descriptor.id, { atMicros: stampMicros, kind: "merge", reason });
  const ended = finish(tables, row, "done", "", stampMicros);
  const events = [
    { atMicros: stampMicros, kind: "shard_retired", reason, shard: row.group },
    { atMicros: stampMicros, kind: "shard_merged", reason, shard: descriptor.id },
  ];
  return { result: ended.result, events: [...ended.events, ...events] };
}
