import type { Indivisibility, LoadReport, NodeId } from "#proto";
import type { GroupModel, Load, Model } from "./model.ts";

/**
 * A shard's load is the sum over its replicas, because followers serve reads too (R18, R19).
 * @module
 */

/** Undefined while no leader reports on the shard. */
export function loadOf(model: Pick<Model, "nodes">, shard: GroupModel): Load | undefined {
  if (shard.lead === undefined) return undefined;
  return shard.load ?? sumOfLoads(loadsByNode(model, shard).values());
}

export function sumOfLoads(loads: Iterable<Load>): Load {
  // After a transfer, the old leader's average falls as the new one's rises, so only their sum is steady.
  const sum = {
    writesPerSecond: 0,
    readsPerSecond: 0,
    sustainedPerSecond: 0,
    missesPerSecond: 0,
    cpu: { leaderCores: 0, applyCores: 0, readCores: 0 },
  };
  for (const load of loads) {
    sum.writesPerSecond += load.writesPerSecond;
    sum.readsPerSecond += load.readsPerSecond;
    sum.missesPerSecond += load.missesPerSecond ?? 0;
    sum.cpu.leaderCores += load.cpu?.leaderCores ?? 0;
    sum.cpu.applyCores += load.cpu?.applyCores ?? 0;
    sum.cpu.readCores += load.cpu?.readCores ?? 0;
    sum.sustainedPerSecond += load.sustainedPerSecond;
  }
  return sum;
}

/** The CPU time of all replicas of a shard, in cores. */
export function coresOf(model: Pick<Model, "nodes">, shard: GroupModel): number {
  const cpu = loadOf(model, shard)?.cpu;
  return cpu === undefined
    ? 0
    : cpu.leaderCores + cpu.readCores + cpu.applyCores * shard.descriptor.replicas.length;
}

export function requestsPerSecond(load: Load | undefined): number {
  return (load?.writesPerSecond ?? 0) + (load?.readsPerSecond ?? 0);
}

/** Below this share of a shard's requests, it does not matter whether a split divides its transactions. */
const negligibleWriteShare = 0.02;

interface Sampler {
  readonly node: NodeId;
  readonly splitHint: LoadReport["splitHint"];
  readonly indivisible: Indivisibility | undefined;
}

/**
 * The node whose key sample decides a split by load, with what it has found. Only the leader sees which keys
 * are written together. If there are hardly any writes, the replica with the most requests has the best
 * sample.
 */
export function samplingReplica(model: Pick<Model, "nodes">, shard: GroupModel): Sampler | undefined {
  const loads = [...loadsByNode(model, shard)];
  const all = loadOf(model, shard);
  const isWritten = (all?.writesPerSecond ?? 0) > negligibleWriteShare * requestsPerSecond(all);
  if (!isWritten) loads.sort(([, a], [, b]) => requestsPerSecond(b) - requestsPerSecond(a));
  const [first] = loads;
  if (first === undefined) return undefined;
  const [node, load] = first;
  return { node, splitHint: load.splitHint, indivisible: load.indivisible };
}

/**
 * Lists the leader first. Omits a replica that has not applied the last split or merge, because its range
 * differs.
 */
export function loadsByNode({ nodes }: Pick<Model, "nodes">, shard: GroupModel): Map<NodeId, LoadReport> {
  return replicaLoads(shard, (node) => nodes.get(node)?.reported?.replicas.get(shard.id)?.load);
}

/** Like `loadsByNode`, for a shard whose model is being built. */
export function replicaLoads(
  shard: Pick<GroupModel, "descriptor" | "leader" | "lead" | "present">,
  loadOn: (node: NodeId) => LoadReport | undefined,
): Map<NodeId, LoadReport> {
  const loads = new Map<NodeId, LoadReport>();
  const { lead, leader, descriptor } = shard;
  if (lead === undefined || leader === undefined) return loads;
  const { writesPerSecond, readsPerSecond, splitHint } = lead;
  const { version } = lead.descriptor.epoch;
  const hint = splitHint === undefined ? {} : { splitHint };
  // The leader's averages stand in while its replica reports no load of this range version.
  const sustainedPerSecond = writesPerSecond + readsPerSecond;
  loads.set(leader.nodeId, { version, writesPerSecond, readsPerSecond, sustainedPerSecond, ...hint });
  for (const { nodeId, replicaId } of descriptor.replicas) {
    const load = loadOn(nodeId);
    if (load?.version === version && shard.present.has(replicaId)) loads.set(nodeId, load);
  }
  return loads;
}

/** The number of nodes that can take load. */
export function usableNodes({ nodes }: Pick<Model, "nodes">): number {
  return [...nodes.values()].filter((node) => node.usable).length;
}
