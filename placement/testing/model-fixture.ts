import {
  defaultSettings,
  type GroupId,
  type LeadReport,
  type NodeId,
  type NodeReport,
  noBytes,
  type Settings,
} from "#proto";
import type { GroupModel, Model, NodeModel } from "../model/model.ts";
import type { ReportedNode } from "../model/reports.ts";
import { noTimings } from "../model/timings.ts";
import { RecentMoves } from "../state/recent-moves.ts";
import type { NodeRow, OperationRow } from "../state/records.ts";
import { emptyState } from "../state/state.ts";

/** Builds models directly, for table-driven tests of the checkers. @module */

export interface ShardSpec {
  readonly id: GroupId;
  /** The nodes of the replicas, starting with the leader's. */
  readonly on: readonly NodeId[];
  readonly bytes?: number;
  readonly rate?: number;
  readonly slots?: number;
}

const nowMs = 1e6;
const nowMicros = 1e12;

/** Builds a model with settled nodes 1 to `nodes` and shards whose replicas have all caught up. */
export function modelOf(
  nodes: number,
  shards: readonly ShardSpec[],
  parts: {
    readonly settings?: Partial<Settings>;
    readonly operations?: readonly OperationRow[];
    readonly labels?: (node: NodeId) => NodeRow["labels"];
    readonly voters?: readonly NodeId[];
  } = {},
): Model {
  const state = emptyState();
  state.settings = { ...defaultSettings, ...parts.settings };
  for (const row of parts.operations ?? []) state.operations.set(row.id, row);
  const ids = Array.from({ length: nodes }, (_, i) => i + 1);
  const models = ids.map((id) => nodeOf(id, parts.labels?.(id) ?? {}));
  for (const { row } of models) state.nodes.set(row.id, row);
  return {
    nowMs,
    wallMicros: nowMicros,
    self: 1,
    settings: state.settings,
    state,
    ages: {
      operations: new Map([...state.operations].map(([id, row]) => [id, agoMs(row)])),
      nodes: new Map(),
    },
    recent: new RecentMoves(state, { nowMs: () => nowMs, wallMicros: () => nowMicros }),
    warm: true,
    nodes: new Map(models.map((node) => [node.row.id, node])),
    shards: new Map(shards.map((spec) => [spec.id, groupOf(spec)])),
    placement: groupOf({ id: 0, on: parts.voters ?? ids.slice(0, 1) }),
    unlisted: [],
    historyBudgets: new Map(),
    tierUnits: new Map(),
    timings: noTimings,
  };
}

/** No clock jumps in these models, so ages follow from the log's timestamps. */
function agoMs(row: OperationRow): number {
  return (nowMicros - row.stepStartedMicros) / 1000;
}

/** Builds an operation. By default it runs on shard 1 and started at time 0. */
export function operationOf(parts: Pick<OperationRow, "kind"> & Partial<OperationRow>): OperationRow {
  return {
    id: 5,
    group: 1,
    reason: "",
    steps: [],
    at: 0,
    stepStartedMicros: 0,
    state: "running",
    startedMicros: 0,
    ...parts,
  };
}

/** Builds the first report of a node without replicas. */
export function reportOf(parts: Partial<NodeReport>): NodeReport {
  return {
    sequence: 1,
    baseTerm: 0,
    baseSequence: 0,
    wallMicros: 0,
    diskFreeBytes: 1,
    diskTotalBytes: 2,
    bytes: 3,
    fsyncP99Ms: 0.5,
    routes: { term: 0, sequence: 0 },
    settingsVersion: 0,
    absent: [],
    replicas: [],
    removed: [],
    ...parts,
  };
}

function nodeOf(id: NodeId, labels: NodeRow["labels"]): NodeModel {
  const row: NodeRow = {
    id,
    name: `n${id}`,
    http: "",
    labels,
    startLabels: {},
    weight: 1,
    membership: "active",
    nonce: "",
    joinedMicros: 0,
    version: "",
    supports: 1,
  };
  const reported: ReportedNode = {
    boot: "boot",
    sequence: 1,
    info: { name: row.name, http: "", labels, pid: 1, version: "", startedAtMs: 0, supports: 1 },
    lastSeenMs: nowMs,
    sinceMs: 0,
    clockOffsets: [],
    diskFreeBytes: 0,
    diskTotalBytes: 0,
    bytes: 0,
    fsyncP99Ms: 0,
    routes: { term: 0, sequence: 0 },
    settingsVersion: 0,
    absent: new Set(),
    replicas: new Map(),
  };
  return { row, reported, liveness: "up", clockBad: false, usable: true, settled: true };
}

function groupOf({ id, on, bytes = 0, rate = 0, slots = 0 }: ShardSpec): GroupModel {
  const replicas = on.map((nodeId) => ({ replicaId: id * 10 + nodeId, nodeId, role: "voter" as const }));
  const [nodeId = 1] = on;
  const descriptor = {
    id,
    keyspace: 1,
    start: noBytes,
    end: noBytes,
    epoch: { version: 1, confVersion: 1 },
    replicas,
  };
  const lead: LeadReport = {
    descriptor,
    peers: replicas
      .slice(1)
      .map((r) => ({ replicaId: r.replicaId, lag: 0, active: true, state: "Replicate" })),
    bytes,
    keys: 0,
    writesPerSecond: rate,
    readsPerSecond: 0,
    rooted: true,
  };
  const partition = slots > 0 ? ("hash" as const) : ("range" as const);
  return {
    id,
    descriptor,
    keyspace: { id: 1, name: "default", partition, slots, replicas: on.length },
    leader: { nodeId, replicaId: id * 10 + nodeId, term: 6 },
    lead,
    present: new Set(replicas.map((r) => r.replicaId)),
    working: new Set(replicas.map((r) => r.replicaId)),
    health: "healthy",
  };
}
