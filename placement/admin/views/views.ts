import {
  type ApiType,
  formatTimeToMs,
  hexOf,
  type KeyspaceDescriptor,
  type ReplicaDescriptor,
  systemKeyspace,
} from "#proto";
import { whyStoreIsNeeded } from "../../checkers/damage.ts";
import { countedTasks, pendingSplits, remainingWork, taskBlocker } from "../../checkers/jobs.ts";
import { keyspaceSize } from "../../checkers/size-limits.ts";
import { balancingHold, holdEndTime } from "../../model/balancing-hold.ts";
import { countShards } from "../../model/cohorts.ts";
import { conditionOf, isJoining } from "../../model/conditions.ts";
import { loadOf } from "../../model/load.ts";
import { type GroupModel, type Model, type NodeModel, nameOf } from "../../model/model.ts";
import { snapshotObstacle } from "../../operators/merge.ts";
import { MoveLimiter } from "../../operators/move-limiter.ts";
import { groupOf } from "../../operators/progress.ts";
import { layoutOfShard } from "../../planner/build-layout.ts";
import { emptyNodes } from "../../schedulers/empty-nodes.ts";
import { copiedShare, type Estimate, estimateJob, estimateOperation } from "../../schedulers/estimates.ts";
import { planDecommission } from "../../schedulers/plans.ts";
import { isRoutine, type PlacementEvent } from "../../state/events.ts";
import type { JobRow, OperationRow, Task } from "../../state/records.ts";
import { findKeyspace, isIrrevocable } from "../../state/state.ts";
import { tierOfNode, tierOfShard } from "../../state/tiers.ts";
import { archiveViews } from "./archive-views.ts";
import { canLose } from "./can-lose.ts";
import { clocksView } from "./clock-views.ts";
import { conditionsView } from "./condition-views.ts";
import { keyspaceHistoryView, nodeHistoryView } from "./history-views.ts";
import { type Holdings, holdingsOf, isListed } from "./holdings.ts";
import { idempotencyView } from "./idempotency-view.ts";
import { loadCounts, nodeLoadView, shardCores } from "./load-views.ts";
import { scrubSummary, shardScrub } from "./scrub-views.ts";
import { placementWarning, survivalView } from "./survival.ts";
import { shardTemperature, shardTierView, tiersView } from "./tier-views.ts";

export function clusterView(model: Model): ApiType<"Cluster"> {
  const { state, placement } = model;
  const nodes = [...model.nodes.values()];
  const live = (liveness: string): number => nodes.filter((node) => node.liveness === liveness).length;
  const denied = nodes.filter((node) => node.reported?.natsDenial !== undefined).length;
  const damaged = nodes.filter((node) => node.damage !== undefined).length;
  const warning = placementWarning(model);
  const health = (kind: string): number =>
    countShards(model, (shard) => isListed(shard) && shard.health === kind);
  return {
    cluster: state.cluster?.name ?? null,
    cluster_id: state.cluster?.id ?? null,
    version: state.cluster?.version ?? null,
    placement: {
      leader:
        placement.leader === undefined ? nameOf(model, model.self) : nameOf(model, placement.leader.nodeId),
      term: placement.leader?.term ?? null,
      members: placement.descriptor.replicas.map((r) => nameOf(model, r.nodeId)),
      ...(warning === undefined ? {} : { warning }),
    },
    nodes: {
      up: live("up"),
      suspect: live("suspect"),
      down: live("down"),
      draining: nodes.filter((node) => node.row.membership === "draining").length,
      ...(damaged === 0 ? {} : { damaged }),
      ...(denied === 0 ? {} : { nats_denied: denied }),
      sick: nodes.filter((node) => node.reported?.ailment !== undefined).length,
      ...loadCounts(model),
    },
    shards: {
      total: countShards(model, isListed),
      healthy: health("healthy"),
      under_replicated: health("under_replicated"),
      leaderless: health("leaderless"),
    },
    shard_conditions: conditionsView(model),
    keyspaces_created: serialOf(model, state.counters.keyspace) - 1,
    can_lose: canLose(model),
    survival: survivalView(model),
    empty_nodes: emptyNodes(model),
    ...holdView(balancingHold(model)),
    config: { ...state.settings },
    tiers: tiersView(model),
    archives: archiveViews(model),
    scrub: scrubSummary(model),
    shard_clocks: clocksView(model),
    idempotency: idempotencyView(model),
    ...(state.standby.on ? { standby: true } : {}),
    ...(state.standby.isClosed === true ? { closed: true } : {}),
    ...(state.standby.rebuildSource === undefined ? {} : { rebuild_source: state.standby.rebuildSource }),
    tokens_version: state.tokensVersion,
  };
}

/** @param hold - the cancelled rebalance that holds automatic balancing, if any */
export function holdView(hold: JobRow | undefined): { balancing_held_until?: string } {
  return hold === undefined ? {} : { balancing_held_until: holdEndTime(hold) };
}

export function nodeView(
  model: Model,
  node: NodeModel,
  holdings: Holdings = holdingsOf(model),
): ApiType<"Node"> {
  const { row, reported, liveness } = node;
  const none = { replicas: 0, leaders: 0 };
  const { all = none, internal = none } = holdings.get(row.id) ?? {};
  return {
    name: row.name,
    id: row.id,
    state: row.membership === "active" ? liveness : row.membership,
    liveness,
    membership: row.membership,
    http: reported?.info.http ?? row.http,
    pid: reported?.info.pid ?? null,
    labels: row.labels,
    tier: tierOfNode(model.state, row.id),
    weight: row.weight,
    ...buildOf(reported?.info.version ?? row.version),
    supports: reported?.info.supports ?? row.supports,
    ...all,
    ...(internal.replicas === 0 ? {} : { internal }),
    ...(isJoining(model, node) ? { joining: true } : {}),
    bytes: reported?.bytes ?? null,
    ...nodeHistoryView(model, node),
    disk_free_bytes: reported?.diskFreeBytes ?? null,
    heartbeat_age_ms: reported === undefined ? null : Math.round(model.nowMs - reported.lastSeenMs),
    fsync_p99_ms: reported?.fsyncP99Ms ?? null,
    started_at: reported === undefined ? null : formatTimeToMs(reported.info.startedAtMs * 1000),
    joined_at: formatTimeToMs(row.joinedMicros),
    clock_off: node.clockBad,
    ailment: reported?.ailment ?? null,
    ...nodeLoadView(model, node),
    ...(reported?.natsDenial === undefined ? {} : { nats_denial: reported.natsDenial }),
    ...(node.damage === undefined
      ? {}
      : { damage: `${node.damage}; ${whyStoreIsNeeded(model, row.id) ?? "the node may replace its store"}` }),
  };
}

/** @param reported - `VERSION+COMMIT`, or only the version of a build that does not know its commit */
function buildOf(reported: string): Pick<ApiType<"Node">, "version" | "commit"> {
  const [version = "", commit] = reported.split("+");
  return commit === undefined ? { version } : { version, commit };
}

export function shardView(model: Model, shard: GroupModel): ApiType<"Shard"> {
  const { descriptor, lead, leader } = shard;
  const load = loadOf(model, shard);
  return {
    id: descriptor.id,
    keyspace: shard.keyspace?.name ?? null,
    start: hexOf(descriptor.start),
    end: hexOf(descriptor.end),
    epoch: epochView(shard),
    replicas: descriptor.replicas.map((replica) => replicaView(model, shard, replica)),
    leader: leader === undefined ? null : nameOf(model, leader.nodeId),
    term: leader?.term ?? null,
    bytes: lead?.bytes ?? null,
    history_bytes: lead === undefined ? null : (lead.versionBytes ?? 0),
    keys: lead?.keys ?? null,
    writes_per_s: load?.writesPerSecond ?? null,
    reads_per_s: load?.readsPerSecond ?? null,
    cores: shardCores(model, shard),
    tier: tierOfShard(model.state, shard.id),
    temperature: shardTemperature(model, shard),
    health: shard.health,
    condition: conditionOf(model, shard),
    scrub: shardScrub(model, shard.id),
    ...(shard.operation === undefined ? {} : { operation: String(shard.operation.id) }),
  };
}

function epochView({ descriptor: { epoch } }: GroupModel): ApiType<"Epoch"> {
  return { version: epoch.version, conf_version: epoch.confVersion };
}

function replicaView(model: Model, shard: GroupModel, replica: ReplicaDescriptor): ApiType<"Replica"> {
  const peer = shard.lead?.peers.find((p) => p.replicaId === replica.replicaId);
  const leads = shard.leader?.replicaId === replica.replicaId;
  return {
    node: nameOf(model, replica.nodeId),
    replica_id: replica.replicaId,
    role: replica.role === "learner" ? "learner" : "voter",
    match_lag: leads ? 0 : (peer?.lag ?? null),
    state: replicaState(shard, replica),
  };
}

export function replicaState(shard: GroupModel, replica: ReplicaDescriptor): ApiType<"Replica">["state"] {
  if (!shard.present.has(replica.replicaId)) return shard.creation === undefined ? "missing" : "creating";
  if (shard.leader?.replicaId === replica.replicaId) return "leader";
  if (replica.role === "incoming") return "joining";
  if (replica.role === "outgoing") return "leaving";
  const progress = shard.lead?.peers.find((p) => p.replicaId === replica.replicaId)?.state;
  if (progress === "Snapshot") return "snapshot";
  return progress === "Probe" || !shard.working.has(replica.replicaId) ? "catching_up" : "follower";
}

export function locateView(model: Model, shard: GroupModel): ApiType<"Location"> {
  return {
    shard: shard.id,
    leader: shard.leader === undefined ? null : nameOf(model, shard.leader.nodeId),
    replicas: shard.descriptor.replicas.map((r) => nameOf(model, r.nodeId)),
    epoch: epochView(shard),
  };
}

export function keyspaceView(model: Model, keyspace: KeyspaceDescriptor): ApiType<"Keyspace"> {
  return {
    name: keyspace.name,
    serial: serialOf(model, keyspace.id),
    partition: keyspace.partition,
    ...(keyspace.partition === "hash" ? { slots: keyspace.slots } : {}),
    shards: countShards(model, (shard) => shard.descriptor.keyspace === keyspace.id),
    replicas: keyspace.replicas,
    tier: keyspace.tier ?? "warm",
    history_ms: keyspace.history?.keepMs ?? 0,
    bytes: keyspaceSize(model, keyspace.id).bytes,
    ...keyspaceHistoryView(model, keyspace),
    ...(keyspace.sizeLimit === undefined
      ? {}
      : { max_bytes: keyspace.sizeLimit.maxBytes, full: keyspace.sizeLimit.fullBytes !== undefined }),
  };
}

/**
 * The internal keyspace has an id but no serial, so that a client can tell whether it has seen every
 * keyspace.
 */
function serialOf({ state }: Model, id: number): number {
  return id > (findKeyspace(state, systemKeyspace)?.id ?? id) ? id - 1 : id;
}

export function etaView({
  etaMs,
  isAssumed,
}: Estimate): Pick<ApiType<"Operation">, "eta_ms" | "eta_assumed"> {
  return { eta_ms: etaMs, ...(isAssumed ? { eta_assumed: true } : {}) };
}

export function operationView(model: Model, row: OperationRow): ApiType<"Operation"> {
  const total = row.steps.length;
  const running = row.state === "running";
  const estimate = estimateOperation(model, row);
  const blockedBy = running ? blockedOn(model, row) : undefined;
  const { from, to } = row.move ?? {};
  return {
    id: String(row.id),
    kind: row.kind,
    ...(row.group === 0 ? {} : { shard: row.group }),
    ...(row.target === undefined ? {} : { into: row.target }),
    ...(from === undefined ? {} : { from: nameOf(model, from) }),
    ...(to === undefined ? {} : { to: nameOf(model, to) }),
    ...(row.job === undefined ? {} : { part_of: String(row.job) }),
    state: row.state,
    progress: estimate.progress,
    ...(running ? etaView(estimate) : { eta_ms: 0 }),
    steps_done: row.at,
    steps_total: total,
    ...endingView(row, blockedBy),
  };
}

function endingView(
  row: OperationRow | JobRow,
  blockedBy: string | undefined,
): Pick<ApiType<"Operation">, "reason" | "detail" | "blocked_by" | "started_at" | "finished_at"> {
  return {
    reason: row.reason,
    ...(row.detail === undefined ? {} : { detail: row.detail }),
    ...(blockedBy === undefined ? {} : { blocked_by: blockedBy }),
    started_at: formatTimeToMs(row.startedMicros),
    ...(row.finishedMicros === undefined ? {} : { finished_at: formatTimeToMs(row.finishedMicros) }),
  };
}

function blockedOn(model: Model, row: OperationRow): string | undefined {
  const group = groupOf(model, row);
  if (group?.leader === undefined) return "the group has no leader";
  const step = row.steps[row.at];
  if (row.rollback !== undefined) return `rolling back: ${row.rollback.detail}`;
  if (row.target !== undefined && model.shards.get(row.target)?.leader === undefined)
    return `shard ${row.target} has no leader`;
  if (step?.kind === "freeze")
    return (
      snapshotObstacle(group) ??
      "waiting for all replicas of both shards to catch up and for the source to freeze"
    );
  if (step?.kind === "turn" && row.move !== undefined) {
    const full = new MoveLimiter(model).full(row.move).map((node) => nameOf(model, node));
    return full.length === 0 ? undefined : `max_concurrent_moves is reached on ${full.join(" and ")}`;
  }
  if (step?.kind !== "caughtUp") return undefined;
  const lagging = step.replicas.flatMap((id) => {
    const replica = group.descriptor.replicas.find((r) => r.replicaId === id);
    return replica === undefined ? [] : [nameOf(model, replica.nodeId)];
  });
  return `waiting for ${lagging.join(", ")} to catch up`;
}

/** Presents a job as an operation. With `steps`, the result also lists its tasks. */
export function jobView(
  model: Model,
  row: JobRow,
  options: { readonly steps?: boolean } = {},
): ApiType<"Operation"> {
  const running = row.state === "running";
  const { done, total } = jobProgress(model, row);
  const blockedBy = running ? jobBlockedOn(model, row) : undefined;
  return {
    id: String(row.id),
    kind: row.kind,
    ...(row.node === undefined ? {} : { node: nameOf(model, row.node) }),
    ...(row.shards.length === 1 ? { shard: row.shards[0] } : {}),
    ...(row.plan === undefined ? {} : { plan: row.plan }),
    state: row.state,
    progress: total === 0 || row.state === "done" ? 1 : (copiedShare(model, row) ?? done / total),
    ...(running ? etaView(estimateJob(model, row)) : { eta_ms: 0 }),
    steps_done: done,
    steps_total: total,
    ...endingView(row, blockedBy),
    ...(row.state === "cancelled" && cancelView(model, row)),
    ...(options.steps === true
      ? { steps: row.tasks.flatMap((task) => taskView(model, row, task) ?? []) }
      : {}),
  };
}

/** Adds what the steps of a cancelled job do not show: its splits, and its hold of balancing. */
function cancelView(
  model: Model,
  row: JobRow,
): Pick<ApiType<"Operation">, "detail" | "balancing_held_until"> {
  const splits = row.tasks.flatMap(({ action, state, shard, operation = 0 }) => {
    if (action !== "split") return [];
    if (state === "done") return `shard ${shard} was split`;
    const running = model.state.operations.get(operation);
    const continues = running?.state === "running" && isIrrevocable(running);
    return continues ? `the split of shard ${shard} can no longer be stopped` : [];
  });
  return {
    ...(splits.length > 0 && { detail: [row.detail, ...splits].join("; ") }),
    ...(balancingHold(model)?.id === row.id && holdView(row)),
  };
}

function jobProgress(model: Model, row: JobRow): { readonly done: number; readonly total: number } {
  if (row.kind === "rebalance" || row.kind === "scatter") {
    const tasks = countedTasks(row);
    return { done: tasks.filter((task) => task.state === "done").length, total: tasks.length };
  }
  const { total } = row;
  if (row.state === "done") return { done: total, total };
  // The node may have gained leaders or replicas since the job started.
  return { done: Math.max(0, total - remainingWork(model, row)), total };
}

function jobBlockedOn(model: Model, row: JobRow): string | undefined {
  const [split] = pendingSplits(row);
  if (split !== undefined) {
    const why = split.state === "waiting" ? taskBlocker(model, split, new MoveLimiter(model)) : undefined;
    return why ?? `shard ${split.shard} is being split`;
  }
  const waiting = row.tasks.filter((task) => task.state === "waiting");
  const hasRunningTask = row.tasks.some((task) => task.state === "running");
  if (waiting.length === 0 || hasRunningTask) {
    const stuck = row.kind === "decommission" && !hasRunningTask && waiting.length === 0;
    return stuck ? decommissionBlockedOn(model, row) : undefined;
  }
  const limiter = new MoveLimiter(model);
  for (const task of waiting) {
    const why = taskBlocker(model, task, limiter);
    if (why !== undefined) return why;
  }
  return undefined;
}

function decommissionBlockedOn(model: Model, { node }: JobRow): string | undefined {
  const blockers = node === undefined ? [] : planDecommission(model, node).blockers;
  return blockers[0]?.reason;
}

/** A split has no view, because programs rely on a step being a move or a transfer. */
function taskView(model: Model, job: JobRow, task: Task): ApiType<"Task"> | undefined {
  if (task.action === "split") return undefined;
  return {
    shard: task.shard,
    ...(task.part === undefined ? {} : { split_from: task.part.parent }),
    action: task.action,
    from: nameOf(model, task.from),
    to: nameOf(model, task.to),
    state: job.state === "cancelled" && task.state === "waiting" ? "cancelled" : task.state,
    reason: task.reason,
    bytes: task.bytes,
    ...(task.operation === undefined ? {} : { operation: String(task.operation) }),
    ...(task.detail === undefined ? {} : { detail: task.detail }),
  };
}

/** Returns a shard's location and the latest decisions about it, oldest first. */
export function whyView(model: Model, shard: GroupModel): ApiType<"Why"> {
  const decisions = model.state.decisions.get(shard.id) ?? [];
  const layout = layoutOfShard(model, shard.id);
  const copysets = new Set(layout.on(shard.id).map((node) => layout.copysetOf(node)));
  return {
    ...locateView(model, shard),
    keyspace: shard.keyspace?.name ?? null,
    tier: shardTierView(model, shard),
    copysets: [...copysets]
      .filter((nodes) => nodes.length > 0)
      .map((nodes) => nodes.map((node) => nameOf(model, node))),
    decisions: decisions.map(({ atMicros, kind, reason }) => ({
      at: formatTimeToMs(atMicros),
      kind,
      reason,
    })),
  };
}

export function eventView(model: Model, event: PlacementEvent): ApiType<"Event"> {
  return {
    id: event.id,
    at: formatTimeToMs(event.atMicros),
    kind: event.kind,
    reason: event.reason,
    ...(isRoutine(event) ? { routine: true } : {}),
    ...(event.shard === undefined ? {} : { shard: event.shard }),
    ...(event.node === undefined ? {} : { node: nameOf(model, event.node) }),
  };
}
