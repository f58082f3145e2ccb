import { type GroupModel, type Model, quorumsOf } from "../model/model.ts";
import type { NodeRow } from "../state/records.ts";

/**
 * Checks whether a node may be deleted so that an empty data directory can join under its name (R64). A
 * deletion is permanent, and the old directory may only be unmounted. No group may therefore need that
 * directory for its quorum.
 * @param modelOf - called only once the node is logged as down, because building a model visits every shard
 * @returns what the replacement waits for, or undefined if the node may be deleted
 */
export function whyNotReplaceable(holder: NodeRow, modelOf: () => Model): string | undefined {
  const owner = `the name ${holder.name} belongs to node ${holder.id}, whose data is not in this directory`;
  const notDown = `${owner}: this node replaces it once it has been down for down_after_ms`;
  if (holder.downSinceMicros === undefined) return notDown;
  const model = modelOf();
  if (!model.warm || model.nodes.get(holder.id)?.liveness !== "down") return notDown;
  // A listed learner may have become a voter that placement has not learned of.
  const needy = [model.placement, ...model.shards.values()].find(
    (group) => group.descriptor.replicas.some((r) => r.nodeId === holder.id) && !hasQuorum(model, group),
  );
  if (needy === undefined) return undefined;
  const what = needy === model.placement ? "placement" : `shard ${needy.id}`;
  return `${owner}: ${what} has no quorum without it, so restore its directory or start the other nodes`;
}

export function hasQuorum(model: Model, group: GroupModel): boolean {
  return group.leader !== undefined && quorumsOf(model, group).every(({ margin }) => margin >= 0);
}
