import { type NodeId, systemKeyspace } from "#proto";
import { cohortsOf } from "../../model/cohorts.ts";
import { isInternal } from "../../model/conditions.ts";
import type { GroupModel, Model } from "../../model/model.ts";

interface Counts {
  replicas: number;
  leaders: number;
}

/** What a node holds of the listed shards, and of the internal ones among them. */
export type Holdings = ReadonlyMap<NodeId, { readonly all: Counts; readonly internal: Counts }>;

export function holdingsOf(model: Model): Holdings {
  const none = (): Counts => ({ replicas: 0, leaders: 0 });
  const holdings = new Map([...model.nodes.keys()].map((id) => [id, { all: none(), internal: none() }]));
  for (const { shard, count } of cohortsOf(model)) {
    if (!isListed(shard)) continue;
    const add = (node: NodeId, kind: keyof Counts): void => {
      const held = holdings.get(node);
      if (held === undefined) return;
      held.all[kind] += count;
      if (isInternal(shard)) held.internal[kind] += count;
    };
    for (const { nodeId } of shard.descriptor.replicas) add(nodeId, "replicas");
    if (shard.leader !== undefined) add(shard.leader.nodeId, "leaders");
  }
  return holdings;
}

/** Whether listings and counts include the shard. An internal shard appears only while it needs attention. */
export function isListed({ keyspace, health, creation }: GroupModel): boolean {
  return keyspace?.name !== systemKeyspace || (health !== "healthy" && creation === undefined);
}
