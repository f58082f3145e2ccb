/**
 * What must hold of a cluster at rest. Without it, a placement that does nothing would converge.
 * @module
 */
import { type GroupId, isSameEpoch, type NodeId, placementGroup } from "#proto";
import type { ModelledCluster } from "../model/cluster.ts";
import type { ModelledGroup } from "../model/group.ts";
import type { ModelledNode } from "../model/node.ts";
import { overloadedNodes } from "./load.ts";
import {
  canTake,
  countHosts,
  isHealthy,
  membershipOf,
  shardsOn,
  sharing,
  targetsOf,
  zoneCost,
} from "./truth.ts";

/** A node is overloaded if it exceeds another by this factor and two replicas, in both number and bytes. */
const imbalanceMax = 1.1;

type HasLeft = (group: GroupId, node: NodeId) => boolean;

/**
 * Describes the work that placement could still do.
 * @param hasLeft - whether a replica has left a node, to which balancing then need not return it
 */
export function* remainingWork(
  cluster: ModelledCluster,
  hasLeft: HasLeft = () => false,
): Generator<string, undefined> {
  for (const group of cluster.groups.values())
    if (group.leader !== undefined) yield* workOnGroup(cluster, group);
  for (const node of cluster.nodes.values()) {
    if (!node.isReachable) continue;
    for (const replica of node.replicas.values()) {
      const { id, members, leader } = replica.group;
      const isOrphan =
        cluster.log.state.retired.has(id) || (leader !== undefined && !members.includes(replica));
      if (isOrphan) yield `${node.name} keeps an orphan of group ${id}`;
    }
  }
  yield* unevenLeaders(cluster);
  // Balancing pauses during a job, even a blocked one.
  if (cluster.log.jobs.length > 0) return;
  yield* overloadedNodes(cluster);
  yield* sharedZones(cluster);
  yield* unevenReplicas(cluster, hasLeft);
}

function* workOnGroup(cluster: ModelledCluster, group: ModelledGroup): Generator<string> {
  const { id, descriptor, on } = group;
  const { settings, shards, own } = cluster.log.state;
  // Such an operation is blocked, which the check of progress has verified.
  if (cluster.log.operations.some((row) => row.group === id || row.target === id)) return;
  const recorded = id === placementGroup ? own : shards.get(id)?.descriptor;
  if (recorded === undefined || !isSameEpoch(recorded.epoch, descriptor.epoch))
    yield `the epoch of group ${id} is not recorded`;
  if (descriptor.replicas.some(({ role }) => role !== "voter")) yield `group ${id} is in a change of members`;
  if (group.frozen !== undefined) yield `shard ${id} is frozen`;
  // A change of size below a tenth is not reported.
  if (0.9 * group.bytes > settings.split_bytes) yield `shard ${id} is not split`;
  const wanted = id === placementGroup ? settings.placement_replicas : settings.replicas;
  const lost = on.filter((node) => cluster.nodes.get(node)?.isReachable !== true);
  const canResize = on.length > wanted || (on.length < wanted && countHosts(targetsOf(cluster, group)) >= 2);
  if (canResize && lost.length === 0) yield `group ${id} has ${on.length} of ${wanted} replicas`;
  for (const from of on) {
    const isFull =
      id !== placementGroup && group.bytes > 0 && cluster.nodes.get(from)?.condition !== undefined;
    const mustLeave =
      isFull || lost.includes(from) || membershipOf(cluster, from)?.startsWith("decommission");
    const [to] = mustLeave ? targetsOf(cluster, group, from) : [];
    if (to !== undefined) yield `group ${id} must leave n${from}, and ${to.name} can take it`;
  }
}

function* sharedZones(cluster: ModelledCluster): Generator<string> {
  for (const shard of cluster.shards) {
    for (const from of shard.on) {
      if (sharing(cluster, shard, "zone", from, from) === 0) continue;
      const to = targetsOf(cluster, shard, from).find(({ id }) => zoneCost(cluster, shard, from, id) < 0);
      if (to !== undefined) yield `shard ${shard.id} would share fewer zones on ${to.name} than on n${from}`;
    }
  }
}

function* unevenLeaders(cluster: ModelledCluster): Generator<string> {
  const counts = new Map(healthyNodes(cluster).map(({ id }) => [id, 0]));
  for (const { leader } of cluster.shards) {
    const count = leader && counts.get(leader.node.id);
    if (leader !== undefined && count !== undefined) counts.set(leader.node.id, count + 1);
  }
  for (const shard of cluster.shards) {
    const { id, leader, on, frozen } = shard;
    if (leader === undefined || frozen !== undefined || isPlacedByLoad(cluster, shard)) continue;
    const most = counts.get(leader.node.id) ?? 0;
    const to = on.find((node) => (counts.get(node) ?? most) <= most - 2);
    if (to !== undefined) yield `n${leader.node.id} leads ${most} shards, and n${to} could lead shard ${id}`;
  }
}

function* unevenReplicas(cluster: ModelledCluster, hasLeft: HasLeft): Generator<string> {
  const nodes = healthyNodes(cluster).map((node) => ({ node, shards: shardsOn(cluster, node) }));
  for (const { node: from, shards } of nodes) {
    for (const { node: to, shards: theirs } of nodes) {
      if (to.diskBytes < from.diskBytes || shards.length <= imbalanceMax * theirs.length + 2) continue;
      const shard = shards.find(
        (each) =>
          !isPlacedByLoad(cluster, each) &&
          from.bytes > imbalanceMax * to.bytes + 2 * each.bytes &&
          (theirs.length === 0 || !hasLeft(each.id, to.id)) &&
          canTake(cluster, each, to, from.id) &&
          zoneCost(cluster, each, from.id, to.id) <= 0,
      );
      if (shard !== undefined)
        yield `${from.name} has ${shards.length} replicas, and ${to.name} with ${theirs.length} can take shard ${shard.id}`;
    }
  }
}

/** Such a shard stays where its load fits, whatever the counts. */
function isPlacedByLoad(cluster: ModelledCluster, { id, load }: ModelledGroup): boolean {
  const jobs = [...cluster.log.state.jobs.values()].filter(({ trigger }) => trigger === "load");
  return load.cost !== undefined || jobs.some(({ tasks }) => tasks.some(({ shard }) => shard === id));
}

function healthyNodes(cluster: ModelledCluster): ModelledNode[] {
  return [...cluster.nodes.values()].filter((node) => isHealthy(cluster, node));
}
