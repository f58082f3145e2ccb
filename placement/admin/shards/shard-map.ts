/**
 * The listings of the dashboard's shard map. They cost far less per shard than `shards.list`.
 * @module
 */
import { type ApiType, hexOf, type NodeId } from "#proto";
import { conditionOf } from "../../model/conditions.ts";
import { loadOf } from "../../model/load.ts";
import { roundedRate } from "../../model/load-history.ts";
import { nameOf } from "../../model/model.ts";
import { type AdminContext, requireKeyspace } from "../request/context.ts";
import type { Parameters } from "../request/parameters.ts";
import { shardCores } from "../views/load-views.ts";
import { replicaState } from "../views/views.ts";

/** Keyed by the states of the API, so that a new state does not compile without a letter. */
const letters: Readonly<Record<ApiType<"Replica">["state"], string>> = {
  leader: "L",
  follower: "f",
  missing: "m",
  creating: "n",
  joining: "j",
  leaving: "o",
  snapshot: "s",
  catching_up: "c",
};

/** `{keyspace?}` */
export function shardMap({ model }: AdminContext, parameters: Parameters): ApiType<"ShardMap"> {
  const name = parameters.text("keyspace") ?? "default";
  parameters.end();
  const { id: keyspace } = requireKeyspace(model, name);
  // Hex strings sort like their bytes.
  const rows = [...model.shards.values()]
    .filter(({ descriptor }) => descriptor.keyspace === keyspace)
    .map((shard) => ({ shard, start: hexOf(shard.descriptor.start), load: loadOf(model, shard) }))
    .sort((a, b) => (a.start < b.start ? -1 : 1));
  // A replica can outlive the record of its node.
  const nodes = new Map([...model.nodes.keys()].map((id, index) => [id, index]));
  const indexOf = (node: NodeId): number => {
    if (!nodes.has(node)) nodes.set(node, nodes.size);
    return nodes.get(node) ?? 0;
  };
  const replicas = rows.map(({ shard }) => shard.descriptor.replicas.map(({ nodeId }) => indexOf(nodeId)));
  return {
    nodes: [...nodes.keys()].map((id) => nameOf(model, id)),
    ids: rows.map(({ shard }) => shard.id),
    starts: rows.map(({ start }) => start),
    health: rows.map(({ shard }) => shard.health),
    changing: rows.flatMap(({ shard }) => (conditionOf(model, shard) === "changing" ? shard.id : [])),
    replicas,
    states: rows.map(({ shard }) =>
      shard.descriptor.replicas.map((replica) => letters[replicaState(shard, replica)]).join(""),
    ),
    bytes: rows.map(({ shard }) => shard.lead?.bytes ?? 0),
    reads: rows.map(({ load }) => roundedRate(load?.readsPerSecond ?? 0)),
    writes: rows.map(({ load }) => roundedRate(load?.writesPerSecond ?? 0)),
    cores: rows.map(({ shard }) => shardCores(model, shard)),
  };
}

/** `{keyspace?, after?}` */
export function loadHistory({ model, loads }: AdminContext, parameters: Parameters): ApiType<"LoadHistory"> {
  const name = parameters.text("keyspace") ?? "default";
  const afterMs = parameters.integer("after", 0) ?? 0;
  parameters.end();
  return loads.view(requireKeyspace(model, name).id, afterMs);
}
