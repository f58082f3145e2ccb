import {
  type BootId,
  conditionIn,
  type GroupId,
  type NodeCondition,
  type NodeId,
  type NodeInfo,
  type NodeReport,
  type ReplicaReport,
  type RouteVersion,
} from "#proto";
import { stateDiffers } from "./report-changes.ts";

/** The number of reports over which a clock is estimated. The least delayed one gives the best estimate. */
const clockSamples = 3;

/** A node's latest reported state in this placement term. */
export interface ReportedNode extends NodeCondition {
  readonly boot: BootId;
  readonly sequence: number;
  readonly info: NodeInfo;
  readonly lastSeenMs: number;
  /** Since when the node has reported without a gap, on the monotonic clock. */
  readonly sinceMs: number;
  /** Identifies the report at `sinceMs`, if that has ended a failure of the node (R140). */
  readonly returnReport?: string | undefined;
  /** The latest offsets of its wall clock from the leader's monotonic clock, in µs, oldest first. */
  readonly clockOffsets: readonly number[];
  readonly isStopping?: true | undefined;
  /** Why its store is damaged, although it still runs its replicas (R117). */
  readonly damage?: { readonly reason: string; readonly sinceMs: number } | undefined;
  readonly routes: RouteVersion;
  readonly settingsVersion: number;
  readonly absent: ReadonlySet<NodeId>;
  /** Later reports update this map in place, so it can be newer than the other members. */
  readonly replicas: ReadonlyMap<GroupId, ReplicaReport>;
}

interface StoredNode extends ReportedNode {
  readonly replicas: Map<GroupId, ReplicaReport>;
  /** When the last report arrived that was over half of `gapMs` after its predecessor. */
  readonly lastLateMs: number | undefined;
}

export interface ReportedReplica {
  readonly node: NodeId;
  readonly report: ReplicaReport;
}

export interface IngestResult {
  /** The base of the delta is unknown, so the next report must be full (R33). */
  readonly wantFull: boolean;
  /** The report changed something that scheduling depends on. */
  readonly changed: boolean;
  /** Set if that is only rates and lags. */
  readonly isOnlyTraffic?: true;
}

/** Holds the reports of one placement term. A new leader starts with an empty store. */
export class ReportStore {
  /** The nodes that have announced a damaged store since their last report, with the reasons (R104). */
  readonly damaged: Map<NodeId, string> = new Map();
  /** The nodes whose reports have `damage`, and which have been allowed to stop their replicas (R117). */
  readonly withdrawing: Set<NodeId> = new Set();
  /** The groups whose reports have changed. The model removes those that it has rebuilt. */
  readonly changed: Set<GroupId> = new Set();
  readonly #term: number;
  readonly #nodes = new Map<NodeId, StoredNode>();
  readonly #groups = new Map<GroupId, readonly ReportedReplica[]>();

  constructor(term: number) {
    this.#term = term;
  }

  get(node: NodeId): ReportedNode | undefined {
    return this.#nodes.get(node);
  }

  /** The latest reports of a group's replicas, including those of nodes that are no longer up. */
  replicasOf(group: GroupId): readonly ReportedReplica[] {
    return this.#groups.get(group) ?? [];
  }

  /** Marks all groups that a node has reported as changed. */
  touch(node: NodeId): void {
    for (const group of this.#nodes.get(node)?.replicas.keys() ?? []) this.changed.add(group);
  }

  /** The clock offsets, in µs, of those of `nodes` that have reported after `afterMs`. */
  clockOffsets(nodes: Iterable<NodeId>, afterMs: number): Map<NodeId, number> {
    const offsets = new Map<NodeId, number>();
    for (const node of nodes) {
      const reported = this.#nodes.get(node);
      if (reported !== undefined && reported.lastSeenMs > afterMs) offsets.set(node, clockOffset(reported));
    }
    return offsets;
  }

  /**
   * Ingests a report. A delta holds absolute values, so it applies to its base report or any later one. A
   * delta with any other base triggers a full report.
   * @param gapMs - after this long without a report, the node counts as newly arrived
   * @param receivedMs - a report's wait in a queue must not make its node's clock look slow (R25)
   */
  take(
    node: NodeId,
    boot: BootId,
    report: NodeReport,
    nowMs: number,
    gapMs: number,
    receivedMs: number = nowMs,
  ): IngestResult {
    const previous = this.#nodes.get(node);
    const isOutdated = previous?.boot === boot && report.sequence <= previous.sequence;
    const isSilent = previous !== undefined && nowMs - previous.lastSeenMs > gapMs;
    // The report arrived out of order.
    if (isOutdated && !isSilent) return { wantFull: false, changed: false };
    // No report is delayed for this long, so the stored sequence number was not the node's own. Start over
    // (R40).
    const same = previous?.boot === boot && !isOutdated ? previous : undefined;
    const full = report.info !== undefined && report.baseTerm === 0;
    const fits = same !== undefined && report.baseTerm === this.#term && report.baseSequence <= same.sequence;
    const info = report.info ?? (fits ? same.info : undefined);
    if (info === undefined || !(full || fits)) return { wantFull: true, changed: false };
    this.damaged.delete(node);
    if (report.damage === undefined) this.withdrawing.delete(node);
    const isSameDamage = report.damage === previous?.damage?.reason;
    const newDamage = report.damage === undefined ? undefined : { reason: report.damage, sinceMs: nowMs };
    if (!isSameDamage) this.touch(node);
    const offset = report.wallMicros - Math.round(receivedMs * 1000);
    const steady = same !== undefined && nowMs - same.lastSeenMs <= gapMs;
    const isUnannounced = !steady && previous !== undefined && previous.isStopping !== true;
    const hasFailed = isUnannounced && !(same && this.#wereMostLate(same.lastSeenMs, nowMs, gapMs));
    const isLate = previous !== undefined && nowMs - previous.lastSeenMs > gapMs / 2;
    const returnReport = hasFailed ? `${boot} ${report.sequence}` : undefined;
    const replicas = previous?.replicas ?? new Map<GroupId, ReplicaReport>();
    this.#nodes.set(node, {
      boot,
      sequence: report.sequence,
      info,
      lastSeenMs: nowMs,
      lastLateMs: isLate ? nowMs : previous?.lastLateMs,
      sinceMs: steady ? same.sinceMs : nowMs,
      returnReport: steady ? same.returnReport : returnReport,
      clockOffsets: [...(same?.clockOffsets ?? []), offset].slice(-clockSamples),
      ...conditionIn(report),
      isStopping: report.isStopping,
      damage: isSameDamage ? previous?.damage : newDamage,
      routes: report.routes,
      settingsVersion: report.settingsVersion,
      absent: new Set(report.absent),
      replicas,
    });
    const isSameCondition =
      report.ailment === same?.ailment &&
      report.isStopping === same?.isStopping &&
      report.natsDenial === same?.natsDenial &&
      (report.slowness === undefined) === (same?.slowness === undefined);
    const changed = full || !steady || report.removed.length > 0 || !isSameCondition || !isSameDamage;
    const isOnlyTraffic = report.replicas.every((replica) => {
      const before = replicas.get(replica.group);
      return before !== undefined && !stateDiffers(before, replica);
    });
    for (const group of full ? replicas.keys() : report.removed) {
      replicas.delete(group);
      this.#index(node, group, undefined);
    }
    for (const replica of report.replicas) {
      replicas.set(replica.group, replica);
      this.#index(node, replica.group, replica);
    }
    if (changed || report.replicas.length === 0) return { wantFull: false, changed };
    return { wantFull: false, changed: true, ...(isOnlyTraffic && { isOnlyTraffic }) };
  }

  /**
   * Whether the reports of most nodes have been late after `sinceMs`. The network or this leader has failed
   * then, and not the nodes (R140). One outage delays each node's report by a different time, so half of
   * `gapMs` is enough.
   */
  #wereMostLate(sinceMs: number, nowMs: number, gapMs: number): boolean {
    const late = [...this.#nodes.values()].filter(
      ({ lastSeenMs, lastLateMs = sinceMs }) => nowMs - lastSeenMs > gapMs / 2 || lastLateMs > sinceMs,
    );
    return 2 * late.length > this.#nodes.size;
  }

  #index(node: NodeId, group: GroupId, report: ReplicaReport | undefined): void {
    const others = this.replicasOf(group).filter((other) => other.node !== node);
    const replicas = report === undefined ? others : others.concat({ node, report });
    if (replicas.length === 0) this.#groups.delete(group);
    else this.#groups.set(group, replicas);
    this.changed.add(group);
  }
}

/**
 * Estimates the offset of a node's wall clock from the leader's monotonic clock, in µs. A delayed report
 * makes the clock look slow, so the largest recent sample counts. A clock that was set back is detected after
 * three reports.
 */
export function clockOffset(reported: ReportedNode): number {
  return reported.clockOffsets.reduce((max, offset) => Math.max(max, offset), Number.NEGATIVE_INFINITY);
}

/**
 * Whether a live node's clock is within `maxSkewMs` of fewer than half of the live hosts, including its own
 * (R25).
 * @param offsets - the clock offsets of the live nodes, in µs
 * @param nodes - a node without a label `host` is a host of its own
 */
export function isClockSkewed(
  node: NodeId,
  offsets: ReadonlyMap<NodeId, number>,
  nodes: ReadonlyMap<NodeId, Pick<NodeInfo, "labels">>,
  maxSkewMs: number,
): boolean {
  const own = offsets.get(node);
  if (own === undefined) return false;
  const isNear = (offset: number): boolean => Math.abs(offset - own) <= maxSkewMs * 1000;
  if ([...offsets.values()].every(isNear)) return false;
  const hostOf = (id: NodeId): string | NodeId => nodes.get(id)?.labels["host"] ?? id;
  const near = [...offsets].filter(([, offset]) => isNear(offset)).map(([id]) => hostOf(id));
  return 2 * new Set(near).size < new Set([...offsets.keys()].map(hostOf)).size;
}

/**
 * The greatest difference between two offsets of right clocks. The reports of other nodes take half a round
 * trip, so on slow links the leader's own clock would seem to be ahead of all others (R144).
 */
export function skewMsMax(settings: { readonly max_clock_skew_ms: number }, roundTripMs = 0): number {
  return settings.max_clock_skew_ms + Math.floor(roundTripMs / 2);
}
