import { type GroupId, type NodeId, placementGroup } from "#proto";
import type { OperationRow } from "../state/records.ts";
import { descriptorOf } from "../state/scrubs.ts";
import type { PlacementState } from "../state/state.ts";
import { buildGroup, type GroupRows, isSteady } from "./build-group.ts";
import { CohortIndex } from "./cohorts.ts";
import type { GroupModel, Model } from "./model.ts";
import type { ReportedReplica, ReportStore } from "./reports.ts";

export type Groups = Pick<Model, "shards" | "unlisted" | "placement">;

/**
 * Maintains the group part of the model. A shard is rebuilt only after a change of its rows, of its reports,
 * or of whether a node that reports it is up. Rows are immutable, so their identity shows a change.
 */
export class GroupModels {
  readonly #reports: ReportStore;
  #shards = new Map<GroupId, GroupModel>();
  /** Whether a model refers to `#shards`, which must then be copied before a change. */
  #isShared = false;
  readonly #unsteady = new Map<GroupId, GroupModel>();
  readonly #steady = new CohortIndex();
  readonly #unlisted = new Map<GroupId, readonly ReportedReplica[]>();
  #up: ReadonlySet<NodeId> = new Set();

  constructor(reports: ReportStore) {
    this.#reports = reports;
  }

  /** @returns undefined if more than `rebuildsMax` shards have changed. The next call continues the work. */
  update(state: PlacementState, up: ReadonlySet<NodeId>, rebuildsMax: number): Groups | undefined {
    const { changed } = this.#reports;
    for (const node of [...this.#up, ...up])
      if (this.#up.has(node) !== up.has(node)) this.#reports.touch(node);
    this.#up = up;
    const operations = runningOperations(state);
    let rebuilds = 0;
    for (const { descriptor, creation, cold } of state.shards.values()) {
      const { id } = descriptor;
      const keyspace = state.keyspaces.get(descriptor.keyspace);
      const operation = operations.get(id);
      const old = this.#shards.get(id);
      const isCold = cold === true;
      const isSameRow = old?.descriptor === descriptor && old.creation === creation && old.isCold === isCold;
      if (isSameRow && old.keyspace === keyspace && old.operation === operation && !changed.has(id)) continue;
      if (rebuilds === rebuildsMax) return undefined;
      rebuilds += 1;
      this.#rebuild({ descriptor, creation, keyspace, operation, isCold });
      this.#findUnlisted(state, id);
      changed.delete(id);
    }
    if (this.#shards.size > state.shards.size) this.#dropRetired(state);
    // The remaining changes are those of groups without the row of a shard.
    for (const id of [placementGroup, ...changed]) this.#findUnlisted(state, id);
    changed.clear();
    const own = { descriptor: state.own, operation: operations.get(placementGroup) };
    return {
      shards: this.#sharedShards(),
      unlisted: [...this.#unlisted.values()].flat(),
      placement: buildGroup(own, this.#reports.replicasOf(placementGroup), up),
    };
  }

  #rebuild(rows: GroupRows): void {
    const shard = buildGroup(rows, this.#reports.replicasOf(rows.descriptor.id), this.#up);
    this.#unindex(shard.id);
    this.#writableShards().set(shard.id, shard);
    if (isSteady(shard)) this.#steady.add(shard);
    else this.#unsteady.set(shard.id, shard);
  }

  #dropRetired(state: PlacementState): void {
    const shards = this.#writableShards();
    for (const id of shards.keys()) {
      if (state.shards.has(id)) continue;
      this.#unindex(id);
      shards.delete(id);
      this.#findUnlisted(state, id);
    }
  }

  #findUnlisted(state: PlacementState, group: GroupId): void {
    const members = descriptorOf(state, group)?.replicas ?? [];
    const unlisted = this.#reports
      .replicasOf(group)
      .filter(({ report }) => !members.some(({ replicaId }) => replicaId === report.replicaId));
    if (unlisted.length === 0) this.#unlisted.delete(group);
    else this.#unlisted.set(group, unlisted);
  }

  #unindex(id: GroupId): void {
    const shard = this.#shards.get(id);
    if (this.#unsteady.has(id)) this.#unsteady.delete(id);
    else if (shard !== undefined) this.#steady.delete(shard);
  }

  #sharedShards(): Model["shards"] {
    if (this.#isShared) return this.#shards;
    this.#isShared = true;
    const unsteady = [...this.#unsteady.values()].sort((a, b) => a.id - b.id);
    return Object.assign(this.#shards, { unsteady, steady: this.#steady.cohorts() });
  }

  #writableShards(): Map<GroupId, GroupModel> {
    if (this.#isShared) this.#shards = new Map(this.#shards);
    this.#isShared = false;
    return this.#shards;
  }
}

function runningOperations(state: PlacementState): Map<GroupId, OperationRow> {
  const operations = new Map<GroupId, OperationRow>();
  for (const row of state.operations.values()) {
    if (row.state !== "running") continue;
    operations.set(row.group, row);
    if (row.target !== undefined) operations.set(row.target, row);
  }
  return operations;
}
