import type { ApiType } from "#proto";
import { rounded } from "#runtime";
import { coresOf } from "../../model/load.ts";
import type { GroupModel, Model, NodeModel } from "../../model/model.ts";
import { cpuOf } from "../../model/overloads.ts";
import { saturationsOf } from "../../schedulers/saturation.ts";

type NodeLoad = Pick<ApiType<"Node">, "cores" | "capacity_cores" | "saturation" | "slowness">;

export function nodeLoadView(model: Model, node: NodeModel): NodeLoad {
  const cpu = cpuOf(node);
  const saturation = saturationsOf(model).get(node.row.id);
  const slowness = slownessOf(node);
  return {
    cores: cpu === undefined ? null : rounded(cpu.cores),
    capacity_cores: cpu === undefined ? null : rounded(cpu.capacityCores),
    ...(saturation && { saturation }),
    ...(slowness && {
      slowness: { round_trip_ms: slowness.roundTripMs, peers_round_trip_ms: slowness.peersRoundTripMs },
    }),
  };
}

export function loadCounts(model: Model): Pick<ApiType<"Cluster">["nodes"], "saturated" | "slow"> {
  const saturated = saturationsOf(model).size;
  const slow = [...model.nodes.values()].filter(slownessOf).length;
  return { ...(saturated > 0 && { saturated }), ...(slow > 0 && { slow }) };
}

/** Null while no leader reports on the shard. */
export function shardCores(model: Model, shard: GroupModel): number | null {
  return shard.lead === undefined ? null : rounded(coresOf(model, shard));
}

function slownessOf({ liveness, reported }: NodeModel): NonNullable<NodeModel["reported"]>["slowness"] {
  return liveness === "up" ? reported?.slowness : undefined;
}
