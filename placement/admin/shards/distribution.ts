import type { ApiType, NodeId, Tier } from "#proto";
import { rounded } from "#runtime";
import { cohortsOf, type Selection, selectPlanned } from "../../model/cohorts.ts";
import { bytesOf, type GroupModel, type Model } from "../../model/model.ts";
import { complete } from "../../model/steps.ts";
import { cpuLoadsOf } from "../../planner/cpu-loads.ts";
import type { Plan } from "../../schedulers/plan-cache.ts";
import { leadershipsAfter } from "../../schedulers/plans.ts";
import { modelAfterSplits } from "../../schedulers/rebalance-splits.ts";
import { tierOfNode } from "../../state/tiers.ts";
import { isListed } from "../views/holdings.ts";

/**
 * What each node holds now, and will hold after the steps. Raft chooses the successor of a leader whose
 * replica moves, so those leaders are a prediction.
 */
export function distributionOf(now: Model, { steps, splits = [] }: Plan): ApiType<"NodeShare">[] {
  const model = modelAfterSplits(now, splits);
  const holdersNow = ({ descriptor }: GroupModel): NodeId[] => descriptor.replicas.map((r) => r.nodeId);
  const { shards, omitted } = selectPlanned(model, steps);
  const holders = new Map(shards.map((shard) => [shard.id, holdersNow(shard)]));
  for (const { action, shard, from, to } of steps) {
    if (action !== "move") continue;
    holders.set(shard, [...(holders.get(shard) ?? []).filter((node) => node !== from && node !== to), to]);
  }
  const on = (shard: number): readonly NodeId[] => holders.get(shard) ?? [];
  const live = (shard: number): NodeId[] =>
    on(shard).filter((node) => model.nodes.get(node)?.liveness === "up");
  const tierOf = (node: NodeId): Tier => tierOfNode(model.state, node);
  const leaders = new Map(
    complete(leadershipsAfter(model, { on: live, tierOf }, shards)).map(({ group, leader }) => [
      group,
      leader,
    ]),
  );
  for (const { action, shard, to } of steps) if (action === "transfer_leader") leaders.set(shard, to);

  const zero = (): { before: number; after: number } => ({ before: 0, after: 0 });
  const shares = new Map(
    [...model.nodes].map(([id, { row }]) => [
      id,
      { node: row.name, replicas: zero(), leaders: zero(), bytes: zero() },
    ]),
  );
  const add = (
    when: "before" | "after",
    { shard, count, bytes }: Selection["omitted"][number],
    nodes: readonly NodeId[],
    leader?: NodeId,
  ): void => {
    if (!isListed(shard)) return;
    for (const node of nodes) {
      const share = shares.get(node);
      if (share === undefined) continue;
      share.replicas[when] += count;
      share.bytes[when] += bytes;
      if (node === leader) share.leaders[when] += count;
    }
  };
  for (const cohort of cohortsOf(now))
    add("before", cohort, holdersNow(cohort.shard), cohort.shard.leader?.nodeId);
  for (const cohort of omitted) add("after", cohort, holdersNow(cohort.shard), cohort.shard.leader?.nodeId);
  for (const shard of shards) {
    add("after", { shard, count: 1, bytes: bytesOf(shard) }, on(shard.id), leaders.get(shard.id));
  }
  const before = cpuLoadsOf(now);
  const after = cpuLoadsOf(model);
  for (const { action, shard, from, to } of steps) if (action === "move") after.move(shard, from, to);
  for (const [shard, leader] of leaders) after.transfer(shard, leader);
  return [...shares].map(([id, share]) => {
    const [first, second] = [before.node(id), after.node(id)];
    if (first === undefined || second === undefined) return share;
    return { ...share, cores: { before: rounded(first.cores), after: rounded(second.cores) } };
  });
}
