import { type GroupId, type NodeId, placementGroup, type ShardDescriptor } from "#proto";
import type { OperationRow } from "../state/records.ts";
import { descriptorOf } from "../state/scrubs.ts";
import type { PlacementState } from "../state/state.ts";
import { buildGroup, isSteady } from "./build-group.ts";
import { CohortIndex } from "./cohorts.ts";
import { type GroupModel, isVoter, type Model } from "./model.ts";
import { PagedMap } from "./paged-map.ts";
import type { ReportedReplica, ReportStore } from "./reports.ts";
import type { Onset } from "./trouble.ts";

export type Groups = Pick<Model, "shards" | "unlisted" | "placement">;

/**
 * Maintains the group part of the model. A shard is rebuilt only after a change of its rows, of its reports,
 * or of whether a node that reports it is up.
 */
export class GroupModels {
  readonly #reports: ReportStore;
  readonly #shards = new PagedMap<GroupModel>();
  /** The copy that models refer to. Undefined after a change. */
  #shared: Model["shards"] | undefined;
  readonly #unsteady = new PagedMap<GroupModel>();
  readonly #cohorts = new CohortIndex();
  readonly #unlisted = new Map<GroupId, readonly ReportedReplica[]>();
  #up: ReadonlySet<NodeId> = new Set();
  #operations: ReadonlyMap<GroupId, OperationRow> = new Map();
  #keyspaces: PlacementState["keyspaces"] | undefined;
  #changedRows = new Set<GroupId>();
  #rebuilt = new Set<GroupId>();

  constructor(reports: ReportStore) {
    this.#reports = reports;
  }

  /** Call after the rows of these shards have been written or deleted. */
  rowsChanged(shards: readonly GroupId[]): void {
    for (const id of shards) this.#changedRows.add(id);
  }

  /** Returns the shards that have been rebuilt or dropped since the last call. */
  takeRebuilt(): ReadonlySet<GroupId> {
    const rebuilt = this.#rebuilt;
    this.#rebuilt = new Set();
    return rebuilt;
  }

  /** @returns undefined if more than `rebuildsMax` shards have changed. The next call continues the work. */
  update(
    state: PlacementState,
    up: ReadonlySet<NodeId>,
    now: Onset,
    rebuildsMax: number,
  ): Groups | undefined {
    const { changed } = this.#reports;
    // The first update rebuilds all shards anyway.
    for (const node of this.#keyspaces === undefined ? [] : [...this.#up, ...up])
      if (this.#up.has(node) !== up.has(node)) this.#reports.touch(node);
    this.#up = up;
    const operations = runningOperations(state);
    for (const id of [...this.#operations.keys(), ...operations.keys()])
      if (this.#operations.get(id) !== operations.get(id)) changed.add(id);
    this.#operations = operations;
    this.#noteKeyspaces(state);
    let rebuilds = 0;
    // Rows go first, so that new shards keep the order of the state.
    for (const ids of [this.#changedRows, changed]) {
      for (const id of ids) {
        if (rebuilds === rebuildsMax) return undefined;
        rebuilds += 1;
        this.#rebuild(state, id, now);
        this.#findUnlisted(state, id);
        this.#changedRows.delete(id);
        changed.delete(id);
      }
    }
    this.#findUnlisted(state, placementGroup);
    const own = {
      descriptor: state.own,
      operation: operations.get(placementGroup),
      unsound: this.#unsoundOf(state, state.own),
    };
    return {
      shards: this.#sharedShards(),
      unlisted: [...this.#unlisted.values()].flat(),
      placement: buildGroup(own, this.#reports.replicasOf(placementGroup), up),
    };
  }

  /** Marks the shards of new and changed keyspaces. At the first update, those are all. */
  #noteKeyspaces({ keyspaces, shards }: PlacementState): void {
    const isChanged = (id: number): boolean => keyspaces.get(id) !== this.#keyspaces?.get(id);
    if (this.#keyspaces === undefined) this.#changedRows = new Set(shards.keys());
    else if ([...keyspaces.keys()].some(isChanged)) {
      for (const { descriptor } of shards.values())
        if (isChanged(descriptor.keyspace)) this.#changedRows.add(descriptor.id);
    }
    this.#keyspaces = new Map(keyspaces);
  }

  #rebuild(state: PlacementState, id: GroupId, now: Onset): void {
    const row = state.shards.get(id);
    const old = this.#shards.get(id);
    if (row === undefined && old === undefined) return;
    this.#rebuilt.add(id);
    this.#shared = undefined;
    if (old !== undefined) this.#cohorts.delete(old);
    if (row === undefined) {
      this.#unsteady.delete(id);
      this.#shards.delete(id);
      return;
    }
    const { descriptor, creation, cold } = row;
    const keyspace = state.keyspaces.get(descriptor.keyspace);
    const rows = {
      descriptor,
      creation,
      keyspace,
      operation: this.#operations.get(id),
      isCold: cold === true,
      unsound: this.#unsoundOf(state, descriptor),
    };
    const shard = buildGroup(rows, this.#reports.replicasOf(id), this.#up, { now, before: old?.trouble });
    this.#shards.set(id, shard);
    this.#cohorts.add(shard);
    if (isSteady(shard)) this.#unsteady.delete(id);
    else this.#unsteady.set(id, shard);
  }

  #unsoundOf({ scrubs }: PlacementState, { id, replicas }: ShardDescriptor): GroupModel["unsound"] {
    const unreadable = scrubs.get(id)?.unreadable;
    const isUnsound = (node: NodeId): boolean =>
      unreadable?.includes(node) === true || this.#reports.get(node)?.damage !== undefined;
    const unsound = replicas.filter((replica) => isUnsound(replica.nodeId) && isVoter(replica));
    return unsound.length === 0 ? undefined : unsound.map(({ nodeId }) => nodeId);
  }

  #findUnlisted(state: PlacementState, group: GroupId): void {
    const members = descriptorOf(state, group)?.replicas ?? [];
    const unlisted = this.#reports
      .replicasOf(group)
      .filter(({ report }) => !members.some(({ replicaId }) => replicaId === report.replicaId));
    if (unlisted.length === 0) this.#unlisted.delete(group);
    else this.#unlisted.set(group, unlisted);
  }

  #sharedShards(): Model["shards"] {
    this.#shared ??= Object.assign(this.#shards.copy(), {
      unsteady: this.#unsteady.sorted(),
      cohorts: this.#cohorts.cohorts(),
    });
    return this.#shared;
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
