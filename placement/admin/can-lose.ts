import { plural } from "#runtime";
import { type GroupModel, type Model, nameOf, type Quorum, quorumsOf } from "../model/model.ts";

export interface CanLose {
  /** How many of the live nodes can fail, in any combination, while every group keeps its quorum. */
  readonly nodes: number;
  readonly reason: string;
}

/** Computes the cluster's fault tolerance. The placement group counts too, because every repair needs it. */
export function canLose(model: Model): CanLose {
  let worst: (Quorum & { readonly group: GroupModel }) | undefined;
  for (const group of [model.placement, ...model.shards.values()]) {
    for (const quorum of quorumsOf(model, group)) {
      if (worst === undefined || quorum.margin < worst.margin) worst = { ...quorum, group };
    }
  }
  if (worst === undefined) return { nodes: 0, reason: "no groups exist yet" };
  const { margin, group, live, voters } = worst;
  const name = group.id === 0 ? "placement" : `shard ${group.id}`;
  const count = `${name} has ${live} of ${plural(voters, "voter")} up`;
  if (margin < 0) return { nodes: 0, reason: `${count} and has lost its quorum` };
  if (margin === 0) {
    const needed = group.descriptor.replicas.filter((r) => group.working.has(r.replicaId));
    const names = needed.map((r) => nameOf(model, r.nodeId)).join(", ");
    return { nodes: 0, reason: `${count}; its quorum needs ${names}` };
  }
  return { nodes: margin, reason: `${count}; no group has a smaller quorum margin` };
}
