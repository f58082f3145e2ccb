import type { LoadReport, NodeId, SplitHint } from "#proto";
import type { GroupModel, Model } from "./model.ts";

/**
 * A shard's load is the sum over its replicas, because followers serve reads too (R18, R19).
 * @module
 */

/** Requests per second. */
export type Load = Omit<LoadReport, "version" | "splitHint">;

/** Undefined while no leader reports on the shard. */
export function loadOf(model: Pick<Model, "nodes">, shard: GroupModel): Load | undefined {
  if (shard.lead === undefined) return undefined;
  const sum = { writesPerSecond: 0, readsPerSecond: 0, sustainedPerSecond: 0, missesPerSecond: 0 };
  for (const load of loadsByNode(model, shard).values()) {
    sum.writesPerSecond += load.writesPerSecond;
    sum.readsPerSecond += load.readsPerSecond;
    sum.missesPerSecond += load.missesPerSecond ?? 0;
    sum.sustainedPerSecond += load.sustainedPerSecond;
  }
  return sum;
}

/** The node whose replica serves the most requests, and so has the best key sample, with its split hint. */
export function busiestReplica(
  model: Pick<Model, "nodes">,
  shard: GroupModel,
): { readonly node: NodeId; readonly splitHint: SplitHint | undefined } | undefined {
  const rate = (load: Load): number => load.writesPerSecond + load.readsPerSecond;
  const [first] = [...loadsByNode(model, shard)].sort(([, a], [, b]) => rate(b) - rate(a));
  return first && { node: first[0], splitHint: first[1].splitHint };
}

/**
 * Lists the leader first. Omits a replica that has not applied the last split or merge, because its range
 * differs.
 */
export function loadsByNode({ nodes }: Pick<Model, "nodes">, shard: GroupModel): Map<NodeId, LoadReport> {
  const loads = new Map<NodeId, LoadReport>();
  const { lead, leader, descriptor } = shard;
  if (lead === undefined || leader === undefined) return loads;
  const { writesPerSecond, readsPerSecond, splitHint } = lead;
  const { version } = lead.descriptor.epoch;
  const hint = splitHint === undefined ? {} : { splitHint };
  // Older builds report only the leader's averages.
  const sustainedPerSecond = writesPerSecond + readsPerSecond;
  loads.set(leader.nodeId, { version, writesPerSecond, readsPerSecond, sustainedPerSecond, ...hint });
  for (const { nodeId, replicaId } of descriptor.replicas) {
    const load = nodes.get(nodeId)?.reported?.replicas.get(shard.id)?.load;
    if (load?.version === version && shard.present.has(replicaId)) loads.set(nodeId, load);
  }
  return loads;
}
