import { encodeKey, inRange } from "#proto";
import { type GroupModel, type Health, type Model, nameOf } from "../../model/model.ts";
import { type AdminContext, list, requireKeyspace } from "../request/context.ts";
import { AdminError, type Parameters } from "../request/parameters.ts";
import { isListed } from "../views/holdings.ts";
import { shardView } from "../views/views.ts";

const pageDefault = 1_000;
const pageMax = 10_000;

const healths: readonly Health[] = ["healthy", "under_replicated", "leaderless"];

export function listShards({ model }: AdminContext, parameters: Parameters): unknown {
  const node = parameters.text("node");
  const keyspace = parameters.text("keyspace");
  const state = parameters.choice("state", healths);
  const limit = parameters.integer("limit", 1, pageMax) ?? pageDefault;
  const cursor = parameters.integer("cursor", 0) ?? 0;
  parameters.end();
  if (node !== undefined && ![...model.nodes.values()].some(({ row }) => row.name === node)) {
    throw new AdminError("not_found", `node ${node} not found`);
  }
  if (keyspace !== undefined) requireKeyspace(model, keyspace);
  const found = [...model.shards.values()]
    .filter((shard) => shard.id > cursor)
    .filter((shard) => state === undefined || shard.health === state)
    .filter((shard) => (keyspace === undefined ? isListed(shard) : shard.keyspace?.name === keyspace))
    .filter(
      (shard) =>
        node === undefined || shard.descriptor.replicas.some((r) => nameOf(model, r.nodeId) === node),
    )
    .sort((a, b) => a.id - b.id);
  const page = found.slice(0, limit);
  const next = found.length > limit ? String(page.at(-1)?.id) : null;
  return list(
    page.map((shard) => shardView(model, shard)),
    next,
  );
}

/** Finds the shard that holds a user key. */
export function findShard(model: Model, parameters: Parameters): GroupModel {
  const key = parameters.key("key");
  const name = parameters.text("keyspace") ?? "default";
  parameters.end();
  if (key === undefined) throw new AdminError("bad_parameter", "key: missing");
  const keyspace = requireKeyspace(model, name);
  const encoded = encodeKey(key, keyspace.partition, keyspace.slots);
  for (const shard of model.shards.values()) {
    const { descriptor } = shard;
    if (descriptor.keyspace !== keyspace.id) continue;
    if (inRange(encoded, descriptor.start, descriptor.end)) return shard;
  }
  throw new AdminError("internal", "no shard covers the key");
}
