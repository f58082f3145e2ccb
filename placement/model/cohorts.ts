/**
 * Summarises the shards. Copysets give a cluster a few cohorts per node and keyspace, however many shards it
 * has, and a failure affects all shards of a cohort alike.
 * @module
 */

import type { GroupId, NodeId } from "#proto";
import { invariant } from "#runtime";
import { isMismatched } from "../state/scrubs.ts";
import { bytesOf, type Cohort, type GroupModel, isCaughtUp, type Model } from "./model.ts";

/** Background work chooses among all shards up to this number, and beyond it among about this many. */
export const sampleShards = 2_000;
/** The most shards of one cohort in that sample. A pass starts no more operations. */
const cohortSampleMax = 128;
/** Rates are summed as multiples of this power of two, so that their sums do not drift. */
const rateUnit = 2 ** -20;

type Sums = { -readonly [Name in Exclude<keyof Cohort, "shard" | "shards">]: number };

interface Members {
  readonly key: string;
  readonly shards: Set<GroupModel>;
  readonly sums: Sums;
  /** The smallest shard, unless it has been deleted since. */
  smallest: GroupModel;
  /** Undefined after a change. */
  cohort: Cohort | undefined;
}

/** Groups shards into cohorts, one change at a time. */
export class CohortIndex {
  readonly #members = new Map<string, Members>();

  add(shard: GroupModel): void {
    const key = cohortKeyOf(shard);
    const members = this.#members.getOrInsertComputed(key, () => ({
      key,
      shards: new Set(),
      sums: noSums(),
      smallest: shard,
      cohort: undefined,
    }));
    members.shards.add(shard);
    if (bytesOf(shard) <= bytesOf(members.smallest)) members.smallest = shard;
    account(members.sums, shard, 1);
    members.cohort = undefined;
  }

  delete(shard: GroupModel): void {
    const members = this.#members.get(cohortKeyOf(shard));
    invariant(members?.shards.has(shard) === true, "a shard is in its cohort");
    members.shards.delete(shard);
    account(members.sums, shard, -1);
    members.cohort = undefined;
    if (members.shards.size === 0) this.#members.delete(members.key);
  }

  cohorts(): Cohort[] {
    return Array.from(this.#members.values(), (members) => {
      members.cohort ??= summarise(members);
      return members.cohort;
    });
  }
}

/** Equal for the shards of one cohort. */
export function cohortKeyOf(shard: GroupModel): string {
  const { id, descriptor, isCold, leader, operation, creation, trouble } = shard;
  if (operation !== undefined) return String(id);
  const replicas = descriptor.replicas.map(({ nodeId, replicaId, role }) => {
    const isWorking = shard.working.has(replicaId);
    const isCurrent = isCaughtUp(shard, replicaId);
    if (role === "voter" && isWorking && isCurrent) return nodeId;
    return `${nodeId} ${role} ${shard.present.has(replicaId)} ${isWorking} ${isCurrent}`;
  });
  const key = `${descriptor.keyspace} ${isCold} ${leader?.nodeId} ${replicas.sort().join()}`;
  if (trouble === undefined) return key;
  const times = `${trouble.unhealthySinceMs} ${trouble.leaderless?.sinceMs}`;
  return `${key} ${creation === undefined} ${times} ${shard.unsound}`;
}

function noSums(): Sums {
  return { count: 0, bytes: 0, versionBytes: 0, readsPerSecond: 0, missesPerSecond: 0, checksum: 0 };
}

function account(sums: Sums, shard: GroupModel, sign: 1 | -1): Sums {
  const { id, descriptor, lead, load } = shard;
  sums.count += sign;
  sums.bytes += sign * bytesOf(shard);
  sums.versionBytes += sign * Math.round(lead?.versionBytes ?? 0);
  sums.readsPerSecond += sign * rateUnit * Math.round((load?.readsPerSecond ?? 0) / rateUnit);
  sums.missesPerSecond += sign * rateUnit * Math.round((load?.missesPerSecond ?? 0) / rateUnit);
  sums.checksum ^= mix(mix(mix(id) + descriptor.epoch.version) + descriptor.epoch.confVersion);
  return sums;
}

/** A permutation of the 32-bit integers, in which neighbours have unrelated results. */
function mix(value: number): number {
  const product = Math.imul(value ^ (value >>> 16), 0x9e3779b1);
  return product ^ (product >>> 15);
}

function summarise(members: Members): Cohort {
  const shards = [...members.shards];
  if (!members.shards.has(members.smallest))
    members.smallest = shards.reduce((least, shard) => (bytesOf(shard) < bytesOf(least) ? shard : least));
  return { shard: members.smallest, shards, ...members.sums };
}

/** Returns all shards as cohorts. In a plain map, each shard is a cohort of its own. */
export function cohortsOf({ shards }: Pick<Model, "shards">): readonly Cohort[] {
  return (
    shards.cohorts ??
    Array.from(shards.values(), (shard) => ({ shard, shards: [shard], ...account(noSums(), shard, 1) }))
  );
}

/** A condition that depends only on what the shards of a cohort have in common. */
type CohortFilter = (shard: GroupModel) => boolean;

export function countShards(model: Pick<Model, "shards">, matches: CohortFilter): number {
  let sum = 0;
  for (const { shard, count } of cohortsOf(model)) if (matches(shard)) sum += count;
  return sum;
}

/** Returns the matching shards by their ids, without a visit of the others. */
export function shardsWhere(model: Pick<Model, "shards">, matches: CohortFilter): GroupModel[] {
  const cohorts = cohortsOf(model).filter(({ shard }) => matches(shard));
  return cohorts.flatMap(({ shards }) => shards).sort((a, b) => a.id - b.id);
}

/** Matches the shards with a replica on one of these nodes. */
export function isOn(nodes: readonly NodeId[]): CohortFilter {
  return ({ descriptor }) => descriptor.replicas.some(({ nodeId }) => nodes.includes(nodeId));
}

/** The number of shards that each node leads. */
export function leaderCounts(model: Pick<Model, "shards">): Map<NodeId, number> {
  const counts = new Map<NodeId, number>();
  for (const { shard, count } of cohortsOf(model)) {
    const node = shard.leader?.nodeId;
    if (node !== undefined) counts.set(node, (counts.get(node) ?? 0) + count);
  }
  return counts;
}

/**
 * The shards among which a planner chooses, and the totals of all others. A shard that runs an operation is
 * never omitted, because its nodes are about to change.
 */
export interface Selection {
  readonly shards: readonly GroupModel[];
  readonly omitted: readonly Pick<Cohort, "shard" | "count" | "bytes">[];
}

export function selectAll({ shards }: Pick<Model, "shards">): Selection {
  return { shards: [...shards.values()], omitted: [] };
}

function select(model: Pick<Model, "shards">, choose: (cohort: Cohort) => readonly GroupModel[]): Selection {
  const shards: GroupModel[] = [];
  const omitted = cohortsOf(model).map((cohort) => {
    const rest = { shard: cohort.shard, count: cohort.count, bytes: cohort.bytes };
    for (const shard of cohort.shard.operation === undefined ? choose(cohort) : cohort.shards) {
      shards.push(shard);
      rest.count -= 1;
      rest.bytes -= bytesOf(shard);
    }
    return rest;
  });
  return { shards: shards.sort((a, b) => a.id - b.id), omitted: omitted.filter(({ count }) => count > 0) };
}

/** Selects the shards with a replica on one of these nodes. */
export function selectOn(model: Pick<Model, "shards">, nodes: readonly NodeId[]): Selection {
  const matches = isOn(nodes);
  return select(model, ({ shard, shards }) => (matches(shard) ? shards : []));
}

/** Selects the shards of some steps or tasks. */
export function selectPlanned(
  model: Pick<Model, "shards">,
  steps: readonly { readonly shard: GroupId }[],
): Selection {
  const ids = new Set(steps.map(({ shard }) => shard));
  const leaders = new Set(Array.from(ids, (id) => model.shards.get(id)?.leader?.nodeId));
  return select(model, ({ shard, shards }) =>
    leaders.has(shard.leader?.nodeId) ? shards.filter(({ id }) => ids.has(id)) : [],
  );
}

/** Selects the matching shards or, if they are many, some of each of their cohorts. */
export function selectSample(
  model: Pick<Model, "shards" | "state">,
  matches: CohortFilter = () => true,
): Selection {
  const share = sampleShards / countShards(model, matches);
  return select(model, (cohort) => {
    if (!matches(cohort.shard)) return [];
    if (share >= 1) return cohort.shards;
    return sampleOf(model, cohort, Math.min(cohortSampleMax, 1 + Math.ceil(share * cohort.count)));
  });
}

/**
 * A sample must have a shard that can move if its cohort has one. It therefore has the smallest, which fits
 * wherever any does, and prefers shards that R106 does not pin. A shard whose move has just failed is the
 * last of its cohort.
 */
function sampleOf({ state }: Pick<Model, "state">, cohort: Cohort, size: number): GroupModel[] {
  const sample = [cohort.shard];
  for (const shard of cohort.shards) {
    if (sample.length === size) break;
    if (shard !== cohort.shard && !isMismatched(state, shard.id)) sample.push(shard);
  }
  return sample;
}
