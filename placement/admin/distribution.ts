import type { ApiType, NodeId, Tier } from "#proto";
import type { GroupModel, Model } from "../model/model.ts";
import type { Plan } from "../schedulers/plan-cache.ts";
import { leadershipsAfter } from "../schedulers/plans.ts";
import { modelAfterSplits } from "../schedulers/rebalance-splits.ts";
import { tierOfNode } from "../state/tiers.ts";
import { isListed } from "./system-keyspace.ts";

/**
 * What each node holds now, and will hold after the steps. Raft chooses the successor of a leader whose
 * replica moves, so those leaders are a prediction.
 */
export function distributionOf(now: Model, { steps, splits = [] }: Plan): ApiType<"NodeShare">[] {
  const model = modelAfterSplits(now, splits);
  const holdersNow = ({ descriptor }: GroupModel): NodeId[] => descriptor.replicas.map((r) => r.nodeId);
  const holders = new Map([...model.shards.values()].map((shard) => [shard.id, holdersNow(shard)]));
  for (const { action, shard, from, to } of steps) {
    if (action !== "move") continue;
    holders.set(shard, [...(holders.get(shard) ?? []).filter((node) => node !== from && node !== to), to]);
  }
  const on = (shard: number): readonly NodeId[] => holders.get(shard) ?? [];
  const live = (shard: number): NodeId[] =>
    on(shard).filter((node) => model.nodes.get(node)?.liveness === "up");
  const tierOf = (node: NodeId): Tier => tierOfNode(model.state, node);
  const leaders = new Map(
    leadershipsAfter(model, { on: live, tierOf }).map(({ group, leader }) => [group, leader]),
  );
  for (const { action, shard, to } of steps) if (action === "transfer_leader") leaders.set(shard, to);

  const zero = (): { before: number; after: number } => ({ before: 0, after: 0 });
  const shares = new Map(
    [...model.nodes].map(([id, { row }]) => [
      id,
      { node: row.name, replicas: zero(), leaders: zero(), bytes: zero() },
    ]),
  );
  const count = (
    when: "before" | "after",
    shard: GroupModel,
    nodes: readonly NodeId[],
    leader?: NodeId,
  ): void => {
    for (const node of nodes) {
      const share = shares.get(node);
      if (share === undefined) continue;
      share.replicas[when] += 1;
      share.bytes[when] += shard.lead?.bytes ?? 0;
      if (node === leader) share.leaders[when] += 1;
    }
  };
  for (const shard of [...now.shards.values()].filter(isListed)) {
    count("before", shard, holdersNow(shard), shard.leader?.nodeId);
  }
  for (const shard of [...model.shards.values()].filter(isListed)) {
    count("after", shard, on(shard.id), leaders.get(shard.id));
  }
  return [...shares.values()];
}
