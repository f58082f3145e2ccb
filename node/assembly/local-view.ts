import { type ApiType, addressOf, type GroupId, type NodeId, placementGroup } from "#proto";
import { isQuorum } from "#raft/core";
import type { Clock } from "#runtime";
import type { AssembledNode } from "./node.ts";

/**
 * A node counts as up if it was seen within this time. Nodes that share a group exchange ten heartbeats per
 * second.
 */
const upMsMax = 2_000;

type LocalView = ApiType<"LocalView">;

/** The cluster as this node sees it, without any request. It is available even without a quorum. */
export function localView(node: AssembledNode, name: string, clock: Clock): LocalView {
  const { host, mesh, nodeId, placement, routes } = node;
  const nowMs = clock.nowMs();
  const wallMs = clock.wallMicros() / 1_000;
  const timeOf = (ms: number | undefined): string | null =>
    ms === undefined ? null : new Date(Math.floor(wallMs - nowMs + ms)).toISOString();
  const known = new Map([...placement.knownNodes, ...routes.nodes].map((one) => [one.id, one]));
  const nameOf = (id: NodeId): string => (id === nodeId ? name : (known.get(id)?.name ?? `node ${id}`));
  const lastSeenMs = (id: NodeId): number | undefined => mesh.lastSeenMs(addressOf(id));
  const isUp = (id: NodeId): boolean => nowMs - (lastSeenMs(id) ?? Number.NEGATIVE_INFINITY) < upMsMax;

  const groupOf = (id: GroupId): LocalView["groups"] => {
    const view = host.view(id);
    const replicas =
      id === placementGroup ? placement.ownReplicas : node.shards.machineOf(id)?.descriptor?.replicas;
    if (view === undefined || replicas === undefined) return [];
    const { conf, leaderNode, leaderlessSinceMs } = view;
    const nodeFor = new Map(replicas.map((one) => [one.replicaId, one.nodeId]));
    const hasQuorum = isQuorum(conf.voters, conf.outgoing, (voter) => isUp(nodeFor.get(voter) ?? 0));
    return [
      {
        id,
        has_quorum: hasQuorum,
        leader: hasQuorum && leaderNode !== undefined ? nameOf(leaderNode) : null,
        leaderless_since: timeOf(leaderlessSinceMs),
        replicas: replicas.map((one) => nameOf(one.nodeId)),
      },
    ];
  };

  return {
    node: name,
    at: new Date(Math.floor(wallMs)).toISOString(),
    cluster_id: node.clusterId,
    nats_connected: mesh.connected,
    nodes: [...known.values()]
      .filter(({ id }) => id !== nodeId)
      .map(({ id, name: other, http }) => ({
        name: other,
        http,
        up: isUp(id),
        heard_at: timeOf(lastSeenMs(id)),
      })),
    groups: host.groups().flatMap(groupOf),
  };
}
