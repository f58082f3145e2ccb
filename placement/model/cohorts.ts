/**
 * Summarises the steady shards. Copysets give a cluster a few cohorts per node and keyspace, however many
 * shards it has.
 * @module
 */

import type { GroupId, NodeId } from "#proto";
import { invariant } from "#runtime";
import { bytesOf, type Cohort, type GroupModel, type Model, unsteadyShards } from "./model.ts";

/** Background work chooses among all shards up to this number, and beyond it among about this many. */
const sampleShards = 2_000;
/** The limits of one cohort's part of that sample. A pass starts no more operations than the upper one. */
const cohortSampleMin = 2;
const cohortSampleMax = 128;

interface Members {
  readonly shards: Set<GroupModel>;
  bytes: number;
  versionBytes: number;
  /** Undefined after a change. */
  cohort: Cohort | undefined;
}

/** Groups steady shards into cohorts, one change at a time. */
export class CohortIndex {
  readonly #members = new Map<string, Members>();

  add(shard: GroupModel): void {
    const key = keyOf(shard);
    const members = this.#members.get(key) ?? {
      shards: new Set(),
      bytes: 0,
      versionBytes: 0,
      cohort: undefined,
    };
    this.#members.set(key, members);
    members.shards.add(shard);
    account(members, shard, 1);
  }

  delete(shard: GroupModel): void {
    const key = keyOf(shard);
    const members = this.#members.get(key);
    invariant(members?.shards.has(shard) === true, "a steady shard is in its cohort");
    members.shards.delete(shard);
    account(members, shard, -1);
    if (members.shards.size === 0) this.#members.delete(key);
  }

  cohorts(): Cohort[] {
    return Array.from(this.#members.values(), (members) => {
      members.cohort ??= summarise(members);
      return members.cohort;
    });
  }
}

function keyOf({ descriptor: { keyspace, replicas }, isCold, leader }: GroupModel): string {
  const nodes = replicas.map(({ nodeId }) => nodeId).sort((a, b) => a - b);
  return `${keyspace} ${isCold} ${leader?.nodeId} ${nodes.join()}`;
}

/** The sizes are integers, so the sums do not drift. */
function account(members: Members, shard: GroupModel, sign: 1 | -1): void {
  members.bytes += sign * bytesOf(shard);
  members.versionBytes += sign * versionBytesOf(shard);
  members.cohort = undefined;
}

function versionBytesOf({ lead }: GroupModel): number {
  return Math.round(lead?.versionBytes ?? 0);
}

function summarise({ shards, bytes, versionBytes }: Members): Cohort {
  const sample: GroupModel[] = [];
  for (const shard of shards) {
    sample.push(shard);
    if (sample.length === cohortSampleMax) break;
  }
  const [shard] = sample;
  invariant(shard !== undefined, "no cohort is empty");
  return { shard, sample, count: shards.size, bytes, versionBytes };
}

/** Returns all shards as cohorts. An unsteady shard is a cohort of its own. */
export function cohortsOf(model: Pick<Model, "shards">): Cohort[] {
  const singles = unsteadyShards(model).map((shard) => ({
    shard,
    sample: [shard],
    count: 1,
    bytes: bytesOf(shard),
    versionBytes: versionBytesOf(shard),
  }));
  return [...singles, ...(model.shards.steady ?? [])];
}

/** @param matches - must depend only on what the shards of a cohort have in common */
export function countShards(model: Pick<Model, "shards">, matches: (shard: GroupModel) => boolean): number {
  let sum = 0;
  for (const shard of unsteadyShards(model)) if (matches(shard)) sum += 1;
  for (const { shard, count } of model.shards.steady ?? []) if (matches(shard)) sum += count;
  return sum;
}

/** The shards among which a planner chooses, and the totals of all others. */
export interface Selection {
  readonly shards: readonly GroupModel[];
  readonly omitted: readonly Pick<Cohort, "shard" | "count" | "bytes">[];
}

export function selectAll({ shards }: Pick<Model, "shards">): Selection {
  return { shards: [...shards.values()], omitted: [] };
}

export function selectUnsteady(model: Pick<Model, "shards">): Selection {
  return { shards: unsteadyShards(model), omitted: model.shards.steady ?? [] };
}

/** Selects the unsteady shards, and those that match. */
function selectWhere(model: Pick<Model, "shards">, matches: (shard: GroupModel) => boolean): Selection {
  const unsteady = new Set(unsteadyShards(model));
  const shards = [...model.shards.values()].filter((shard) => unsteady.has(shard) || matches(shard));
  const rests = new Map(model.shards.steady?.map((cohort) => [keyOf(cohort.shard), { ...cohort }]));
  for (const shard of shards) {
    const rest = unsteady.has(shard) ? undefined : rests.get(keyOf(shard));
    if (rest === undefined) continue;
    rest.count -= 1;
    rest.bytes -= bytesOf(shard);
  }
  return { shards, omitted: [...rests.values()].filter(({ count }) => count > 0) };
}

/** Selects the unsteady shards, and those with a replica on one of these nodes. */
export function selectOn(model: Pick<Model, "shards">, nodes: readonly NodeId[]): Selection {
  return selectWhere(model, ({ descriptor }) => descriptor.replicas.some((r) => nodes.includes(r.nodeId)));
}

/** Selects the unsteady shards, and those of some steps or tasks. */
export function selectPlanned(
  model: Pick<Model, "shards">,
  steps: readonly { readonly shard: GroupId }[],
): Selection {
  const ids = new Set(steps.map(({ shard }) => shard));
  return selectWhere(model, ({ id }) => ids.has(id));
}

/** Selects the unsteady shards and some of every cohort. A moved shard makes room for another. */
export function selectSample(model: Pick<Model, "shards">): Selection {
  const { size, steady = [] } = model.shards;
  if (size <= sampleShards) return selectAll(model);
  const shards = [...unsteadyShards(model)];
  const omitted = steady.map(({ shard, sample, count, bytes }) => {
    const chosen = sample.slice(0, Math.max(cohortSampleMin, Math.ceil((count * sampleShards) / size)));
    shards.push(...chosen);
    const chosenBytes = chosen.reduce((sum, one) => sum + bytesOf(one), 0);
    return { shard, count: count - chosen.length, bytes: bytes - chosenBytes };
  });
  return { shards, omitted: omitted.filter(({ count }) => count > 0) };
}
