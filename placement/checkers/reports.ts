import type { Checker } from "../model/model.ts";
import { sameLabels } from "../state/apply/nodes.ts";
import { isNewerDescriptor } from "../state/apply/shards.ts";
import type { Command } from "../state/commands.ts";

/** Newer memberships than the log has, as leaders report them (R32). */
export const recordEpochs: Checker = (model) => {
  const descriptors = [];
  for (const { descriptor, lead } of model.shards.values()) {
    if (lead === undefined) continue;
    if (isNewerDescriptor(lead.descriptor, descriptor)) descriptors.push(lead.descriptor);
  }
  return descriptors.length === 0 ? [] : [{ name: "shards.report", descriptors }];
};

/** Who is down, or back, is in the log, so that the next placement leader need not find out again. */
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
 * R11: the cluster is at what all its nodes support. One that is down counts with what it last said: it comes back
 * with the build it had.
 */
export const raiseClusterVersion: Checker = ({ state, nodes }) => {
  const supported = [...nodes.values()].map(({ row, reported }) =>
    Math.min(row.supports, reported?.info.supports ?? row.supports),
  );
  const version = Math.min(...supported);
  return state.cluster !== undefined && version > state.cluster.version
    ? [{ name: "cluster.raise", version }]
    : [];
};
