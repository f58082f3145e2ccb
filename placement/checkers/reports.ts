import type { NodeId } from "#proto";
import { type Checker, settledAfterMs, unsteadyShards } from "../model/model.ts";
import { sameLabels } from "../state/apply/nodes.ts";
import { isNewerDescriptor } from "../state/apply/shards.ts";
import type { Command } from "../state/commands.ts";

/** Records the newer epochs that shard leaders report (R32). */
export const recordEpochs: Checker = (model) => {
  const descriptors = [];
  for (const { descriptor, lead } of unsteadyShards(model)) {
    if (lead === undefined) continue;
    if (isNewerDescriptor(lead.descriptor, descriptor)) descriptors.push(lead.descriptor);
  }
  return descriptors.length === 0 ? [] : [{ name: "shards.report", descriptors }];
};

/**
 * Records which nodes are down, so that the next placement leader knows at once, and changes of their
 * addresses, builds and labels.
 */
export const recordNodes: Checker = (model) => {
  const commands: Command[] = [];
  for (const { row, liveness, reported } of model.nodes.values()) {
    const loggedDown = row.downSinceMicros !== undefined;
    if (liveness === "down" && !loggedDown) {
      commands.push({ name: "node.liveness", id: row.id, down: true });
    }
    if (liveness === "up" && reported !== undefined && loggedDown) {
      commands.push({ name: "node.liveness", id: row.id, down: false });
    }
    if (reported === undefined) continue;
    const { http, version, labels, supports } = reported.info;
    const isSame = http === row.http && version === row.version && supports === row.supports;
    if (!isSame || !sameLabels(labels, row.startLabels)) {
      commands.push({ name: "node.refresh", id: row.id, http, version, labels, supports });
    }
  }
  return commands;
};

/**
 * Records the return of a node from a failure, before the node has settled and could get leaders (R140). The
 * absence of a node that is drained or leaving is planned, also if its drain ends at its return.
 */
export const recordFailures: Checker = ({ state, nodes, nowMs, wallMicros }) => {
  const wasJustDrained = (id: NodeId): boolean =>
    [...state.jobs.values()].some(
      ({ kind, node, startedMicros }) =>
        kind === "undrain" && node === id && wallMicros - startedMicros < settledAfterMs * 1000,
    );
  return [...nodes.values()].flatMap(({ row, reported }): Command[] => {
    if (reported?.returnReport === undefined || nowMs - reported.sinceMs >= settledAfterMs) return [];
    if (row.membership !== "active" || wasJustDrained(row.id)) return [];
    if (row.failures?.report === reported.returnReport) return [];
    return [{ name: "node.failed", id: row.id, report: reported.returnReport }];
  });
};

/**
 * Raises the cluster version to the lowest that any node or stateless router supports (R11, R58). A node that
 * is down counts with the version it last reported, because it will return with the same build.
 */
export const raiseClusterVersion: Checker = ({ state, nodes, routersSupport = Number.POSITIVE_INFINITY }) => {
  const supported = [...nodes.values()].map(({ row, reported }) =>
    Math.min(row.supports, reported?.info.supports ?? row.supports),
  );
  const version = Math.min(...supported, routersSupport);
  return state.cluster !== undefined && version > state.cluster.version
    ? [{ name: "cluster.raise", version }]
    : [];
};
