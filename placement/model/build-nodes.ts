import type { NodeId, ShardDescriptor } from "#proto";
import type { PlacementState } from "../state/state.ts";
import type { Ages } from "./ages.ts";
import { isSettled, isUsable } from "./eligibility.ts";
import { livenessOf } from "./liveness.ts";
import type { NodeModel } from "./model.ts";
import { isClockSkewed, type ReportStore, skewMsMax } from "./reports.ts";

export interface NodesInput {
  readonly nowMs: number;
  readonly roundTripMs?: number | undefined;
  readonly self: NodeId;
  /** When this leader became active, on the monotonic clock. */
  readonly termStartMs: number;
  readonly state: PlacementState;
  readonly reports: ReportStore;
  readonly ages: Ages;
  readonly linkLost: (node: NodeId) => boolean;
}

/**
 * Builds the node part of the model.
 * @param groups - at least the groups with a replica on a node that is not up. They provide its witnesses
 *   (R32), and have no influence on which nodes are up.
 */
export function buildNodes(input: NodesInput, groups: readonly ShardDescriptor[]): Map<NodeId, NodeModel> {
  const { nowMs, state, reports } = input;
  const { settings } = state;
  const live = reports.clockOffsets(state.nodes.keys(), nowMs - settings.suspect_after_ms);
  let sharing: Map<NodeId, Set<NodeId>> | undefined;
  const nodes = new Map<NodeId, NodeModel>();
  for (const row of state.nodes.values()) {
    const reported = reports.get(row.id);
    const ageMs = nowMs - (reported?.lastSeenMs ?? input.termStartMs);
    const isRecordedDown = row.downSinceMicros !== undefined;
    // Such a node's wait is over. A raised `down_after_ms` must not suspend its repair (R32).
    const downAfterMs = isRecordedDown ? settings.suspect_after_ms : settings.down_after_ms;
    // The part of the term before a node's join is no silence of that node.
    const silentMs = reported === undefined ? (input.ages.nodes.get(row.id) ?? 0) : ageMs;
    if (silentMs >= downAfterMs) sharing ??= neighbours(groups);
    const witnesses = [...(sharing?.get(row.id) ?? [])].filter((id) => live.has(id));
    const isWithdrawn = reports.damaged.has(row.id);
    const damage = reports.damaged.get(row.id) ?? reported?.damage?.reason;
    const liveness = livenessOf({
      ageMs,
      silentMs,
      linkLost: row.id !== input.self && input.linkLost(row.id),
      loggedDown: isWithdrawn || (isRecordedDown && reported === undefined),
      witnesses: witnesses.length,
      missedBy: witnesses.filter((id) => id === input.self || reports.get(id)?.absent.has(row.id)).length,
      suspectAfterMs: settings.suspect_after_ms,
      downAfterMs,
    });
    const clockBad = isClockSkewed(row.id, live, state.nodes, skewMsMax(settings, input.roundTripMs));
    const node = {
      row,
      liveness,
      clockBad,
      ...(reported === undefined ? {} : { reported }),
      ...(damage === undefined ? {} : { damage }),
      ...(isWithdrawn ? { isWithdrawn } : {}),
    };
    nodes.set(row.id, { ...node, usable: isUsable(node), settled: isSettled(node, nowMs) });
  }
  return nodes;
}

/** Maps each node to the nodes that share a group with it. */
function neighbours(groups: readonly ShardDescriptor[]): Map<NodeId, Set<NodeId>> {
  const sharing = new Map<NodeId, Set<NodeId>>();
  for (const { replicas } of groups) {
    for (const { nodeId } of replicas) {
      const others = sharing.getOrInsertComputed(nodeId, () => new Set());
      for (const other of replicas) if (other.nodeId !== nodeId) others.add(other.nodeId);
    }
  }
  return sharing;
}
