import { plural } from "#runtime";
import { cohortsOf } from "../../model/cohorts.ts";
import { type GroupModel, type Model, nameOf, type Quorum, quorumsOf } from "../../model/model.ts";

export interface CanLose {
  /** How many of the live nodes can fail, in any combination, while every group keeps its quorum. */
  readonly nodes: number;
  readonly reason: string;
  readonly limited_by?: "placement" | "shard";
}

/** `unsound` counts the live voters that cannot be relied on. The margin excludes them. */
type GroupQuorum = Quorum & { readonly group: GroupModel; readonly unsound: number };

/** Computes the cluster's fault tolerance. The placement group counts too, because every repair needs it. */
export function canLose(model: Model): CanLose {
  let worst: GroupQuorum | undefined;
  // The reason names the lowest id among equals, so that it does not change with every report.
  const firsts = cohortsOf(model).map(({ shards }) => shards.reduce((a, b) => (a.id < b.id ? a : b)));
  for (const group of [model.placement, ...firsts.sort((a, b) => a.id - b.id)]) {
    const unsound = group.unsound?.filter((node) => model.nodes.get(node)?.liveness === "up").length ?? 0;
    for (const quorum of quorumsOf(model, group)) {
      const margin = quorum.margin - unsound;
      if (worst === undefined || margin < worst.margin) worst = { ...quorum, margin, group, unsound };
    }
  }
  if (worst === undefined) return { nodes: 0, reason: "no groups exist yet" };
  const limitedBy = worst.group === model.placement ? "placement" : "shard";
  return { nodes: Math.max(0, worst.margin), reason: reasonOf(model, worst), limited_by: limitedBy };
}

function reasonOf(model: Model, { margin, group, live, voters, unsound }: GroupQuorum): string {
  const name = group === model.placement ? "placement" : `shard ${group.id}`;
  const count = `${name} has ${live} of ${plural(voters, "voter")} up`;
  if (margin + unsound < 0) return `${count} and has lost its quorum`;
  if (unsound > 0) return `${count}, of which ${plural(unsound, "is", "are")} damaged or unreadable`;
  if (margin > 0) return `${count}; no group has a smaller quorum margin`;
  const needed = group.descriptor.replicas.filter((r) => group.working.has(r.replicaId));
  return `${count}; its quorum needs ${needed.map((r) => nameOf(model, r.nodeId)).join(", ")}`;
}
